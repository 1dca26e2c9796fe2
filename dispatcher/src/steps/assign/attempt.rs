//! Gives an order to a drone, while other dispatchers and gateways may be writing the same records.
//!
//! 1. Lock the delivery and the drone, and read both again, with the drone's stop.
//! 2. CAS the drone idle → busy, then the delivery pending → assigned. If the second fails, undo the first.
//! 3. Release the locks in every case.
//!
//! The two compare-and-swaps ensure correctness. The locks only avoid wasted work, and `ASSIGN_LOCKS=0` omits them.
//! [`super::take_back`] does the reverse, and [`super::stages`] merges the requests of many pairs.

use std::sync::Arc;

use domain::control::stops::{Stop, Stops};
use domain::delivery::assignment::AssignmentRequest;
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::Drone;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::{BatchOp, KvError, OpResult, Swap, op};
use trace::{Scope, Span, Tracer};

use crate::limits::{CAS_ATTEMPTS, LOCK_TTL_SEC};
use crate::policy::{Assignment, fitness};
use crate::rules::Rules;
use crate::state::mirror::Stored;
use crate::state::parse;
use crate::steps::outlook::rule as outlook;
use crate::store::Store;
use crate::traces;

/// The outcome of an attempt, and the records as it last saw them.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    pub(super) delivery: Option<Stored<Delivery>>,
    pub(super) drone: Option<Stored<Drone>>,
    pub(super) outcome: Outcome,
}

impl Attempt {
    /// The KV did not answer.
    pub(super) fn failed(error: KvError) -> Self {
        Self { outcome: Outcome::Failed(error), ..Self::default() }
    }

    /// The error, if the KV itself has failed.
    pub(super) fn outage(&self) -> Option<&KvError> {
        match &self.outcome {
            Outcome::Failed(error) if error.is_outage() => Some(error),
            _ => None,
        }
    }
}

/// What is done with an order and a drone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// A waiting order gets a free drone.
    Assign,
    /// An order is taken from the drone that flies to its pick-up: it waits, and the drone is free.
    TakeBack,
    /// A drone gets back the order that was taken from it, and the swap does not count.
    GiveBack,
}

impl Step {
    /// The name of the step in traces.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Assign => "assign",
            Self::TakeBack => "take back",
            Self::GiveBack => "return",
        }
    }
}

#[derive(Debug, Default)]
pub(super) enum Outcome {
    /// Both records are written.
    Done,
    /// Somebody else holds one of the locks.
    LockHeld,
    /// The records no longer allow it, or somebody else was faster: nothing is changed.
    #[default]
    Overtaken,
    /// The KV did not answer at some step. Reconciling finds any half-done work.
    Failed(KvError),
}

/// What an attempt needs.
pub(super) struct Context<'a> {
    pub(super) store: Arc<dyn Store>,
    pub(super) rules: &'a Rules,
    pub(super) zones: &'a ZonesConfig,
    pub(super) owner: &'a str,
    pub(super) takes_locks: bool,
    pub(super) needs_requests: bool,
    pub(super) now: f64,
}

