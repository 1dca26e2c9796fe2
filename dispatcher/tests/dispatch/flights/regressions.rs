//! Bugs that a seed found, in the product or in the checks. Each is scripted, because a seed's run changes with the code.

use dispatcher::limits::PICKUP_ATTEMPTS_MAX;
use domain::delivery::{DeliveryStatus, REASON_OUT_OF_RANGE};
use domain::drone::DroneStatus;
use domain::mission::{Action, GoalAction};
use domain::no_fly::{NoFly, NoFlyZone};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::bounds::{EXTRA_DRAIN_MAX, EXTRA_MARGIN_SHARE_MAX};
use super::city::{self, rectangle, set_zones, shifted};
use super::craft::{Link, Pilot};
use super::script::{EDGE_KM, PCT_PER_KM, at, block};
use super::simulation::{RECOVERY_SEC, Simulation};
use super::tally::WAYS_HOME;
use super::{airspace, operator};

/// One drone, and one charger in the middle of the city.
fn alone(pilot: Pilot) -> Simulation {
    Simulation::scripted(&[at(0.0, 0.0)], &[pilot])
}

fn is_in_zone(sim: &Simulation) -> bool {
    sim.world.zones.no_fly.zone_of(sim.craft().pos).is_some()
}

/// Whether a straight flight to the place `km` east of the drone would leave its zone and enter one again.
fn enters_again_eastwards(sim: &Simulation, km: f64) -> bool {
    let (zones, pos) = (sim.world.zones.no_fly.zones(), sim.craft().pos);
    is_in_zone(sim) && airspace::enters(zones, pos, &[shifted(pos, 0.0, (km, 0.0))], sim.world.now(), 0.0)
}

fn has_trouble(sim: &Simulation, action: Action) -> bool {
    sim.record().trouble().is_some_and(|trouble| trouble.action == action)
}

fn assignments(sim: &Simulation, id: &str) -> usize {
    let history = sim.order(id).history.into_iter();
    history.filter(|entry| entry.status == DeliveryStatus::Assigned).count()
}

/// Puts the drone into the western one of four walls, 50 m from the yard that they enclose. The eastern wall is 50 m thick.
fn enclose(sim: &mut Simulation, wall_km: f64, yard_km: f64) {
    let (pos, east, half) = (sim.craft().pos, 0.05 + yard_km, yard_km / 2.0);
    let walls = vec![
        block(pos, [-wall_km, 0.05], [-half - 0.1, half + 0.1]),
        block(pos, [east, east + 0.05], [-half - 0.1, half + 0.1]),
        block(pos, [-wall_km, east + 0.05], [half, half + wall_km]),
        block(pos, [-wall_km, east + 0.05], [-half - wall_km, -half]),
    ];
    set_zones(sim, walls);
}

#[tokio::test]
async fn the_way_out_of_zones_does_not_enter_them_again() {
    let mut sim = alone(Pilot::Landing);
    let id = sim.take_off_for(at(6.0, 0.0)).await;
    sim.put_in_the_air(at(3.0, 0.0), 90.0);
    // The nearest outer edge lies beyond the yard.
    enclose(&mut sim, 2.0, 0.2);
    assert!(enters_again_eastwards(&sim, 0.31));
    sim.until(|sim| !is_in_zone(sim)).await;
    set_zones(&mut sim, Vec::new());
    sim.until_delivered(&id).await;
}

#[tokio::test]
async fn a_drone_does_not_leave_a_zone_into_an_enclosure() {
    let mut sim = alone(Pilot::Landing);
    sim.take_off_for(at(4.0, 0.0)).await;
    sim.put_in_the_air(at(3.0, 0.0), 90.0);
    enclose(&mut sim, 0.3, 2.0);
    let city = &sim.world.zones;
    let nearest_exit = city.no_fly.nearest_outside(sim.craft().pos);
    assert!(is_in_zone(&sim) && city.way_km(nearest_exit, at(0.0, 0.0)).is_infinite());
    sim.until_home().await;
}

