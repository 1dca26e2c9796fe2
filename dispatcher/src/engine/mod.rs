//! The dispatcher's rounds: read what is new, advance deliveries, find lost drones, repair contradictions, size the fleet, assign, charge.
//!
//! Any number of dispatchers may run, any of them may be killed at any point, and the bus may lose every message. Even so:
//!
//! - No order gets two drones, and no drone two orders.
//! - Every transition is a CAS from the state that justified it.
//! - What a crash leaves half-done is finished or undone by the next dispatcher that looks.
//! - The cost of a round depends on the open orders and the fleet, not on the past.
//!
//! All state here is a mirror of the KV that can be thrown away.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use city_store::Follower;
use domain::control::OutOfService;
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::{Drone, DroneStatus};
use domain::events::{DeliveryEvent, DeliveryStatusChanged};
use domain::keys;
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ROME, ZonesConfig};
use kv_client::{BatchOp, KvError, OpResult, Swap, Versioned, op};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::mpsc;
use trace::Tracer;

use crate::charging;
use crate::clock::Clock;
use crate::control;
use crate::fleet::{Change, DroneChange};
use crate::limits::{
    BATCH_OPS_MAX, CAS_ATTEMPTS, HOLD_OFF_SEC, OUTLOOK_EVERY_SEC, PAUSE_PER_SWAP_SEC, RETIRE_AFTER_SEC,
    SWAPS_PER_ORDER_SEC,
};
use crate::metrics::DispatchMetrics;
use crate::mirror::{Complaints, Mirror, Stored, Timer};
use crate::notifications::{Notifications, Watch};
use crate::outlook;
use crate::policy::Policy;
use crate::rules::Rules;
use crate::scale;
use crate::scheduled::Scheduled;
use crate::store::Store;
use crate::traces::Traces;
use crate::watchdog::Watchdog;

mod assign;
mod deliveries;
mod edits;
mod faults;
mod gates;
mod invalid_drones;
mod lost_parcels;
mod missions;
mod outlooks;
mod reach;
mod reconcile;
mod refresh;
mod reposition;
mod scheduled;
mod screen;
mod snapshot;
mod stages;
mod take_back;
mod withhold;

/// The dependencies of an [`Engine`].
pub struct Parts {
    /// The KV.
    pub store: Arc<dyn Store>,
    /// The time of day.
    pub clock: Arc<dyn Clock>,
    /// The settings that decisions depend on.
    pub rules: Rules,
    /// Chooses drones for orders.
    pub policy: Policy,
    /// Names this dispatcher in its locks.
    pub owner: String,
    /// Where status messages go; when it is full they are dropped and counted.
    pub outbox: mpsc::Sender<DeliveryStatusChanged>,
    /// The metrics.
    pub metrics: DispatchMetrics,
}

/// The dispatcher without network and loops: call [`Engine::round`] again and again.
pub struct Engine {
    parts: Parts,
    city: Follower,
    /// The city with the no-fly zones that are in force.
    zones: Arc<ZonesConfig>,
    mirror: Mirror,
    watchdog: Watchdog,
    scheduled: Scheduled,
    gates: gates::Gates,
    zones_due: Timer,
    fleet_due: Timer,
    sweep_due: Timer,
    reach_due: Timer,
    reconcile_due: Timer,
    outlook_due: Timer,
    /// The key after which the next sweep of `open:` continues; `None` starts from the beginning.
    sweep_after: Option<String>,
    /// Records that the last sweep page read.
    swept: usize,
    /// Orders whose record must be read again before anything is decided about them.
    reread: BTreeSet<String>,
    /// The same for drones. A large fleet loses a race in most rounds, and cannot afford a scan for each.
    reread_drones: BTreeSet<String>,
    /// Open entries without a readable record, and when each was first seen.
    orphans: HashMap<String, f64>,
    /// Contradictions between drones and deliveries, and when each was first seen.
    suspects: HashMap<reconcile::Suspect, f64>,
    /// Orders and drones to skip, and until when. Another writer has locked them, or requests for their keys fail.
    hold_off: HashMap<String, f64>,
    /// The stop of the whole fleet, as this round has read it.
    fleet_stop: Option<OutOfService>,
    surplus_since: Option<f64>,
    takes_locks: bool,
    swaps_due: Timer,
    /// The pause that the swaps of the last search require, in seconds.
    swaps_pause_sec: f64,
    /// What [`Mirror::changes`] was when swaps were last looked for.
    swaps_seen: Option<u64>,
    /// `None` while `REPOSITION` is off.
    repositioning: Option<reposition::Repositioning>,
    complaints: Complaints,
    traces: Traces,
}

/// The result of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RoundReport {
    /// True when another round right away may assign more.
    pub again: bool,
}

