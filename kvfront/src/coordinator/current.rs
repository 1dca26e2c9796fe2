//! The [`Front`] of the newest ring document, and how the next document is chosen.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use register::command::Answer;
use register::paxos::proposer::{Consistency, Outcome};
use register::reconfiguration::Document;
use tokio::sync::OwnedSemaphorePermit;

use super::{Front, NotStarted};
use crate::clocks::Clocks;
use crate::model::command::KeyCommand;
use crate::model::response::OpError;
use crate::ring::{Backend, RingError};

/// One per kvfront. To follow the ring: take [`Self::current`], work until [`Front::outdated`], and repeat.
#[derive(Debug)]
pub struct Fronts {
    current: RwLock<Arc<Front>>,
    /// That of `current`, for calls that need nothing else of it.
    rf: AtomicUsize,
    clocks: Arc<Clocks>,
    has_tls: bool,
}

impl Fronts {
    /// `has_tls`: this kvfront has a certificate.
    #[must_use]
    pub fn new(first: Arc<Front>, has_tls: bool) -> Arc<Self> {
        Arc::new(Self {
            rf: AtomicUsize::new(first.ring.rf()),
            clocks: Arc::clone(&first.clocks),
            current: RwLock::new(first),
            has_tls,
        })
    }

    /// The front of the newest document that this kvfront knows.
    #[must_use]
    pub fn current(&self) -> Arc<Front> {
        let front = self.with(Arc::clone);
        if !front.is_outdated() {
            return front;
        }
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        if current.is_outdated() {
            *current = Arc::new(current.latest());
            self.rf.store(current.ring.rf(), Ordering::Relaxed);
        }
        Arc::clone(&current)
    }

    fn with<T>(&self, read: impl FnOnce(&Arc<Front>) -> T) -> T {
        // A single assignment cannot be left half done.
        read(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// The clock, which all documents share.
    #[must_use]
    pub fn clocks(&self) -> &Arc<Clocks> {
        &self.clocks
    }

    /// Copies of a key at rest.
    #[must_use]
    pub fn rf(&self) -> usize {
        self.rf.load(Ordering::Relaxed)
    }

    /// See [`Front::admit`].
    ///
    /// # Errors
    /// [`NotStarted`].
    pub async fn admit(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        match self.with(|front| front.admit_now(operations)) {
            Some(admitted) => admitted,
            None => Box::pin(async { self.current().admit(operations).await }).await,
        }
    }

    /// See [`Front::room_for`].
    ///
    /// # Errors
    /// [`NotStarted::Busy`].
    pub fn room_for(&self, operations: usize) -> Result<(), NotStarted> {
        self.with(|front| front.room_for(operations))
    }

    /// Parses a node as `BACKENDS` would.
    ///
    /// # Errors
    /// As [`Backend::parse`].
    pub fn parse_backend(&self, entry: &str) -> Result<Backend, RingError> {
        Backend::parse(&Backend::with_plain_scheme(entry, self.has_tls))
    }

    /// Proposes the successor of the current document. Returns the newest document afterwards, whose number is at least the proposal's.
    /// It is the proposal unless another one was chosen, or the ring has gone further already. This kvfront follows it from now on, and
    /// tells the nodes in the background.
    ///
    /// # Errors
    /// No quorum of the settled ring answered. After [`OpError::Unknown`], the proposal may still be chosen.
    pub async fn propose(&self, document: &Document) -> Result<Document, OpError> {
        let front = self.current();
        let before = front.ring.document();
        if before.number >= document.number {
            return Ok(before.clone());
        }
        if before.number + 1 != document.number || !before.is_followed_by(document) {
            let (before, proposed) = (before.number, document.number);
            return Err(OpError::Internal(format!(
                "ring document {proposed} cannot follow document {before}"
            )));
        }
        let proposal = KeyCommand {
            key: before.successor_key(),
            command: document.proposal(),
            consistency: Consistency::Quorum,
            request: None,
        };
        let answer = front.answer(proposal).await;
        match answer.and_then(|answer| answer.for_cas()) {
            Ok(swap) if swap.ok => front.transport.newest().offer(document),
            // Nothing was changed, so there is nothing to learn.
            Err(error @ OpError::Unavailable { .. }) if !front.is_outdated() => return Err(error),
            _ => follow_successor(&front).await,
        }
        let newest = self.current().ring.document().clone();
        if newest.number < document.number {
            let reason = "no quorum of the ring's nodes has confirmed the next ring document";
            return Err(OpError::Unknown(reason.to_owned()));
        }
        Ok(newest)
    }
}

/// Reads the register in which the successor of this front's document is chosen, and follows what it holds.
pub(crate) async fn follow_successor(front: &Front) {
    let key = front.ring.document().successor_key();
    match front.run_pinned(KeyCommand::get(key)).await {
        Outcome::Answered {
            answer: Answer::Value { value, .. },
            ..
        } => match Document::from_json(&value) {
            Ok(document) => front.transport.newest().offer(&document),
            Err(error) => tracing::error!(%error, "the next ring document cannot be read"),
        },
        outcome => tracing::debug!(?outcome, "no next ring document was found"),
    }
}
