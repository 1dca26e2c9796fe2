//! Executes a command on a key. `execute` checks for clock skew and full disks, waits in the [key queue](super::key_queue) if the command
//! writes, waits for room on the links, and passes it to the [driver](super::driver), which runs Paxos.
//!
//! All these steps share the command's [`Deadline`]. A command that has too little of it left is not started.
//!
//! - `readiness`: when a request may start. `batch`: many commands at once. `expiry`: the tombstones of expired values.
//! - `full_disks`: writes that no quorum has space for.

mod batch;
mod expiry;
mod full_disks;
mod readiness;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use register::command::Command;
use register::message::Held;
use register::paxos::proposer::key_queue::{Change, can_share_turn};
use register::paxos::proposer::{Consistency, Event, Limits, Operation, Outcome, Retry};
use register::{Key, Reply, Request, RequestId};
use tokio::time::{Instant, timeout};

use self::full_disks::value_bytes;
use super::NotStarted;
use super::admission::Slots;
use super::driver::{Driver, Finished, Running, Scope, members_of};
use super::key_queue::{KeyQueues, Turn, WaitResult};
use crate::clocks::{ClockError, Clocks};
use crate::metrics::{CoordinatorMetrics, OpKind, ReadRepairs};
use crate::model::command::{KeyCommand, retry_of};
use crate::model::deadline::{Deadline, MIN_RUN_TIME};
use crate::model::response::{CommandResponse, OpError};
use crate::ring::Ring;
use crate::transport::{BULK_BYTES, LinkPermit, Mailbox, Sender, Traffic, Transport};

/// The coordinator for one version of the ring. [`CoordinatorHandle`](super::CoordinatorHandle) has the current one.
#[derive(Debug)]
pub struct Coordinator {
    /// The placement of keys.
    pub ring: Arc<Ring>,
    /// The connections to the nodes.
    pub transport: Arc<Transport>,
    /// The hybrid clock and the proposer's cache.
    pub clocks: Arc<Clocks>,
    /// The metrics.
    pub metrics: Arc<CoordinatorMetrics>,
    limits: Limits,
    read_repair: bool,
    /// When the clocks of most nodes were first known.
    most_known_at: OnceLock<Instant>,
    // These three are shared by the coordinators of all documents.
    slots: Arc<Slots>,
    serving: Arc<AtomicBool>,
    key_queues: Arc<KeyQueues>,
}

/// The longest wait for the copies of a key on nodes that are slow.
const COPIES_TIMEOUT: Duration = Duration::from_secs(10);
/// The error for a request that found no room on the links.
const CONGESTION_ERROR: &str =
    "overloaded: the values of earlier requests are still being transferred to or from the nodes; try again shortly";

impl Coordinator {
    /// Creates a coordinator on a started transport. Operations wait until [`Self::is_ready`].
    #[must_use]
    pub fn new(
        transport: Arc<Transport>,
        metrics: Arc<CoordinatorMetrics>,
        limits: Limits,
        read_repair: bool,
        max_concurrent_ops: usize,
    ) -> Self {
        let clocks = Arc::clone(transport.clocks());
        Self {
            ring: Arc::clone(transport.ring()),
            transport,
            clocks,
            metrics,
            limits,
            read_repair,
            most_known_at: OnceLock::new(),
            slots: Arc::new(Slots::new(max_concurrent_ops)),
            serving: Arc::default(),
            key_queues: Arc::default(),
        }
    }

    /// The coordinator of the newest ring document.
    #[must_use]
    pub fn latest(&self) -> Self {
        let transport = self.transport.latest();
        Self {
            ring: Arc::clone(transport.ring()),
            transport,
            clocks: Arc::clone(&self.clocks),
            metrics: Arc::clone(&self.metrics),
            limits: self.limits,
            read_repair: self.read_repair,
            most_known_at: OnceLock::new(),
            slots: Arc::clone(&self.slots),
            serving: Arc::clone(&self.serving),
            key_queues: Arc::clone(&self.key_queues),
        }
    }

    /// See [`Transport::is_outdated`].
    #[must_use]
    pub(crate) fn is_outdated(&self) -> bool {
        self.transport.is_outdated()
    }

