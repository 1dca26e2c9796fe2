//! What a national file of no-fly zones costs: loading it, and the decisions of a round with and without its zones.
//!
//! The country is 350 × 220 km. A round here is its computing only: plan, charging, and every eighth time the estimates. Between rounds
//! each busy drone flies on, so the ways from its position are never cached.

use std::collections::HashMap;
use std::f64::consts::TAU;
use std::hint::black_box;
use std::time::Instant;

use dispatcher::policy::{Policy, Snapshot, may_be_taken_back};
use dispatcher::rules::Rules;
use dispatcher::steps::{charge, outlook};
use domain::delivery::{Delivery, Leg};
use domain::drone::Drone;
use domain::geo::{Bounds, Plane, Point};
use domain::no_fly::{NoFly, NoFlyZone};
use domain::order::NewOrder;
use domain::zones::{ROME, ZonesConfig};

const ZONES: usize = 1_000;
const CORNERS_PER_ZONE: u32 = 50;
const ROUNDS: u32 = 16;
const ROUNDS_PER_OUTLOOK: u32 = 8;
const STEP_KM: f64 = 0.01;

const COUNTRY: Bounds = Bounds { lat_min: 40.9, lat_max: 42.88, lon_min: 10.37, lon_max: 14.6 };

/// `SplitMix64`: the same numbers on every machine.
struct Random(u64);

impl Random {
    fn between(&mut self, low: f64, high: f64) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        low + (high - low) * f64::from((mixed >> 32) as u32) / f64::from(u32::MAX)
    }

    fn place(&mut self, area: &Bounds) -> Point {
        Point::new(self.between(area.lat_min, area.lat_max), self.between(area.lon_min, area.lon_max))
    }
}

fn beside(middle: Point, km: f64, angle: f64) -> Point {
    let plane = Plane::around(middle);
    let (east_km, north_km) = plane.km(middle);
    plane.point((east_km + km * angle.cos(), north_km + km * angle.sin()))
}

/// Circles and jagged rings with radii of 0.1 to 5 km, which may overlap but keep off the charge points. Zones are denser in cities: every
/// fortieth lies in Rome.
fn national_file(cities: &[ZonesConfig]) -> String {
    let mut random = Random(37);
    let mut zones = Vec::new();
    while zones.len() < ZONES {
        let middle = random.place(if zones.len() % 40 == 0 { &ROME } else { &COUNTRY });
        let radius_km = 0.1 * 50.0_f64.powf(random.between(0.0, 1.0));
        let least_share = if random.between(0.0, 1.0) < 0.5 { 1.0 } else { 0.7 };
        let mut charges = cities.iter().flat_map(ZonesConfig::charge_points);
        if charges.all(|charge| charge.distance_km(middle) > radius_km + 0.1) {
            let corner = |corner: u32| {
                let angle = f64::from(corner) / f64::from(CORNERS_PER_ZONE) * TAU;
                beside(middle, radius_km * random.between(least_share, 1.0), angle)
            };
            zones.push(NoFlyZone::new((0..CORNERS_PER_ZONE).map(corner).collect()));
        }
    }
    serde_json::to_string(&zones).expect("numbers are finite")
}

/// How many drones there are, how many of them fly to a pick-up or carry a parcel, and how many orders wait.
#[derive(Clone, Copy)]
struct Load {
    drones: u32,
    fetching: usize,
    loaded: usize,
    waiting: usize,
}

/// Drones and orders outside the zones. Each drone with an order is at the same index as that.
#[derive(Clone)]
struct Fleet {
    drones: Vec<Drone>,
    flown: Vec<Delivery>,
    waiting: Vec<Delivery>,
}

impl Fleet {
    fn new(load: Load, city: &ZonesConfig) -> Self {
        let mut random = Random(1);
        let mut place = |near: Option<Point>| loop {
            let at = match near {
                Some(near) => beside(near, random.between(1.0, 10.0), random.between(0.0, TAU)),
                None => random.place(&city.bounds),
            };
            let is_reached = || city.nearest_charge(at).is_some_and(|(_, km)| km.is_finite());
            if city.serves(at) && city.no_fly.zone_of(at).is_none() && is_reached() {
                break at;
            }
        };
        let mut drones: Vec<Drone> =
            (1..=load.drones).map(|number| Drone::new(number, city).moved(place(None), 90.0, false)).collect();
        let mut order = |number: usize, near: Option<Point>| {
            let origin = place(near);
            let new = NewOrder {
                reference: None,
                origin,
                destination: place(Some(origin)),
                weight: [2.0, 5.0, 9.0][number % 3],
                priority: None,
                deadline: None,
                not_before: None,
            };
            Delivery::new(format!("{number:06}"), &new, city, 0.0)
        };
        let mut flown = Vec::new();
        for (number, drone) in drones.iter_mut().take(load.fetching + load.loaded).enumerate() {
            let mut record = order(number, Some(drone.pos)).assign(&drone.id, 0.0).expect("it waits");
            if number >= load.fetching {
                let flying = record.first_movement(0.0).and_then(|record| record.at_origin(0.0));
                record = flying.expect("it was assigned");
                drone.pos = record.origin;
            }
            *drone = drone.take(&record.id).expect("it is idle");
            flown.push(record);
        }
        let waiting = (0..load.waiting).map(|number| order(flown.len() + number, None)).collect();
        Self { drones, flown, waiting }
    }