#[tokio::test]
async fn an_order_is_not_given_back_for_ever() {
    let mut sim = alone(Pilot::Landing);
    sim.crafts[0].extra_drain = EXTRA_DRAIN_MAX;
    // A full battery covers it as planned, but not at the real drain.
    let id = sim.world.order(at(11.7, 0.0), at(11.0, 0.0), 1.0);
    sim.until(Simulation::is_done).await;
    assert_eq!(assignments(&sim, &id), PICKUP_ATTEMPTS_MAX);
    assert_eq!(sim.order(&id).reason.as_deref(), Some(REASON_OUT_OF_RANGE));
}

#[tokio::test]
async fn drain_during_lost_reports_counts_towards_the_bound() {
    let (mut sim, km) = (alone(Pilot::Landing), 3.0);
    let margin_pct = sim.world.rules.energy.safety_margin_pct;
    // The flight home alone is within the bound.
    assert!(km * PCT_PER_KM * EXTRA_DRAIN_MAX <= margin_pct * EXTRA_MARGIN_SHARE_MAX);
    sim.crafts[0].extra_drain = EXTRA_DRAIN_MAX;
    sim.take_off_for(at(km, 0.0)).await;
    // It has just enough to go on when its reports begin to get lost.
    sim.put_in_the_air(at(0.5, 0.0), (2.0 * km - 0.5) * PCT_PER_KM + 0.8 * margin_pct);
    sim.step().await.unwrap();
    sim.crafts[0].link = Link::ReportLost;
    sim.until(|sim| sim.craft().pos == at(km, 0.0)).await;
    sim.crafts[0].link = Link::Up;
    sim.until(|sim| sim.judge.tally.of("empty: reach LostToDrainBeyondBound") == 1).await;
}

#[tokio::test]
async fn a_recovered_simulated_drone_stays_parked_in_a_zone() {
    let (first, second) = (at(0.0, 0.0), at(-5.0, 0.0));
    let mut sim = Simulation::scripted(&[first, second], &[Pilot::Simulated]);
    sim.take_off_for(at(6.0, 0.0)).await;
    // It runs empty before it is steered again, so it is still busy when its crew has taken it to the first charger.
    sim.put_in_the_air(at(3.0, 0.0), 0.1);
    sim.crafts[0].silent_until = f64::INFINITY;
    // The judge accepts an empty battery only after a change of the city.
    set_zones(&mut sim, vec![rectangle(at(0.0, 5.0), 0.5, 0.5)]);
    sim.until(|sim| sim.judge.tally.of("empty: reach LostToCityChange") == 1).await;
    // Without that charger, only `parked_at` shows that it has landed.
    sim.world.zones = city::with_chargers(sim.world.zones.bounds, None, &[second]);
    sim.store_city();
    sim.step().await.unwrap();
    assert!(sim.record().status == DroneStatus::Busy && !sim.record().at_charge);
    set_zones(&mut sim, vec![rectangle(first, 0.5, 0.5)]);
    sim.always(RECOVERY_SEC + 5.0, |sim| sim.craft().pos == first).await;
    assert!(has_trouble(&sim, Action::StayOnGround), "{:?}", sim.record());
}

#[tokio::test]
async fn the_way_out_does_not_lead_through_the_margin_into_another_zone() {
    let mut sim = alone(Pilot::Landing);
    let (id, pos) = (sim.take_off_for(at(6.0, 0.0)).await, at(3.0, 0.0));
    sim.put_in_the_air(pos, 90.0);
    // The street between the two is 6 m wide, which is within the clearance of a real drone's route.
    let zones = [[-1.0, 0.002], [0.008, 0.012]].map(|edges| block(pos, edges, [-0.03, 0.03]));
    set_zones(&mut sim, zones.into());
    assert!(enters_again_eastwards(&sim, 0.1));
    sim.until_delivered(&id).await;
}