impl Engine {
    /// An engine that knows nothing yet.
    #[must_use]
    pub fn new(parts: Parts) -> Self {
        let zones = ZonesConfig::build(ROME, DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS)
            .expect("the default grid is one of the tested ones");
        let city = Follower::new(zones);
        Self {
            parts,
            zones: Arc::clone(&city.snapshot().in_force),
            city,
            mirror: Mirror::default(),
            watchdog: Watchdog::default(),
            scheduled: Scheduled::default(),
            gates: gates::Gates::default(),
            zones_due: Timer::default(),
            fleet_due: Timer::default(),
            sweep_due: Timer::default(),
            reach_due: Timer::default(),
            reconcile_due: Timer::default(),
            outlook_due: Timer::default(),
            sweep_after: None,
            swept: 0,
            reread: BTreeSet::new(),
            reread_drones: BTreeSet::new(),
            orphans: HashMap::new(),
            suspects: HashMap::new(),
            hold_off: HashMap::new(),
            fleet_stop: None,
            surplus_since: None,
            takes_locks: true,
            swaps_due: Timer::default(),
            swaps_pause_sec: 0.0,
            swaps_seen: None,
            repositioning: None,
            complaints: Complaints::default(),
            traces: Traces::default(),
        }
    }

    /// The same engine with a tracer that records the steps of traced orders.
    #[must_use]
    pub fn traced(mut self, tracer: Tracer) -> Self {
        self.traces.tracer = tracer;
        self
    }

    /// One round: reads what is due or named in a notification, and does everything that can be done now.
    ///
    /// # Errors
    /// When the KV does not answer; whatever had been done by then stands, and the next round goes on.
    pub async fn round(&mut self, notifications: Notifications) -> Result<RoundReport, KvError> {
        let started = Instant::now();
        self.traces.flights = notifications.contexts;
        if !self.refresh_zones().await? {
            return Ok(RoundReport::default());
        }
        self.refresh_fleet(notifications.drones).await?;
        let orders = self.with_due(notifications.orders);
        self.refresh_orders(orders).await?;
        self.follow_fleet_stop().await?;
        if !self.set_aside().await? || !self.screen().await? {
            return Ok(RoundReport { again: true });
        }
        self.advance().await?;
        self.lose_silent().await?;
        self.check_reach().await?;
        self.release_cut_off().await?;
        self.reconcile().await?;
        self.stand_down().await?;
        self.relieve_faulty().await?;
        self.wake().await?;
        let again = self.match_and_charge().await?;
        self.retire().await?;
        self.mirror.update_baselines();
        self.parts.metrics.set_orders(&self.mirror.orders_by_status());
        self.parts.metrics.set_drones(&self.mirror.drones_by_status());
        self.parts
            .metrics
            .round_seconds
            .observe(started.elapsed().as_secs_f64());
        Ok(RoundReport { again })
    }

    /// Which updates of each flying drone should trigger a round: see [`crate::notifications::Inbox`].
    #[must_use]
    pub fn watches(&self) -> HashMap<String, Watch> {
        self.mirror.watches()
    }

    /// Whether the order `id` is in the queue of those that wait for a drone, or for their time.
    #[must_use]
    pub fn has_queued(&self, id: &str) -> bool {
        self.status_of(id) == Some(DeliveryStatus::Pending) || self.scheduled.contains(id)
    }

    /// The status of the order `id` in the mirror; `None` if the mirror does not have it.
    #[must_use]
    pub fn status_of(&self, id: &str) -> Option<DeliveryStatus> {
        self.mirror.orders.get(id).map(|order| order.stored.record.status)
    }

    /// Whether a new order could only join the queue: others wait already, and no drone is free or can be woken.
    pub(crate) fn is_saturated(&self) -> bool {
        let is_spare = |drone: &Drone| {
            drone.is_available() || matches!(drone.status, DroneStatus::Inactive | DroneStatus::Retiring)
        };
        self.mirror.pending().next().is_some() && !self.scalable().into_iter().any(is_spare)
    }

    fn now(&self) -> f64 {
        self.parts.clock.now_unix_sec()
    }

    /// The drones that fleet sizing counts and changes. Withheld, faulty and grounded ones are left out, so others replace them.
    fn scalable(&self) -> Vec<&Drone> {
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let now = self.now();
        drones
            .filter(|drone| !self.withholds(drone) && !self.is_faulty(drone) && !self.is_left_to_rule(drone, now))
            .collect()
    }

    /// Wakes drones if the active fleet is too small for the waiting orders.
    async fn wake(&mut self) -> Result<(), KvError> {
        let Some(autoscale) = self.parts.rules.autoscale else {
            return Ok(());
        };
        let changes = scale::plan_wake(&self.scalable(), &self.mirror.pending_by_type(), autoscale);
        self.change_drones(changes).await.map(drop)
    }

