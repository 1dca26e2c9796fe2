//! A tick: reads this process's part of the fleet, moves the drones that have a target, writes them, and
//! publishes events.
//!
//! Promises:
//! - Each tick needs one scan, at most one batch of reads, and one batch of writes (plus one per merge
//!   round). For a drone that does not change, only its sign of life is written. Limited charging slots that
//!   are shared with other processes need the additional requests of [`crate::slots`].
//! - A drone that stands still shows now and then that it is alive, in its record (`seen_at`) and on the bus.
//!   A frozen one does not.
//! - A drone that reports by itself, or whose telemetry is invalid, is never written.
//! - A drone flies where [`domain::mission`] says. Its status changes only if that takes it off its order.
//! - Otherwise only `pos`, `battery`, `at_charge`, `charge_since`, `charge_queue` and `seen_at` are changed, by CAS. If
//!   another process changed the record first, the step is computed again from the new record, up to
//!   [`MERGE_ROUNDS`] times a tick. So neither change is lost.
//! - A drone moves for the time since it last moved, but for at most [`catch_up_ticks`]. So a slow KV makes the steps
//!   longer without slowing the flight, and after an outage drones do not jump across the city.
//! - A write of unknown outcome counts as done when the elapsed time is computed. So no interval of time is flown
//!   twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use city_store::Follower;
use domain::chargers::{self, Place};
use domain::drone::{Drone, DroneStatus, HEARTBEAT_SEC, number_of};
use domain::events::DroneUpdate;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_api::MAX_BATCH_OPS;
use kv_client::{Kv, KvError, OpResult, Swap, Version, Versioned, key_of, op};
use trace::Tracer;

use crate::clock::Now;
use crate::fleet::{self, MAX_RECORDS};
use crate::flights::Flights;
use crate::legs::Legs;
use crate::metrics::FleetMetrics;
use crate::motion::{self, Flight};
use crate::pulse::Pulse;
use crate::shard::Part;
use crate::slots::Slots;
use crate::telemetry::Telemetry;

/// How many times a write is tried in one tick when other processes keep changing the record.
pub const MERGE_ROUNDS: u32 = 3;

/// The city's version is read again after this many seconds.
const ZONES_REFRESH_SEC: f64 = 1.0;

/// Missing drones are registered again at most this often, seconds.
const REGISTER_AGAIN_SEC: f64 = 5.0;

/// A busy drone that stands still shows that it is alive this often, seconds, in case the dispatcher missed
/// its event. Other drones do so every [`HEARTBEAT_SEC`].
const BUSY_REPEAT_SEC: f64 = 1.0;

/// Most ticks of movement that a drone catches up in one step: those of a second, but at least three.
#[must_use]
pub fn catch_up_ticks(tick_sec: f64) -> f64 {
    (1.0 / tick_sec).max(3.0)
}

/// What a tick did.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TickReport {
    /// Drones seen.
    pub drones: usize,
    /// Records written.
    pub written: usize,
    /// Writes refused and merged.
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
    tracks: BTreeMap<String, Track>,
    /// Places at charge points in this tick, by drone.
    places: BTreeMap<String, Place>,
    /// Set when charging slots are shared with other processes.
    slots: Option<Slots>,
    pulse: Option<Pulse>,
    unreadable: BTreeSet<String>,
    telemetry: Arc<Telemetry>,
    metrics: FleetMetrics,
}

