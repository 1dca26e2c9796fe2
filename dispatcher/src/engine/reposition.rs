//! Writes the waiting places of idle drones: see [`crate::reposition`].

use std::sync::Arc;

use dispatch_policies::Demand;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::{KvError, Swap, op};

use super::Engine;
use crate::limits::CAS_ATTEMPTS;
use crate::mirror::{Stored, Timer};
use crate::policy::Promise;
use crate::reposition::{self, Move};

/// Least seconds between two plans, per drone. A large fleet cannot afford one per event.
const PLAN_PER_DRONE_SEC: f64 = 0.001;

/// What is kept from one plan of waiting places to the next.
#[derive(Default)]
pub(super) struct Repositioning {
    demand: Demand,
    /// The city that `demand` was made for.
    zones: Option<Arc<ZonesConfig>>,
    /// The mirror's count of changes at the last plan.
    seen: Option<u64>,
    due: Timer,
}

impl Engine {
    /// The same engine, which spreads idle drones over the city if `is_on`: the setting `REPOSITION`.
    #[must_use]
    pub fn repositioning(mut self, is_on: bool) -> Self {
        self.repositioning = is_on.then(Repositioning::default);
        self
    }

    /// Ends the flights that are over even without the setting, because another dispatcher may have begun them.
    pub(super) async fn reposition(&mut self, promised: &[Promise]) -> Result<(), KvError> {
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let ended = drones
            .filter(|drone| reposition::has_ended(drone, &self.parts.rules))
            .map(|drone| Move::new(drone, None))
            .collect();
        self.write_moves(ended).await?;
        let moves = self.plan_moves(promised).unwrap_or_default();
        self.write_moves(moves).await
    }

    /// Plans only after a change of an order, of a drone's status or of the city, so a fleet without orders comes to rest.
    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
    fn plan_moves(&mut self, promised: &[Promise]) -> Option<Vec<Move>> {
        let (now, changes) = (self.now(), Some(self.mirror.changes()));
        let state = self.repositioning.as_mut()?;
        if state
            .zones
            .as_ref()
            .is_none_or(|zones| !Arc::ptr_eq(zones, &self.zones))
        {
            state.demand = reposition::demand(&self.zones, &self.parts.rules);
            (state.zones, state.seen) = (Some(Arc::clone(&self.zones)), None);
        }
        if state.seen == changes
            || !state
                .due
                .is_due(now, self.mirror.drones.len() as f64 * PLAN_PER_DRONE_SEC)
        {
            return None;
        }
        state.seen = changes;
        state.due.done(now);
        let demand = &self.repositioning.as_ref()?.demand;
        Some(reposition::plan(
            &self.snapshot(now, false),
            promised,
            demand,
            &self.parts.rules,
        ))
    }

    /// A flying drone's record changes all the time, so a move that loses the race is retried on the new record.
    async fn write_moves(&mut self, mut moves: Vec<Move>) -> Result<(), KvError> {
        for _ in 0..CAS_ATTEMPTS {
            let (mut ops, mut sent) = (Vec::new(), Vec::new());
            for planned in std::mem::take(&mut moves) {
                if let Some(stored) = self.mirror.drones.get(&planned.drone_id)
                    && let Some(next) = planned.apply(&stored.record, &self.zones, &self.parts.rules)
                {
                    ops.push(op::cas(keys::drone(&planned.drone_id), Some(&stored.version), &next)?);
                    sent.push((planned, next));
                }
            }
            if ops.is_empty() {
                break;
            }
            let results = self.batch(ops).await?;
            for ((planned, record), result) in sent.into_iter().zip(results) {
                match result.into_swap() {
                    Ok(Swap::Done(version)) => {
                        self.parts.metrics.drone_change("reposition");
                        self.mirror.put_drone(Stored { record, version });
                    }
                    Ok(swap) => {
                        self.parts.metrics.lost_race("drone");
                        self.adopt_drone(&planned.drone_id, &swap);
                        moves.push(planned);
                    }
                    Err(error) => self.note_failure("drone not repositioned", &planned.drone_id, &error),
                }
            }
        }
        Ok(())
    }
}
