//! Connects aircraft, the rule and the dispatcher's engine, step by step.

use std::fmt;

use dispatcher::notifications::Notifications;
use domain::chargers;
use domain::delivery::{Delivery, Leg};
use domain::drone::{Drone, DroneStatus, HEARTBEAT_SEC};
use domain::faults::Faults;
use domain::geo::Point;
use domain::jump::JumpFilter;
use domain::keys;
use domain::mission::{Action, Goal, GoalAction, Rule};
use domain::parcel::Confirmation;
use domain::zones::ZonesConfig;
use drone_sim::motion::{Flight, Model};
use drone_sim::schedule::Schedule;

use super::breach::{Breach, Violation};
use super::craft::{Craft, Link, Pilot, Response};
use super::judge::Judge;
use super::mutants::Mutant;
use super::reporting::Reporting;
use super::tally::STEPS_UNREPORTED;
use crate::support::World;

/// How long a crew takes to recover an empty drone, seconds. It is lost by then.
pub(super) const RECOVERY_SEC: f64 = 40.0;

/// A real drone whose reports are further apart counts as silent, seconds.
const REPORT_DUE_SEC: f64 = 4.0;

/// The memory of [`Mutant::ForgetsReports`], seconds.
const FORGET_EVERY_SEC: f64 = 15.0;

/// How far north or south a false position is: about 4,000 km.
const GLITCH_DEG: f64 = 36.0;

/// What a drone's last response was based on.
#[derive(PartialEq)]
struct Basis {
    drone: Drone,
    /// The leg of its order, if that names the drone.
    leg: Option<Leg>,
}

impl Basis {
    fn new(drone: Drone, order: Option<&Delivery>) -> Self {
        let own = order.filter(|order| order.drone_id.as_ref() == Some(&drone.id));
        Self { drone, leg: own.and_then(|order| order.leg) }
    }
}

pub(crate) struct Simulation {
    pub(crate) world: World,
    pub(super) crafts: Vec<Craft>,
    pub(super) judge: Judge,
    pub(super) mutant: Option<Mutant>,
    pub(super) traces: bool,
    /// The city with the zones in force.
    pub(super) in_force: ZonesConfig,
    pub(super) report_sec: f64,
    /// No dispatcher runs until then, Unix seconds.
    pub(super) dispatcher_down_until: f64,
    bases: Vec<Option<Basis>>,
    began_at: f64,
}

impl Simulation {
    /// The fleet of `world` as real drones without faults, which report every `report_sec` seconds of the clock.
    pub(crate) fn new(world: World, report_sec: f64) -> Self {
        let (fleet, now) = (world.fleet(), world.now());
        Self {
            crafts: fleet.iter().map(|drone| Craft::new(drone, now)).collect(),
            judge: Judge::default(),
            mutant: None,
            traces: false,
            in_force: world.zones.in_force(now),
            report_sec,
            dispatcher_down_until: now,
            bases: fleet.iter().map(|_| None).collect(),
            began_at: now,
            world,
        }
    }

    /// Lets drone-sim fly all drones.
    pub(crate) fn simulate_all(&mut self) {
        for craft in &mut self.crafts {
            craft.pilot = Pilot::Simulated;
        }
    }

