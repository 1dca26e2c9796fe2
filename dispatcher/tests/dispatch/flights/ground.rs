//! Faults on the ground: announced closures, crews at work, and drones that misbehave.

use domain::energy::FULL_PCT;
use domain::faults::Faults;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::craft::Pilot;
use super::simulation::Simulation;
use super::{city, operator};

/// The level that a worn battery does not pass, percent.
const WORN_PCT: f64 = 92.0;

#[derive(Debug, Clone, Copy)]
enum Fault {
    Closure,
    /// A crew stops a landed drone and changes its battery. At a charger it switches the drone off for that.
    BatterySwap,
    Stuck,
    WornBattery,
    PositionGlitch,
}

/// Each fault, with its rate per second in the runs that have it.
const FAULTS: [(Fault, f64); 5] = [
    (Fault::Closure, 0.01),
    (Fault::BatterySwap, 0.02),
    (Fault::Stuck, 0.01),
    (Fault::WornBattery, 0.01),
    (Fault::PositionGlitch, 0.03),
];

/// It has its own generator, so that a seed draws the same city and settings with and without it.
pub(super) struct Ground {
    random: StdRng,
    faults: Vec<(Fault, f64)>,
}

impl Ground {
    pub(super) fn draw(seed: u64, sim: &mut Simulation) -> Self {
        let mut random = StdRng::seed_from_u64(!seed);
        if random.random_bool(0.15) && !sim.world.zones.stays_in_area() {
            city::publish_airport(sim);
        }
        let faults = FAULTS.into_iter().filter(|_| random.random_bool(0.4)).collect();
        Self { random, faults }
    }

    pub(super) fn disturb(&mut self, sim: &mut Simulation) {
        for (fault, per_sec) in &self.faults {
            if self.random.random_bool(per_sec * sim.report_sec) {
                strike(*fault, sim, &mut self.random);
            }
        }
    }
}

fn strike(fault: Fault, sim: &mut Simulation, random: &mut StdRng) {
    let (index, now) = (random.random_range(0..sim.crafts.len()), sim.world.now());
    sim.trace(format_args!("ground: {fault:?} {}", sim.crafts[index].id));
    let craft = &mut sim.crafts[index];
    let drone = sim.world.kv.drone(&craft.id);
    // Its last report shows where it stands.
    let rests = craft.is_landed && !craft.is_under_way() && drone.pos == craft.pos && drone.landed() != Some(false);
    match fault {
        Fault::Closure => city::close_chargers(sim, *[5.0, 15.0, 40.0, 1_500.0].choose(random).unwrap(), random),
        _ if craft.pilot == Pilot::Simulated || craft.silent_until > now => return,
        Fault::BatterySwap if rests => {
            operator::stop(&sim.world, &drone);
            (craft.battery, craft.capacity_pct) = (FULL_PCT, FULL_PCT);
            if drone.at_charge {
                craft.silent_until = now + random.random_range(5.0..90.0);
                sim.judge.conduct.note_switched_off(&drone);
            }
        }
        Fault::Stuck if rests => craft.stuck_until = now + random.random_range(10.0..150.0),
        Fault::BatterySwap | Fault::Stuck => return,
        Fault::WornBattery => craft.capacity_pct = WORN_PCT,
        Fault::PositionGlitch => craft.has_glitch = true,
    }
    sim.judge.tally.count(format!("fault: {fault:?}"));
}

/// Crews take the parcels off drones that were lost with them.
pub(super) fn unload_old_parcels(sim: &mut Simulation) {
    for drone in sim.world.fleet() {
        sim.judge.conduct.note_unloaded(&drone.id);
        if drone.faults().old_parcel.is_some() {
            sim.world.kv.set_drone(drone.with_faults(&Faults::default()));
        }
    }
}