    fn fly(&mut self, city: &ZonesConfig) {
        for (drone, order) in self.drones.iter_mut().zip(&self.flown) {
            let goal = if order.leg == Some(Leg::ToDestination) { order.destination } else { order.origin };
            drone.pos = city.way(drone.pos, goal).after(STEP_KM).0;
        }
    }

    /// The milliseconds of one round.
    fn round_ms(&self, city: &ZonesConfig, rules: &Rules, has_outlook: bool) -> f64 {
        let began = Instant::now();
        let pairs = || self.drones.iter().zip(&self.flown);
        let flights: HashMap<&str, &Delivery> = pairs().map(|(drone, order)| (drone.id.as_str(), order)).collect();
        let swappable = pairs().filter(|(drone, order)| may_be_taken_back(order, drone, 1.0, rules));
        let snapshot = Snapshot {
            now: 1.0,
            zones: city,
            pending: self.waiting.iter().collect(),
            drones: self.drones.iter().collect(),
            flights,
            swappable: swappable.map(|(_, order)| order).collect(),
        };
        let plan = Policy::Optimal.plan(&snapshot, rules);
        assert!(plan.fell_back.is_none());
        black_box(charge::rule::plan(&snapshot, &plan, rules));
        if has_outlook {
            black_box(outlook::rule::waiting(&snapshot, &plan, rules));
            for (drone, order) in pairs() {
                black_box(outlook::rule::flying(order, drone, 1.0, city, rules));
            }
        }
        began.elapsed().as_secs_f64() * 1e3
    }

    /// The milliseconds of the first round, and the mean of the following ones.
    fn rounds_ms(mut self, city: &ZonesConfig, rules: &Rules) -> (f64, f64) {
        let first_ms = self.round_ms(city, rules, true);
        let next = |round: u32| {
            self.fly(city);
            self.round_ms(city, rules, round.is_multiple_of(ROUNDS_PER_OUTLOOK))
        };
        (first_ms, (1..=ROUNDS).map(next).sum::<f64>() / f64::from(ROUNDS))
    }
}

pub(crate) fn run(rules: &Rules) {
    let cities = [ZonesConfig::rome(2, 2), ZonesConfig::build(COUNTRY, 12, 18)].map(|city| city.expect("a grid"));
    let file = national_file(&cities);
    let with_zones = |city: &ZonesConfig| {
        let no_fly: NoFly = serde_json::from_str(&file).expect("the zones are valid");
        no_fly.prepare();
        ZonesConfig { no_fly, ..city.clone() }
    };
    let began = Instant::now();
    with_zones(&cities[1]).check().expect("the zones keep off the charge points");
    println!("\n{ZONES} zones of {CORNERS_PER_ZONE} corners load in {:.0} ms", began.elapsed().as_secs_f64() * 1e3);
    println!("{:<48}{:>10}{:>10}{:>8}{:>14}", "ms per round", "no zones", "zones", "ratio", "first round");
    for (name, city) in ["city", "country"].into_iter().zip(&cities) {
        for (drones, fetching, loaded, waiting) in
            [(18, 6, 9, 30), (200, 60, 100, 50), (1_000, 400, 500, 20), (2_000, 0, 0, 10_000)]
        {
            let fleet = Fleet::new(Load { drones, fetching, loaded, waiting }, &with_zones(city));
            let (_, plain_ms) = fleet.clone().rounds_ms(city, rules);
            // Loaded again, so that the first round finds nothing cached.
            let (first_ms, zones_ms) = fleet.rounds_ms(&with_zones(city), rules);
            let case = format!("{name}: {drones} drones, {} fly, {waiting} wait", fetching + loaded);
            println!("{case:<48}{plain_ms:>10.2}{zones_ms:>10.2}{:>8.1}{first_ms:>14.1}", zones_ms / plain_ms);
        }
    }
}
