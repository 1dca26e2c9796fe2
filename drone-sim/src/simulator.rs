//! A tick: reads this process's part of the fleet, moves the drones that have a target, writes them, and
//! publishes events.
//!
//! Promises:
//! - Each tick needs at most one scan, one batch of reads, and one batch of writes (plus one per merge
//!   round). For a drone that does not change, only its heartbeat is written. Limited charging slots that
//!   are shared with other processes need the additional requests of [`crate::slots`].
//! - With a report interval, a watch replaces the scan. A drone is checked only when its [`Schedule`] says so, or when its record, its
//!   place at a charger or the city has changed.
//! - A drone that stands still shows periodically that it is alive, in its record (`seen_at`) and on the bus.
//!   A frozen one does not.
//! - A drone that reports by itself, or whose telemetry is invalid, is never written.
//! - A drone flies where [`domain::mission`] says. Its status changes only if that takes it off its order.
//! - Otherwise only `pos`, `battery`, `at_charge`, `parked_at`, `charge_since`, `charge_queue` and the times of reports are changed, by CAS. If
//!   another process changed the record first, the step is computed again from the new record, up to
//!   [`MERGE_ROUNDS`] times a tick. So neither change is lost.
//! - A drone moves for the time since it last moved, but makes up for a delay of at most `catch_up_ticks`. So a slow KV makes the steps
//!   longer without slowing the flight, and after an outage drones do not jump across the city.
//! - A write of unknown outcome counts as done when the elapsed time is computed. So no interval of time is flown
//!   twice.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use city_store::Follower;
use domain::chargers::{self, Place};
use domain::drone::{Drone, DroneStatus, HEARTBEAT_SEC};
use domain::events::DroneUpdate;
use domain::geo::Point;
use domain::keys::DRONE_PREFIX;
use domain::mission::Decision;
use domain::zones::ZonesConfig;
use kv_api::MAX_BATCH_OPS;
use kv_client::{Kv, KvError, OpResult, Swap, Version, Versioned, op};
use trace::Tracer;

use crate::clock::Now;
use crate::fleet;
use crate::flights::Flights;
use crate::legs::Legs;
use crate::metrics::FleetMetrics;
use crate::motion::{self, Course, Flight};
use crate::pulse::Pulse;
use crate::roster::Roster;
use crate::schedule::Schedule;
use crate::shard::Part;
use crate::slots::Slots;
use crate::telemetry::Telemetry;

/// How many times a write is tried in one tick when other processes keep changing the record.
pub(crate) const MERGE_ROUNDS: u32 = 3;

/// The city's version is read again after this many seconds.
const ZONES_REFRESH_SEC: f64 = 1.0;

/// Missing drones are registered again at most this often, seconds.
const REGISTER_AGAIN_SEC: f64 = 5.0;

/// A busy drone that stands still shows that it is alive this often, seconds, in case the dispatcher missed
/// its event. With a longer report interval it repeats only the event that often. Other drones do so every [`HEARTBEAT_SEC`].
const BUSY_REPEAT_SEC: f64 = 1.0;

/// A drone that rests without an order is checked this often, seconds, because time alone can end a freeze or close a zone.
const IDLE_CHECK_SEC: f64 = 1.0;

/// The statistics of one tick.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TickReport {
    /// Drones seen.
    pub drones: usize,
    /// Records written.
    pub written: usize,
    /// Writes rejected and merged.
    pub conflicts: usize,
    /// Writes given up.
    pub lost: usize,
}

/// The simulated fleet, or a part of it.
#[derive(Debug)]
pub struct Simulator {
    kv: Kv,
    part: Part,
    flight: Flight,
    city: Follower,
    /// The city with the no-fly zones that are in force.
    zones: Arc<ZonesConfig>,
    zones_read_sec: f64,
    registered_sec: f64,
    legs: Legs,
    flights: Flights,
    /// `None`: every tick.
    report_sec: Option<f64>,
    roster: Roster,
    tracks: HashMap<String, Track>,
    /// When each report that the last tick stored was due, steady seconds.
    stored_due_sec: Vec<f64>,
    /// Queue positions at charge points in this tick, by drone.
    places: BTreeMap<String, Place>,
    /// Set when charging slots are shared with other processes.
    slots: Option<Slots>,
    pulse: Option<Pulse>,
    telemetry: Arc<Telemetry>,
    metrics: FleetMetrics,
}