impl Context<'_> {
    /// Runs [`Self::attempt`] in a span of the order's trace. Its KV calls belong to that span.
    pub(super) async fn attempt_traced(
        self,
        pair: &Assignment,
        step: Step,
        mut span: Span,
        tracer: &Tracer,
    ) -> Attempt {
        let scope = Scope::new(span.context().clone(), tracer);
        let attempt = trace::within(scope, self.attempt(pair, step, &span)).await;
        match &attempt.outcome {
            Outcome::Done => {}
            Outcome::LockHeld => span.failed("somebody else holds a lock"),
            Outcome::Overtaken => span.failed("overtaken"),
            Outcome::Failed(error) => span.failed(error),
        }
        attempt
    }

    async fn attempt(&self, pair: &Assignment, step: Step, span: &Span) -> Attempt {
        let locks = [keys::delivery_lock(&pair.delivery_id), keys::drone_lock(&pair.drone_id)];
        let locks: &[String] = if self.takes_locks { &locks } else { &[] };
        let mut ops: Vec<BatchOp> = locks.iter().map(|name| self.lock(name)).collect();
        ops.push(op::get(keys::delivery(&pair.delivery_id)));
        ops.push(op::get(keys::drone(&pair.drone_id)));
        // A stopped drone may have registered again since the plan. This read comes last, because an absent key ends the batch.
        let stop_key = Some(keys::stop_key(&pair.drone_id)).filter(|key| kv_api::check_key(key).is_ok());
        ops.extend(stop_key.map(op::get));
        // The batch is ordered, so the reads happen under both locks.
        let mut results = match self.store.batch(ops, true).await {
            Ok(results) => results,
            // A lock may have been taken although its token never arrived. It expires by its TTL.
            Err(error) => {
                return Attempt::failed(error);
            }
        };
        let tokens: Vec<(&String, _)> = locks
            .iter()
            .zip(&results)
            .filter_map(|(name, result)| match result {
                OpResult::Lock(answer) if answer.ok => Some((name, answer.token.clone()?)),
                _ => None,
            })
            .collect();
        let attempt = if tokens.len() == locks.len() {
            self.under_locks(pair, step, results.split_off(locks.len().min(results.len())), span).await
        } else {
            let failed = results.into_iter().find_map(|result| match result {
                OpResult::Failed(error) => Some(error),
                _ => None,
            });
            Attempt { outcome: failed.map_or(Outcome::LockHeld, Outcome::Failed), ..Attempt::default() }
        };
        let unlock: Vec<BatchOp> =
            tokens.into_iter().map(|(name, token)| BatchOp::Unlock { key: name.clone(), token: Some(token) }).collect();
        if !unlock.is_empty()
            && let Err(error) = self.store.batch(unlock, false).await
        {
            tracing::debug!(%error, "cannot release locks; they will expire");
        }
        attempt
    }

    fn lock(&self, name: &str) -> BatchOp {
        BatchOp::Lock { key: name.to_owned(), ttl_sec: Some(LOCK_TTL_SEC), owner: Some(self.owner.to_owned()) }
    }

    /// The part under both locks: `reads` are those of the delivery, the drone and its stop.
    async fn under_locks(&self, pair: &Assignment, step: Step, reads: Vec<OpResult>, span: &Span) -> Attempt {
        let is_valid = |drone: &Stored<Drone>| drone.record.has_valid_telemetry();
        let mut reads = reads.into_iter();
        let delivery = read::<Delivery>(reads.next());
        let drone = read::<Drone>(reads.next()).map(|drone| drone.filter(is_valid));
        let stop = match reads.next() {
            Some(OpResult::Got(found)) => found.map(|found| Stop::of_drone(&found.value, found.version.0)),
            Some(OpResult::Failed(error)) => return Attempt::failed(error),
            _ => None,
        };
        let is_stopped =
            |drone: &Stored<Drone>| Stops { own: stop.as_ref(), ..Stops::default() }.are_missing_from(&drone.record);
        match (delivery, drone) {
            (Ok(Some(delivery)), Ok(Some(drone))) if !is_stopped(&drone) => match step {
                // Boxed, because these futures are large and several run at once.
                Step::TakeBack => Box::pin(self.take_back(pair, delivery, drone, span)).await,
                _ => Box::pin(self.give(pair, delivery, drone, step, span)).await,
            },
            (Err(error), _) | (_, Err(error)) => Attempt::failed(error),
            (delivery, drone) => Attempt {
                delivery: delivery.unwrap_or_default(),
                drone: drone.unwrap_or_default(),
                outcome: Outcome::Overtaken,
            },
        }
    }

    async fn give(
        &self,
        pair: &Assignment,
        delivery: Stored<Delivery>,
        drone: Stored<Drone>,
        step: Step,
        span: &Span,
    ) -> Attempt {
        let fit = fitness(&drone.record, &delivery.record, self.now, self.zones, self.rules);
        // A give-back skips the fitness check: the drone was fit when it first took the order.
        let is_fit = fit.is_ok() || step == Step::GiveBack;
        // The request may be newer than the plan.
        let is_wanted = AssignmentRequest::admits(&delivery.record, &pair.drone_id, !self.needs_requests);
        let (true, Ok(busy), Ok(mut assigned)) = (
            is_fit && is_wanted,
            drone.record.take(&pair.delivery_id),
            delivery.record.assign(&pair.drone_id, self.now),
        ) else {
            return Attempt { delivery: Some(delivery), drone: Some(drone), outcome: Outcome::Overtaken };
        };
        if step == Step::GiveBack {
            assigned.swaps = assigned.swaps.saturating_sub(1);
        }
        let outlook = outlook::flying(&assigned, &drone.record, self.now, self.zones, self.rules);
        let assigned = traces::at(assigned.expecting(outlook), span);
        self.swap_both(pair, PairUpdate { delivery, drone, assigned, busy }).await
    }

    async fn swap_both(&self, pair: &Assignment, both: PairUpdate) -> Attempt {
        let PairUpdate { delivery, drone, assigned, busy } = both;
        let ops = op::cas(keys::drone(&pair.drone_id), Some(&drone.version), &busy).and_then(|first| {
            Ok(vec![first, op::cas(keys::delivery(&pair.delivery_id), Some(&delivery.version), &assigned)?])
        });
        let ops = match ops {
            Ok(ops) => ops,
            Err(error) => {
                return Attempt::failed(error);
            }
        };
        // The batch is ordered, so the delivery is only written after the drone's CAS has succeeded.
        let mut results = match self.store.batch(ops, true).await {
            Ok(results) => results,
            Err(error) => {
                return Attempt::failed(error);
            }
        };
        let second = results.pop().map(OpResult::into_swap);
        let first = results.pop().map(OpResult::into_swap);
        let busy = match first {
            Some(Ok(Swap::Done(version))) => Stored { record: busy, version },
            Some(Err(error)) => {
                return Attempt::failed(error);
            }
            // The simulator or somebody else wrote the drone in between.
            _ => return Attempt::default(),
        };
        match second {
            Some(Ok(Swap::Done(version))) => Attempt {
                delivery: Some(Stored { record: assigned, version }),
                drone: Some(busy),
                outcome: Outcome::Done,
            },
            // The write may still take effect. Freeing the drone now could leave the delivery assigned to a drone that flies another one.
            Some(Err(error)) if error.is_outcome_unknown() => {
                Attempt { drone: Some(busy), outcome: Outcome::Failed(error), ..Attempt::default() }
            }
            Some(Err(error)) => {
                let drone = self.undo(pair, busy).await;
                Attempt { drone, outcome: Outcome::Failed(error), ..Attempt::default() }
            }
            Some(Ok(swap)) => self.second_refused(pair, busy, &swap).await,
            None => Attempt { drone: Some(busy), ..Attempt::default() },
        }
    }

    /// Another writer changed the delivery: cancelled it, gave it to another drone, or finished this assignment while reconciling.
    async fn second_refused(&self, pair: &Assignment, busy: Stored<Drone>, swap: &Swap) -> Attempt {
        let found = swap.found::<Delivery>(&keys::delivery(&pair.delivery_id)).ok().flatten();
        let delivery = found.map(Stored::from);
        let finished = delivery.as_ref().is_some_and(|stored| {
            stored.record.status != DeliveryStatus::Pending
                && stored.record.drone_id.as_deref() == Some(&pair.drone_id)
                && stored.record.status.is_open()
        });
        if finished {
            return Attempt { delivery, drone: Some(busy), outcome: Outcome::Overtaken };
        }
        Attempt { delivery, drone: self.undo(pair, busy).await, outcome: Outcome::Overtaken }
    }

    /// Frees the drone again. If that fails too, reconciling finds a drone that is busy with a delivery not assigned to it.
    pub(super) async fn undo(&self, pair: &Assignment, busy: Stored<Drone>) -> Option<Stored<Drone>> {
        let mut stored = busy;
        for _ in 0..CAS_ATTEMPTS {
            let Ok(idle) = stored.record.release(&pair.delivery_id) else {
                return Some(stored);
            };
            let swap = op::cas(keys::drone(&pair.drone_id), Some(&stored.version), &idle);
            let results = self.store.batch(vec![swap.ok()?], false).await;
            match results.ok()?.pop()?.into_swap().ok()? {
                Swap::Done(version) => return Some(Stored { record: idle, version }),
                refused => {
                    let found = refused.found::<Drone>(&keys::drone(&pair.drone_id)).ok()??;
                    stored = Stored::from(found);
                }
            }
        }
        Some(stored)
    }
}

/// The two records of an attempt, as read and as they are to be written.
struct PairUpdate {
    delivery: Stored<Delivery>,
    drone: Stored<Drone>,
    assigned: Delivery,
    busy: Drone,
}

/// Parses the result of a read. Returns `None` if the record is absent or invalid; the next refresh logs invalid ones.
fn read<T: serde::de::DeserializeOwned>(result: Option<OpResult>) -> Result<Option<Stored<T>>, KvError> {
    match result {
        Some(OpResult::Got(Some(found))) => Ok(parse(found).ok()),
        Some(OpResult::Failed(error)) => Err(error),
        _ => Ok(None),
    }
}
