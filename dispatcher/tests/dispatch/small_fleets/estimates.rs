//! Reasons and estimates agree with what happens.

use dispatcher::rules::Autoscale;
use domain::drone::DroneStatus;
use domain::priority::Priority;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::town::{Defect, Town, at, seeds};
use crate::support::autoscale;

async fn reason(town: &mut Town, id: &str) -> String {
    town.run(7.0).await;
    town.world.delivery(id).waits_for.unwrap()
}

#[tokio::test]
async fn the_limit_of_active_drones_is_named() {
    let mut town = Town::new(&[at(0.0, 0.0), at(1.0, 0.0)]);
    town.world.rules.autoscale = Some(Autoscale { pool_max: 1, ..autoscale(1) });
    town.world.restart();
    town.world.edit_drone(2, |drone| drone.status = DroneStatus::Inactive);
    let [_, id] = [Priority::High, Priority::Low].map(|priority| town.order(at(0.0, 0.0), at(0.0, 9.0), priority));
    assert_eq!(reason(&mut town, &id).await, "the limit of active drones (1) is reached");
    assert!(town.world.delivery(&id).pickup_eta.is_some());
}

#[tokio::test]
async fn a_detour_beyond_the_range_is_not_blamed_on_the_battery() {
    let mut town = Town::new(&[at(-2.0, 0.0), at(2.0, 0.0)]);
    town.world.edit_drone(2, |drone| drone.pos = at(-2.0, 0.0));
    town.close(at(0.0, 0.0), 0.2, 30.0);
    let id = town.order(at(3.0, 0.0), at(4.0, 0.0), Priority::Normal);
    assert_eq!(reason(&mut town, &id).await, "no light drone can reach the pickup");
}

#[tokio::test]
async fn a_drone_that_is_held_up_gives_no_estimate() {
    let mut town = Town::new(&[at(0.0, 0.0)]);
    town.defects.insert(1, Defect::NeverUnloads);
    let [_, id] = [Priority::High, Priority::Low].map(|priority| town.order(at(0.0, 0.0), at(0.0, 0.5), priority));
    assert_eq!(reason(&mut town, &id).await, "no light drone free; the next one is delayed");
    assert_eq!(town.world.delivery(&id).pickup_eta, None);
}

#[tokio::test]
async fn a_slow_charge_is_estimated_at_its_real_rate() {
    let mut town = Town::new(&[at(0.0, 0.0)]);
    town.defects.insert(1, Defect::ChargesSlowly);
    town.world.edit_drone(1, |drone| drone.battery = 10.0);
    let id = town.order(at(0.0, 0.0), at(0.0, 1.0), Priority::Critical);
    town.run(7.0).await;
    let order = town.world.delivery(&id);
    let error_sec = town.pickup_sec(&id).await - (order.pickup_eta.unwrap() - order.timestamp);
    assert!(error_sec.abs() < 5.0, "{error_sec}");
}

#[tokio::test]
async fn a_backlog_is_picked_up_when_it_was_forecast() {
    let (mut close, mut all) = (0, 0);
    // A town's estimates tend to be wrong together, so a few towns say little about the share.
    let towns = seeds(120);
    for seed in towns.clone() {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut place = || at(rng.random_range(-5.0..5.0), rng.random_range(-5.0..5.0));
        let mut town = Town::new(&(0..=seed % 3).map(|_| place()).collect::<Vec<_>>());
        let ids = [(); 10].map(|()| town.order(place(), place(), Priority::Normal));
        town.run(3.0).await;
        for order in ids.map(|id| town.world.delivery(&id)) {
            if let Some(eta) = order.pickup_eta.filter(|_| order.waits_for.is_some()) {
                let sec = town.pickup_sec(&order.id).await;
                // A stored estimate may be this far from the latest one.
                close += u64::from((eta - order.timestamp - sec).abs() <= (sec / 4.0).max(5.0));
                all += 1;
            }
        }
    }
    println!("{close} of {all} estimates were close");
    assert!(all > 7 * towns.end && close * 10 >= all * 9);
}