/// The state that the simulator keeps for a drone between ticks.
#[derive(Debug)]
struct Track {
    schedule: Schedule,
    /// When it is checked again even if nothing changes, steady seconds.
    next_check_sec: f64,
    /// When its last event was published, steady seconds.
    published_sec: Option<f64>,
    /// When that event was last repeated without a write, steady seconds.
    repeated_sec: f64,
    /// The last version that was written or read.
    version: Option<Version>,
}

/// A drone's progress since its last write.
enum Progress {
    Changed(Box<Drone>),
    AtRest,
    /// It flies or charges, and reports that later.
    NotDue,
}

/// A drone's change in this tick.
struct Step {
    from: Versioned<Drone>,
    to: Drone,
}

impl Simulator {
    /// The drones of `part`, at the time `now`. Nothing is read or written yet.
    #[must_use]
    pub fn new(
        kv: Kv,
        part: Part,
        flight: Flight,
        zones: ZonesConfig,
        telemetry: Arc<Telemetry>,
        metrics: FleetMetrics,
        now: Now,
    ) -> Self {
        Self {
            kv,
            slots: None,
            roster: Roster::new(part.clone()),
            part,
            flight,
            zones: Arc::new(zones.in_force(now.unix_sec)),
            city: Follower::new(zones),
            zones_read_sec: now.steady_sec,
            registered_sec: now.steady_sec,
            legs: Legs::default(),
            flights: Flights::default(),
            report_sec: None,
            tracks: HashMap::new(),
            stored_due_sec: Vec::new(),
            places: BTreeMap::new(),
            pulse: None,
            telemetry,
            metrics,
        }
    }

    /// Reuses the city that `city` has read, so that a large one is not prepared twice.
    #[must_use]
    pub(crate) fn following(self, city: Follower) -> Self {
        let zones = Arc::clone(&city.snapshot().in_force);
        Self { city, zones, ..self }
    }

    /// Records trace spans for the flights of traced orders.
    #[must_use]
    pub(crate) fn traced(self, tracer: Tracer) -> Self {
        Self { flights: Flights::new(tracer), ..self }
    }

    /// Reports for some drone every few seconds, even while none moves.
    #[must_use]
    pub fn with_pulse(self) -> Self {
        Self { pulse: Some(Pulse::new(self.flight.tick_sec)), ..self }
    }

    /// Writes a drone in straight flight only every `report_sec` seconds. An interval of at most a tick changes nothing.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    #[must_use]
    pub fn reporting_every(mut self, report_sec: f64) -> Self {
        // Where every flying drone is written in every tick, a watch would carry as many records as a scan.
        if report_sec > self.flight.tick_sec {
            self.report_sec = Some(report_sec);
            self.roster.watch(&self.kv);
        }
        self
    }

    /// Skips the scan of a tick while only this process changes its drones.
    pub(crate) fn gated(mut self) -> Self {
        self.roster.gate = self.kv.read_gate(DRONE_PREFIX);
        self
    }

    /// Makes the next ticks skip no scan.
    pub(crate) fn suspend_gate(&mut self) {
        self.roster.gate.suspend();
    }

    /// Whether the tick at `now` has read the city or scanned the drones.
    pub(crate) fn has_read(&self, now: Now) -> bool {
        self.zones_read_sec.max(self.roster.scanned_sec) >= now.steady_sec
    }

    /// One tick at the time `now`.
    ///
    /// # Errors
    /// When the KV does not respond. The next tick continues from the KV's state.
    pub async fn tick(&mut self, now: Now) -> Result<TickReport, KvError> {
        self.stored_due_sec.clear();
        self.refresh_zones(now).await?;
        self.read_fleet(now).await?;
        self.assign_queue_positions(now).await?;
        let due = self.due_drones(now);
        self.read_orders(&due, now).await?;

        let mut report = TickReport { drones: self.roster.drones().len(), ..TickReport::default() };
        let mut steps: Vec<Step> = due.into_iter().filter_map(|found| self.plan_step(found, now)).collect();
        if steps.is_empty() {
            steps.extend(self.early_report(now).await?);
        }
        for _ in 0..MERGE_ROUNDS {
            if steps.is_empty() {
                break;
            }
            steps = self.write(steps, now, &mut report).await?;
        }
        report.lost += steps.len();
        self.metrics.writes_lost.inc_by(steps.len() as u64);
        Ok(report)
    }

