//! One acquisition with `wait_sec`, from its arrival to its response.
//!
//! All its attempts have the same token and request id, so an attempt whose outcome is unknown is resolved by the next.

use std::sync::Arc;
use std::time::Duration;

use kv_api::{AnswerError, LockAnswer};
use register::HlcTime;
use register::command::{Answer, Command};
use register::paxos::proposer::Retry;
use service::http::release_admission;
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

use super::queue::LockRequest;
use super::status::inspection;
use super::waiters::{QueueEntry, Waiters};
use crate::clocks::Clocks;
use crate::engine::Engine;
use crate::model::command::{KeyCommand, retry_of};
use crate::model::response::OpError;

/// The pause after a failed step.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// For this long, a client's first attempt need not be treated as a retry. A lock remembers request ids for much longer.
const FIRST_ATTEMPT_FOR: Duration = Duration::from_secs(1);
/// Attempts in a row whose outcome is unknown although the lock could be read before each. The lock has then forgotten whether the request
/// took effect.
const UNKNOWN_OUTCOMES_MAX: u32 = 3;
/// Attempts to release a lock whose token no client has got.
const RELEASE_ATTEMPTS: u32 = 3;

type Client = oneshot::Sender<Result<LockAnswer, OpError>>;

/// A checked request to acquire a lock, and how long it may wait.
#[derive(Debug)]
pub(crate) struct Acquisition {
    command: KeyCommand,
    /// As the client sent it.
    retry: Retry,
    arrived: Instant,
    deadline: Instant,
}

impl Acquisition {
    /// An acquisition that arrives now.
    pub(crate) fn new(command: KeyCommand, wait: Duration, clocks: &Clocks) -> Self {
        let arrived = Instant::now();
        Self { retry: retry_of(command.request, clocks), command, arrived, deadline: arrived + wait }
    }

    /// Whether the client sent a `Request-Id`, and so may retry.
    fn has_request_id(&self) -> bool {
        self.command.request.is_some()
    }
}

impl Waiters {
    /// Takes the lock as soon as it is free, or returns the rejection when the time is up. Dropping the future ends the wait.
    pub(crate) async fn acquire(self: &Arc<Self>, acquisition: Acquisition) -> Result<LockAnswer, OpError> {
        let (client, response) = oneshot::channel();
        // In a task, so that a client that disconnects cancels no attempt.
        match self.enter(acquisition.command.key.clone(), acquisition.retry.request()) {
            Some(entry) => {
                release_admission();
                tokio::spawn(Waiter::new(entry, acquisition).serve(client))
            }
            None => {
                let waiters = Arc::clone(self);
                tokio::spawn(async move { drop(client.send(waiters.without_waiting(acquisition.command).await)) })
            }
        };
        let ended = || OpError::Unknown("the wait has ended without a result".to_owned());
        response.await.map_err(|_| ended())?
    }
}

/// See the [module](self).
struct Waiter {
    entry: QueueEntry,
    turn: Option<OwnedMutexGuard<()>>,
    acquisition: Acquisition,
    /// Up to this time, the request has not taken effect. `None` while that is not known of the client's earlier attempts.
    without_effect_until: Option<HlcTime>,
    /// An attempt may have taken the lock.
    is_unresolved: bool,
    unknown_outcomes: u32,
    /// The last step has failed.
    has_failed: bool,
}

impl Waiter {
    fn new(entry: QueueEntry, acquisition: Acquisition) -> Self {
        let is_unresolved = acquisition.retry.may_be_repetition();
        Self {
            without_effect_until: (!is_unresolved).then(|| entry.waiters.ops.engine.clocks().tick()),
            entry,
            turn: None,
            acquisition,
            is_unresolved,
            unknown_outcomes: 0,
            has_failed: false,
        }
    }

    /// Waits, and responds.
    async fn serve(mut self, mut client: Client) {
        let result = self.wait(&mut client).await;
        self.turn = None;
        let is_granted = result.as_ref().is_ok_and(|response| response.ok);
        let is_unknown = matches!(result, Err(OpError::Unknown(_)));
        let is_delivered = client.send(result).is_ok();
        // With a `Request-Id`, the lock must not be released: a retry may have got its token, and would not notice the release.
        if (is_unknown || is_granted && !is_delivered) && !self.acquisition.has_request_id() {
            self.release().await;
        }
    }

    async fn wait(&mut self, client: &mut Client) -> Result<LockAnswer, OpError> {
        let (stop, deadline) = (self.entry.waiters.stop.clone(), self.acquisition.deadline);
        // Once the time is up, one response of the store decides. A lock that it shows as free is still tried.
        let mut is_free = false;
        loop {
            let step = tokio::select! {
                biased;
                () = client.closed() => return Err(self.interrupted("the client disconnected")),
                () = stop.stopped() => return Err(self.interrupted("this kvfront is stopping; try another one, or retry shortly")),
                () = sleep_until(deadline) => if is_free || self.may_hold() { LockRequest::Acquire } else { LockRequest::Inspect },
                step = self.next_request() => step,
            };
            let (began, updates) = (Instant::now(), self.entry.queue.updates());
            let reply = match self.send(step).await {
                Ok(reply) => reply,
                Err(error) => {
                    self.record_failure(error, step)?;
                    continue;
                }
            };
            self.has_failed = false;
            let (left_ms, is_final) = self.apply_reply(&reply)?;
            self.entry.queue.record_response(updates, left_ms);
            is_free = matches!(reply, Answer::Inspected { holder: None, .. });
            let is_resolved = step == LockRequest::Acquire || !is_free && !self.may_hold();
            if is_final || is_resolved && Instant::now() >= deadline {
                let mut response = LockAnswer::of_lock(reply)?;
                // Rounded down, and the TTL starts after the attempt began: the holder never overestimates its time.
                let waited = Duration::from_millis(millis(began - self.acquisition.arrived));
                response.waited_sec = response.ok.then_some(waited.as_secs_f64());
                return Ok(response);
            }
            self.entry.waiters.subscribe();
        }
    }

