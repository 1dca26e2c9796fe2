//! Writes the waiting places that [`rule`] chooses for idle drones.

mod rule;

use std::sync::Arc;

use dispatch_policies::Demand;
use domain::zones::ZonesConfig;
use kv_client::KvError;

use crate::policy::Promise;
use crate::state::State;
use crate::state::timer::Timer;
use crate::steps::assign::Assign;
use crate::steps::reposition::rule::{Move, Trips};

/// Least seconds between two plans, per drone. A large fleet cannot afford one per event.
const PLAN_PER_DRONE_SEC: f64 = 0.001;

/// What is kept from one plan of waiting places to the next.
#[derive(Default)]
pub(crate) struct Repositioning {
    /// `REPOSITION`.
    pub(crate) is_on: bool,
    demand: Demand,
    /// The city that `demand` was made for.
    zones: Option<Arc<ZonesConfig>>,
    /// The mirror's count of changes at the last plan.
    seen: Option<u64>,
    due: Timer,
    trips: Trips,
}

impl Repositioning {
    /// Ends the flights that are over even without the setting, because another dispatcher may have begun them.
    pub(crate) async fn run(
        &mut self,
        state: &mut State,
        assign: &Assign,
        promised: &[Promise],
    ) -> Result<(), KvError> {
        let drones = state.mirror.drones.values().map(|stored| &stored.record);
        let ended = drones
            .filter(|drone| rule::has_ended(drone, &state.parts.rules))
            .map(|drone| Move::new(drone, None))
            .collect();
        write_moves(state, ended).await?;
        if !self.is_on {
            return Ok(());
        }
        self.note_trips(state);
        if let Some(moves) = self.plan_moves(state, assign, promised) {
            write_moves(state, moves).await?;
            self.note_trips(state);
        }
        Ok(())
    }

    fn note_trips(&mut self, state: &State) {
        if state.mirror.flights().next().is_some() {
            self.trips = Trips::default();
        } else {
            self.trips.note(state.mirror.drones.values().map(|stored| &stored.record));
        }
    }

    /// Plans only after a change of an order, of a drone's status or of the city, so a fleet without orders comes to rest.
    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
    fn plan_moves(&mut self, state: &State, assign: &Assign, promised: &[Promise]) -> Option<Vec<Move>> {
        let (now, changes) = (state.now(), Some(state.mirror.changes()));
        if self.zones.as_ref().is_none_or(|zones| !Arc::ptr_eq(zones, &state.zones)) {
            self.demand = rule::demand(&state.zones, &state.parts.rules);
            (self.zones, self.seen) = (Some(Arc::clone(&state.zones)), None);
            self.trips = Trips::default();
        }
        if self.seen == changes || !self.due.is_due(now, state.mirror.drones.len() as f64 * PLAN_PER_DRONE_SEC) {
            return None;
        }
        self.seen = changes;
        self.due.done(now);
        let mut moves = rule::plan(&assign.snapshot(state, now, false), promised, &self.demand, &state.parts.rules);
        moves.retain(|planned| self.trips.allows(&planned.drone_id));
        Some(moves)
    }
}

async fn write_moves(state: &mut State, moves: Vec<Move>) -> Result<(), KvError> {
    let edits = moves.into_iter().map(|planned| (planned.drone_id.clone(), planned)).collect();
    state
        .edit_drones("reposition", edits, |state, drone, planned: &Move| {
            (planned.apply(drone, &state.zones, &state.parts.rules)).filter(|_| !state.lacks_stop(drone))
        })
        .await
}
