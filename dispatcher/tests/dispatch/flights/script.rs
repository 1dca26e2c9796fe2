//! Steers a [`Simulation`] into a chosen situation. The judge checks every step, as in a seeded run.

use dispatcher::policy::Policy;
use domain::delivery::Delivery;
use domain::drone::{Drone, DroneType};
use domain::geo::{Bounds, Point};
use domain::no_fly::NoFlyZone;
use domain::zones::ROME;

use super::city::{self, shifted};
use super::craft::{Craft, Pilot};
use super::simulation::Simulation;
use crate::support::{World, delivered, rules};

/// The distance from the middle of the city to its edges, km.
pub(super) const EDGE_KM: f64 = 15.0;

/// The planned consumption.
pub(super) const PCT_PER_KM: f64 = 4.0;

/// How long a script waits for a condition, seconds.
const WAIT_MAX_SEC: f64 = 600.0;

/// A place relative to the middle of the city.
pub(super) fn at(east_km: f64, north_km: f64) -> Point {
    shifted(ROME.center(), 0.0, (east_km, north_km))
}

/// A rectangular zone, by its edges in km from `origin`.
pub(super) fn block(origin: Point, [west, east]: [f64; 2], [south, north]: [f64; 2]) -> NoFlyZone {
    let corners = [(west, south), (east, south), (east, north), (west, north)];
    NoFlyZone::new(corners.map(|corner| shifted(origin, 0.0, corner)).into())
}

/// The methods below concern the first drone.
impl Simulation {
    /// A square city with a full medium drone for each pilot. All stand at the first charger.
    pub(super) fn scripted(chargers: &[Point], pilots: &[Pilot]) -> Self {
        let (low, high) = (at(-EDGE_KM, -EDGE_KM), at(EDGE_KM, EDGE_KM));
        let bounds = Bounds { lat_min: low.lat, lat_max: high.lat, lon_min: low.lon, lon_max: high.lon };
        let mut rules = rules();
        rules.energy.battery_per_km = PCT_PER_KM;
        let mut world = World::under(Policy::Optimal, 0, rules);
        world.zones = city::with_chargers(bounds, None, chargers);
        for (number, _) in (1..).zip(pilots) {
            let mut drone = Drone::new(number, &world.zones);
            (drone.kind, drone.pos) = (DroneType::Medium, chargers[0]);
            world.kv.set_drone(drone);
        }
        let mut sim = Self::new(world, 0.25);
        for (craft, pilot) in sim.crafts.iter_mut().zip(pilots) {
            craft.pilot = *pilot;
        }
        sim.store_city();
        sim
    }

    pub(super) fn craft(&self) -> &Craft {
        &self.crafts[0]
    }

    pub(super) fn record(&self) -> Drone {
        self.world.drone(1)
    }

    pub(super) fn put_in_the_air(&mut self, pos: Point, battery: f64) {
        let craft = &mut self.crafts[0];
        (craft.pos, craft.battery, craft.is_landed) = (pos, battery, false);
    }

    /// Takes at least one step.
    pub(super) async fn until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let end = self.elapsed_sec() + WAIT_MAX_SEC;
        loop {
            self.step().await.unwrap();
            if is_done(self) {
                return;
            }
            assert!(self.elapsed_sec() < end, "{:?} {:?}", self.craft(), self.record());
        }
    }

    /// Runs for `sec`, and checks `holds` after each step.
    pub(super) async fn always(&mut self, sec: f64, holds: impl Fn(&Self) -> bool) {
        let end = self.elapsed_sec() + sec;
        self.until(|sim| {
            assert!(holds(sim), "{:?} {:?}", sim.craft(), sim.record());
            sim.elapsed_sec() >= end
        })
        .await;
    }

    /// Orders a parcel from the drone's place to `destination`, and runs until the drone has taken off with it.
    pub(super) async fn take_off_for(&mut self, destination: Point) -> String {
        let origin = self.craft().pos;
        let id = self.world.order(origin, destination, 1.0);
        self.until(|sim| sim.order(&id).is_on_board() && !sim.craft().pos.is_at_charge(origin)).await;
        id
    }

    pub(super) fn order(&self, id: &str) -> Delivery {
        self.world.delivery(id)
    }

    pub(super) async fn until_delivered(&mut self, id: &str) {
        self.until(|sim| delivered(id)(&sim.world)).await;
    }

    /// Runs until the drone has landed at a charger, and checks that no crew had to take it there.
    pub(super) async fn until_home(&mut self) {
        self.until(|sim| sim.craft().is_landed && sim.craft().is_at_charger(&sim.world.zones)).await;
        assert!(self.craft().silent_until < self.world.now(), "it has run empty");
    }
}