    /// Waits until [`Self::is_outdated`]. Cancel-safe.
    pub(crate) async fn outdated(&self) {
        self.transport.newest().superseded(&self.ring).await;
    }

    /// The nodes for which `lacks` holds, with the last error of each, for messages.
    #[must_use]
    pub(crate) fn describe_nodes(&self, lacks: impl Fn(usize) -> bool) -> String {
        let names: Vec<_> = (0..self.transport.len())
            .filter(|&node| lacks(node))
            .map(|node| {
                let backend = &self.ring.backends()[node];
                self.transport
                    .status(node)
                    .0
                    .error
                    .map_or_else(|| backend.to_string(), |error| format!("{backend}: {error}"))
            })
            .collect();
        names.join("; ")
    }

    /// Runs one command to its end, under newer documents if the ring changes. Writes to one key wait in its queue.
    pub async fn run(&self, command: KeyCommand) -> Outcome {
        self.execute(command, Scope::AnyDocument).await.outcome
    }

    /// Like [`Self::run`], but only under this document: the outcome is unknown if the ring changes first.
    pub async fn run_pinned(&self, command: KeyCommand) -> Outcome {
        self.execute(command, Scope::ThisDocument).await.outcome
    }

    /// Like [`Self::run`], with an error that names the unresponsive nodes.
    pub(crate) async fn try_run(&self, command: KeyCommand) -> Result<CommandResponse, OpError> {
        response_of(self.execute(command, Scope::AnyDocument).await)
    }

    /// Like [`Self::try_run`], for a command whose time is already running.
    pub(crate) fn try_run_by(
        &self,
        command: KeyCommand,
        deadline: Deadline,
    ) -> impl Future<Output = Result<CommandResponse, OpError>> {
        let retry = retry_of(command.request, &self.clocks);
        self.try_run_as(command, retry, deadline)
    }

    /// Like [`Self::try_run_by`], with `retry` for a command that has no request.
    pub(crate) async fn try_run_as(
        &self,
        command: KeyCommand,
        retry: Retry,
        deadline: Deadline,
    ) -> Result<CommandResponse, OpError> {
        response_of(self.execute_as(command, retry, Scope::AnyDocument, deadline).await)
    }

    /// The deadline of a command that arrives now.
    fn deadline(&self) -> Deadline {
        Deadline::start(&self.limits)
    }

    fn execute(&self, command: KeyCommand, scope: Scope) -> impl Future<Output = Finished> {
        let retry = retry_of(command.request, &self.clocks);
        self.execute_as(command, retry, scope, self.deadline())
    }

    async fn execute_as(&self, command: KeyCommand, retry: Retry, scope: Scope, deadline: Deadline) -> Finished {
        let KeyCommand { key, command, consistency, request } = command;
        let kind = OpKind::from(&command);
        if !self.clocks.is_confirmed() || self.is_clock_skewed(&key, consistency) {
            return self.not_started(&key, retry, self.describe_clock_skew());
        }
        // Boxed: it is rare, and the future of every command would be larger for it.
        if self.may_lack_space(&key, &command)
            && let Some(reason) = Box::pin(self.reject_growth(&key, &command, deadline)).await
        {
            return self.not_started(&key, retry, reason);
        }
        let turn = if command.is_read() {
            None
        } else {
            let max_wait = deadline.max_wait();
            let change = || Change::new(command.clone(), retry);
            let can_share = can_share_turn(&command, retry);
            match self.key_queues.wait(&key, can_share, change, max_wait).await {
                Some(WaitResult::Turn(turn)) => Some(turn),
                Some(WaitResult::Rejected(answer, _responding)) => {
                    let copies = self.ring.preference(&key).quorum();
                    let rejected = Outcome::Answered { answer, copies };
                    self.metrics.op_rejected_in_queue(kind, &rejected, deadline.waited());
                    return self.finished(&key, rejected);
                }
                None => {
                    let waited_ms = deadline.waited().as_millis();
                    let reason = format!("other writes to this key were in progress for {waited_ms} ms");
                    return self.not_started(&key, retry, reason);
                }
            }
        };
        let (preference, traffic) =
            (self.ring.preference(&key), self.traffic(&key, &command, retry, consistency, false));
        let permit = match self.transport.try_admit(preference, traffic) {
            None => Box::pin(self.transport.admit(preference, traffic, deadline.max_wait())).await,
            permit => permit,
        };
        let Some(permit) = permit else {
            return self.not_started(&key, retry, CONGESTION_ERROR.to_owned());
        };
        let retry = request.map_or(retry, |_| retry_of(request, &self.clocks));
        if !deadline.has_time_for(|| self.needed_time(&key, &command, retry, traffic)) {
            let (waited_ms, limit_ms) = (deadline.waited().as_millis(), self.limits.deadline_ms);
            let reason = format!(
                "overloaded: this request has waited {waited_ms} of its {limit_ms} ms, and cannot finish in the remaining time; try again shortly"
            );
            return self.not_started(&key, retry, reason);
        }
        let running = self.running(key, command, retry, consistency, turn, scope).ending_by(deadline);
        self.drive(running.admitted(permit, traffic)).await
    }