    /// Sets `DRONE_REPORT_SEC` for the simulated drones, whose tick is a step.
    pub(crate) fn set_drone_report_sec(&mut self, sec: f64) {
        for craft in self.crafts.iter_mut().filter(|craft| craft.pilot == Pilot::Simulated) {
            let schedule = Schedule::new(&craft.id, self.report_sec, Some(sec), self.world.now());
            craft.reporting = (sec > self.report_sec).then(|| Reporting::new(schedule));
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.world.kv.open_deliveries().is_empty()
    }

    pub(super) fn elapsed_sec(&self) -> f64 {
        self.world.now() - self.began_at
    }

    #[expect(clippy::print_stdout, reason = "the trace is the output")]
    pub(super) fn trace(&self, line: fmt::Arguments<'_>) {
        if self.traces {
            println!("{:7.2} {line}", self.elapsed_sec());
        }
    }

    /// Drones report, the dispatcher runs a round, drones report again, and then they fly until the next step.
    pub(crate) async fn step(&mut self) -> Result<(), Violation> {
        self.follow_city();
        self.report_all()?;
        if self.mutant == Some(Mutant::ForgetsReports) && self.elapsed_sec() % FORGET_EVERY_SEC < self.report_sec {
            self.world.restart();
        }
        let is_up = self.world.now() >= self.dispatcher_down_until;
        if is_up && let Err(error) = self.world.engine.round(Notifications::default()).await {
            assert!(self.world.kv.recover(), "the round failed though the KV answered: {error}");
            self.trace(format_args!("the dispatcher has crashed"));
            self.world.restart();
            self.judge.conduct.note_restart();
        }
        self.report_all()?;
        self.judge.check_orders(&self.crafts, &self.world)?;
        self.fly()
    }

    fn follow_city(&mut self) {
        let (city, now) = (&self.world.zones, self.world.now());
        if !city.no_fly.in_force(now).routes_like(&self.in_force.no_fly) || city.chargers != self.in_force.chargers {
            self.in_force = city.in_force(now);
            self.judge.note_city_change();
            self.bases.fill_with(|| None);
            self.trace(format_args!("chargers {:?}, zones {:?}", city.chargers, self.in_force.no_fly));
        }
    }

    pub(super) fn store_city(&self) {
        self.world.zones.check().unwrap();
        let mutated = self.mutant.and_then(|mutant| mutant.city(&self.world.zones));
        self.world.kv.set(keys::ZONES_CONFIG, mutated.as_ref().unwrap_or(&self.world.zones));
    }

    fn report_all(&mut self) -> Result<(), Violation> {
        let now = self.world.now();
        for index in 0..self.crafts.len() {
            let craft = &self.crafts[index];
            if craft.link == Link::ReportLost || craft.silent_until > now {
                continue;
            }
            self.report(index)?;
            if std::mem::take(&mut self.crafts[index].has_glitch) {
                self.report_glitch(&self.crafts[index])?;
            }
            if self.crafts[index].link == Link::Up {
                self.crafts[index].answered_at = now;
            }
        }
        Ok(())
    }

    /// A report with a far position must get the same response as a true one.
    fn report_glitch(&self, craft: &Craft) -> Result<(), Violation> {
        let stored = self.world.kv.drone(&craft.id);
        let order = stored.order_id().and_then(|id| self.world.kv.delivery(id));
        let far = Point::new(craft.pos.lat - GLITCH_DEG.copysign(craft.pos.lat), craft.pos.lon);
        let (filter, mut misled) = (JumpFilter::new(self.world.rules.energy, self.km_per_sec()), stored.clone());
        let jump = filter.screen(&mut misled, far, &self.in_force, self.world.now());
        if jump.is_none() || self.mutant == Some(Mutant::BelievesGlitch) {
            misled.pos = far;
        }
        let action = |drone| self.ask_report_api(drone, order.as_deref()).1.action;
        Breach::MisledByGlitch.unless(action(&misled) == action(&stored), craft)
    }

    fn km_per_sec(&self) -> f64 {
        self.world.rules.pace.speed_base_kmh * self.world.rules.pace.time_scale / 3_600.0
    }

    fn report(&mut self, index: usize) -> Result<(), Violation> {
        let (craft, zones, now) = (&self.crafts[index], &self.in_force, self.world.now());
        let stored = self.world.kv.drone(&craft.id);
        let order = stored.order_id().and_then(|id| self.world.kv.delivery(id));
        let order = order.as_deref();
        let mut basis = Basis::new(craft.reported(&stored, zones), order);
        basis.drone.battery = self.mutant.map_or(craft.battery, |mutant| mutant.battery(craft));
        let is_real = craft.pilot != Pilot::Simulated;
        if is_real && craft.is_landed {
            basis.drone = self.world.with_stops(basis.drone);
        }
        if self.mutant == Some(Mutant::IgnoresFaults) {
            basis.drone = basis.drone.with_faults(&Faults::default());
        }
        let every_sec = if is_real { REPORT_DUE_SEC } else { HEARTBEAT_SEC };
        // The same report would get the same response. Leaving it out saves most of the run time.
        let is_due = stored.seen_at.is_none_or(|at| now - at >= every_sec) || stored.charge_queue > Some(0);
        if !is_due
            && lenient_fields(&basis.drone).eq(lenient_fields(&stored))
            && self.bases[index].as_ref() == Some(&basis)
        {
            return Ok(());
        }
        basis.drone.seen_at = Some(now);
        let (drone, response) = match craft.pilot {
            Pilot::Landing | Pilot::Hovering => self.ask_report_api(&basis.drone, order),
            Pilot::Simulated => self.ask_drone_sim(&basis.drone, order),
        };
        if drone != stored {
            self.world.kv.set_drone(drone.clone());
        }
        if let Some(trouble) = drone.trouble().filter(|new| stored.trouble().as_ref() != Some(new)) {
            self.judge.tally.count(format!("{}: {}", trouble.action.name(), trouble.reason.name()));
        }
        self.bases[index] = (craft.link == Link::Up).then_some(basis);
        if craft.link == Link::ResponseLost {
            return Ok(());
        }
        let craft = &mut self.crafts[index];
        if let Some(reporting) = &mut craft.reporting {
            reporting.steer(response.course, now);
        }
        craft.response = response;
        if let Some(to) = self.mutant.and_then(|mutant| mutant.target(craft, &drone, order, zones)) {
            craft.response.waypoints = zones.way(drone.pos, to).waypoints();
        }
        self.trace_report(&self.crafts[index], &drone);
        self.judge.check_response(&self.crafts[index], &drone, &self.world, zones)
    }

    fn slots(&self) -> u32 {
        u32::try_from(self.world.rules.charger_slots).unwrap()
    }

    /// `drone` with its place in the queue of its charger.
    fn placed(&self, drone: Drone) -> Drone {
        if !drone.at_charge || !drone.is_sent_to_charge() {
            return Drone { charge_since: None, charge_queue: None, ..drone };
        }
        let fleet = self.world.fleet();
        let rivals = fleet.iter().filter(|other| other.id != drone.id && other.at_charge);
        let places = chargers::places(rivals.chain([&drone]), &self.in_force, self.slots(), self.world.now());
        drone.placed(places.get(&drone.id).copied())
    }

    /// The record and the response that a gateway makes of a report.
    fn ask_report_api(&self, reported: &Drone, order: Option<&Delivery>) -> (Drone, Response) {
        let rule = Rule::new(self.world.rules.energy, self.world.rules.arrive_eps_km).cruising(self.km_per_sec());
        let decision = match self.mutant {
            Some(mutant) => mutant.decide(rule, reported, order, &self.in_force, self.world.now()),
            None => rule.decide(reported, order, &self.in_force, self.world.now()),
        };
        let drone = self.placed(decision.apply(reported).unwrap_or_else(|| reported.clone()));
        let goal = Goal::of(&drone, &decision, &self.in_force);
        let confirm = goal.confirm.zip(goal.delivery_id.clone());
        let response = Response {
            action: goal.action,
            waypoints: goal.waypoints,
            delivery_id: goal.delivery_id,
            confirm: confirm.map(|(state, delivery_id)| Confirmation { delivery_id, state }),
            course: None,
            is_repositioning: drone.wait_at().is_some(),
            may_charge: self.may_charge(&drone),
        };
        (drone, response)
    }

    /// How drone-sim steers a drone, in the terms of a response.
    fn ask_drone_sim(&self, reported: &Drone, order: Option<&Delivery>) -> (Drone, Response) {
        let pace = self.world.rules.pace;
        let flight = Flight {
            model: Model::Cruise { base_km_per_sec: self.km_per_sec() },
            tick_sec: self.report_sec,
            battery_per_km: self.world.rules.energy.battery_per_km,
            charge_per_tick_pct: pace.charge_pct_per_sec * self.report_sec,
            charger_slots: self.slots(),
        };
        let order =
            order.filter(|order| reported.current_delivery.is_some() && order.drone_id.as_ref() == Some(&reported.id));
        let steering = flight.steer(reported, order, &self.in_force, self.world.now());
        let (target, airspace) = (steering.target, steering.decision.airspace(&self.in_force));
        let drone = self.placed(steering.diverted.unwrap_or_else(|| reported.clone()));
        let holds = drone.trouble().is_some_and(|trouble| trouble.action == Action::Hold);
        // Without an order, or before a pickup is recorded, only the dispatcher changes its status.
        let turns_away = (steering.decision.trouble()).is_some_and(|trouble| trouble.action == Action::ChargeFirst);
        let action = match order {
            _ if drone.is_sent_to_charge() || (turns_away && target.is_some()) => GoalAction::Charge,
            _ if drone.status != DroneStatus::Busy && !holds => GoalAction::Stay,
            Some(order) if target == Some(order.destination) => GoalAction::Deliver,
            Some(order) if target == Some(order.origin) => GoalAction::PickUp,
            _ => GoalAction::Hold,
        };
        let response = Response {
            action,
            waypoints: target.map(|to| airspace.way(drone.pos, to).waypoints()).unwrap_or_default(),
            delivery_id: order.map(|order| order.id.clone()),
            confirm: None,
            course: flight.course(&drone, target, airspace),
            is_repositioning: drone.wait_at().is_some(),
            may_charge: self.may_charge(&drone),
        };
        (drone, response)
    }

    fn may_charge(&self, drone: &Drone) -> bool {
        drone.at_charge && drone.status != DroneStatus::Busy && (drone.charge_queue == Some(0) || self.slots() == 0)
    }

    fn trace_report(&self, craft: &Craft, drone: &Drone) {
        if !self.traces {
            return;
        }
        let (_, km) = self.in_force.nearest_charge(craft.pos).unwrap();
        let route = std::iter::once(&craft.pos).chain(&craft.response.waypoints);
        let route: Vec<_> = route.map(|at| format!("{:.5},{:.5}", at.lat, at.lon)).collect();
        let marks = [(drone.stranded, " stranded"), (!drone.may_get_orders(), " withheld"), (drone.top_up, " top-up")];
        let marks: String = marks.iter().filter_map(|(is_set, mark)| is_set.then_some(*mark)).collect();
        self.trace(format_args!(
            "{} {}{marks} {:.1}%, charger {km:.2} km: {:?} {} {} {}",
            craft.id,
            drone.status.name(),
            craft.battery,
            craft.response.action,
            drone.order_id().unwrap_or("-"),
            route.join(" > "),
            lenient_fields(drone).map(|(name, json)| (name, json.clone())).collect::<serde_json::Value>(),
        ));
    }

    fn fly(&mut self) -> Result<(), Violation> {
        self.world.clock.advance(self.report_sec);
        let minutes = self.world.rules.pace.minutes(self.report_sec);
        for craft in &mut self.crafts {
            let Some(steps) =
                craft.reporting.as_mut().map_or(Some(1.0), |reporting| reporting.advance(self.world.now()))
            else {
                self.judge.tally.count(STEPS_UNREPORTED);
                continue;
            };
            craft.fly(minutes * steps, &self.world.rules, &self.in_force, self.world.now());
            if craft.is_empty() {
                self.judge.check_empty(craft, &self.world, &self.in_force)?;
                craft.recover(self.in_force.charge_point(0).unwrap());
                craft.silent_until = self.world.now() + RECOVERY_SEC;
            }
            // drone-sim moves a drone by writing its record, so nothing happens between the two.
            if craft.pilot == Pilot::Simulated {
                let stored = self.world.kv.drone(&craft.id);
                let moved = craft.reported(&stored, &self.in_force);
                if moved != stored {
                    self.world.kv.set_drone(moved);
                }
            }
        }
        Ok(())
    }
}

/// The name and the JSON of each lenient field that `drone` has.
fn lenient_fields(drone: &Drone) -> impl Iterator<Item = (&'static str, &serde_json::Value)> {
    let fields = [
        ("diversions", drone.diversions.json()),
        ("faults", drone.faults.json()),
        ("ignored_positions", drone.ignored_positions.json()),
        ("landed", drone.landed.json()),
        ("parked_at", drone.parked_at.json()),
        ("parked_battery", drone.parked_battery.json()),
        ("report_sec", drone.report_sec.json()),
        ("resuming", drone.resuming.json()),
        ("trouble", drone.trouble.json()),
        ("wait_at", drone.wait_at.json()),
    ];
    fields.into_iter().filter_map(|(name, json)| Some((name, json?)))
}