    /// Retires drones once there have been too many for a while.
    async fn retire(&mut self) -> Result<(), KvError> {
        let Some(autoscale) = self.parts.rules.autoscale else {
            return Ok(());
        };
        let now = self.now();
        let changes = scale::plan_retire(&self.scalable(), &self.mirror.pending_by_type(), autoscale);
        if changes.is_empty() {
            self.surplus_since = None;
            return Ok(());
        }
        // A clock that jumped back must not keep the surplus flying until it has caught up.
        let since = self.surplus_since.map_or(now, |since| since.min(now));
        self.surplus_since = Some(since);
        if now - since < RETIRE_AFTER_SEC {
            return Ok(());
        }
        self.change_drones(changes).await.map(drop)
    }

    /// Whether the next plan should look for swaps. If nothing has changed and no order waits, the last plan is still the best. Searches
    /// are also rate-limited, because a large fleet cannot afford one per event.
    fn wants_swaps(&mut self, now: f64) -> bool {
        let changes = Some(self.mirror.changes());
        let is_news = self.swaps_seen != changes || self.mirror.pending().next().is_some();
        let every_sec = (self.mirror.orders_to_fetch() * SWAPS_PER_ORDER_SEC).max(self.swaps_pause_sec);
        let is_wanted = is_news && self.swaps_due.is_due(now, every_sec);
        if is_wanted {
            self.swaps_seen = changes;
            self.swaps_due.done(now);
        }
        is_wanted
    }

    /// Assigns what can be assigned and sends drones to charge. True when another round right away may assign more.
    async fn match_and_charge(&mut self) -> Result<bool, KvError> {
        let now = self.now();
        let held_off = self.hold_off.len();
        self.hold_off
            .retain(|_, until| (0.0..=HOLD_OFF_SEC).contains(&(*until - now)));
        if self.hold_off.len() < held_off {
            // Orders and drones that were held off may be part of a swap again.
            self.swaps_seen = None;
        }
        let wants_swaps = self.wants_swaps(now);
        let carriers: Vec<(&Drone, &Delivery)> = self.mirror.carriers().collect();
        let snapshot = self.snapshot(now, wants_swaps);
        let plan = self.parts.policy.plan(&snapshot, &self.parts.rules);
        let mut charging = charging::plan(&snapshot, &plan, &self.parts.rules);
        charging.extend(charging::with_parcels(&carriers, &self.zones, &self.parts.rules));
        let outlook_due = self.outlook_due.is_due(now, OUTLOOK_EVERY_SEC);
        let outlooks = outlook_due.then(|| match self.fleet_stop {
            Some(_) => control::outlooks_while_stopped(&snapshot.pending),
            None => outlook::waiting(&snapshot, &plan, &self.parts.rules),
        });
        let fell_back = plan.fell_back;
        let (taken_back, assignments, promised) = (plan.taken_back, plan.assignments, plan.promised);
        if let Some(stopped) = fell_back {
            self.parts.metrics.fallbacks.inc();
            if self.complaints.may("policy", now) {
                tracing::warn!(%stopped, "round too large; falling back to the greedy policy");
            }
        }
        if wants_swaps {
            self.swaps_pause_sec = taken_back.iter().map(|_| PAUSE_PER_SWAP_SEC).sum();
        }
        let again = self.swap(taken_back, assignments).await;
        let applied = self.change_drones(charging).await?;
        self.reposition(&promised).await?;
        if let Some(outlooks) = outlooks {
            self.tell_outlooks(outlooks).await?;
        }
        Ok(again || applied.iter().any(|change| change.change.frees()))
    }

