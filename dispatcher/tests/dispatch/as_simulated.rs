//! The dispatcher delivers as fast as `dronedispatch simulate` says: both fly the same orders from the same places.

use dispatch_sim::policy::coverage::LATTICE;
use dispatch_sim::world::{self, Settings};
use dispatch_sim::{Charger, Classes, Demand, Energy, Optimal, Order, Point, Reference};
use dispatcher::Config;
use dispatcher::policy::Policy;
use dispatcher::rules::Rules;
use domain::drone::DroneType;
use domain::geo::{self, Bounds, Plane};
use domain::keys;
use domain::zones::{ROME, ZonesConfig};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use service::settings::try_parse_from;

use crate::flights::Simulation;
use crate::support::{STEP_SEC, World};

/// The defaults of `simulate`.
const DRONES: u32 = 18;
const SQUARE_KM: f64 = 20.0;
const CHARGE_PCT_PER_MIN: f64 = 28.6;
const SLOTS: usize = 4;

/// Minutes of flight between two reports. The dispatcher sees each arrival half of this late on average; `simulate` sees it at once.
const STEP_MIN: f64 = 0.1;

const DIFFERENCE_MAX_PCT: f64 = 3.0;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fleet {
    /// `--classes one --battery off`
    Plain,
    /// `--classes three --battery on`
    ClassesAndBatteries,
}

struct Trial {
    rules: Rules,
    orders: Vec<Order>,
    weights_kg: Vec<f64>,
    starts: Vec<Point>,
    kinds: Vec<DroneType>,
}

impl Trial {
    fn new(fleet: Fleet, drones: u32, utilisation: f64, orders: usize, seed: u64) -> Self {
        let reference = Reference { orders, ..Reference::new(drones as usize, utilisation, seed) };
        let (orders, starts) = reference.draw();
        let mut rules = try_parse_from::<Config>(["dispatcher"]).unwrap().rules();
        (rules.autoscale, rules.charger_slots) = (None, SLOTS);
        rules.pace.speed_base_kmh = reference.speed_kmh;
        rules.pace.time_scale = STEP_MIN * 60.0 / STEP_SEC;
        rules.pace.charge_pct_per_sec = CHARGE_PCT_PER_MIN * STEP_MIN / STEP_SEC;
        let mut random = StdRng::seed_from_u64(!seed);
        let mut weights_kg: Vec<f64> = orders.iter().map(|_| random.random_range(0.2..10.0)).collect();
        let mut kinds: Vec<_> = DroneType::ALL.into_iter().cycle().take(starts.len()).collect();
        if fleet == Fleet::Plain {
            rules.energy.battery_per_km = 0.0;
            weights_kg.fill(5.0);
            kinds.fill(DroneType::Medium);
        }
        Self { rules, orders, weights_kg, starts, kinds }
    }

    /// The mean time to delivery in the world of `simulate`, minutes.
    fn simulated_min(&self, repositions: bool) -> f64 {
        let rules = &self.rules;
        let classes = Classes {
            drones: self.kinds.iter().map(|kind| *kind as u8).collect(),
            orders: self.weights_kg.iter().map(|kg| DroneType::for_weight(*kg) as u8).collect(),
            km_per_min: DroneType::ALL.map(|kind| rules.pace.km_per_min(kind)).to_vec(),
            heavier_may: true,
        };
        let chargers = Demand::uniform(SQUARE_KM, 2, 0.0).points.into_iter();
        let energy = Energy {
            per_km_pct: rules.energy.battery_per_km,
            margin_pct: rules.energy.safety_margin_pct,
            critical_pct: rules.critical_battery_pct,
            full_pct: rules.full_after_pct,
            charge_pct_per_min: CHARGE_PCT_PER_MIN,
            chargers: chargers.map(|(at, _)| Charger { at, slots: SLOTS }).collect(),
        };
        let demand = Demand::uniform(SQUARE_KM, LATTICE, 0.0);
        let settings = Settings {
            classes: Some(&classes),
            energy: (energy.per_km_pct > 0.0).then_some(&energy),
            top_up_below_pct: rules.top_up_below_pct,
            ..Settings::plain(rules.pace.km_per_min(DroneType::Medium), &demand)
        };
        let mut policy = Optimal::default();
        if !repositions {
            policy.settings.coverage_rounds = 0;
        }
        let run = world::run(&policy, &self.orders, &self.starts, &settings);
        run.unwrap().0.to_deliver.mean
    }

    /// The same with the dispatcher's engine, and drones that follow their goals.
    async fn flown_min(&self, repositions: bool) -> f64 {
        self.mean_min(Simulation::new(self.world(repositions), STEP_SEC)).await
    }