#[tokio::test]
async fn a_delivery_on_the_way_does_not_put_the_charger_out_of_reach() {
    let mut sim = alone(Pilot::Landing);
    sim.crafts[0].extra_drain = EXTRA_DRAIN_MAX;
    let (charger, destination, pos, battery) = (at(0.0, 0.0), at(1.5, 0.612), at(3.0, 0.0), 15.5);
    let id = sim.take_off_for(destination).await;
    sim.put_in_the_air(pos, battery);
    // The detour is short, and as planned it leaves half of the margin. At the real drain it empties the battery.
    let km = pos.distance_km(destination) + destination.distance_km(charger);
    assert!(km - pos.distance_km(charger) < 0.25);
    assert!(km * PCT_PER_KM + sim.world.rules.energy.safety_margin_pct / 2.0 < battery);
    assert!(km * PCT_PER_KM * (1.0 + EXTRA_DRAIN_MAX) > battery);
    sim.step().await.unwrap();
    assert!(has_trouble(&sim, Action::ChargeFirst), "{:?}", sim.record());
    sim.until_home().await;
    assert!(sim.order(&id).is_on_board());
    sim.until_delivered(&id).await;
}

#[tokio::test]
async fn a_drone_that_became_inactive_after_take_off_does_not_hover_until_empty() {
    let mut sim = alone(Pilot::Hovering);
    sim.step().await.unwrap();
    // The dispatcher would wake it.
    sim.dispatcher_down_until = f64::INFINITY;
    sim.world.edit_drone(1, |drone| drone.status = DroneStatus::Inactive);
    sim.put_in_the_air(at(1.0, 0.0), 30.0);
    sim.always(2.0, |sim| sim.record().status == DroneStatus::Inactive && !sim.craft().is_landed).await;
    sim.until_home().await;
}

#[tokio::test]
async fn a_stranded_drone_does_not_hover_beside_a_charger_in_reach() {
    let mut sim = alone(Pilot::Hovering);
    sim.put_in_the_air(at(1.0, 0.0), 12.0);
    set_zones(&mut sim, vec![rectangle(at(0.5, 0.0), 0.1, 3.0)]);
    // Without the wall it reaches the charger, but with less to spare than frees a stranded drone on the ground.
    sim.until(|sim| sim.craft().battery < PCT_PER_KM + 1.5).await;
    assert!(sim.record().stranded && !sim.craft().is_landed);
    set_zones(&mut sim, Vec::new());
    sim.until_home().await;
}

#[tokio::test]
async fn a_simulated_drone_stays_parked_in_a_zone_that_the_dispatcher_has_not_read() {
    let (mut sim, place) = (alone(Pilot::Simulated), at(2.0, 0.0));
    let first = sim.take_off_for(place).await;
    sim.until_delivered(&first).await;
    let parked = sim.craft().pos;
    sim.always(1.0, |sim| sim.craft().is_landed && !sim.record().at_charge).await;
    // The zone is not stored, so only drone-sim knows of it.
    let zone = NoFly::new(vec![rectangle(place, 0.5, 0.5)]).unwrap();
    sim.world.zones = sim.world.zones.clone().with_airspace(zone);
    let id = sim.world.order(at(4.0, 0.0), at(5.0, 0.0), 1.0);
    sim.world.engine.round(Default::default()).await.unwrap();
    sim.always(5.0, |sim| sim.craft().pos == parked).await;
    assert!(assignments(&sim, &id) > 0, "{:?}", sim.order(&id));
}

