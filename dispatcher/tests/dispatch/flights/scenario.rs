//! One run, which follows from its seed alone: orders under faults, then a calm in which every order must end.

use dispatcher::policy::Policy;
use domain::drone::Drone;
use domain::energy::FULL_PCT;
use domain::zones::ZonesConfig;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::bounds::{EXTRA_DRAIN_MAX, GAP_MAX_MIN, LOSS_MAX};
use super::breach::{Breach, Violation};
use super::craft::{Link, Pilot};
use super::ground::{self, Ground};
use super::mutants::Mutant;
use super::simulation::Simulation;
use super::tally::Tally;
use super::{city, operator};
use crate::support::{CrashMode, World, autoscale, rules};

/// How long orders and faults come, seconds. At the default `TIME_SCALE` that is over two hours of flight.
const FAULTS_FOR_SEC: f64 = 300.0;

/// How long the last order may take after that, seconds.
const END_WITHIN_SEC: f64 = 2_000.0;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Options {
    /// Seconds between two reports of a drone; by default the seed decides.
    pub(super) report_sec: Option<f64>,
    /// `DRONE_REPORT_SEC` of the simulated drones.
    pub(super) drone_report_sec: Option<f64>,
    pub(super) mutant: Option<Mutant>,
    pub(super) traces: bool,
    /// Leaves out the faults of `ground`.
    pub(super) calm_ground: bool,
}

/// Events per second. Each kind of fault is absent from some runs, so that it cannot hide the others.
#[derive(Debug)]
struct Rates {
    orders: f64,
    city_changes: f64,
    operators: f64,
    crashes: f64,
    radio_outages: f64,
}

struct Scenario {
    sim: Simulation,
    random: StdRng,
    rates: Rates,
    ground: Option<Ground>,
    /// The share of reports that get no response.
    loss: f64,
    /// The city without zones, and with all chargers open.
    open_city: ZonesConfig,
}

pub(super) fn run(seed: u64, options: Options) -> Result<Tally, Violation> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let mut scenario = Scenario::draw(seed, options);
    runtime.block_on(Box::pin(scenario.play()))?;
    Ok(scenario.sim.judge.tally)
}

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).unwrap()
}

fn draw_world(random: &mut StdRng) -> World {
    let policy = pick(random, &[Policy::Optimal, Policy::Optimal, Policy::Greedy]);
    let mut rules = rules();
    rules.energy.battery_per_km = random.random_range(1.5..4.0);
    rules.energy.safety_margin_pct = pick(random, &[5.0, 5.0, 10.0, 15.0]);
    rules.critical_battery_pct = pick(random, &[10.0, 30.0]);
    rules.charger_slots = pick(random, &[0, 0, 1, 2]);
    rules.pace.charge_pct_per_sec = random.random_range(8.0..40.0);
    rules.autoscale = random.random_bool(0.2).then_some(autoscale(3));
    if policy.tops_up() {
        rules.top_up_below_pct = pick(random, &[0.0, 80.0]);
    }
    let mut world = World::under(policy, 0, rules);
    world.zones = city::draw(random);
    world.repositions = random.random_bool(0.3) && policy == Policy::Optimal;
    world.restart();
    for number in 1..=random.random_range(3..=7) {
        let battery = random.random_range(20.0..100.0);
        world.kv.set_drone(Drone { battery, ..Drone::new(number, &world.zones) });
    }
    world
}

fn draw_crafts(sim: &mut Simulation, random: &mut StdRng) {
    for craft in &mut sim.crafts {
        craft.pilot = pick(random, &[Pilot::Landing, Pilot::Hovering, Pilot::Simulated]);
        if craft.pilot != Pilot::Simulated {
            craft.extra_drain = EXTRA_DRAIN_MAX * pick(random, &[0.0, 0.25, 0.5, 1.0]);
        }
        let mut drone = craft.reported(&sim.world.kv.drone(&craft.id), &sim.world.zones);
        drone.confirms = drone.self_reporting && random.random_bool(0.3);
        sim.world.kv.set_drone(drone);
    }
}