    /// Waits until there is something to do.
    async fn next_request(&mut self) -> LockRequest {
        if self.has_failed {
            sleep(RETRY_PAUSE).await;
            // A failed read cannot have taken the lock, so reads probe for the store's recovery.
            return LockRequest::Inspect;
        }
        if self.may_hold() {
            return LockRequest::Acquire;
        }
        let (queue, turn) = (&self.entry.queue, &mut self.turn);
        let in_turn = async {
            if turn.is_none() {
                *turn = Some(queue.turn().await);
            }
            queue.next_request().await
        };
        tokio::select! {
            step = in_turn => step,
            // The client's retry has got the lock elsewhere. The attempt returns the same result.
            _ = self.entry.took_effect.changed() => LockRequest::Acquire,
        }
    }

    /// Sends one request. An operation slot is held only meanwhile, not during the wait.
    async fn send(&self, step: LockRequest) -> Result<Answer, OpError> {
        let (engine, command) = (self.engine(), &self.acquisition.command);
        let _slot = engine.take_slots(1)?;
        let response = match step {
            LockRequest::Acquire => engine.run_as(command.clone(), self.retry()).await,
            LockRequest::Inspect => engine.run(inspection(command.key.clone())).await,
        };
        Ok(response?.into_inner())
    }

    /// The retry information with which the store detects other attempts of this request.
    fn retry(&self) -> Retry {
        let (Acquisition { retry, arrived, .. }, request) = (&self.acquisition, self.acquisition.retry.request());
        let is_alone = !self.acquisition.has_request_id() || arrived.elapsed() < FIRST_ATTEMPT_FOR;
        match self.without_effect_until {
            None => *retry,
            Some(_) if is_alone && !self.may_hold() && !retry.may_be_repetition() => *retry,
            Some(known) => {
                // The subscription starts moments after the first rejection. In between, as for any first attempt, no retry is expected to
                // acquire and release the lock. That is not assumed after an unresolved attempt.
                let subscribed_at = self.entry.waiters.subscribed_at();
                let known = if self.may_hold() { known } else { known.max(subscribed_at) };
                let until = self.entry.queue.history().without_effect_until(request, known);
                Retry::Repeated { request, not_before: until.next() }
            }
        }
    }

    /// Returns how long the lock is held, in milliseconds, and whether the response ends the wait.
    fn apply_reply(&mut self, reply: &Answer) -> Result<(u64, bool), OpError> {
        match *reply {
            Answer::Locked { expires_in_ms, .. } => Ok((expires_in_ms, true)),
            Answer::LockHeld { expires_in_ms, was_granted, .. } => {
                (self.is_unresolved, self.unknown_outcomes) = (false, 0);
                self.without_effect_until = Some(self.engine().clocks().tick());
                // A request that has had the lock must not get it again.
                Ok((expires_in_ms, was_granted || *self.entry.took_effect.borrow()))
            }
            Answer::Inspected { expires_in_ms, .. } => Ok((expires_in_ms, false)),
            _ => Err(AnswerError::unexpected(reply).into()),
        }
    }

    /// Records a failed step. Returns an error if it ends the wait.
    fn record_failure(&mut self, error: OpError, step: LockRequest) -> Result<(), OpError> {
        let is_transient = match error {
            OpError::Unknown(_) if step == LockRequest::Acquire => {
                (self.is_unresolved, self.unknown_outcomes) = (true, self.unknown_outcomes + 1);
                self.unknown_outcomes < UNKNOWN_OUTCOMES_MAX
            }
            OpError::Unknown(_) | OpError::Unavailable { .. } | OpError::NotStarted(_) => true,
            _ => false,
        };
        self.has_failed = true;
        match error {
            _ if is_transient && Instant::now() + RETRY_PAUSE < self.acquisition.deadline => Ok(()),
            OpError::Unavailable { .. } | OpError::NotStarted(_) if self.may_hold() => {
                Err(OpError::Unknown("cannot check whether an earlier attempt took the lock".to_owned()))
            }
            error => Err(error),
        }
    }

    fn interrupted(&self, reason: &str) -> OpError {
        if self.may_hold() { OpError::Unknown(reason.to_owned()) } else { OpError::Refused(reason.to_owned()) }
    }

    /// Frees the lock if this request holds it. Otherwise the other waiters would wait for its expiry.
    async fn release(&self) {
        let Command::Acquire { token, .. } = &self.acquisition.command.command else {
            return;
        };
        let release = KeyCommand {
            command: Command::Release { token: Some(Arc::clone(token)) },
            ..KeyCommand::get(self.acquisition.command.key.clone())
        };
        for _ in 0..RELEASE_ATTEMPTS {
            match self.engine().run(release.clone()).await {
                Ok(_) => return,
                Err(error) => {
                    tracing::warn!(%error, lock = ?release.key.name(), "cannot release a lock that was acquired for a client who never received its token")
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    fn may_hold(&self) -> bool {
        self.is_unresolved || *self.entry.took_effect.borrow()
    }

    fn engine(&self) -> &Engine {
        &self.entry.waiters.ops.engine
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