    /// Applies drone changes, each by CAS, and returns those that took effect. The simulator writes the same records, so losing a race is
    /// normal. The change is then retried on the new record, as long as it still applies.
    async fn change_drones(&mut self, changes: Vec<DroneChange>) -> Result<Vec<DroneChange>, KvError> {
        let mut todo = changes;
        let mut applied = Vec::new();
        for _ in 0..CAS_ATTEMPTS {
            let mut ops = Vec::new();
            let mut sent = Vec::new();
            for change in std::mem::take(&mut todo) {
                let Some(stored) = self.mirror.drones.get(&change.drone_id) else {
                    continue;
                };
                if self.must_not_apply(&change.change, &stored.record) {
                    continue;
                }
                if !charging::is_within_reach(&change.change, &stored.record, &self.zones, &self.parts.rules) {
                    tracing::debug!(
                        drone = change.drone_id,
                        "battery no longer sufficient for the planned change"
                    );
                    continue;
                }
                match change.change.apply(&stored.record) {
                    Ok(Some(next)) => {
                        let next = next.aimed(&self.zones).unwrap_or(next);
                        ops.push(op::cas(keys::drone(&change.drone_id), Some(&stored.version), &next)?);
                        sent.push((change, next));
                    }
                    Ok(None) => {}
                    Err(refused) => tracing::debug!(%refused, "a planned change no longer applies"),
                }
            }
            if ops.is_empty() {
                break;
            }
            let results = self.batch(ops).await?;
            for ((change, next), result) in sent.into_iter().zip(results) {
                match result.into_swap() {
                    Ok(Swap::Done(version)) => {
                        self.note_drone_change(&change, &next);
                        self.mirror.put_drone(Stored { record: next, version });
                        applied.push(change);
                    }
                    Ok(swap) => {
                        self.parts.metrics.lost_race("drone");
                        if self.adopt_drone(&change.drone_id, &swap) {
                            todo.push(change);
                        }
                    }
                    Err(error) => {
                        self.note_failure("drone not changed", &change.drone_id, &error);
                        self.fleet_due.again();
                    }
                }
            }
        }
        Ok(applied)
    }

    fn note_drone_change(&self, change: &DroneChange, next: &Drone) {
        let (drone, what, why) = (&change.drone_id, change.change.name(), change.why);
        self.parts.metrics.drone_change(what);
        let sends_to_charge = matches!(change.change, Change::Charge { .. } | Change::TopUp);
        let charged_before =
            (self.mirror.drones.get(drone)).is_some_and(|stored| stored.record.status == DroneStatus::Charging);
        if self.parts.rules.debug_charge && sends_to_charge && !charged_before {
            tracing::info!("{}", charging::line(next, why, &self.parts.rules));
        }
        match &change.change {
            Change::Charge { .. }
            | Change::TopUp
            | Change::Divert { .. }
            | Change::Charged { .. }
            | Change::Missed { .. }
                if self.parts.rules.debug_charge =>
            {
                tracing::info!(
                    drone,
                    what,
                    why,
                    battery = next.battery,
                    feas_miss = next.feas_miss,
                    "charging"
                );
            }
            _ => tracing::debug!(drone, what, why, "drone changed"),
        }
    }

    /// Updates the mirror with the record that a refused CAS returned. Returns false if it is absent or unreadable.
    fn adopt_drone(&mut self, id: &str, swap: &Swap) -> bool {
        match swap.found::<Value>(&keys::drone(id)) {
            Ok(Some(found)) => self.take_drone(id, found),
            Ok(None) => self.mirror.remove_drone(id),
            Err(error) => self.take_unreadable(id, &error),
        }
        self.mirror.drones.contains_key(id)
    }

    /// Runs operations on different keys, each on its own, in batches of [`BATCH_OPS_MAX`].
    async fn batch(&self, ops: Vec<BatchOp>) -> Result<Vec<OpResult>, KvError> {
        let mut results = Vec::with_capacity(ops.len());
        let mut ops = ops.into_iter().peekable();
        while ops.peek().is_some() {
            let some: Vec<BatchOp> = ops.by_ref().take(BATCH_OPS_MAX).collect();
            results.extend(self.parts.store.batch(some, false).await?);
        }
        Ok(results)
    }

    fn publish(&self, kind: DeliveryEvent, delivery: &Delivery) {
        self.parts.metrics.transition(kind.name());
        self.traces.log(kind, delivery);
        let message = DeliveryStatusChanged {
            kind,
            delivery_id: delivery.id.clone(),
            drone_id: delivery.drone_id.clone(),
        };
        if self.parts.outbox.try_send(message).is_err() {
            self.parts.metrics.unpublished.inc();
            tracing::debug!(
                delivery = delivery.id,
                event = kind.name(),
                "too many status messages waiting; dropped"
            );
        }
    }

    /// Logs a failed KV operation. Only an occasional one is a warning, because an outage fails many at once and every round retries them.
    fn note_failure(&mut self, what: &str, id: &str, error: &KvError) {
        let now = self.now();
        if self.complaints.may(what, now) {
            tracing::warn!(id, %error, "{what}; retrying");
        } else {
            tracing::debug!(id, %error, "{what}");
        }
    }

    fn complain(&mut self, key: &str, error: &dyn std::fmt::Display) {
        let now = self.now();
        if self.complaints.may(key, now) {
            tracing::warn!(key, %error, "skipping an unreadable record");
        }
    }
}

/// Parses a value from the KV as a record of type `T`.
fn parse<T: DeserializeOwned>(found: Versioned<Value>) -> Result<Stored<T>, serde_json::Error> {
    let version = found.version;
    serde_json::from_value(found.value).map(|record| Stored { record, version })
}