    async fn mean_min(&self, mut flights: Simulation) -> f64 {
        let (begin, pace) = (flights.world.now(), self.rules.pace);
        let limit_min = 2.0 * self.orders.last().unwrap().placed_min;
        let mut coming = self.orders.iter().zip(&self.weights_kg).peekable();
        let mut ids = Vec::new();
        while coming.peek().is_some() || !flights.is_done() {
            let now_min = pace.minutes(flights.world.now() - begin);
            assert!(now_min < limit_min, "orders are left");
            while let Some((order, kg)) = coming.next_if(|(order, _)| order.placed_min <= now_min) {
                ids.push(flights.world.order(place(order.origin), place(order.destination), *kg));
            }
            flights.step().await.unwrap();
        }
        let records = ids.iter().map(|id| flights.world.delivery(id));
        let sum_sec: f64 = records.map(|record| record.delivered_at.unwrap() - record.timestamp).sum();
        pace.minutes(sum_sec) / f64::from(u32::try_from(ids.len()).unwrap())
    }

    fn world(&self, repositions: bool) -> World {
        let mut world = World::under(Policy::Optimal, u32::try_from(self.starts.len()).unwrap(), self.rules.clone());
        let (low, high) = (place(Point::default()), place(Point::new(SQUARE_KM, SQUARE_KM)));
        let bounds = Bounds { lat_min: low.lat, lat_max: high.lat, lon_min: low.lon, lon_max: high.lon };
        world.zones = ZonesConfig::build(bounds, 2, 2).unwrap();
        world.kv.set(keys::ZONES_CONFIG, &world.zones);
        for (number, (start, kind)) in (1..).zip(self.starts.iter().zip(&self.kinds)) {
            world.edit_drone(number, |drone| (drone.pos, drone.kind) = (place(*start), *kind));
        }
        world.repositions = repositions;
        world.restart();
        world
    }
}

/// Where a point of the square is, with its middle in Rome's.
fn place(point: Point) -> geo::Point {
    let plane = Plane::around(ROME.center());
    let (east_km, north_km) = plane.km(ROME.center());
    plane.point((east_km + point.x - SQUARE_KM / 2.0, north_km + point.y - SQUARE_KM / 2.0))
}

/// The mean, and half the range.
fn mean_and_spread(mut values: Vec<f64>) -> (f64, f64) {
    values.sort_by(f64::total_cmp);
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    (mean, (values[values.len() - 1] - values[0]) / 2.0)
}

/// Prints a row for each value of `REPOSITION`. Returns whether both means agree.
#[expect(clippy::print_stdout, reason = "the rows are the output")]
async fn agrees(fleet: Fleet, utilisation: f64, orders: usize, seeds: u64) -> bool {
    let mut is_close = true;
    for repositions in [false, true] {
        let (mut simulated, mut flown) = (Vec::new(), Vec::new());
        for seed in 1..=seeds {
            let trial = Trial::new(fleet, DRONES, utilisation, orders, seed);
            simulated.push(trial.simulated_min(repositions));
            flown.push(trial.flown_min(repositions).await);
        }
        let ((simulated, _), (flown, spread)) = (mean_and_spread(simulated), mean_and_spread(flown));
        let (pct, setting) = ((flown / simulated - 1.0) * 100.0, u8::from(repositions));
        println!("| {fleet:?} | {utilisation} | {setting} | {simulated:.2} | {flown:.2} ± {spread:.2} | {pct:+.1}% |");
        is_close &= pct.abs() <= DIFFERENCE_MAX_PCT;
    }
    is_close
}

#[tokio::test]
async fn the_mean_is_that_of_simulate_with_and_without_repositioning() {
    assert!(agrees(Fleet::Plain, 0.5, 120, 1).await);
}

/// `cargo test -p dispatcher --test dispatch -- --ignored --nocapture as_simulated`
#[tokio::test]
#[ignore = "a measurement: it prints a table and takes some minutes"]
async fn the_means_of_long_runs() {
    println!("| fleet | utilisation | REPOSITION | simulate | dispatcher | difference |\n|---|---|---|---|---|---|");
    let mut is_close = true;
    for (fleet, utilisation) in
        [(Fleet::ClassesAndBatteries, 0.3), (Fleet::ClassesAndBatteries, 0.5), (Fleet::Plain, 0.7)]
    {
        is_close &= agrees(fleet, utilisation, 1_000, 3).await;
    }
    assert!(is_close);
}

/// `cargo test -p dispatcher --test dispatch -- --ignored --nocapture report_intervals`
#[tokio::test]
#[ignore = "a measurement: it prints a table and takes some minutes"]
async fn the_means_under_report_intervals() {
    println!("| drones | flight seconds between reports | minutes to deliver |\n|---|---|---|");
    for (drones, orders) in [(DRONES, 300), (150, 900)] {
        let mut trial = Trial::new(Fleet::ClassesAndBatteries, drones, 0.5, orders, 1);
        trial.rules.charger_slots = 0;
        // Every step, and 5 s at the `TIME_SCALE` of the fleet benchmark and at the default one.
        for flight_sec in [0.0, 38.0, 140.0] {
            let mut flights = Simulation::new(trial.world(false), STEP_SEC);
            flights.simulate_all();
            flights.set_drone_report_sec(flight_sec / trial.rules.pace.time_scale);
            println!("| {drones} | {flight_sec} | {:.2} |", trial.mean_min(flights).await);
        }
    }
}
