//! Solves an instance by insertion, knowing all requests in advance: a simple baseline.
//!
//! This is parallel insertion with regret (J.-Y. Potvin, J.-M. Rousseau, *A parallel route building algorithm for the vehicle routing and scheduling problem with
//! time windows*, European Journal of Operational Research 66 (1993), 331–340), for pairs of stops. The regret of a request is how much worse its best place on
//! any other route is than its best place. The request with the largest regret is inserted next. A new route begins when a request fits nowhere.

use super::{Instance, Solution};

/// The positions of a request's two stops on a route.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Insertion {
    /// The increase in the route's length.
    added_distance: f64,
    /// Stops of the route before the pick-up, and before the delivery; the pick-up itself is not counted.
    before_pickup: usize,
    before_delivery: usize,
}

impl Insertion {
    /// The route with the request in its place.
    fn apply(self, route: &[usize], pickup: usize, delivery: usize) -> Vec<usize> {
        let mut longer = Vec::with_capacity(route.len() + 2);
        longer.extend(&route[..self.before_pickup]);
        longer.push(pickup);
        longer.extend(&route[self.before_pickup..self.before_delivery]);
        longer.push(delivery);
        longer.extend(&route[self.before_delivery..]);
        longer
    }
}

impl Instance {
    /// The cheapest place for the request of `pickup` on `route`, if there is one.
    fn best_insertion(&self, route: &[usize], pickup: usize) -> Option<Insertion> {
        let delivery = self.tasks[pickup].partner;
        // The stop before and the stop after a gap of the route; the depot at both ends.
        let around = |gap: usize| {
            let before = gap.checked_sub(1).map_or(0, |index| route[index]);
            (before, route.get(gap).copied().unwrap_or(0))
        };
        let detour = |task: usize, (before, after): (usize, usize)| {
            self.distance(before, task) + self.distance(task, after) - self.distance(before, after)
        };
        let mut best: Option<Insertion> = None;
        for before_pickup in 0..=route.len() {
            let (before, after) = around(before_pickup);
            let first = detour(pickup, (before, after));
            let both = self.distance(before, pickup) + self.distance(pickup, delivery) + self.distance(delivery, after);
            for before_delivery in before_pickup..=route.len() {
                let added_distance = if before_delivery == before_pickup {
                    both - self.distance(before, after)
                } else {
                    first + detour(delivery, around(before_delivery))
                };
                // Checking the windows takes long, so it is done only for places that would be the best.
                if best.is_none_or(|best| added_distance < best.added_distance) {
                    let insertion = Insertion { added_distance, before_pickup, before_delivery };
                    if self.is_feasible(&insertion.apply(route, pickup, delivery)) {
                        best = Some(insertion);
                    }
                }
            }
        }
        best
    }
}

/// A solution in which every request is served that can be served at all, by as many vehicles as it takes: [`Instance::check`] tells
/// whether these are too many. `on_progress` reports progress: the number of requests handled so far.
#[must_use]
pub fn insert(instance: &Instance, mut on_progress: impl FnMut(usize)) -> Solution {
    let mut remaining: Vec<usize> = instance.pickups().collect();
    let mut routes: Vec<Vec<usize>> = Vec::new();
    // For each remaining request, its best insertion on each route.
    let mut insertions: Vec<Vec<Option<Insertion>>> = vec![Vec::new(); remaining.len()];
    let all = remaining.len();
    while !remaining.is_empty() {
        let best = |insertions: &[Option<Insertion>]| {
            let mut costs: Vec<f64> = insertions.iter().flatten().map(|insertion| insertion.added_distance).collect();
            costs.sort_unstable_by(f64::total_cmp);
            let least = costs.first().copied()?;
            // A request with a single place left goes first: it may not fit anywhere later.
            Some((costs.get(1).map_or(f64::INFINITY, |next| next - least), least))
        };
        let next = (0..remaining.len())
            .filter_map(|index| Some((best(&insertions[index])?, index)))
            .max_by(|(a, _), (b, _)| a.0.total_cmp(&b.0).then(b.1.total_cmp(&a.1)));
        let route = if let Some(((_, least), index)) = next {
            let (row, pickup) = (insertions.swap_remove(index), remaining.swap_remove(index));
            let cheapest =
                row.iter().position(|insertion| insertion.is_some_and(|insertion| insertion.added_distance <= least));
            let Some((route, insertion)) = cheapest.and_then(|route| Some((route, row[route]?))) else {
                // Not reached: `least` is the cost of one of the places in `row`.
                continue;
            };
            routes[route] = insertion.apply(&routes[route], pickup, instance.tasks[pickup].partner);
            route
        } else {
            // No request fits on a route: the one farthest from the depot begins another. One that does not fit alone is left out.
            let far = |index: &usize| instance.distance(0, remaining[*index]);
            let Some(index) = (0..remaining.len()).max_by(|a, b| far(a).total_cmp(&far(b))) else {
                break;
            };
            let pickup = remaining.swap_remove(index);
            insertions.swap_remove(index);
            let Some(insertion) = instance.best_insertion(&[], pickup) else {
                continue;
            };
            routes.push(insertion.apply(&[], pickup, instance.tasks[pickup].partner));
            routes.len() - 1
        };
        on_progress(all - remaining.len());
        for (&pickup, insertions) in remaining.iter().zip(&mut insertions) {
            insertions.resize(routes.len(), None);
            insertions[route] = instance.best_insertion(&routes[route], pickup);
        }
    }
    Solution { routes }
}
