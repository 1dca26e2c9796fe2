//! Writes those fields of drones' records that leave their status alone.

use domain::drone::Drone;
use domain::keys;
use kv_client::{KvError, Swap, op};

use super::Engine;
use crate::limits::CAS_ATTEMPTS;
use crate::mirror::Stored;

impl Engine {
    /// Applies each edit to the drone with that id, unless `apply` returns `None`. `name` is for the metrics. A reporting drone's record
    /// changes all the time, so an edit that loses the race is retried on the new record.
    pub(super) async fn edit_drones<T>(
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
                    Err(error) => self.note_failure("drone not changed", &id, &error),
                }
            }
        }
        Ok(())
    }
}
