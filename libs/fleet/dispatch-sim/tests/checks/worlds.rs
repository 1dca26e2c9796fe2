//! Runs of the reference world.

use dispatch_sim::world::{self, Failure, Settings, Trip};
use dispatch_sim::{
    AllFit, BadPlan, Bounds, Demand, Drone, Greedy, Heading, Matching, Optimal, Order, Pairs, Plan, Point, Policy,
    Reference, Report, Snapshot,
};

fn simulate_with(
    policy: &dyn Policy,
    reference: &Reference,
    every_min: f64,
    pairs: &dyn Pairs,
) -> Result<(Report, Vec<Trip>), Failure> {
    let (orders, starts) = reference.draw();
    let demand = Demand::uniform(reference.square_km, 20, reference.orders_per_min());
    let settings =
        Settings { decision_every_min: every_min, pairs, ..Settings::plain(reference.km_per_min(), &demand) };
    world::run(policy, &orders, &starts, &settings)
}

fn simulate(policy: &dyn Policy, reference: &Reference) -> (Report, Vec<Trip>) {
    simulate_with(policy, reference, 0.0, &AllFit).unwrap_or_else(|failure| panic!("{failure}"))
}

pub(crate) fn scenario(drones: usize, utilisation: f64, orders: usize) -> Reference {
    Reference { orders, ..Reference::new(drones, utilisation, 7) }
}

