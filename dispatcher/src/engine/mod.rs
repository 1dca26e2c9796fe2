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

use std::collections::HashMap;
use std::time::Instant;

use domain::delivery::DeliveryStatus;
use domain::fleet_kind::{PerKind, Simulator};
use kv_client::{Kv, KvError};
use trace::Tracer;

use crate::notifications::{Notifications, Watch};
use crate::rules::Rules;
pub use crate::state::Parts;
use crate::state::State;
use crate::steps::assign::Assign;
use crate::steps::assign::corrections::Corrections;
use crate::steps::charge::Charge;
use crate::steps::evict::Evict;
use crate::steps::fleet_kind::FollowKind;
use crate::steps::missions::Missions;
use crate::steps::outlook::Outlooks;
use crate::steps::reconcile::Reconcile;
use crate::steps::refresh::Refresh;
use crate::steps::refresh::gates::Gates;
use crate::steps::reposition::Repositioning;
use crate::steps::requests::queues::Queues;
use crate::steps::scale::Scale;
use crate::steps::schedule::queue::Scheduled;
use crate::steps::{advance, assign, charge, control, faults, requests, scale, schedule, screen};

/// The dispatcher without network and loops: call [`Engine::round`] again and again.
pub struct Engine {
    state: State,
    refresh: Refresh,
    kind: Option<FollowKind>,
    scheduled: Scheduled,
    missions: Missions,
    reconcile: Reconcile,
    scale: Scale,
    assign: Assign,
    charge: Charge,
    reposition: Repositioning,
    outlooks: Outlooks,
    evict: Evict,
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
        Self {
            state: State::new(parts),
            refresh: Refresh::default(),
            kind: None,
            scheduled: Scheduled::default(),
            missions: Missions::default(),
            reconcile: Reconcile::default(),
            scale: Scale::default(),
            assign: Assign::default(),
            charge: Charge::default(),
            reposition: Repositioning::default(),
            outlooks: Outlooks::default(),
            evict: Evict::default(),
        }
    }

    /// One round: reads what is due or named in a notification, and does everything that can be done now.
    ///
    /// # Errors
    /// When the KV does not answer; whatever had been done by then stands, and the next round goes on.
    pub async fn round(&mut self, notifications: Notifications) -> Result<RoundReport, KvError> {
        let (started, state) = (Instant::now(), &mut self.state);
        state.traces.flights = notifications.contexts;

        // Read what has changed.
        if !state.refresh_zones().await? {
            return Ok(RoundReport::default());
        }
        self.refresh.fleet(state, notifications.drones).await?;
        let orders = schedule::with_due(state, &mut self.scheduled, notifications.orders);
        self.refresh.orders(state, &mut self.scheduled, orders).await?;
        if let Some(kind) = &mut self.kind
            && !kind.run(state).await?
        {
            return Ok(RoundReport { again: true });
        }
        if control::follow_stops(state).await? {
            // A drone in the KV follows its status, so that must change in this round too.
            self.missions.make_due();
        }
        if !schedule::set_aside(state, &mut self.scheduled).await? || !screen::run(state).await? {
            return Ok(RoundReport { again: true });
        }

        // Follow the flights. A withdrawn request comes first, so that it still prevents a pick-up.
        requests::review(state).await?;
        advance::run(state).await?;
        faults::lose_silent(state).await?;
        self.missions.run(state).await?;
        if self.outlooks.is_due(state.now()) {
            screen::release_cut_off(state).await?;
        }
        self.reconcile.run(state).await?;
        control::stand_down(state).await?;
        faults::relieve_faulty(state).await?;
        scale::wake(state).await?;

        // Decide, all from one snapshot.
        let mut corrections = Corrections::default();
        let mut snapshot = corrections.apply(state, self.assign.prepare(state));
        let requested = Queues::split_off(state, &mut snapshot);
        let mut plan = state.parts.policy.plan(&snapshot, &state.parts.rules);
        let mut waking = scale::plan(state, &snapshot, &mut plan);
        let mut charging = self.charge.plan(state, &snapshot, &mut plan);
        let outlooks = (self.outlooks.is_due(snapshot.now)).then(|| requested.outlooks(state, &snapshot, &plan));
        requested.plan(state, &snapshot, &mut plan, &mut waking, &mut charging);
        let (taken_back, assignments, promised) = (plan.taken_back, plan.assignments, plan.promised);
        let fell_back = plan.fell_back;

        // Write the decisions.
        assign::note_fallback(state, fell_back);
        charge::release(state, &charging).await?;
        let mut again = self.assign.apply(state, taken_back, assignments).await;
        again |= scale::apply(state, waking).await?;
        again |= charge::apply(state, charging).await?;
        self.reposition.run(state, &self.assign, &promised).await?;
        self.outlooks.apply(state, outlooks).await?;
        self.scale.retire(state).await?;
        self.evict.run(state, &promised).await?;

        state.mirror.update_baselines();
        let metrics = &state.parts.metrics;
        metrics.set_orders(&state.mirror.orders_by_status());
        metrics.set_drones(&state.mirror.drones_by_status());
        metrics.round_seconds.observe(started.elapsed().as_secs_f64());
        Ok(RoundReport { again })
    }

    /// The same engine with a tracer that records the steps of traced orders.
    #[must_use]
    pub(crate) fn traced(mut self, tracer: Tracer) -> Self {
        self.state.traces.tracer = tracer;
        self
    }

    /// The same engine, which locks order and drone during an assignment only if `is_on`: the setting `ASSIGN_LOCKS`.
    #[must_use]
    pub const fn locking(mut self, is_on: bool) -> Self {
        self.assign.skips_locks = !is_on;
        self
    }

    /// The same engine, which spreads idle drones over the city if `is_on`: the setting `REPOSITION`.
    #[must_use]
    pub fn repositioning(mut self, is_on: bool) -> Self {
        self.reposition.is_on = is_on;
        self
    }

    /// The same engine, which assigns orders without a request only if `is_on`: the setting `AUTO_ASSIGN`.
    #[must_use]
    pub const fn assigning_automatically(mut self, is_on: bool) -> Self {
        self.state.needs_requests = !is_on;
        self
    }

    /// The same engine, which tells real data from a demo, and has these rules for them. Otherwise it takes all data for a demo.
    #[must_use]
    pub fn following_kind(mut self, rules: PerKind<Rules>, simulator: Simulator) -> Self {
        self.kind = Some(FollowKind::new(rules, simulator));
        self
    }

    /// Which updates of each flying drone should trigger a round: see [`crate::notifications::Inbox`].
    #[must_use]
    pub(crate) fn watches(&self) -> HashMap<String, Watch> {
        self.state.mirror.watches()
    }

    /// Whether the order `id` is in the queue of those that wait for a drone, or for their time.
    #[must_use]
    pub fn has_queued(&self, id: &str) -> bool {
        self.status_of(id) == Some(DeliveryStatus::Pending) || self.scheduled.contains(id)
    }

    /// The status of the order `id` in the mirror; `None` if the mirror does not have it.
    #[must_use]
    pub fn status_of(&self, id: &str) -> Option<DeliveryStatus> {
        self.state.mirror.orders.get(id).map(|order| order.stored.record.status)
    }

    /// The same engine, with watches of `kv` that tell it which reads it can skip.
    pub(crate) fn gated(mut self, kv: &Kv) -> Self {
        self.refresh.gates = Gates::watching(kv);
        self
    }

    pub(crate) fn prepare_gates(&mut self, has_failed: bool) {
        self.refresh.gates.prepare(&self.state.mirror, has_failed);
    }

    /// See [`scale::is_saturated`].
    pub(crate) fn is_saturated(&self) -> bool {
        scale::is_saturated(&self.state)
    }
}

#[cfg(test)]
mod tests;
