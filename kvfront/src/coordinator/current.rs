//! The current [`Coordinator`], which is replaced with each new ring document, and the CAS that chooses the next document.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::RwLock;
use register::command::Answer;
use register::paxos::proposer::{Consistency, Outcome};
use register::reconfiguration::Document;
use tokio::sync::OwnedSemaphorePermit;

use super::{Coordinator, NotStarted};
use crate::clocks::Clocks;
use crate::model::command::KeyCommand;
use crate::model::deadline::Deadline;
use crate::model::response::OpError;
use crate::ring::{Backend, RingError};

/// One per kvfront. To follow the ring: take [`Self::current`], work until [`Coordinator::outdated`], and repeat.
#[derive(Debug)]
pub struct CoordinatorHandle {
    current: RwLock<Arc<Coordinator>>,
    /// The replication factor of `current`, readable without the lock.
    rf: AtomicUsize,
    clocks: Arc<Clocks>,
    has_tls: bool,
}

impl CoordinatorHandle {
    /// `has_tls`: this kvfront has a certificate.
    #[must_use]
    pub fn new(first: Arc<Coordinator>, has_tls: bool) -> Arc<Self> {
        Arc::new(Self {
            rf: AtomicUsize::new(first.ring.rf()),
            clocks: Arc::clone(&first.clocks),
            current: RwLock::new(first),
            has_tls,
        })
    }

    /// The coordinator of the newest document that this kvfront knows.
    #[must_use]
    pub fn current(&self) -> Arc<Coordinator> {
        let coordinator = self.with(Arc::clone);
        if !coordinator.is_outdated() {
            return coordinator;
        }
        let mut current = self.current.write();
        if current.is_outdated() {
            *current = Arc::new(current.latest());
            self.rf.store(current.ring.rf(), Ordering::Relaxed);
        }
        Arc::clone(&current)
    }

    fn with<T>(&self, read: impl FnOnce(&Arc<Coordinator>) -> T) -> T {
        read(&self.current.read())
    }

    /// The clock, which all documents share.
    #[must_use]
    pub(crate) fn clocks(&self) -> &Arc<Clocks> {
        &self.clocks
    }

    /// The replication factor.
    #[must_use]
    pub(crate) fn rf(&self) -> usize {
        self.rf.load(Ordering::Relaxed)
    }

    /// See [`Coordinator::admit`].
    ///
    /// # Errors
    /// [`NotStarted`].
    pub(crate) async fn admit(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        if self.with(|coordinator| coordinator.is_serving()) {
            return self.take_slots(operations);
        }
        Box::pin(async { self.current().admit(operations).await }).await
    }

    /// See [`Coordinator::take_slots`].
    pub(crate) fn take_slots(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        self.with(|coordinator| coordinator.take_slots(operations))
    }

    /// See [`Coordinator::until_ready`].
    pub(crate) async fn until_ready(&self, deadline: Deadline) -> Result<(), NotStarted> {
        if self.with(|coordinator| coordinator.is_serving()) {
            return Ok(());
        }
        // Boxed: it is rare, and every command's future would be larger for it.
        Box::pin(async { self.current().until_ready(deadline).await }).await
    }

    /// See [`Coordinator::room_for`].
    ///
    /// # Errors
    /// [`NotStarted::Busy`].
    pub(crate) fn room_for(&self, operations: usize) -> Result<(), NotStarted> {
        self.with(|coordinator| coordinator.room_for(operations))
    }

    /// Parses a node as `BACKENDS` would.
    ///
    /// # Errors
    /// As [`Backend::parse`].
    pub(crate) fn parse_backend(&self, entry: &str) -> Result<Backend, RingError> {
        Backend::parse(&Backend::with_plain_scheme(entry, self.has_tls))
    }

    /// Proposes the successor of the current document. Returns the newest document afterwards, whose number is at least the proposal's.
    /// It is the proposal unless another one was chosen, or the ring has gone further already. This kvfront follows it from now on, and
    /// sends it to the nodes in the background.
    ///
    /// # Errors
    /// No quorum of the settled ring responded. After [`OpError::Unknown`], the proposal may still be chosen.
    pub async fn propose(&self, document: &Document) -> Result<Document, OpError> {
        let coordinator = self.current();
        let before = coordinator.ring.document();
        if before.number >= document.number {
            return Ok(before.clone());
        }
        if before.number + 1 != document.number || !before.is_followed_by(document) {
            let (before, proposed) = (before.number, document.number);
            return Err(OpError::Internal(format!("ring document {proposed} cannot follow document {before}")));
        }
        let proposal = KeyCommand {
            key: before.successor_key(),
            command: document.proposal(),
            consistency: Consistency::Quorum,
            request: None,
        };
        let response = coordinator.try_run(proposal).await;
        match response.and_then(|response| response.for_cas()) {
            Ok(swap) if swap.ok => coordinator.transport.newest().offer(document),
            // Nothing was changed, so there is nothing to learn.
            Err(error @ OpError::Unavailable { .. }) if !coordinator.is_outdated() => return Err(error),
            _ => follow_successor(&coordinator).await,
        }
        let newest = self.current().ring.document().clone();
        if newest.number < document.number {
            let reason = "no quorum of the ring's nodes has confirmed the next ring document";
            return Err(OpError::Unknown(reason.to_owned()));
        }
        Ok(newest)
    }
}

/// Reads the register in which the successor of this coordinator's document is chosen, and follows what it holds.
pub(crate) async fn follow_successor(coordinator: &Coordinator) {
    let key = coordinator.ring.document().successor_key();
    match coordinator.run_pinned(KeyCommand::get(key)).await {
        Outcome::Answered { answer: Answer::Value { value, .. }, .. } => match Document::from_json(&value) {
            Ok(document) => coordinator.transport.newest().offer(&document),
            Err(error) => tracing::error!(%error, "the next ring document cannot be read"),
        },
        outcome => tracing::debug!(?outcome, "no next ring document was found"),
    }
}
