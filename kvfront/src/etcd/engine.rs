//! The state that all requests on etcd share, and how one command runs.

use std::sync::Arc;
use std::time::Duration;

use register::command::Answer;
use register::paxos::proposer::key_queue::Change;
use register::paxos::proposer::{Limits, Outcome, Retry};
use service::Shutdown;
use service::metrics::Metrics;
use tokio::time::{Instant, sleep, timeout};

use super::cells::{CellError, Failure, Operation, RETRY_PAUSE};
use super::store::Store;
use super::watch::Watches;
use crate::clocks::Clocks;
use crate::config::Config;
use crate::config::etcd::EtcdTarget;
use crate::coordinator::admission::Slots;
use crate::coordinator::key_queue::KeyQueues;
use crate::memory::ReadMemory;
use crate::metrics::{CoordinatorMetrics, OpKind};
use crate::model::command::{KeyCommand, retry_of};
use crate::model::deadline::Deadline;
use crate::model::response::OpError;
use crate::watch::{Clients, WatcherLimit};

/// The kvfront engine that stores its data in etcd.
pub(crate) struct EtcdEngine {
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) slots: Slots,
    pub(crate) memory: ReadMemory,
    /// The number of members in `BACKENDS`.
    pub(crate) members: usize,
    pub(super) store: Store,
    pub(super) metrics: Arc<CoordinatorMetrics>,
    /// How long an operation may take.
    pub(super) max_wait: Duration,
    key_queues: Arc<KeyQueues>,
    pub(crate) watchers: Arc<Clients>,
    pub(super) watches: Watches,
    pub(super) stop: Shutdown,
}

impl EtcdEngine {
    pub(super) fn new(
        target: EtcdTarget,
        config: &Config,
        watchers: WatcherLimit,
        clocks: Arc<Clocks>,
        registry: &Metrics,
    ) -> Self {
        let metrics = Arc::new(CoordinatorMetrics::new(registry));
        Self {
            clocks,
            slots: Slots::new(config.max_concurrent_ops),
            memory: ReadMemory::new(service::memory::limit_bytes(), config.max_value_bytes, registry),
            members: target.members.len(),
            store: Store::new(target),
            metrics: Arc::clone(&metrics),
            max_wait: Duration::from_millis(Limits::default().deadline_ms),
            key_queues: Arc::default(),
            watchers: Clients::new(watchers, service::memory::limit_bytes(), metrics),
            watches: Watches::new(),
            stop: Shutdown::new(),
        }
    }

    /// The number of members that have a write when it is acknowledged.
    pub(crate) fn majority(&self) -> usize {
        self.members / 2 + 1
    }

    /// Runs one command to completion. An error is permanent: a retry would fail too.
    pub(crate) fn run(&self, command: KeyCommand) -> impl Future<Output = Result<Outcome, OpError>> {
        self.run_by(command, Deadline::start(&Limits::default()))
    }

    /// Like [`Self::run`], for a command whose time is already running.
    pub(crate) fn run_by(
        &self,
        command: KeyCommand,
        deadline: Deadline,
    ) -> impl Future<Output = Result<Outcome, OpError>> {
        let retry = retry_of(command.request, &self.clocks);
        self.run_as(command, retry, deadline)
    }

    /// Like [`Self::run_by`], with `retry` for a command that has no request id.
    pub(crate) async fn run_as(
        &self,
        command: KeyCommand,
        retry: Retry,
        deadline: Deadline,
    ) -> Result<Outcome, OpError> {
        let started = Instant::now();
        self.metrics.op_started();
        let ended = self.run_queued(&command, retry, deadline).await;
        let permanent = ended.as_ref().err().and_then(permanent_error);
        let outcome = match ended {
            Ok(answer) => Outcome::Answered { answer, copies: self.majority() },
            Err(Failure { cause, may_take_effect: true }) => Outcome::Unknown { reason: cause.to_string() },
            Err(Failure { cause, .. }) => Outcome::Unavailable {
                answered: 0,
                needed: self.majority(),
                of: self.members,
                silent: Vec::new(),
                reason: cause.to_string(),
            },
        };
        self.metrics.op_done(OpKind::from(&command.command), &outcome, started.elapsed());
        permanent.map_or(Ok(outcome), Err)
    }

    /// Runs changes of one key one at a time. If they ran concurrently, all but one swap would fail in every round.
    async fn run_queued(&self, command: &KeyCommand, retry: Retry, deadline: Deadline) -> Result<Answer, Failure> {
        let is_change = !command.command.is_read();
        let not_started = |reason| Failure {
            cause: CellError::Rejected(reason),
            may_take_effect: is_change && retry.may_be_repetition(),
        };
        // Limit each wait, so that the operation has time left for its own calls. Otherwise a whole long queue would time out.
        let longest_wait = || deadline.max_wait().min(self.max_wait / 2);
        let _ = timeout(longest_wait(), self.store.cluster.measured()).await;
        self.check_clock().map_err(|error| not_started(error.to_string()))?;
        let _turn = if is_change {
            let turn = self
                .key_queues
                .wait(&command.key, false, || Change::alone(command.command.clone(), retry), longest_wait())
                .await;
            Some(turn.ok_or_else(|| {
                not_started(format!(
                    "other writes to this key were in progress for {} ms",
                    deadline.waited().as_millis()
                ))
            })?)
        } else {
            None
        };
        Operation::new(command, retry, &self.clocks).run(&self.store, deadline.at()).await
    }

    /// Retries a read until the operation timeout.
    pub(super) async fn with_timeout<T, Read>(&self, read: impl Fn() -> Read) -> Result<T, OpError>
    where
        Read: Future<Output = Result<T, etcd::Error>>,
    {
        let mut reason = "no answer in time".to_owned();
        let tries = async {
            loop {
                match read().await.map_err(CellError::from) {
                    Err(CellError::Lost(why)) => {
                        reason = why;
                        sleep(RETRY_PAUSE).await;
                    }
                    ended => return ended.map_err(|error| error.to_string()),
                }
            }
        };
        let ended = timeout(self.max_wait, tries).await;
        ended.unwrap_or(Err(reason)).map_err(|reason| self.unavailable(reason))
    }
}

/// The error for a failure that has changed nothing and is not transient. A 503 would invite retries.
fn permanent_error(failure: &Failure) -> Option<OpError> {
    match &failure.cause {
        _ if failure.may_take_effect => None,
        CellError::TooLarge => Some(OpError::TooLargeForEtcd),
        CellError::Damaged(reason) => Some(OpError::Internal(reason.clone())),
        CellError::Lost(_) | CellError::Rejected(_) => None,
    }
}

impl std::fmt::Debug for EtcdEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EtcdEngine").finish_non_exhaustive()
    }
}