    /// Records in the metrics how late the reports of the last tick were, which ended at `ended_sec` of the steady clock.
    pub fn measure_reports(&mut self, ended_sec: f64) {
        for due_sec in self.stored_due_sec.drain(..) {
            self.metrics.record_report(ended_sec - due_sec, self.flight.tick_sec);
        }
    }

    async fn assign_queue_positions(&mut self, now: Now) -> Result<(), KvError> {
        // Once set, it stays, so that slots are given back when a city no longer has queues.
        if self.slots.is_none() && !self.part.is_whole() && self.zones.has_queues(self.flight.charger_slots) {
            self.slots = Some(Slots::new(self.part.clone(), self.flight.charger_slots));
        }
        self.places = match &mut self.slots {
            Some(slots) => slots.settle(&self.kv, self.roster.records(), &self.zones, now).await?,
            None => chargers::places(self.roster.drones(), &self.zones, self.flight.charger_slots, now.unix_sec),
        };
        self.count_chargers(self.roster.drones());
        Ok(())
    }

    /// The drones to check in this tick.
    fn due_drones(&self, now: Now) -> Vec<Versioned<Drone>> {
        let may_wait = |found: &Versioned<Drone>| {
            let drone = &found.value;
            let is_quiet =
                |track: &Track| now.steady_sec < track.next_check_sec && track.version.as_ref() == Some(&found.version);
            self.report_sec.is_some()
                && self.tracks.get(&drone.id).is_some_and(is_quiet)
                && self.places.get(&drone.id).map(|place| place.queue) == drone.charge_queue
        };
        self.roster.records().filter(|found| !may_wait(found)).cloned().collect()
    }

    async fn read_orders(&mut self, due: &[Versioned<Drone>], now: Now) -> Result<(), KvError> {
        let changed = |drone: &Drone| {
            let version = self.roster.get(&drone.id).map(|found| &found.version);
            self.tracks.get(&drone.id).and_then(|track| track.version.as_ref()) != version
        };
        let is_busy = |drone: &&Drone| drone.status == DroneStatus::Busy;
        self.legs.keep(self.roster.drones().filter(is_busy));
        let busy: Vec<&Drone> = due.iter().map(|found| &found.value).filter(is_busy).collect();
        self.legs.read(&self.kv, busy.into_iter(), changed, now.steady_sec).await?;
        if self.flights.is_on() {
            self.flights.follow(self.roster.drones(), &self.zones, |drone| self.legs.way(drone));
        }
        Ok(())
    }

    async fn refresh_zones(&mut self, now: Now) -> Result<(), KvError> {
        if now.steady_sec - self.zones_read_sec < ZONES_REFRESH_SEC {
            return Ok(());
        }
        self.city.refresh(&self.kv, now.unix_sec).await?;
        self.city.snapshot().require_known()?;
        if !Arc::ptr_eq(&self.zones, &self.city.snapshot().in_force) {
            self.zones = Arc::clone(&self.city.snapshot().in_force);
            for track in self.tracks.values_mut() {
                track.next_check_sec = track.next_check_sec.min(now.steady_sec);
            }
        }
        self.zones_read_sec = now.steady_sec;
        Ok(())
    }

    async fn read_fleet(&mut self, now: Now) -> Result<(), KvError> {
        self.roster.refresh(&self.kv, now.steady_sec).await?;
        if self.tracks.len() > self.roster.drones().len() {
            self.tracks.retain(|id, _| self.roster.get(id).is_some());
        }
        self.metrics.set_drones(self.roster.drones().map(|drone| drone.status));
        self.metrics.battery_mean_pct.set(mean(self.roster.drones().map(|drone| drone.battery)));
        if now.steady_sec - self.registered_sec >= REGISTER_AGAIN_SEC && self.roster.lacks_drones() {
            let made = fleet::register_in_demo(&self.kv, self.part.numbers(), &self.zones).await?;
            self.registered_sec = now.steady_sec;
            if let Some(made) = made {
                tracing::warn!(made, "drones were missing and were registered again");
            }
        }
        Ok(())
    }

