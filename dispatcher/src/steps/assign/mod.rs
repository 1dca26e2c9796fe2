//! Prepares the [`snapshot`] for the [policy](crate::policy), which is the rule of this step, and writes the pairs that it chooses.

mod attempt;
pub(crate) mod corrections;
mod snapshot;
mod stages;
mod take_back;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use dispatch_policies::Stopped;
use domain::events::DeliveryEvent;
use futures_util::future::{join, join_all};
use trace::Span;

use self::attempt::{Attempt, Context, Outcome, Step};
use crate::limits::{ASSIGN_CONCURRENCY, HOLD_OFF_SEC, PAUSE_PER_SWAP_SEC, STAGED_PAIRS_MIN, SWAPS_PER_ORDER_SEC};
use crate::policy::{Assignment, Snapshot};
use crate::state::State;
use crate::state::timer::Timer;

#[derive(Default)]
pub(crate) struct Assign {
    /// `ASSIGN_LOCKS=0`.
    pub(crate) skips_locks: bool,
    /// Orders and drones to skip, and until when. Another writer has locked them, or requests for their keys fail.
    hold_off: HashMap<String, f64>,
    /// Whether the plan of this round may swap.
    searches_swaps: bool,
    swaps_due: Timer,
    /// The pause that the swaps of the last search require, in seconds.
    swaps_pause_sec: f64,
    /// The mirror's count of changes when swaps were last looked for.
    swaps_seen: Option<u64>,
}