pub(crate) fn policies() -> [(&'static str, Box<dyn Policy>); 3] {
    [("greedy", Box::new(Greedy)), ("matching", Box::<Matching>::default()), ("optimal", Box::<Optimal>::default())]
}

/// Each order is delivered once, by a drone that flies from one job to the next without being in two places.
#[test]
fn every_order_is_delivered_once_and_no_drone_has_two() {
    for every_min in [0.0, 0.1] {
        for (name, policy) in policies() {
            let reference = scenario(18, 0.95, 1_000);
            let (orders, starts) = reference.draw();
            let (_, trips) = simulate_with(policy.as_ref(), &reference, every_min, &AllFit).unwrap();
            assert_eq!(trips.len(), orders.len());
            let mut jobs: Vec<Vec<usize>> = vec![Vec::new(); starts.len()];
            for (number, (trip, order)) in trips.iter().zip(&orders).enumerate() {
                assert!(trip.placed_min <= trip.assigned_min && trip.assigned_min <= trip.picked_up_min);
                let loaded_min = trip.delivered_min - trip.picked_up_min;
                assert!((loaded_min - order.direct_km()).abs() < 1e-6, "{name}: {loaded_min} for {order:?}");
                jobs[trip.drone].push(number);
            }
            for (drone, jobs) in jobs.iter_mut().enumerate() {
                jobs.sort_by(|&a, &b| trips[a].picked_up_min.total_cmp(&trips[b].picked_up_min));
                let (mut at, mut since) = (starts[drone], 0.0);
                for &job in jobs.iter() {
                    let earliest = since + at.km_to(orders[job].origin);
                    assert!(trips[job].picked_up_min > earliest - 1e-6, "{name}: drone {drone} is too fast");
                    (at, since) = (orders[job].destination, trips[job].delivered_min);
                }
            }
        }
    }
}

#[test]
fn the_seed_determines_the_run() {
    for (name, policy) in policies() {
        let reference = scenario(18, 0.7, 500);
        assert_eq!(simulate(policy.as_ref(), &reference), simulate(policy.as_ref(), &reference), "{name}");
        let other = Reference { seed: 8, ..reference };
        assert_ne!(simulate(policy.as_ref(), &reference).0, simulate(policy.as_ref(), &other).0, "{name}");
    }
}

#[test]
fn no_policy_beats_the_bounds() {
    for (drones, utilisation) in [(1, 0.3), (3, 3.0), (18, 0.5), (18, 2.0)] {
        let reference = scenario(drones, utilisation, 600);
        let (orders, _) = reference.draw();
        let bounds = Bounds::new(&orders, drones, reference.km_per_min());
        for (name, policy) in policies() {
            let mean = simulate(policy.as_ref(), &reference).0.to_deliver.mean;
            assert!(
                mean >= bounds.direct_min && mean >= bounds.fast_machine_min,
                "{name} has {mean}, the bounds are {bounds:?}"
            );
        }
    }
}

/// In overload the *fast machine* (one server with the speed of all drones) is the better bound; by hand: two orders of 4 and 2 minutes at once, one
/// drone. The short one first: 2, 6.
#[test]
fn the_fast_machine_bound_serves_the_shortest_remaining_order_first() {
    let order =
        |id, km, placed_min| Order { id, origin: Point::new(0.0, 0.0), destination: Point::new(km, 0.0), placed_min };
    let mean = |orders: &[Order], drones| Bounds::new(orders, drones, 1.0).fast_machine_min;
    assert!((mean(&[order(0, 4.0, 0.0), order(1, 2.0, 0.0)], 1) - 4.0).abs() < 1e-9);
    // Twice as fast.
    assert!((mean(&[order(0, 4.0, 0.0), order(1, 2.0, 0.0)], 2) - 2.0).abs() < 1e-9);
    // Interrupted at 1, when 9 are left, for 2; done at 12 and 3, so 12 and 2 after they were placed.
    assert!((mean(&[order(0, 10.0, 0.0), order(1, 2.0, 1.0)], 1) - 7.0).abs() < 1e-9);
    let overload = scenario(3, 3.0, 600);
    let bounds = Bounds::new(&overload.draw().0, 3, 1.0);
    assert!(bounds.fast_machine_min > 2.0 * bounds.direct_min, "{bounds:?}");
}

#[test]
fn greedy_is_unstable_at_a_load_that_matching_handles() {
    let reference = scenario(18, 0.7, 6_000);
    let greedy = simulate(&Greedy, &reference).0;
    let matching = simulate(&Matching::default(), &reference).0;
    let optimal = simulate(&Optimal::default(), &reference).0;
    assert!(!greedy.is_stable, "{greedy:?}");
    assert!(matching.is_stable && optimal.is_stable);
    assert!(matching.to_deliver.mean < 17.0, "{matching:?}");
    // Measured over five seeds it is 8 %.
    assert!(optimal.to_deliver.mean < 0.95 * matching.to_deliver.mean, "{optimal:?}");
}

#[test]
fn the_arrival_rate_matches_the_utilisation() {
    let reference = Reference::new(18, 0.5, 3);
    let (orders, starts) = reference.draw();
    assert_eq!((orders.len(), starts.len()), (12_000, 18));
    // 0.5 · 18 / (10.428 · 1.25) = 0.690 per minute. The standard error of the rate is 1 / √12,000, or 0.9 %.
    let rate = 12_000.0 / orders[11_999].placed_min;
    assert!((rate / reference.orders_per_min() - 1.0).abs() < 0.04, "{rate}");
    let direct = Bounds::new(&orders, 18, 1.0).direct_min;
    assert!((direct - 10.428).abs() < 0.2, "{direct}");
    assert!(orders.is_sorted_by(|a, b| a.placed_min <= b.placed_min));
}

/// Even drones carry even orders only.
fn same_parity(order: &Order, drone: &Drone) -> Option<f64> {
    (order.id % 2 == drone.id % 2).then_some(0.0)
}

#[test]
fn forbidden_pairs_are_never_assigned() {
    for (name, policy) in policies() {
        let (_, trips) = simulate_with(policy.as_ref(), &scenario(18, 0.5, 500), 0.0, &same_parity).unwrap();
        let is_kept = |(id, trip): (usize, &Trip)| id % 2 == trip.drone % 2;
        assert!(trips.iter().enumerate().all(is_kept), "{name}");
    }
}

/// A policy that a function defines.
struct Scripted(fn(&Snapshot<'_>) -> Plan);

impl Policy for Scripted {
    fn plan(&self, snapshot: &Snapshot<'_>) -> Plan {
        (self.0)(snapshot)
    }
}

#[test]
fn invalid_plans_and_stalls_fail_the_run() {
    let reference = scenario(2, 0.5, 10);
    let why =
        |policy: fn(&Snapshot<'_>) -> Plan| simulate_with(&Scripted(policy), &reference, 0.0, &AllFit).unwrap_err();
    assert_eq!(why(|_| Plan::default()), Failure::Stalled { left: 10 });
    let reason = |policy: fn(&Snapshot<'_>) -> Plan| match why(policy) {
        Failure::BadPlan { why, .. } => why,
        other @ Failure::Stalled { .. } => panic!("{other}"),
    };
    let two_drones = |_: &Snapshot<'_>| Plan { pickups: vec![(0, 0), (0, 1)], ..Plan::default() };
    assert_eq!(reason(two_drones), BadPlan::OrderTwice(0));
    let two_places =
        |_: &Snapshot<'_>| Plan { pickups: vec![(0, 0)], moves: vec![(0, Point::new(1.0, 1.0))], ..Plan::default() };
    assert_eq!(reason(two_places), BadPlan::DroneTwice(0));
    let nobody = |_: &Snapshot<'_>| Plan { pickups: vec![(0, 2)], ..Plan::default() };
    assert_eq!(reason(nobody), BadPlan::NotThere { order: 0, drone: 2 });
    // The only drone it ever sends: as soon as that one flies a parcel, it is not ready.
    let always_first = |snapshot: &Snapshot<'_>| Plan {
        pickups: if snapshot.orders.is_empty() { vec![] } else { vec![(0, 0)] },
        ..Plan::default()
    };
    assert_eq!(reason(always_first), BadPlan::NotReady(0));
}

/// The policy sees the drone's position and heading in mid-flight.
#[test]
fn a_redirected_drone_continues_from_its_current_position() {
    let order = Order { id: 0, origin: Point::new(0.0, 10.0), destination: Point::new(0.0, 12.0), placed_min: 4.0 };
    let late = Order { id: 1, placed_min: 10.0, ..order };
    // Flies east until minute 10, then to both orders one after the other.
    let policy = Scripted(|snapshot| match snapshot.drones[0].heading {
        _ if snapshot.orders.is_empty() || !snapshot.drones[0].is_ready() => Plan::default(),
        Heading::Nowhere if snapshot.now_min < 10.0 => {
            Plan { moves: vec![(0, Point::new(100.0, 0.0))], ..Plan::default() }
        }
        _ => Plan { pickups: vec![(0, 0)], ..Plan::default() },
    });
    let demand = Demand::unknown();
    let settings = Settings::plain(1.0, &demand);
    let (report, trips) = world::run(&policy, &[order, late], &[Point::default()], &settings).unwrap();
    // From (6, 0) at minute 10 it is √(36 + 100) to the origin; then 2 there, 2 back, 2 there.
    let first = 10.0 + 136.0_f64.sqrt() + 2.0;
    assert!((trips[0].delivered_min - first).abs() < 1e-9, "{trips:?}");
    assert!((trips[1].delivered_min - first - 4.0).abs() < 1e-9, "{trips:?}");
    assert!((report.flown.to_places_km - 6.0).abs() < 1e-9, "{report:?}");
    assert!((report.flown.to_pickups_km - 136.0_f64.sqrt() - 2.0).abs() < 1e-9);
}