    /// The write that is due for a drone, if any.
    fn plan_step(&mut self, found: Versioned<Drone>, now: Now) -> Option<Step> {
        match self.progress(&found.value, now) {
            Progress::Changed(to) => Some(Step { from: found, to: *to }),
            Progress::AtRest => self.heartbeat_step(found, now),
            Progress::NotDue => {
                let track = self.track(&found.value.id, now);
                (track.version, track.next_check_sec) = (Some(found.version), track.schedule.due_sec());
                None
            }
        }
    }

    fn progress(&mut self, drone: &Drone, now: Now) -> Progress {
        if !drone.is_simulated(now.unix_sec) {
            return Progress::AtRest;
        }
        if let Some(relocated) = self.flight.relocated(drone, &self.zones) {
            return Progress::Changed(Box::new(self.with_report_times(relocated, now)));
        }
        let (steered, target, decision) = self.apply_mission_rule(drone, now);
        let course = self.report_sec.and_then(|_| self.flight.course(&steered, target, decision.airspace(&self.zones)));
        let schedule = &mut self.track(&drone.id, now).schedule;
        if steered != *drone {
            schedule.make_due(now.steady_sec);
        }
        let Some(ticks) = schedule.ticks(course, now.steady_sec) else {
            return Progress::NotDue;
        };
        let next = self.flight.step(&steered, target, decision.airspace(&self.zones), ticks, now.unix_sec);
        let mut next = next.unwrap_or(steered);
        next.note_parking(drone, &self.zones);
        if next == *drone {
            return Progress::AtRest;
        }
        Progress::Changed(Box::new(self.with_report_times(next, now)))
    }

    /// A drone's course after a write; `None` if the next tick has to check it.
    fn next_course(&self, drone: &Drone, now: Now) -> Option<Course> {
        self.report_sec?;
        let (steered, target, decision) = self.apply_mission_rule(drone, now);
        self.flight.course(drone, target, decision.airspace(&self.zones)).filter(|_| steered == *drone)
    }

    /// The record after the mission rule and the queue at its charger, where the drone flies, and why.
    fn apply_mission_rule(&self, drone: &Drone, now: Now) -> (Drone, Option<Point>, Decision) {
        // Checked again below, because the drone may have been sent elsewhere since.
        let place = self.places.get(&drone.id).copied();
        // A shared slot belongs to one stay of a drone at the point. A drone that was sent elsewhere or came
        // again must take a new slot.
        let place = place.filter(|place| self.slots.is_none() || place.is_of(drone, now.unix_sec));
        let steering = self.flight.steer(drone, self.legs.order(drone), &self.zones, now.unix_sec);
        let placed = steering
            .diverted
            .unwrap_or_else(|| drone.placed(place.filter(|_| chargers::stands_at_charger(drone, &self.zones))));
        (placed, steering.target, steering.decision)
    }

