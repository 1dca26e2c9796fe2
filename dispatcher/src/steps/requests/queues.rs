//! Plans for requested drones. Each is planned alone with its oldest request, by the policy and the charging rules of any other drone.
//! So it starts only when it is fit for the order, and charges for it if necessary.

use std::collections::{BTreeMap, HashMap};

use domain::delivery::{Delivery, Outlook};
use domain::drone::{Drone, DroneStatus};

use crate::chargers::Chargers;
use crate::fleet::{Change, DroneChange};
use crate::policy::forecast::Forecast;
use crate::policy::{Assignment, Plan, Promise, Snapshot, Unfit, fitness};
use crate::state::State;
use crate::steps::{charge, outlook, scale};

/// What automatic assignment must leave alone.
#[derive(Default)]
pub(crate) struct Queues<'a> {
    by_drone: BTreeMap<String, Queue<'a>>,
    /// With `AUTO_ASSIGN=0`, the waiting orders without a request.
    unrequested: Vec<&'a Delivery>,
}

#[derive(Default)]
struct Queue<'a> {
    /// `None` while the snapshot leaves it out.
    drone: Option<&'a Drone>,
    /// With the time of each request, oldest first.
    orders: Vec<(f64, &'a Delivery)>,
}

impl<'a> Queues<'a> {
    /// Moves requested orders and their drones out of `snapshot`, and all orders if automatic assignment is off.
    pub(crate) fn split_off(state: &State, snapshot: &mut Snapshot<'a>) -> Self {
        let mut queues = Self::default();
        for order in std::mem::take(&mut snapshot.pending) {
            match state.mirror.request_of(order).filter(|request| request.drone().is_some()) {
                Some(request) => {
                    let queue = queues.by_drone.entry(request.drone_id.clone()).or_default();
                    queue.orders.push((request.requested_at, order));
                }
                None if state.needs_requests => queues.unrequested.push(order),
                None => snapshot.pending.push(order),
            }
        }
        snapshot.drones.retain(|&drone| {
            let Some(queue) = queues.by_drone.get_mut(&drone.id) else {
                return true;
            };
            queue.drone = Some(drone);
            queue.orders.sort_by(|a, b| a.0.total_cmp(&b.0));
            false
        });
        let is_requested = |id: &String| queues.by_drone.contains_key(id);
        (snapshot.swappable)
            .retain(|order| !state.needs_requests && !order.drone_id.as_ref().is_some_and(is_requested));
        queues
    }

    /// Adds the decisions about requested drones to those that were made from the rest of the snapshot.
    pub(crate) fn plan(
        &self,
        state: &State,
        rest: &Snapshot<'a>,
        plan: &mut Plan<'a>,
        waking: &mut Vec<DroneChange>,
        charging: &mut charge::Decisions,
    ) {
        let rules = &state.parts.rules;
        let has_room = |woken| (rules.autoscale).is_some_and(|limits| scale::active(state) + woken < limits.pool_max);
        let heads = (self.by_drone.values()).filter_map(|queue| Some((queue.orders.first()?.1, queue.drone?)));
        for (order, drone) in heads {
            let mut own = Plan::default();
            if drone.status.is_active() && drone.status != DroneStatus::Busy {
                let alone = Snapshot {
                    pending: vec![order],
                    drones: vec![drone],
                    flights: HashMap::new(),
                    swappable: Vec::new(),
                    ..*rest
                };
                own = state.parts.policy.plan(&alone, rules);
                charging.add(state, &alone, &mut own);
            } else if scale::is_wakeable(state, drone) && has_room(waking.len()) {
                waking.push(DroneChange::new(drone, Change::Wake, "it is requested"));
            }
            let pair = Assignment::of((order, drone));
            if own.assignments.is_empty() || plan.assignments.len() >= rules.max_assign_per_round {
                // This keeps the order in the mirror, and the drone from being repositioned.
                plan.promised.push(Promise { pair, free_in_sec: 0.0 });
            } else {
                plan.assignments.push(pair);
            }
        }
    }

    /// The outlooks of these orders, and of those that `plan` leaves waiting in the rest of the snapshot.
    pub(crate) fn outlooks(&self, state: &State, rest: &Snapshot<'a>, plan: &Plan<'a>) -> HashMap<String, Outlook> {
        let (mut own, mut free_later) = (HashMap::new(), Vec::new());
        self.forecast(state, rest, &mut own, &mut free_later);
        let mut outlooks = outlook::of_automatic_orders(state, rest, plan, free_later);
        let requested = || self.by_drone.values().filter_map(|queue| queue.drone);
        for order in &rest.pending {
            if let Some(outlook) = outlooks.get_mut(&order.id).filter(|outlook| outlook.pickup_at.is_none())
                && requested().any(|drone| state.could_fly(drone, order))
            {
                outlook.waits_for = Some(outlook::rule::behind_requests(order));
            }
        }
        outlooks.extend(own);
        outlooks
    }

    /// Collects the outlooks of these orders, and each requested drone as it will be after its last request.
    fn forecast(
        &self,
        state: &State,
        rest: &Snapshot<'a>,
        outlooks: &mut HashMap<String, Outlook>,
        free_later: &mut Vec<Forecast<'a>>,
    ) {
        let (zones, rules) = (rest.zones, &state.parts.rules);
        let requested: Vec<&Drone> = self.by_drone.values().filter_map(|queue| queue.drone).collect();
        let unrequested = self.unrequested.iter();
        outlooks.extend(unrequested.map(|order| (order.id.clone(), outlook::without_drone(state, order))));
        let chargers = Chargers::new(&[rest.drones.as_slice(), &requested].concat(), zones, rules);
        for queue in self.by_drone.values() {
            let mut forecast = queue.drone.and_then(|drone| {
                let flight = rest.flights.get(drone.id.as_str()).copied();
                let forecast = Forecast::new(drone, flight, rest, &chargers, rules);
                forecast.or_else(|| drone.is_available().then(|| Forecast::now(drone)))
            });
            for (place, (_, order)) in queue.orders.iter().enumerate() {
                let at = |drone: &Forecast<'_>| rest.now + rules.pace.clock_sec(drone.free_in_min);
                forecast = forecast.map(|drone| drone.at_origin(order, rest, rules));
                let pickup_at = forecast.as_ref().map(at);
                forecast.take_if(|drone| {
                    drone.fly(order.destination, zones, rules);
                    !drone.free_in_min.is_finite()
                });
                let outlook = match queue.drone {
                    None => outlook::without_drone(state, order),
                    Some(drone) => Outlook {
                        pickup_at: pickup_at.filter(|_| forecast.is_some()),
                        delivery_at: forecast.as_ref().map(at),
                        waits_for: Some(format!("the requested drone {}", delay(state, drone, order, place))),
                    },
                };
                outlooks.insert(order.id.clone(), outlook);
            }
            free_later.extend(forecast.map(|drone| drone.recharged_if_critical(zones, rules)));
        }
    }
}

/// Why `drone` does not start `order`, which has this place in its queue.
fn delay(state: &State, drone: &Drone, order: &Delivery, place: usize) -> &'static str {
    match fitness(drone, order, state.now(), &state.zones, &state.parts.rules) {
        _ if place > 0 => "has earlier requests",
        _ if drone.status == DroneStatus::Busy => "is busy",
        _ if !drone.status.is_active() => "is parked",
        Err(Unfit::TooFar) => "is too far away until the order has waited longer",
        Err(_) => "has to charge first",
        Ok(_) => "is about to start",
    }
}