#[tokio::test]
async fn the_way_back_into_the_area_is_no_dead_end() {
    let (corner, charger) = (at(EDGE_KM, -EDGE_KM), at(EDGE_KM - 3.0, 3.0 - EDGE_KM));
    let near = |offset| shifted(corner, 0.0, offset);
    let mut sim = Simulation::scripted(&[charger], &[Pilot::Landing]);
    let destination = near((-3.0, 2.0));
    let id = sim.take_off_for(destination).await;
    // A wall cuts off the corner that lies between the drone and its destination.
    sim.put_in_the_air(near((-1.0, -0.4)), 90.0);
    sim.world.zones = sim.world.zones.clone().with_stay_in_area(true);
    let wall = [(-4.0, -0.5), (0.5, 1.0), (0.5, 1.2), (-4.0, -0.3)];
    set_zones(&mut sim, vec![NoFlyZone::new(wall.map(near).into())]);
    let city = &sim.world.zones;
    assert!(city.no_fly.is_outside_area(sim.craft().pos));
    assert!(city.way_km(near((-1.0, 0.1)), destination).is_infinite());
    sim.until(|sim| sim.is_done() || sim.record().trouble().is_some()).await;
    assert_eq!(sim.order(&id).status, DeliveryStatus::Delivered);
}

#[tokio::test]
async fn the_allowance_for_rounding_does_not_empty_a_simulated_drone() {
    let mut sim = alone(Pilot::Simulated);
    let (charger, pos, destination) = (at(0.0, 0.0), at(1.0, 0.0), at(5.0, 0.0));
    let id = sim.take_off_for(destination).await;
    // The dispatcher would turn it back by its own, larger margin.
    sim.dispatcher_down_until = f64::INFINITY;
    // It lacks less than the 0.05% that the rule allows for rounding.
    let km = pos.distance_km(destination) + destination.distance_km(charger);
    sim.put_in_the_air(pos, km * PCT_PER_KM - 0.03);
    sim.step().await.unwrap();
    assert!(has_trouble(&sim, Action::ChargeFirst), "{:?}", sim.record());
    sim.until_home().await;
    assert!(sim.order(&id).is_on_board());
}

#[tokio::test]
async fn a_simulated_drone_turns_home_before_its_status_shows_it() {
    let (mut sim, origin) = (alone(Pilot::Simulated), at(3.0, 0.0));
    sim.world.order(origin, at(6.0, 0.0), 1.0);
    sim.until(|sim| sim.craft().pos.distance_km(origin) < 1.0).await;
    // It stays busy while its pickup is not recorded.
    sim.dispatcher_down_until = f64::INFINITY;
    sim.until(|sim| sim.craft().pos == origin).await;
    city::close_chargers(&mut sim, 40.0, &mut StdRng::seed_from_u64(0));
    sim.step().await.unwrap();
    assert_eq!(sim.record().status, DroneStatus::Busy);
    assert_eq!(sim.craft().response.action, GoalAction::Charge);
    assert!(sim.judge.tally.of(WAYS_HOME) > 0);
    sim.until_home().await;
}

#[tokio::test]
async fn a_recall_does_not_lose_a_drone_that_is_switched_off() {
    // Silence counts only while the second drone reports.
    let other_charger = at(3.0, 0.0);
    let mut sim = Simulation::scripted(&[at(0.0, 0.0), other_charger], &[Pilot::Landing; 2]);
    sim.step().await.unwrap();
    operator::stop(&sim.world, &sim.record());
    sim.step().await.unwrap();
    sim.crafts[0].silent_until = f64::INFINITY;
    let recalled = sim.world.recalled(sim.record(), Some(other_charger));
    sim.world.kv.set_drone(recalled.sent_home(other_charger).unwrap());
    let lost_sec = sim.world.rules.drone_lost_sec;
    sim.always(2.0 * lost_sec, |sim| {
        let drone = sim.record();
        // The recall has lifted the stop, which alone would excuse the silence.
        !drone.may_be_switched_off() && drone.status != DroneStatus::Lost
    })
    .await;
    assert!(sim.world.drone(2).seen_at.unwrap() - sim.record().seen_at.unwrap() > lost_sec);
}
