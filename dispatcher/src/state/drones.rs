//! Writes drones' records by compare-and-swap, and puts the records that were read into the mirror.

use std::fmt::Display;

use domain::drone::{Drone, DroneStatus};
use domain::keys;
use kv_client::{KvError, Swap, Version, Versioned, op};
use serde_json::Value;

use crate::fleet::{Change, DroneChange};
use crate::limits::CAS_ATTEMPTS;
use crate::state::State;
use crate::state::invalid::InvalidDrone;
use crate::state::mirror::Stored;
use crate::{low_battery, reach};

impl State {
    /// Applies drone changes, each by CAS, and returns those that took effect. The simulator writes the same records, so losing a race is
    /// normal. The change is then retried on the new record, as long as it still applies.
    pub(crate) async fn change_drones(&mut self, changes: Vec<DroneChange>) -> Result<Vec<DroneChange>, KvError> {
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
                if !reach::is_within_reach(&change.change, &stored.record, &self.zones, &self.parts.rules) {
                    tracing::debug!(drone = change.drone_id, "battery no longer sufficient for the planned change");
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
                        self.note_failure("cannot update the drone's record", &change.drone_id, &error);
                        self.outdated.fleet.force();
                    }
                }
            }
        }
        Ok(applied)
    }

    /// Whether `change` would overrule the rule, or make a stopped drone take off.
    fn must_not_apply(&self, change: &Change, drone: &Drone) -> bool {
        let stays = match change {
            Change::Charged { .. } => true,
            Change::SendHome { at, .. } => drone.pos.is_at_charge(*at),
            _ => false,
        };
        if self.lacks_stop(drone) {
            return change.steers() || matches!(change, Change::Withdraw { .. });
        }
        change.steers() && (self.is_under_mission_rule(drone, self.now()) || (!stays && drone.is_grounded(&self.zones)))
    }

    fn note_drone_change(&self, change: &DroneChange, next: &Drone) {
        let (drone, what, why) = (&change.drone_id, change.change.name(), change.why);
        self.parts.metrics.drone_change(what);
        let sends_to_charge = matches!(change.change, Change::Charge { .. } | Change::TopUp);
        let charged_before =
            (self.mirror.drones.get(drone)).is_some_and(|stored| stored.record.status == DroneStatus::Charging);
        if self.parts.rules.debug_charge && sends_to_charge && !charged_before {
            tracing::info!("{}", low_battery::line(next, why, &self.parts.rules));
        }
        match &change.change {
            Change::Charge { .. }
            | Change::TopUp
            | Change::Divert { .. }
            | Change::Charged { .. }
            | Change::Missed { .. }
                if self.parts.rules.debug_charge =>
            {
                tracing::info!(drone, what, why, battery = next.battery, feas_miss = next.feas_miss, "charging");
            }
            _ => tracing::debug!(drone, what, why, "drone changed"),
        }
    }

    /// Applies each edit to the drone with that id, unless `apply` returns `None`. `name` is for the metrics. A reporting drone's record
    /// changes all the time, so an edit that loses the race is retried on the new record.
    pub(crate) async fn edit_drones<T>(
        &mut self,
        name: &'static str,
        mut edits: Vec<(String, T)>,
        apply: fn(&Self, &Drone, &T) -> Option<Drone>,
    ) -> Result<(), KvError> {
        for _ in 0..CAS_ATTEMPTS {
            let (mut ops, mut sent) = (Vec::new(), Vec::new());
            for (id, edit) in std::mem::take(&mut edits) {
                if let Some(stored) = self.mirror.drones.get(&id)
                    && let Some(next) = apply(self, &stored.record, &edit)
                {
                    ops.push(op::cas(keys::drone(&id), Some(&stored.version), &next)?);
                    sent.push((id, edit, next));
                }
            }
            if ops.is_empty() {
                break;
            }
            let results = self.batch(ops).await?;
            for ((id, edit, record), result) in sent.into_iter().zip(results) {
                match result.into_swap() {
                    Ok(Swap::Done(version)) => {
                        self.parts.metrics.drone_change(name);
                        self.mirror.put_drone(Stored { record, version });
                    }
                    Ok(swap) => {
                        self.parts.metrics.lost_race("drone");
                        self.adopt_drone(&id, &swap);
                        edits.push((id, edit));
                    }
                    Err(error) => self.note_failure("cannot update the drone's record", &id, &error),
                }
            }
        }
        Ok(())
    }

    /// Updates the mirror with the record that a refused CAS returned. Returns false if it is absent or unreadable.
    pub(crate) fn adopt_drone(&mut self, id: &str, swap: &Swap) -> bool {
        match swap.found::<Value>(&keys::drone(id)) {
            Ok(Some(found)) => self.take_drone(id, found),
            Ok(None) => self.mirror.remove_drone(id),
            Err(error) => self.take_unreadable(id, &error),
        }
        self.mirror.drones.contains_key(id)
    }

    /// Puts the record of the drone `id` into the mirror.
    pub(crate) fn take_drone(&mut self, id: &str, found: Versioned<Value>) {
        match Drone::from_record(id, &found.value) {
            Ok(record) if self.kind.sets_aside(&record, &found.version) => self.mirror.remove_drone(id),
            Ok(record) => {
                let version = found.version;
                self.report_unreadable_values(&record, &version);
                self.mirror.put_drone(Stored { record, version });
            }
            Err(error) => {
                let known = self.mirror.invalid.get(id).and_then(|known| known.stored.as_ref());
                if known.is_none_or(|known| known.version != found.version) {
                    self.parts.metrics.invalid_reports.inc();
                }
                self.warn_unreadable(&found.key, &error);
                self.mirror.put_invalid(id, InvalidDrone { stored: Some(found) });
            }
        }
    }

    /// Counts the errors in a drone's [condition](domain::condition) once per version, and logs some of them.
    fn report_unreadable_values(&mut self, drone: &Drone, version: &Version) {
        for error in drone.condition().errors() {
            if (self.mirror.drones.get(&drone.id)).is_none_or(|known| known.version != *version) {
                self.parts.metrics.unreadable_drone_values.inc();
            }
            // The limit is per field and not per drone, because a whole fleet tends to share a mistake.
            let now = self.now();
            if self.log_limiter.allows(&error.field, now) {
                tracing::warn!(drone = drone.id, %error, "unreadable value in a valid drone record");
            }
        }
    }

    /// Notes that the record of the drone `id` cannot be read as JSON.
    pub(crate) fn take_unreadable(&mut self, id: &str, error: &dyn Display) {
        self.warn_unreadable(&keys::drone(id), error);
        self.mirror.put_invalid(id, InvalidDrone::default());
    }
}