impl Scenario {
    fn draw(seed: u64, options: Options) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let world = draw_world(&mut random);
        let report_sec = pick(&mut random, &[0.5, 1.0, 1.0, 1.5, 1.5, 1.5, 3.0, 3.0]);
        let mut sim = Simulation::new(world, options.report_sec.unwrap_or(report_sec));
        (sim.mutant, sim.traces) = (options.mutant, options.traces);
        sim.store_city();
        draw_crafts(&mut sim, &mut random);
        sim.set_drone_report_sec(options.drone_report_sec.unwrap_or(0.0));
        let rates = Rates {
            orders: pick(&mut random, &[0.15, 0.3, 0.6]),
            city_changes: pick(&mut random, &[0.0, 0.03, 0.06, 0.15]),
            operators: pick(&mut random, &[0.0, 0.03, 0.1]),
            crashes: pick(&mut random, &[0.0, 0.03]),
            radio_outages: pick(&mut random, &[0.0, 0.01]),
        };
        let loss = LOSS_MAX * pick(&mut random, &[0.0, 0.3, 1.0]);
        sim.trace(format_args!("{:?} {:?} {rates:?}, loss {loss}", sim.world.policy, sim.world.rules));
        Self {
            open_city: sim.world.zones.clone(),
            ground: (!options.calm_ground).then(|| Ground::draw(seed, &mut sim)),
            sim,
            random,
            rates,
            loss,
        }
    }

    async fn play(&mut self) -> Result<(), Violation> {
        while self.sim.elapsed_sec() < FAULTS_FOR_SEC {
            self.place_order();
            self.disturb();
            self.lose_reports();
            self.sim.step().await?;
        }
        self.sim.world.zones = self.open_city.clone();
        self.sim.judge.published.clear();
        self.sim.store_city();
        while !self.sim.is_done() && self.sim.elapsed_sec() < FAULTS_FOR_SEC + END_WITHIN_SEC {
            self.restore_fleet();
            self.lose_reports();
            self.sim.step().await?;
        }
        Breach::OrderNeverEnds.unless(self.sim.is_done(), &self.sim.world.kv.open_deliveries().first())
    }

    fn happens(&mut self, per_sec: f64) -> bool {
        self.random.random_bool((per_sec * self.sim.report_sec).min(1.0))
    }

    fn place_order(&mut self) {
        // A longer backlog would only make rounds slower.
        if self.happens(self.rates.orders) && self.sim.world.kv.open_deliveries().len() < self.sim.crafts.len() + 3 {
            let [origin, destination] = [(); 2].map(|()| city::place(&self.open_city.bounds, &mut self.random));
            let weight = pick(&mut self.random, &[1.0, 1.0, 1.0, 5.0, 5.0, 9.0]);
            let id = self.sim.world.order(origin, destination, weight);
            self.sim.trace(format_args!("order {id}, {weight} kg: {origin:?} > {destination:?}"));
        }
    }

    fn disturb(&mut self) {
        let now = self.sim.world.now();
        if let Some(ground) = &mut self.ground {
            ground.disturb(&mut self.sim);
        }
        if self.happens(self.rates.city_changes) {
            city::change(&mut self.sim, &self.open_city.chargers, &mut self.random);
        }
        if self.happens(self.rates.operators) {
            operator::act(&self.sim, &mut self.random);
        }
        if self.happens(self.rates.operators) {
            operator::resume(&self.sim.world);
            ground::unload_old_parcels(&mut self.sim);
        }
        if self.happens(self.rates.crashes) && now > self.sim.dispatcher_down_until + 15.0 {
            let mode = pick(&mut self.random, &[CrashMode::Before, CrashMode::After]);
            self.sim.world.kv.crash_at(self.random.random_range(0..30), mode);
            self.sim.dispatcher_down_until = now + self.random.random_range(0.0..3.0);
            self.sim.trace(format_args!("the dispatcher stalls"));
        }
        if self.happens(self.rates.radio_outages) {
            let index = self.random.random_range(0..self.sim.crafts.len());
            let craft = &mut self.sim.crafts[index];
            if craft.pilot != Pilot::Simulated {
                craft.silent_until = now + self.random.random_range(5.0..60.0);
            }
        }
    }

    fn lose_reports(&mut self) {
        let (pace, next_at) = (self.sim.world.rules.pace, self.sim.world.now() + self.sim.report_sec);
        for craft in &mut self.sim.crafts {
            let may_lose = craft.pilot != Pilot::Simulated && pace.minutes(next_at - craft.answered_at) <= GAP_MAX_MIN;
            let lost = pick(&mut self.random, &[Link::ReportLost, Link::ResponseLost]);
            craft.link = if self.random.random_bool(self.loss) && may_lose { lost } else { Link::Up };
        }
    }

    /// Operators put all drones back into service, and crews replace worn batteries and recover stranded drones.
    fn restore_fleet(&mut self) {
        operator::resume(&self.sim.world);
        ground::unload_old_parcels(&mut self.sim);
        for craft in &mut self.sim.crafts {
            craft.capacity_pct = FULL_PCT;
            let (drone, city) = (self.sim.world.kv.drone(&craft.id), &self.open_city);
            // drone-sim moves its drone back if a detour has left it outside the area, without the battery for any charger.
            let is_relocated = drone.is_of_simulator()
                && drone.current_delivery.is_none()
                && !city.bounds.contains(drone.pos)
                && self.sim.world.rules.energy.strands(&drone, city);
            if is_relocated || (craft.is_landed && drone.stranded) {
                craft.recover(self.open_city.charge_point(0).unwrap());
            }
        }
    }
}