impl Assign {
    /// The snapshot for this round's plan.
    pub(crate) fn prepare<'a>(&mut self, state: &'a State) -> Snapshot<'a> {
        let now = state.now();
        let held_off = self.hold_off.len();
        self.hold_off.retain(|_, until| (0.0..=HOLD_OFF_SEC).contains(&(*until - now)));
        if self.hold_off.len() < held_off {
            // Orders and drones that were held off may be part of a swap again.
            self.swaps_seen = None;
        }
        self.searches_swaps = self.wants_swaps(state, now);
        self.snapshot(state, now, self.searches_swaps)
    }

    /// Whether the next plan should look for swaps. If nothing has changed and no order waits, the last plan is still the best. Searches
    /// are also rate-limited, because a large fleet cannot afford one per event.
    fn wants_swaps(&mut self, state: &State, now: f64) -> bool {
        let changes = Some(state.mirror.changes());
        let is_news = self.swaps_seen != changes || state.mirror.pending().next().is_some();
        let every_sec = (state.mirror.orders_to_fetch() * SWAPS_PER_ORDER_SEC).max(self.swaps_pause_sec);
        let is_wanted = is_news && self.swaps_due.is_due(now, every_sec);
        if is_wanted {
            self.swaps_seen = changes;
            self.swaps_due.done(now);
        }
        is_wanted
    }

    /// Takes these orders back from their drones, then carries out `assignments`. An assignment is skipped if the take-back of its order or
    /// drone failed. If that leaves a separated order and drone both without a new partner, they are paired again. Returns true if another
    /// round should follow at once.
    pub(crate) async fn apply(
        &mut self,
        state: &mut State,
        taken_back: Vec<Assignment>,
        mut assignments: Vec<Assignment>,
    ) -> bool {
        if self.searches_swaps {
            self.swaps_pause_sec = taken_back.iter().map(|_| PAUSE_PER_SWAP_SEC).sum();
        }
        if taken_back.is_empty() {
            return self.assign(state, assignments, Step::Assign).await;
        }
        let now = state.now();
        let (mut apart, mut failed) = (Vec::new(), HashSet::new());
        for (pair, attempt) in self.attempt_all(state, taken_back, Step::TakeBack, now).await {
            if let Some(drone) = attempt.drone {
                state.mirror.put_drone(drone);
            }
            let is_done = matches!(attempt.outcome, Outcome::Done);
            if let Some(delivery) = attempt.delivery {
                if is_done {
                    state.publish(DeliveryEvent::DeliveryPending, &delivery.record);
                }
                state.mirror.put_order(delivery, now);
            }
            self.note_outcome(state, &pair, attempt.outcome, "swap", now);
            if is_done {
                apart.push(pair);
            } else {
                failed.extend([pair.delivery_id, pair.drone_id]);
            }
        }
        assignments.retain(|pair| !failed.contains(&pair.delivery_id) && !failed.contains(&pair.drone_id));
        let provided: HashSet<&String> =
            (assignments.iter()).flat_map(|pair| [&pair.delivery_id, &pair.drone_id]).collect();
        apart.retain(|pair| !provided.contains(&pair.delivery_id) && !provided.contains(&pair.drone_id));
        let overtaken = self.assign(state, assignments, Step::Assign).await;
        self.assign(state, apart, Step::GiveBack).await || overtaken
    }

    /// Carries out these assignments and updates the mirror with the records seen. A failure affects only its own order and drone. Returns
    /// true if another round should follow at once.
    async fn assign(&mut self, state: &mut State, assignments: Vec<Assignment>, step: Step) -> bool {
        let now = state.now();
        let (mut is_overtaken, mut done) = (false, 0);
        for (pair, attempt) in self.attempt_all(state, assignments, step, now).await {
            is_overtaken |= matches!(attempt.outcome, Outcome::Overtaken);
            done += usize::from(matches!(attempt.outcome, Outcome::Done));
            self.settle(state, &pair, attempt, step, now);
        }
        // A round that reaches its limit has probably left orders for which drones are free.
        is_overtaken || done >= state.parts.rules.max_assign_per_round
    }

    /// Tries each of these pairs, [`ASSIGN_CONCURRENCY`] at a time. If the KV fails a whole group, the others fail without a request, so
    /// that a round does not wait for one timeout after the other.
    async fn attempt_all(
        &self,
        state: &State,
        pairs: Vec<Assignment>,
        step: Step,
        now: f64,
    ) -> Vec<(Assignment, Attempt)> {
        let mut attempts = Vec::with_capacity(pairs.len());
        for group in pairs.chunks(ASSIGN_CONCURRENCY) {
            let ended = self.attempt_group(state, group, step, state.now().max(now)).await;
            let outage = ended.iter().map(Attempt::outage).reduce(Option::and).flatten().cloned();
            attempts.extend(ended);
            if let Some(error) = outage {
                attempts.resize_with(pairs.len(), || Attempt::failed(error.clone()));
                break;
            }
        }
        pairs.into_iter().zip(attempts).collect()
    }

    /// Tries these pairs concurrently.
    async fn attempt_group(&self, state: &State, pairs: &[Assignment], step: Step, now: f64) -> Vec<Attempt> {
        let (staged, sending) = stages::staged(Arc::clone(&state.parts.store));
        let mut attempts = Vec::with_capacity(pairs.len());
        for pair in pairs {
            let order = state.mirror.orders.get(&pair.delivery_id);
            let span = order.map(|order| state.traces.pairing(&order.stored.record, &pair.drone_id, step.name()));
            let span = span.unwrap_or_else(|| Span::unrecorded(trace::Context::default()));
            // A request can belong to only one trace.
            let is_alone = span.is_recorded() || pairs.len() < STAGED_PAIRS_MIN;
            let context = Context {
                store: Arc::clone(if is_alone { &state.parts.store } else { &staged }),
                rules: &state.parts.rules,
                zones: &state.zones,
                owner: &state.parts.owner,
                takes_locks: !self.skips_locks,
                needs_requests: state.needs_requests,
                now,
            };
            attempts.push(context.attempt_traced(pair, step, span, &state.traces.tracer));
        }
        drop(staged);
        join(join_all(attempts), sending).await.0
    }

    /// Updates the mirror and the metrics with the result of an attempt to assign.
    fn settle(&mut self, state: &mut State, pair: &Assignment, attempt: Attempt, step: Step, now: f64) {
        if let Some(drone) = attempt.drone {
            state.mirror.put_drone(drone);
        }
        if let Some(delivery) = attempt.delivery {
            if matches!(attempt.outcome, Outcome::Done) {
                // A swapped order was assigned before.
                if delivery.record.assigned_at.is_none_or(|at| at >= now) {
                    let assigned_at = delivery.record.assigned_at.unwrap_or(now);
                    let waited_sec = (assigned_at - delivery.record.due_at()).max(0.0);
                    state.parts.metrics.assign_seconds.observe(waited_sec);
                } else if step == Step::Assign {
                    state.parts.metrics.swaps.inc();
                }
                state.publish(DeliveryEvent::DeliveryAssigned, &delivery.record);
            }
            state.mirror.put_order(delivery, now);
        }
        self.note_outcome(state, pair, attempt.outcome, "assignment", now);
    }

    /// Handles a failed attempt: schedules its order and drone to be read again, or skips them for a while, or both.
    fn note_outcome(&mut self, state: &mut State, pair: &Assignment, outcome: Outcome, what: &'static str, now: f64) {
        match outcome {
            Outcome::Done => return,
            Outcome::LockHeld => {}
            Outcome::Overtaken => {
                state.parts.metrics.lost_race(what);
                state.outdated.orders.insert(pair.delivery_id.clone());
                state.outdated.drones.insert(pair.drone_id.clone());
                return;
            }
            Outcome::Failed(error) => {
                state.note_failure(&format!("cannot complete the {what}"), &pair.delivery_id, &error);
                state.outdated.orders.insert(pair.delivery_id.clone());
                state.outdated.fleet.force();
            }
        }
        // A large round may have taken longer than the hold-off.
        let until = state.now().max(now) + HOLD_OFF_SEC;
        for id in [&pair.delivery_id, &pair.drone_id] {
            self.hold_off.insert(id.clone(), until);
        }
    }
}

/// Counts and logs a plan that exceeded its work limit.
pub(crate) fn note_fallback(state: &mut State, fell_back: Option<Stopped>) {
    let now = state.now();
    if let Some(stopped) = fell_back {
        state.parts.metrics.fallbacks.inc();
        if state.log_limiter.allows("policy", now) {
            tracing::warn!(%stopped, "round too large; falling back to the greedy policy");
        }
    }
}