    /// Counts the drones that charge, wait for a slot, or are on their way.
    fn count_chargers<'a>(&self, drones: impl Iterator<Item = &'a Drone>) {
        let (mut charging, mut waiting, mut coming) = (0, 0, 0);
        for drone in drones.filter(|drone| drone.is_sent_to_charge()) {
            match self.places.get(&drone.id) {
                Some(place) if place.queue == 0 => charging += 1,
                Some(_) => waiting += 1,
                None => coming += 1,
            }
        }
        self.metrics.set_chargers(charging, waiting, coming);
    }

    /// Writes the steps. Returns those to retry after a CAS conflict.
    async fn write(&mut self, steps: Vec<Step>, now: Now, report: &mut TickReport) -> Result<Vec<Step>, KvError> {
        let mut retries = Vec::new();
        let mut left = steps.into_iter().peekable();
        while left.peek().is_some() {
            let chunk: Vec<Step> = left.by_ref().take(MAX_BATCH_OPS).collect();
            let ops = chunk
                .iter()
                .map(|step| op::cas(step.from.key.clone(), Some(&step.from.version), &step.to))
                .collect::<Result<_, _>>()?;
            let results = match self.kv.batch(ops, false).await {
                Ok(results) => results,
                Err(error) => {
                    if error.is_outcome_unknown() {
                        for step in &chunk {
                            self.record_unknown_outcome(step, now);
                        }
                    }
                    return Err(error);
                }
            };
            for (step, result) in chunk.into_iter().zip(results) {
                retries.extend(self.handle_write_result(step, result, now, report));
            }
        }
        Ok(retries)
    }

    /// Processes the result of one write. Returns the step to try again after a conflict.
    fn handle_write_result(&mut self, step: Step, result: OpResult, now: Now, report: &mut TickReport) -> Option<Step> {
        let swap = match result.into_swap() {
            Ok(swap) => swap,
            Err(error) => {
                tracing::debug!(drone = step.to.id, %error, "not written");
                report.lost += 1;
                self.metrics.writes_lost.inc();
                if error.is_outcome_unknown() {
                    self.record_unknown_outcome(&step, now);
                }
                return None;
            }
        };
        if let Swap::Done(version) = swap {
            report.written += 1;
            self.record_written(step, version, now);
            return None;
        }
        report.conflicts += 1;
        self.metrics.conflicts.inc();
        let key = &step.from.key;
        match swap.found::<Drone>(key) {
            Ok(Some(found)) => self.roster.put(found),
            Ok(None) if matches!(swap, Swap::FenceTooLow { .. }) => return None,
            Ok(None) => self.roster.remove(key),
            Err(error) => self.roster.put_unreadable(key, &error.to_string()),
        }
        // The step is computed again, because the other process may have frozen, freed or moved the drone.
        let from = self.roster.get(&step.to.id)?.clone();
        match self.progress(&from.value, now) {
            Progress::Changed(to) => Some(Step { from, to: *to }),
            Progress::AtRest | Progress::NotDue => None,
        }
    }

    fn record_written(&mut self, step: Step, version: Version, now: Now) {
        self.metrics.writes.inc();
        if let Some(pulse) = &mut self.pulse {
            pulse.record_write(now);
        }
        self.record_slot_wait(&step, now);
        self.record_empty_battery(&step);
        let (course, tick_sec) = (self.next_course(&step.to, now), self.flight.tick_sec);
        let track = self.track(&step.to.id, now);
        // No report is due before the tick that follows the last one.
        let earliest_sec = track.published_sec.map_or(now.steady_sec, |sec| sec + tick_sec);
        let due_sec = track.next_check_sec.max(earliest_sec).min(now.steady_sec);
        track.schedule.begin(course, now.steady_sec);
        (track.version, track.next_check_sec) = (Some(version.clone()), track.schedule.due_sec());
        self.stored_due_sec.push(due_sec);
        self.publish(&step.to, now);
        self.roster.put(Versioned { value: step.to, version, key: step.from.key });
    }

    /// Records a write of unknown outcome.
    fn record_unknown_outcome(&mut self, step: &Step, now: Now) {
        let track = self.track(&step.to.id, now);
        track.schedule.begin(None, now.steady_sec);
        track.next_check_sec = track.next_check_sec.min(now.steady_sec);
        if let Some(slots) = self.slots.as_mut().filter(|_| step.to.charge_queue == Some(0)) {
            slots.doubt(&step.to.id, &step.from.version);
        }
    }

    /// Handles a drone that does not change. Returns a step that writes its heartbeat, if one is due.
    fn heartbeat_step(&mut self, found: Versioned<Drone>, now: Now) -> Option<Step> {
        let drone = &found.value;
        let is_simulated = drone.is_simulated(now.unix_sec);
        let busy = drone.status == DroneStatus::Busy;
        let (repeat_sec, rest_sec) = if busy {
            (self.report_sec.unwrap_or(0.0).max(BUSY_REPEAT_SEC), 0.0)
        } else {
            (HEARTBEAT_SEC, IDLE_CHECK_SEC)
        };
        let track = self.track(&drone.id, now);
        track.schedule.begin(None, now.steady_sec);
        // A drone may get an order that begins where it stands. The event tells the dispatcher at once that
        // it is there.
        let new_order = busy && track.version.as_ref() != Some(&found.version);
        track.version = Some(found.version.clone());
        if !is_simulated {
            track.next_check_sec = now.steady_sec + IDLE_CHECK_SEC;
            return None;
        }
        let published_sec = track.published_sec;
        // After a restart, the record says when the drone was last seen.
        let seen_sec = published_sec.or_else(|| Some(now.steady_sec - (now.unix_sec - drone.seen_at?).abs()));
        let heartbeat_sec = track.schedule.next_due_sec(seen_sec.unwrap_or(now.steady_sec), repeat_sec);
        if now.steady_sec >= heartbeat_sec {
            let to = self.with_report_times(drone.clone(), now);
            return Some(Step { from: found, to });
        }
        track.next_check_sec = heartbeat_sec.min(now.steady_sec + rest_sec);
        if new_order || published_sec.is_none() {
            self.publish(drone, now);
        } else if busy
            && published_sec.is_some_and(|sec| now.steady_sec - sec.max(track.repeated_sec) >= BUSY_REPEAT_SEC)
        {
            track.repeated_sec = now.steady_sec;
            self.telemetry.push(&DroneUpdate::of(drone));
        }
        None
    }

    /// Measures how long a drone waited for its slot.
    fn record_slot_wait(&self, step: &Step, now: Now) {
        let had_slot = step.from.value.charge_queue == Some(0);
        if let (Some(0), Some(since), false) = (step.to.charge_queue, step.to.charge_since, had_slot) {
            self.metrics.charge_wait_seconds.observe((now.unix_sec - since).max(0.0));
        }
    }

    /// Counts a battery that ran out in the air. This must not happen, so each case is logged.
    fn record_empty_battery(&self, step: &Step) {
        if motion::ran_out(&step.from.value, &step.to) {
            self.metrics.empty_in_air.inc();
            let (drone, status) = (&step.to.id, step.to.status.name());
            tracing::warn!(drone, status, "battery ran out in flight; continuing at reduced speed");
        }
    }

    fn publish(&mut self, drone: &Drone, now: Now) {
        let update = DroneUpdate::of(drone);
        match self.flights.arrived(drone) {
            Some(flight) => flight.run(|| self.telemetry.push(&update)),
            None => self.telemetry.push(&update),
        }
        self.track(&drone.id, now).published_sec = Some(now.steady_sec);
    }

    fn track(&mut self, id: &str, now: Now) -> &mut Track {
        let tick_sec = self.flight.tick_sec;
        self.tracks.entry(id.to_owned()).or_insert_with(|| Track {
            // A new drone moves for one tick.
            schedule: Schedule::new(id, tick_sec, self.report_sec, now.steady_sec - tick_sec),
            next_check_sec: now.steady_sec,
            published_sec: None,
            repeated_sec: now.steady_sec,
            version: None,
        })
    }

    /// The report that the pulse asks for, if one is due.
    async fn early_report(&mut self, now: Now) -> Result<Option<Step>, KvError> {
        let chosen = self.pulse.as_ref().and_then(|pulse| pulse.choose(self.roster.drones(), now));
        let Some(from) = chosen.and_then(|drone| self.roster.get(&drone.id)).cloned() else {
            return Ok(None);
        };
        // Between two reports it may be under way, and its order may have changed.
        if self.report_sec.is_some() {
            self.read_orders(std::slice::from_ref(&from), now).await?;
        }
        self.track(&from.value.id, now).schedule.make_due(now.steady_sec);
        let to = match self.progress(&from.value, now) {
            Progress::Changed(to) => *to,
            Progress::AtRest | Progress::NotDue => self.with_report_times(from.value.clone(), now),
        };
        Ok(Some(Step { from, to }))
    }

    /// The record as it is written at `now`.
    fn with_report_times(&self, drone: Drone, now: Now) -> Drone {
        Drone {
            report_sec: self.report_sec.into(),
            seen_at: Some(now.unix_sec),
            next_report_at: self.pulse.as_ref().map(|pulse| pulse.next_report_at(now)),
            ..drone
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "a fleet has thousands of drones, not 2^52")]
fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len();
    if count == 0 { 0.0 } else { values.sum::<f64>() / count as f64 }
}