    /// The time that a command must have left at its start.
    fn needed_time(&self, key: &Key, command: &Command, retry: Retry, traffic: Traffic) -> Duration {
        let usual_time = |rounds| self.transport.usual_time(self.ring.preference(key), rounds, traffic);
        if command.is_read() {
            return usual_time(0);
        }
        MIN_RUN_TIME + usual_time(if can_share_turn(command, retry) { 1 } else { 2 })
    }

    /// The bytes for which a command needs room on the links. One that any single node may serve needs none.
    ///
    /// Only a batch guesses the sizes of unknown values: a wrong guess slows it down, but could get a single request rejected.
    fn traffic(&self, key: &Key, command: &Command, retry: Retry, consistency: Consistency, is_batch: bool) -> Traffic {
        let is_blind = can_share_turn(command, retry);
        if consistency == Consistency::One && (is_blind || command.is_read()) {
            return Traffic::default();
        }
        // A prepare fetches the old value from each home. It is probably no smaller than the new one.
        let copies = if command.is_read() { 1 } else { self.ring.rf() };
        let sent = value_bytes(command).unwrap_or(0);
        let old_bytes = if is_blind { None } else { self.transport.expected_size(key, is_batch) };
        Traffic { sent, fetched: old_bytes.map_or(0, |old_bytes| copies * old_bytes.max(sent)) }
    }

    fn running(
        &self,
        key: Key,
        command: Command,
        retry: Retry,
        consistency: Consistency,
        turn: Option<Turn>,
        scope: Scope,
    ) -> Box<Running> {
        // The ring's own keys belong to one document.
        let scope = if key.is_ring() { Scope::ThisDocument } else { scope };
        let preference = Arc::clone(self.ring.preference(&key));
        let (members, speed) = members_of(&preference, &self.transport);
        let kind = OpKind::from(&command);
        // Anti-entropy and refills, which are pinned, and a joint ring copy keys by reading them. They have their own metrics.
        let repairs = if command.is_read() && scope == Scope::AnyDocument && !preference.lists.is_joint() {
            ReadRepairs::among(preference.homes())
        } else {
            ReadRepairs::default()
        };
        let mut operation =
            Operation::new(key, command, retry, consistency, members, self.read_repair).paced(speed.write_ms());
        if turn.as_ref().is_some_and(Turn::is_shared) {
            operation = operation.concurrent();
        }
        let started = Instant::now();
        Box::new(Running {
            kind,
            operation,
            preference,
            turn,
            permit: LinkPermit::default(),
            sender: Sender::Operation(started + Duration::from_millis(self.limits.deadline_ms)),
            started,
            last_failure: None,
            scope,
            repairs,
            moved: None,
        })
    }

    /// Whether clock skew makes the messages to too many of the key's nodes fail. Retrying until the deadline would only keep clients from
    /// failing over to another kvfront. The health probe detects when a node accepts messages again.
    fn is_clock_skewed(&self, key: &Key, consistency: Consistency) -> bool {
        let preference = self.ring.preference(key);
        let fits = |node: usize| !self.transport.view(node).is_skewed;
        match consistency {
            Consistency::Quorum => !preference.is_quorum(fits),
            Consistency::One => !preference.voters().iter().copied().any(fits),
        }
    }

    fn describe_clock_skew(&self) -> String {
        self.transport.clock_error().unwrap_or(ClockError::Skewed).to_string()
    }

