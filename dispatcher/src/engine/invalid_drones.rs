//! Sorts the drone records that are read into valid and invalid ones. An invalid record counts as silence: its drone keeps its order, gets
//! no new one, and is lost after the same time as a silent drone.

use std::fmt::Display;

use domain::drone::Drone;
use domain::keys;
use kv_client::{KvError, Swap, Versioned, op};
use serde_json::Value;

use super::Engine;
use crate::invalid::InvalidDrone;
use crate::limits::CAS_ATTEMPTS;
use crate::mirror::Stored;

impl Engine {
    /// Puts the record of the drone `id` into the mirror.
    pub(super) fn take_drone(&mut self, id: &str, found: Versioned<Value>) {
        match Drone::from_record(id, &found.value) {
            Ok(record) => {
                let version = found.version;
                self.mirror.put_drone(Stored { record, version });
            }
            Err(error) => {
                let known = self.mirror.invalid.get(id).and_then(|known| known.stored.as_ref());
                if known.is_none_or(|known| known.version != found.version) {
                    self.parts.metrics.invalid_reports.inc();
                }
                self.complain(&found.key, &error);
                self.mirror.put_invalid(id, InvalidDrone { stored: Some(found) });
            }
        }
    }

    /// Notes that the record of the drone `id` cannot be read as JSON.
    pub(super) fn take_unreadable(&mut self, id: &str, error: &dyn Display) {
        self.complain(&keys::drone(id), error);
        self.mirror.put_invalid(id, InvalidDrone::default());
    }

    /// Marks drones as lost whose records have been invalid for too long.
    pub(super) async fn lose_invalid(&mut self) -> Result<(), KvError> {
        if self.mirror.invalid.is_empty() {
            return Ok(());
        }
        let lost_sec = self.parts.rules.drone_lost_sec;
        for _ in 0..CAS_ATTEMPTS {
            let claimed = self.mirror.claimed();
            let (mut ops, mut sent) = (Vec::new(), Vec::new());
            for (id, drone) in &self.mirror.invalid {
                if self
                    .mirror
                    .is_invalid_too_long(id, claimed.contains(id.as_str()), lost_sec)
                    && let Some((lost, version)) = drone.lost()
                {
                    ops.push(op::cas(keys::drone(id), Some(version), &lost)?);
                    sent.push((id.clone(), lost));
                }
            }
            if ops.is_empty() {
                break;
            }
            for ((id, value), result) in sent.into_iter().zip(self.batch(ops).await?) {
                match result.into_swap() {
                    Ok(Swap::Done(version)) => {
                        let (drone, change, why) = (&id, "lose", "no valid report for too long");
                        tracing::warn!(drone, change, why, "a drone's silence");
                        self.parts.metrics.drone_change(change);
                        let key = keys::drone(&id);
                        let stored = Some(Versioned { key, value, version });
                        self.mirror.put_invalid(&id, InvalidDrone { stored });
                    }
                    Ok(refused) => drop(self.adopt_drone(&id, &refused)),
                    Err(error) => self.note_failure("drone not changed", &id, &error),
                }
            }
        }
        Ok(())
    }
}
