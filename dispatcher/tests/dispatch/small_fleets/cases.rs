//! Orders do not wait for what will not happen. A drone flies 0.93 km a second.

use domain::control::stops::Stops;
use domain::delivery::DeliveryStatus;
use domain::drone::DroneStatus;
use domain::lenient::Lenient;
use domain::priority::Priority;
use serde_json::json;

use super::town::{Defect, Town, at};
use crate::support::autoscale;

#[tokio::test]
async fn without_autoscaling_parked_drones_fly_once_they_report() {
    let mut town = Town::new(&[at(0.0, 0.0), at(1.0, 0.0), at(2.0, 0.0)]);
    town.world.rules.autoscale = Some(autoscale(1));
    town.world.restart();
    town.run(60.0).await;
    town.defects.insert(1, Defect::Silent);
    town.run(5.0).await;
    town.world.rules.autoscale = None;
    town.world.restart();
    let ids = [(); 3].map(|()| town.order(at(0.0, 1.0), at(0.0, 9.0), Priority::Normal));
    let flown = |town: &Town| ids.iter().filter(|id| town.world.status(id).has_drone()).count();
    town.run(1.0).await;
    assert_eq!((flown(&town), town.world.drone(1).status), (2, DroneStatus::Inactive));
    town.defects.clear();
    town.run(1.0).await;
    assert_eq!(flown(&town), 3);
}

/// `hinder` keeps the first drone from delivering beside the next pickup. The second is 8 km away.
async fn the_idle_drone_flies(hinder: fn(&mut Town)) {
    for priority in Priority::ALL {
        let mut town = Town::new(&[at(0.0, 0.0), at(8.0, 2.0)]);
        let first = town.order(at(0.0, 0.0), at(0.0, 1.5), Priority::Normal);
        town.pickup_sec(&first).await;
        hinder(&mut town);
        town.run(5.0).await;
        let id = town.order(at(0.0, 2.0), at(0.0, 3.0), priority);
        let sec = town.pickup_sec(&id).await;
        assert!(sec < 10.0, "{priority}: {sec} s");
    }
}

#[tokio::test]
async fn no_order_waits_for_a_drone_that_nobody_unloads() {
    the_idle_drone_flies(|town| town.defects = [(1, Defect::NeverUnloads)].into()).await;
}

#[tokio::test]
async fn no_order_waits_for_a_drone_before_a_closed_destination() {
    the_idle_drone_flies(|town| town.close(at(0.0, 1.5), 0.2, 0.2)).await;
}

#[tokio::test]
async fn no_order_waits_for_a_drone_that_stalls_or_is_silent() {
    the_idle_drone_flies(|town| town.defects = [(1, Defect::Stalls)].into()).await;
    the_idle_drone_flies(|town| town.defects = [(1, Defect::Silent)].into()).await;
}

#[tokio::test]
async fn an_order_waits_for_a_slow_charge_only_until_that_is_measured() {
    let mut town = Town::new(&[at(0.0, 0.0), at(0.0, 11.0)]);
    town.defects.insert(1, Defect::ChargesSlowly);
    town.world.edit_drone(1, |drone| *drone = drone.moved(at(3.0, 0.0), 25.0, false));
    town.step().await;
    let id = town.order(at(0.0, 1.0), at(0.0, 2.0), Priority::Normal);
    // The first drone needs over 3 s to its charger. At the planned rate it would still be the first at the pickup.
    town.run(4.0).await;
    assert_eq!(town.world.status(&id), DeliveryStatus::Pending);
    town.run(2.0).await;
    assert_eq!(town.world.delivery(&id).drone_id.as_deref(), Some("drone-2"));
}

#[tokio::test]
async fn a_charge_ends_for_an_order_unless_an_older_and_equally_urgent_one_needs_it() {
    for (priority, is_cancelled, is_first) in [
        (Priority::Critical, false, true),
        (Priority::Critical, true, true),
        (Priority::Low, true, true),
        (Priority::Low, false, false),
    ] {
        let mut town = Town::new(&[at(0.0, -9.0)]);
        town.world.rules.pace.charge_pct_per_sec = 0.5;
        town.world.restart();
        town.world.edit_drone(1, |drone| drone.battery = 70.0);
        let long = town.order(at(0.0, -9.0), at(0.0, 9.5), Priority::Low);
        town.run(1.0).await;
        assert_eq!(town.world.drone(1).status, DroneStatus::Charging);
        if is_cancelled {
            town.edit_order(&long, |order| *order = order.cancel(town.world.now()).unwrap());
            town.world.restart();
        }
        let short = town.order(at(0.0, -9.0), at(0.0, -8.0), priority);
        let sec = town.pickup_sec(&short).await;
        assert_eq!(sec < 2.0, is_first, "{priority}, {is_cancelled}: {sec} s");
        if !is_cancelled {
            town.pickup_sec(&long).await;
        }
    }
}

#[tokio::test]
async fn only_a_deadline_that_can_be_met_adds_urgency() {
    // With 50%, the drone has to charge for the far order.
    for (deadline_sec, battery, is_met) in [(13.0, 100.0, false), (13.0, 50.0, false), (20.0, 100.0, true)] {
        let mut town = Town::new(&[at(0.0, -7.0)]);
        town.world.edit_drone(1, |drone| drone.battery = battery);
        let far = town.order(at(0.0, 7.0), at(0.0, 6.0), Priority::Normal);
        town.edit_order(&far, |order| order.deadline = Some(order.timestamp + deadline_sec));
        let near = town.order(at(0.0, -7.5), at(0.0, -8.0), Priority::High);
        town.step().await;
        assert!(town.world.status(if is_met { &far } else { &near }).has_drone());
        town.pickup_sec(&far).await;
        assert_eq!(town.world.delivery(&far).swaps, 0);
    }
}

#[tokio::test]
async fn an_unreadable_hold_keeps_a_drone_on_the_ground_until_it_is_resumed() {
    for hold in [json!("hold"), json!({"action": "hold", "reason": "icing"})] {
        for battery in [100.0, 20.0] {
            let mut town = Town::new(&[at(0.0, 0.0)]);
            town.world.edit_drone(1, |drone| {
                *drone = drone.moved(at(1.0, 0.0), battery, false).with_landed(Some(true));
                drone.trouble = Lenient::from_json(hold.clone());
            });
            let id = town.order(at(2.0, 0.0), at(3.0, 0.0), Priority::Critical);
            town.run(5.0).await;
            assert_eq!((town.world.status(&id), town.world.drone(1).pos), (DeliveryStatus::Pending, at(1.0, 0.0)));
            town.world.edit_drone(1, |drone| {
                let mut record = json!(drone);
                Stops::default().resume(record.as_object_mut().unwrap());
                *drone = serde_json::from_value(record).unwrap();
            });
            town.pickup_sec(&id).await;
        }
    }
}
