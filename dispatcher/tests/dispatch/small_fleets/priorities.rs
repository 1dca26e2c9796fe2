//! The ways in which other orders make a higher priority delay a pickup, as docs/fleet/dispatch.md lists them.

use dispatcher::rules::Autoscale;
use domain::drone::DroneStatus::{self, Charging, Idle, Inactive};
use domain::drone::DroneType::{self, Heavy, Light, Medium};
use domain::priority::Priority::{self, Critical, High, Low, Normal};

use super::town::{Defect, Town, at, is_delayed};
use crate::support::autoscale;

/// Kilometres east and north.
type Place = (f64, f64);

struct Case {
    /// With their batteries. Those that charge do so slowly.
    drones: &'static [(Place, DroneType, DroneStatus, f64)],
    rivals: &'static [(Place, Place, Priority)],
    order: (Place, Place),
    /// The lower and the higher one.
    priorities: [Priority; 2],
}

impl Case {
    async fn pickup_sec(&self, priority: Priority, has_rivals: bool) -> f64 {
        let point = |(east_km, north_km): Place| at(east_km, north_km);
        let mut town = Town::new(&self.drones.iter().map(|drone| point(drone.0)).collect::<Vec<_>>());
        for (number, &(_, kind, status, battery)) in (1..).zip(self.drones) {
            town.world.edit_drone(number, |drone| {
                (drone.kind, drone.status, drone.battery) = (kind, status, battery);
            });
            if status == Charging {
                town.defects.insert(number, Defect::ChargesSlowly);
            } else if status == Inactive {
                // The number of orders wakes no drone.
                town.world.rules.autoscale = Some(Autoscale { scale_ratio: 0.1, ..autoscale(1) });
            }
        }
        town.world.rules.pace.charge_pct_per_sec = 10.0;
        town.world.restart();
        town.run(5.0).await;
        for &(origin, destination, priority) in self.rivals.iter().filter(|_| has_rivals) {
            town.order(point(origin), point(destination), priority);
        }
        let id = town.order(point(self.order.0), point(self.order.1), priority);
        town.pickup_sec(&id).await
    }

    /// The higher priority loses more than a round and at most `lost_max_sec`, and only because of the rivals.
    async fn check(&self, lost_max_sec: f64) {
        let [lower, higher] = self.priorities;
        for has_rivals in [true, false] {
            let sec = [self.pickup_sec(lower, has_rivals).await, self.pickup_sec(higher, has_rivals).await];
            assert_eq!(is_delayed(&sec), has_rivals, "{sec:.1?} s, rivals: {has_rivals}");
            assert!(sec[1] - sec[0] <= lost_max_sec, "{sec:.1?} s");
        }
    }
}

/// The urgent order wins the active drone, and the rival wakes the nearer one. They swap in the next round.
#[tokio::test]
async fn a_parked_drone_goes_to_the_order_that_the_matching_leaves() {
    let case = Case {
        drones: &[((0.0, 0.0), Medium, Idle, 100.0), ((6.0, 0.0), Medium, Inactive, 100.0)],
        rivals: &[((-2.0, 0.0), (-3.0, 0.0), High)],
        order: ((7.0, 0.0), (8.0, 0.0)),
        priorities: [Low, Critical],
    };
    case.check(0.5).await;
}

/// The matching gives the nearest drone to the urgent rival. Then a charge ends for that rival, which frees the drone for the order
/// that has none yet.
#[tokio::test]
async fn a_charge_that_ends_after_the_matching_frees_a_nearer_drone() {
    let case = Case {
        drones: &[
            ((0.2, 2.7), Medium, Idle, 100.0),
            ((-3.3, 1.2), Light, Idle, 100.0),
            ((-5.9, 0.9), Light, Charging, 50.0),
        ],
        rivals: &[((-3.0, -1.0), (1.7, -5.1), Normal), ((-5.4, -5.5), (-5.2, 1.7), High)],
        order: ((-4.0, 2.0), (2.1, -1.0)),
        priorities: [Low, Normal],
    };
    case.check(4.0).await;
}

/// The order gets the far drone at once. With the lower priority it gets the near one after its short delivery, which saves less than a
/// swap must.
#[tokio::test]
async fn a_plan_has_only_one_order_for_each_drone() {
    let case = Case {
        drones: &[((-5.8, 1.0), Heavy, Idle, 100.0), ((-0.8, 2.6), Light, Idle, 100.0)],
        rivals: &[((1.8, 4.6), (2.3, 2.2), Low), ((-0.5, 3.0), (-4.65, 1.9), Critical)],
        order: ((4.3, 1.2), (4.6, 3.4)),
        priorities: [Low, Normal],
    };
    case.check(1.0).await;
}

/// Both drones leave for rivals, because the other one's next charge is expected at the planned rate. The priority only changes where
/// they end up.
#[tokio::test]
async fn a_charge_that_has_not_begun_is_planned_at_the_usual_rate() {
    let case = Case {
        drones: &[((-5.7, 0.5), Medium, Charging, 18.0), ((0.2, -4.9), Medium, Charging, 47.0)],
        rivals: &[
            ((-3.4, -2.0), (4.3, -4.1), Low),
            ((0.6, -5.1), (-5.4, -5.7), Critical),
            ((-0.5, 4.6), (0.6, -3.4), High),
        ],
        order: ((3.6, 3.5), (4.2, -2.6)),
        priorities: [Low, Normal],
    };
    case.check(10.0).await;
}