    /// An attempt that was rejected before anything was sent.
    fn not_started(&self, key: &Key, retry: Retry, reason: String) -> Finished {
        if retry.may_be_repetition() {
            let reason = format!("an earlier attempt may have taken effect; {reason}");
            return self.finished(key, Outcome::Unknown { reason });
        }
        let preference = self.ring.preference(key);
        let outcome = Outcome::Unavailable {
            answered: 0,
            needed: preference.quorum(),
            of: preference.lists.voters(),
            silent: Vec::new(),
            reason,
        };
        self.finished(key, outcome)
    }

    fn finished(&self, key: &Key, outcome: Outcome) -> Finished {
        let preference = Arc::clone(self.ring.preference(key));
        Finished { outcome, preference }
    }

    /// Reads a key's record from its voters. Those that may not count are read only if the others are no quorum, as each may cost a timeout.
    /// Nodes that fail or become suspected are left out.
    pub(crate) async fn copies(&self, key: &Key) -> Vec<(usize, Held)> {
        let (preference, began) = (self.ring.preference(key), Instant::now());
        let may_count = |node: usize| self.transport.view(node).may_count();
        let (nodes, reads_all) = (preference.voters(), !preference.is_quorum(may_count));
        let (mailbox, mut left, mut copies) = (Mailbox::new(), Vec::new(), Vec::new());
        for (rank, &node) in nodes.iter().enumerate().filter(|(_, node)| reads_all || may_count(**node)) {
            self.transport.send(node, key.clone(), Request::Read, &mailbox, 1, rank);
            left.push(rank);
        }
        while !left.is_empty() {
            let Ok(events) = timeout(Duration::from_millis(self.limits.phase_ms), mailbox.take()).await else {
                left.retain(|&rank| may_count(nodes[rank]) && began.elapsed() < COPIES_TIMEOUT);
                continue;
            };
            for event in events {
                if let Event::Reply { rank, .. } | Event::Failed { rank, .. } = &event {
                    left.retain(|other| other != rank);
                }
                if let Event::Reply { rank, reply: Reply::Holds(held), .. } = event {
                    copies.push((nodes[rank], held));
                }
            }
        }
        copies
    }

    /// Commits a key's current state again, by a Paxos round that changes nothing. Only under this document, like [`Self::run_pinned`].
    pub(crate) async fn settle(&self, key: &Key) -> Outcome {
        self.settle_sized(key, 0).await
    }

    /// Like [`Self::settle`], for a value whose size is known.
    pub(crate) async fn settle_sized(&self, key: &Key, value_bytes: usize) -> Outcome {
        let preference = Arc::clone(self.ring.preference(key));
        let request = RequestId(rand::random::<u64>().max(1));
        let (members, speed) = members_of(&preference, &self.transport);
        let operation = Operation::settle(key.clone(), request, members).paced(speed.write_ms());
        self.drive(Box::new(Running {
            kind: OpKind::Settle,
            operation,
            preference,
            turn: None,
            permit: LinkPermit::default(),
            sender: if value_bytes < BULK_BYTES { Sender::Background } else { Sender::Bulk },
            started: Instant::now(),
            last_failure: None,
            scope: Scope::ThisDocument,
            repairs: ReadRepairs::default(),
            moved: None,
        }))
        .await
        .outcome
    }

    fn driver(&self) -> Driver<'_> {
        Driver::new(&self.transport, &self.metrics, &self.limits)
    }

    /// Drives one operation to its end.
    async fn drive(&self, running: Box<Running>) -> Finished {
        let mut driver = self.driver();
        driver.start(0, running);
        match driver.next().await.pop() {
            Some((_, finished)) => finished,
            // No rank is named, so any list will do.
            None => self.finished(&self.ring.document().successor_key(), lost()),
        }
    }
}

/// Unreachable: every started operation ends.
fn lost() -> Outcome {
    Outcome::Unknown { reason: "the operation ended without a result".to_owned() }
}

fn response_of(Finished { outcome, preference }: Finished) -> Result<CommandResponse, OpError> {
    CommandResponse::from_outcome(outcome, |rank| preference.names.get(rank).map(ToString::to_string))
}
