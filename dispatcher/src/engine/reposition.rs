//! Writes the waiting places of idle drones: see [`crate::reposition`].

use std::sync::Arc;

use dispatch_policies::Demand;
use domain::zones::ZonesConfig;
use kv_client::KvError;

use super::Engine;
use crate::mirror::Timer;
use crate::policy::Promise;
use crate::reposition::{self, Move, Trips};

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
    trips: Trips,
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
        self.note_trips();
        if let Some(moves) = self.plan_moves(promised) {
            self.write_moves(moves).await?;
            self.note_trips();
        }
        Ok(())
    }

    fn note_trips(&mut self) {
        let Some(Repositioning { trips, .. }) = &mut self.repositioning else {
            return;
        };
        if self.mirror.flights().next().is_some() {
            *trips = Trips::default();
        } else {
            trips.note(self.mirror.drones.values().map(|stored| &stored.record));
        }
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
            state.trips = Trips::default();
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
        let state = self.repositioning.as_ref()?;
        let mut moves = reposition::plan(&self.snapshot(now, false), promised, &state.demand, &self.parts.rules);
        moves.retain(|planned| state.trips.allows(&planned.drone_id));
        Some(moves)
    }

    async fn write_moves(&mut self, moves: Vec<Move>) -> Result<(), KvError> {
        let edits = moves
            .into_iter()
            .map(|planned| (planned.drone_id.clone(), planned))
            .collect();
        self.edit_drones("reposition", edits, |engine, drone, planned: &Move| {
            planned.apply(drone, &engine.zones, &engine.parts.rules)
        })
        .await
    }
}
