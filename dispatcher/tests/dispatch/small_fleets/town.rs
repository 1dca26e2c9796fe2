//! A town whose drones report in every step and follow their goals, unless they have a [`Defect`].

use std::collections::BTreeMap;

use dispatcher::notifications::Notifications;
use dispatcher::policy::Policy;
use domain::city::Charger;
use domain::delivery::Delivery;
use domain::drone::{Drone, DroneType};
use domain::geo::{Plane, Point};
use domain::keys;
use domain::mission::{Goal, GoalAction};
use domain::no_fly::{NoFly, NoFlyZone};
use domain::parcel::Confirmation;
use domain::priority::Priority;
use domain::zones::ROME;

use crate::support::{STEP_SEC, World, rules};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Defect {
    Stalls,
    Silent,
    NeverUnloads,
    /// At a fiftieth of the planned rate.
    ChargesSlowly,
}

pub(super) struct Town {
    pub(super) world: World,
    /// By the drone's number.
    pub(super) defects: BTreeMap<u32, Defect>,
}

/// The seeds of a test's random towns: `TOWN_SEEDS` of them, or else `count`.
pub(super) fn seeds(count: u64) -> std::ops::Range<u64> {
    0..std::env::var("TOWN_SEEDS").map_or(count, |count| count.parse().unwrap())
}

/// Whether one of these pickup times, by rising priority, is more than a round later than one before it.
pub(super) fn is_delayed(pickups_sec: &[f64]) -> bool {
    let is_late = |sec: &f64, below: &f64| ((sec - below) / STEP_SEC).round() > 1.0;
    (pickups_sec.iter().enumerate()).any(|(rank, sec)| pickups_sec[..rank].iter().any(|below| is_late(sec, below)))
}

/// A place relative to the middle of the town.
pub(super) fn at(east_km: f64, north_km: f64) -> Point {
    let plane = Plane::around(ROME.center());
    let (x, y) = plane.km(ROME.center());
    plane.point((x + east_km, y + north_km))
}

impl Town {
    /// A full medium drone at each place, and a charger under it.
    pub(super) fn new(places: &[Point]) -> Self {
        let mut world = World::under(Policy::Optimal, u32::try_from(places.len()).unwrap(), rules());
        let charger = |&pos: &Point| Charger { name: None, pos, slots: None };
        world.zones.chargers = places.iter().map(charger).collect();
        world.kv.set(keys::ZONES_CONFIG, &world.zones);
        for (number, place) in (1..).zip(places) {
            world.edit_drone(number, |drone| {
                (drone.pos, drone.kind, drone.seen_at) = (*place, DroneType::Medium, Some(world.now()));
                (drone.self_reporting, drone.confirms) = (true, true);
            });
        }
        Self { world, defects: BTreeMap::new() }
    }

    pub(super) fn order(&mut self, origin: Point, destination: Point, priority: Priority) -> String {
        let id = self.world.order(origin, destination, 1.0);
        self.edit_order(&id, |order| order.priority = Some(priority));
        id
    }

    pub(super) fn edit_order(&self, id: &str, edit: impl FnOnce(&mut Delivery)) {
        let mut order = self.world.delivery(id);
        edit(&mut order);
        self.world.kv.set(&keys::delivery(id), &order);
    }

    /// Closes a rectangle that reaches this far from `middle`.
    pub(super) fn close(&mut self, middle: Point, east_km: f64, north_km: f64) {
        let plane = Plane::around(middle);
        let (x, y) = plane.km(middle);
        let corners = [(-1.0, -1.0), (1.0, -1.0), (1.0, 1.0), (-1.0, 1.0)];
        let corners = corners.map(|(east, north)| plane.point((x + east * east_km, y + north * north_km)));
        self.world.zones.no_fly = NoFly::new(vec![NoFlyZone::new(corners.into())]).unwrap();
        self.world.kv.set(keys::ZONES_CONFIG, &self.world.zones);
    }

    pub(super) async fn step(&mut self) {
        self.world.clock.advance(STEP_SEC);
        for (number, drone) in (1..).zip(self.world.fleet()) {
            let defect = self.defects.get(&number).copied();
            if defect != Some(Defect::Silent) {
                self.world.kv.set_drone(self.flown(drone, defect));
            }
        }
        for _ in 0..10 {
            if !self.world.engine.round(Notifications::default()).await.unwrap().again {
                return;
            }
        }
        panic!("the rounds do not settle: {:?}", self.world.fleet());
    }

    fn flown(&self, drone: Drone, defect: Option<Defect>) -> Drone {
        let (rules, zones, now) = (&self.world.rules, &self.world.zones, self.world.now());
        let order = drone.order_id().and_then(|id| self.world.kv.delivery(id));
        let decision = rules.mission().decide(&drone, order.as_deref(), zones, now);
        let mut drone = decision.apply(&drone).unwrap_or(drone);
        let goal = Goal::of(&drone, &decision, zones);
        drone.seen_at = Some(now);
        if goal.action == GoalAction::Charge && goal.arrived {
            let share = if defect == Some(Defect::ChargesSlowly) { 0.02 } else { 1.0 };
            drone.battery += share * rules.pace.charge_pct_per_sec * STEP_SEC;
        } else if let Some((state, delivery_id)) = goal.confirm.zip(goal.delivery_id) {
            if (goal.action, defect) != (GoalAction::Deliver, Some(Defect::NeverUnloads)) {
                drone.confirmed = Some(Confirmation { delivery_id, state });
            }
        } else if let Some(next) = goal.waypoints.first().filter(|_| defect != Some(Defect::Stalls)) {
            let step_km = rules.pace.km_per_min(drone.kind) * rules.pace.minutes(STEP_SEC);
            drone.battery -= drone.pos.distance_km(*next).min(step_km) * rules.energy.battery_per_km;
            drone.pos = drone.pos.move_towards(*next, step_km);
        }
        drone.moved(drone.pos, drone.battery, zones.charge_points().any(|at| drone.pos.is_at_charge(at)))
    }

    pub(super) async fn run(&mut self, seconds: f64) {
        let end = self.world.now() + seconds;
        while self.world.now() < end {
            self.step().await;
        }
    }

    /// Runs until the order is picked up. Returns the seconds since it was placed.
    pub(super) async fn pickup_sec(&mut self, id: &str) -> f64 {
        loop {
            let order = self.world.delivery(id);
            if let Some(picked_up_at) = order.picked_up_at {
                return picked_up_at - order.timestamp;
            }
            assert!(self.world.now() < order.timestamp + 2_000.0, "{order:?} {:?}", self.world.fleet());
            self.step().await;
        }
    }
}