/// State of a drone between ticks.
#[derive(Debug, Default)]
struct Track {
    /// The time up to which it has moved, steady seconds.
    moved_sec: f64,
    /// When its last event was published, steady seconds.
    published_sec: Option<f64>,
    /// The last version that was written or read.
    version: Option<Version>,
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
            part,
            flight,
            zones: Arc::new(zones.in_force(now.unix_sec)),
            city: Follower::new(zones),
            zones_read_sec: now.steady_sec,
            registered_sec: now.steady_sec,
            legs: Legs::default(),
            flights: Flights::default(),
            tracks: BTreeMap::new(),
            places: BTreeMap::new(),
            pulse: None,
            unreadable: BTreeSet::new(),
            telemetry,
            metrics,
        }
    }

    /// The same in the city that `city` has read, so that a large one is not prepared twice.
    #[must_use]
    pub fn following(self, city: Follower) -> Self {
        let zones = Arc::clone(&city.snapshot().in_force);
        Self { city, zones, ..self }
    }

    /// The same, recording the flights of orders that are traced.
    #[must_use]
    pub fn traced(self, tracer: Tracer) -> Self {
        Self {
            flights: Flights::new(tracer),
            ..self
        }
    }

    /// The same, reporting for some drone every few seconds even while all stand.
    #[must_use]
    pub fn with_pulse(self) -> Self {
        Self {
            pulse: Some(Pulse::new(self.flight.tick_sec)),
            ..self
        }
    }

    /// One tick at the time `now`.
    ///
    /// # Errors
    /// When the KV does not answer. The next tick continues from the KV's state.
    pub async fn tick(&mut self, now: Now) -> Result<TickReport, KvError> {
        self.refresh_zones(now).await?;
        let fleet = self.read_fleet(now).await?;
        let mut report = TickReport {
            drones: fleet.len(),
            ..TickReport::default()
        };

        // Once set, it stays, so that slots are given back when a city no longer has queues.
        if self.slots.is_none() && !self.part.is_whole() && self.zones.has_queues(self.flight.charger_slots) {
            self.slots = Some(Slots::new(self.part.clone(), self.flight.charger_slots));
        }
        self.places = match &mut self.slots {
            Some(slots) => slots.settle(&self.kv, fleet.values(), &self.zones, now).await?,
            None => {
                let drones = fleet.values().map(|found| &found.value);
                chargers::places(drones, &self.zones, self.flight.charger_slots, now.unix_sec)
            }
        };
        self.count_chargers(fleet.values().map(|found| &found.value));

        let tracks = &self.tracks;
        let changed = |drone: &Drone| {
            let version = fleet.get(&drone.id).map(|found| &found.version);
            tracks.get(&drone.id).and_then(|track| track.version.as_ref()) != version
        };
        let busy = fleet
            .values()
            .map(|found| &found.value)
            .filter(|drone| drone.status == DroneStatus::Busy);
        self.legs.refresh(&self.kv, busy, changed, now.steady_sec).await?;
        if self.flights.is_on() {
            let drones = fleet.values().map(|found| &found.value);
            self.flights.follow(drones, &self.zones, |drone| self.legs.way(drone));
        }

        let early = self.early_report(&fleet, now);
        let mut steps = Vec::new();
        for found in fleet.into_values() {
            let ticks = self.due_ticks(&found.value.id, now);
            match self.step(&found.value, ticks, now) {
                Some(to) => steps.push(Step { from: found, to }),
                None => steps.extend(self.unmoved(found, now)),
            }
        }
        steps.extend(early.filter(|_| steps.is_empty()));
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

    async fn refresh_zones(&mut self, now: Now) -> Result<(), KvError> {
        if now.steady_sec - self.zones_read_sec < ZONES_REFRESH_SEC {
            return Ok(());
        }
        self.city.refresh(&self.kv, now.unix_sec).await?;
        self.city.snapshot().require_known()?;
        self.zones = Arc::clone(&self.city.snapshot().in_force);
        self.zones_read_sec = now.steady_sec;
        Ok(())
    }

    /// All drones of this part, by id.
    async fn read_fleet(&mut self, now: Now) -> Result<BTreeMap<String, Versioned<Drone>>, KvError> {
        let expected = if self.part.is_whole() {
            MAX_RECORDS
        } else {
            // Records beyond the pool are kept, so the last tick's number of drones counts too.
            self.part.numbers().len().max(self.tracks.len())
        };
        let range = self.part.range();
        let page = self
            .kv
            .scan_range::<Drone>(keys::DRONE_PREFIX, range, expected, MAX_RECORDS)
            .await?;
        let mut fleet = BTreeMap::new();
        let mut of_pool = 0;
        for item in page.items {
            // Unreadable records count as existing, because registration would not replace them.
            let number = keys::drone_id(key_of(&item)).and_then(number_of);
            of_pool += usize::from(number.is_some_and(|number| self.part.numbers().binary_search(&number).is_ok()));
            match item {
                // A record under another drone's key would be written to the wrong key.
                Ok(found) if keys::drone_id(&found.key) == Some(found.value.id.as_str()) => {
                    self.unreadable.remove(&found.key);
                    fleet.insert(found.value.id.clone(), found);
                }
                Ok(found) => self.warn_once(&found.key, &format!("its id is {:?}", found.value.id)),
                Err(bad) => self.warn_once(&bad.key, &bad.reason),
            }
        }
        self.tracks.retain(|id, _| fleet.contains_key(id));
        self.metrics.set_drones(fleet.values().map(|found| found.value.status));
        self.metrics
            .battery_mean_pct
            .set(mean(fleet.values().map(|found| found.value.battery)));
        if of_pool < self.part.numbers().len() && now.steady_sec - self.registered_sec >= REGISTER_AGAIN_SEC {
            let made = fleet::register(&self.kv, self.part.numbers(), &self.zones).await?;
            self.registered_sec = now.steady_sec;
            tracing::warn!(made, "drones were missing and were registered again");
        }
        Ok(fleet)
    }

    fn warn_once(&mut self, key: &str, reason: &str) {
        if self.unreadable.len() < MAX_RECORDS && self.unreadable.insert(key.to_owned()) {
            tracing::warn!(key, reason, "ignoring a record that is not a drone");
        }
    }

    /// How many ticks a drone has to move for.
    fn due_ticks(&mut self, id: &str, now: Now) -> f64 {
        let tick_sec = self.flight.tick_sec;
        let track = self.tracks.entry(id.to_owned()).or_insert_with(|| Track {
            // A new drone moves for one tick.
            moved_sec: now.steady_sec - tick_sec,
            ..Track::default()
        });
        ((now.steady_sec - track.moved_sec) / tick_sec).clamp(0.0, catch_up_ticks(tick_sec))
    }

    fn step(&self, drone: &Drone, ticks: f64, now: Now) -> Option<Drone> {
        if !drone.is_simulated(now.unix_sec) {
            return None;
        }
        if let Some(relocated) = self.flight.relocated(drone, &self.zones) {
            return Some(self.stamped(relocated, now));
        }
        // Checked again below, because the drone may have been sent elsewhere since.
        let place = self.places.get(&drone.id).copied();
        // A shared slot belongs to one stay of a drone at the point. A drone that was sent elsewhere or came
        // again must take a new slot.
        let place = place.filter(|place| self.slots.is_none() || place.is_of(drone, now.unix_sec));
        let (target, diverted) = self
            .flight
            .steer(drone, self.legs.order(drone), &self.zones, now.unix_sec);
        let placed =
            diverted.unwrap_or_else(|| drone.placed(place.filter(|_| chargers::stands_at_charger(drone, &self.zones))));
        let next = self.flight.step(&placed, target, &self.zones, ticks, now.unix_sec);
        let next = next.unwrap_or(placed);
        (next != *drone).then(|| self.stamped(next, now))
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

    /// Writes the steps. Returns those to try again, because another process was faster.
    async fn write(&mut self, steps: Vec<Step>, now: Now, report: &mut TickReport) -> Result<Vec<Step>, KvError> {
        let mut again = Vec::new();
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
                            self.note_unknown(step, now);
                        }
                    }
                    return Err(error);
                }
            };
            for (step, result) in chunk.into_iter().zip(results) {
                again.extend(self.settle(&step, result, now, report));
            }
        }
        Ok(again)
    }

    /// Processes the result of one write. Returns the step to try again after a conflict.
    fn settle(&mut self, step: &Step, result: OpResult, now: Now, report: &mut TickReport) -> Option<Step> {
        let swap = match result.into_swap() {
            Ok(swap) => swap,
            Err(error) => {
                tracing::debug!(drone = step.to.id, %error, "not written");
                report.lost += 1;
                self.metrics.writes_lost.inc();
                if error.is_outcome_unknown() {
                    self.note_unknown(step, now);
                }
                return None;
            }
        };
        if let Swap::Done(version) = swap {
            report.written += 1;
            self.metrics.writes.inc();
            if let Some(pulse) = &mut self.pulse {
                pulse.note_write(now);
            }
            self.note_slot(step, now);
            self.note_empty(step);
            let track = self.track(&step.to.id);
            track.moved_sec = now.steady_sec;
            track.version = Some(version);
            self.publish(&step.to, now);
            return None;
        }
        report.conflicts += 1;
        self.metrics.conflicts.inc();
        let from = match swap.found::<Drone>(&step.from.key) {
            Ok(from) => from?,
            Err(error) => {
                self.warn_once(&step.from.key, &error.to_string());
                return None;
            }
        };
        // The step is computed again, because the other process may have frozen, freed or moved the drone.
        let ticks = self.due_ticks(&from.value.id, now);
        let to = self.step(&from.value, ticks, now)?;
        Some(Step { from, to })
    }

    /// Records a write of unknown outcome.
    fn note_unknown(&mut self, step: &Step, now: Now) {
        self.track(&step.to.id).moved_sec = now.steady_sec;
        if let Some(slots) = self.slots.as_mut().filter(|_| step.to.charge_queue == Some(0)) {
            slots.doubt(&step.to.id, &step.from.version);
        }
    }

    /// Handles a drone that does not change. Returns a step that writes its sign of life, if one is due.
    fn unmoved(&mut self, found: Versioned<Drone>, now: Now) -> Option<Step> {
        let drone = &found.value;
        let is_simulated = drone.is_simulated(now.unix_sec);
        let busy = drone.status == DroneStatus::Busy;
        let repeat_sec = if busy { BUSY_REPEAT_SEC } else { HEARTBEAT_SEC };
        let track = self.track(&drone.id);
        track.moved_sec = now.steady_sec;
        // A drone may get an order that begins where it stands. The event tells the dispatcher at once that
        // it is there.
        let new_order = busy && track.version.as_ref() != Some(&found.version);
        track.version = Some(found.version.clone());
        if !is_simulated {
            return None;
        }
        let published_sec = track.published_sec;
        // After a restart, the record says when the drone was last seen.
        let silent_sec = published_sec.map_or_else(
            || drone.seen_at.map(|seen_at| (now.unix_sec - seen_at).abs()),
            |published_sec| Some(now.steady_sec - published_sec),
        );
        if silent_sec.is_some_and(|silent_sec| silent_sec >= repeat_sec) {
            let to = self.stamped(drone.clone(), now);
            return Some(Step { from: found, to });
        }
        if new_order || published_sec.is_none() {
            self.publish(drone, now);
        }
        None
    }

    /// Measures how long a drone waited for its slot.
    fn note_slot(&self, step: &Step, now: Now) {
        let had_slot = step.from.value.charge_queue == Some(0);
        if let (Some(0), Some(since), false) = (step.to.charge_queue, step.to.charge_since, had_slot) {
            self.metrics
                .charge_wait_seconds
                .observe((now.unix_sec - since).max(0.0));
        }
    }

    /// Counts a battery that ran out in the air. This must not happen, so each case is logged.
    fn note_empty(&self, step: &Step) {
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
        self.track(&drone.id).published_sec = Some(now.steady_sec);
    }

    fn track(&mut self, id: &str) -> &mut Track {
        self.tracks.entry(id.to_owned()).or_default()
    }

    /// The report that the pulse asks for, if one is due.
    fn early_report(&self, fleet: &BTreeMap<String, Versioned<Drone>>, now: Now) -> Option<Step> {
        let drones = fleet.values().map(|found| &found.value);
        let drone = self.pulse.as_ref()?.choose(drones, now)?;
        Some(Step {
            from: fleet.get(&drone.id)?.clone(),
            to: self.stamped(drone.clone(), now),
        })
    }

    /// The record as it is written at `now`.
    fn stamped(&self, drone: Drone, now: Now) -> Drone {
        Drone {
            seen_at: Some(now.unix_sec),
            next_report_at: self.pulse.as_ref().map(|pulse| pulse.next_report_at(now)),
            ..drone
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "a fleet has thousands of drones, not 2^52")]
fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len();
    if count == 0 {
        0.0
    } else {
        values.sum::<f64>() / count as f64
    }
}
