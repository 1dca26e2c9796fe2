//! `REPOSITION=1`: idle drones spread out, within the limits of their batteries and the airspace.

use dispatcher::policy::Policy;
use dispatcher::rules::Rules;
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::zones::ROME;

use crate::flights::Simulation;
use crate::support::{NEAR_A, NEAR_B, World, rules};

/// A drone flies about half a kilometre in this time.
const REPORT_SEC: f64 = 0.5;

/// Enough to cross the city, and to charge.
const SETTLE_STEPS: usize = 80;

fn city(drones: u32, rules: Rules) -> World {
    let mut world = World::under(Policy::Optimal, drones, rules);
    world.repositions = true;
    world.restart();
    world
}

fn square_around(Point { lat, lon }: Point, deg: f64) -> String {
    let (south, north, west, east) = (lat - deg, lat + deg, lon - deg, lon + deg);
    format!("{south},{west} {south},{east} {north},{east} {north},{west}")
}

async fn fly(flights: &mut Simulation, steps: usize) {
    for _ in 0..steps {
        flights.step().await.unwrap();
    }
}

/// The fleet once it is at rest.
async fn settled(flights: &mut Simulation) -> Vec<Drone> {
    fly(flights, SETTLE_STEPS).await;
    for _ in 0..SETTLE_STEPS / 2 {
        fly(flights, 1).await;
        for drone in flights.world.fleet() {
            assert_eq!((drone.status, drone.wait_at()), (DroneStatus::Idle, None), "{drone:?}");
            assert_eq!(flights.world.zones.no_fly.zone_of(drone.pos), None, "{drone:?}");
        }
    }
    flights.world.fleet()
}

/// A single drone, on its way from its charger to this place.
async fn under_way() -> (Simulation, Point) {
    let mut flights = Simulation::new(city(1, rules()), REPORT_SEC);
    fly(&mut flights, 4).await;
    let drone = flights.world.drone(1);
    assert!(!drone.at_charge);
    (flights, drone.wait_at().unwrap())
}

#[tokio::test]
async fn idle_drones_stay_by_default() {
    let mut flights = Simulation::new(World::under(Policy::Optimal, 1, rules()), REPORT_SEC);
    assert!(settled(&mut flights).await[0].at_charge);
}

#[tokio::test]
async fn a_drone_under_way_takes_an_order() {
    let (mut flights, _) = under_way().await;
    let id = flights.world.order(NEAR_A, NEAR_B, 1.0);
    fly(&mut flights, 1).await;
    let drone = flights.world.drone(1);
    assert_eq!((drone.current_delivery, drone.wait_at.json()), (Some(id), None));
}

#[tokio::test]
async fn no_drone_shuttles_between_its_place_and_a_charger() {
    for (top_up_below_pct, battery_per_km) in [(80.0, 2.0), (90.0, 4.0), (0.0, 8.0)] {
        let mut rules = Rules { top_up_below_pct, ..rules() };
        rules.energy.battery_per_km = battery_per_km;
        let mut flights = Simulation::new(city(1, rules), REPORT_SEC);
        let drone = settled(&mut flights).await.remove(0);
        assert!(!drone.at_charge && drone.battery >= top_up_below_pct, "{drone:?}");
    }
}

#[tokio::test]
async fn no_drone_waits_in_a_zone() {
    let mut world = city(1, rules());
    world.draw(&square_around(ROME.center(), 0.035));
    assert!(!settled(&mut Simulation::new(world, REPORT_SEC)).await[0].at_charge);
}

#[tokio::test]
async fn a_new_zone_over_the_place_or_the_drone_ends_the_flight() {
    for covers_drone in [false, true] {
        let (mut flights, place) = under_way().await;
        let middle = if covers_drone { flights.world.drone(1).pos } else { place };
        flights.world.draw(&square_around(middle, 0.007));
        settled(&mut flights).await;
    }
}

#[tokio::test]
async fn a_drone_that_is_taken_out_of_service_flies_to_a_charger() {
    let (mut flights, _) = under_way().await;
    let now = flights.world.now();
    flights.world.edit_drone(1, |drone| *drone = drone.taken_out(None, now));
    assert!(settled(&mut flights).await[0].at_charge);
}

#[tokio::test]
async fn a_dispatcher_without_the_setting_lets_the_flight_end() {
    let (mut flights, place) = under_way().await;
    flights.world.repositions = false;
    flights.world.restart();
    assert!(settled(&mut flights).await[0].pos.distance_km(place) < 0.05);
}
