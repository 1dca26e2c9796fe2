//! The ring of the newest known *document* (versioned cluster configuration). It never moves to an older one or to another cluster.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use register::reconfiguration::{Document, Layout, Stage};
use tokio::sync::watch;

use super::overrides::Overrides;
use super::{Backend, Ring, RingError};

/// Shared by everything that may learn of a document, and by everything that has to follow it.
#[derive(Debug)]
pub struct NewestRing {
    ring: watch::Sender<Arc<Ring>>,
    /// The memory address of `ring`, so that operations can check theirs without a lock. It is not reused while they hold their ring.
    address: AtomicUsize,
    /// Held while a ring is built, so that rings are published in order.
    settings: Mutex<Settings>,
    /// The incarnations of the nodes with which this kvfront began to serve. Under document 1 nothing else identifies its cluster.
    first_voters: OnceLock<Vec<u64>>,
}

/// `BACKENDS` and `RF`.
#[derive(Debug)]
struct Settings {
    names: Vec<Arc<str>>,
    rf: usize,
    overrides: Overrides,
    /// The last ring that the settings were compared with, so that each mismatch is logged once.
    compared: Option<Layout>,
    /// Whether to log a mismatch.
    gives_advice: bool,
}

/// The settings of a kvfront that runs in one process with its nodes.
#[derive(Debug, Default)]
pub struct EmbeddedSettings {
    /// The URLs of nodes that `BACKENDS` does not name.
    pub(crate) later_nodes: Vec<Backend>,
    /// No user can change the settings, so the log does not say which values they should have.
    pub(crate) are_fixed: bool,
}

impl NewestRing {
    /// Begins at document 1, the initial configuration given by `BACKENDS` and `RF`.
    #[must_use]
    pub fn first(ring: Ring, extras: &EmbeddedSettings) -> Arc<Self> {
        let settings = Settings::new(ring.backends(), ring.rf(), extras);
        Self::new(ring, settings)
    }

    /// Begins at a stored document, with `backends` and `rf` as the settings give them.
    ///
    /// # Errors
    /// As [`Ring::of`].
    pub(crate) fn stored(
        document: Document,
        backends: &[Backend],
        rf: usize,
        extras: &EmbeddedSettings,
    ) -> Result<Arc<Self>, RingError> {
        let mut settings = Settings::new(backends, rf, extras);
        let ring = settings.ring_of(document)?;
        Ok(Self::new(ring, settings))
    }

    fn new(ring: Ring, settings: Settings) -> Arc<Self> {
        let ring = Arc::new(ring);
        Arc::new(Self {
            address: AtomicUsize::new(Arc::as_ptr(&ring).addr()),
            ring: watch::Sender::new(ring),
            settings: Mutex::new(settings),
            first_voters: OnceLock::new(),
        })
    }

    /// The newest ring.
    #[must_use]
    pub fn get(&self) -> Arc<Ring> {
        Arc::clone(&self.ring.borrow())
    }

    /// Whether this ring is still the newest.
    #[must_use]
    pub(crate) fn is(&self, ring: &Arc<Ring>) -> bool {
        self.address.load(Ordering::Acquire) == Arc::as_ptr(ring).addr()
    }

    /// Waits until this ring is no longer the newest. Cancel-safe.
    pub(crate) async fn superseded(&self, ring: &Arc<Ring>) {
        // The sender is `self`, so the channel stays open.
        drop(self.ring.subscribe().wait_for(|newest| !Arc::ptr_eq(newest, ring)).await);
    }

    /// Adopts a chosen document if it follows the newest one. Document 1 is followed only by those that began with the same settings.
    pub(crate) fn offer(&self, document: &Document) {
        if self.get().document().origin == document.origin {
            self.join(document);
        }
    }

    /// Records that this kvfront serves, with the nodes of these incarnations.
    pub(crate) fn began_to_serve(&self, voters: Vec<u64>) {
        self.first_voters.get_or_init(|| voters);
    }

    /// Like [`Self::offer`], for a document that a single node reports. Under document 1 it is trusted only once this kvfront serves, and
    /// only if this kvfront has seen the node as a voter (`has_voted`), or the document lists one of `first_voters`.
    pub(crate) fn offer_from_node(&self, document: &Document, has_voted: bool) {
        let is_ours =
            |voters: &Vec<u64>| has_voted || document.peers.iter().any(|peer| voters.contains(&peer.incarnation));
        if self.get().document().number > 1 || self.first_voters.get().is_some_and(is_ours) {
            self.offer(document);
        }
    }

    /// Like [`Self::offer`], for the document that the nodes of `BACKENDS` have [elected](super::seeds::elect).
    pub(crate) fn join(&self, document: &Document) {
        let mut settings = self.settings.lock();
        if self.get().document().is_followed_by(document) {
            self.publish(&mut settings, document.clone());
        }
    }

    /// From now on this node is reached at the document's URL, whatever `BACKENDS` says.
    pub(crate) fn drop_override(&self, backend: &Backend) {
        let mut settings = self.settings.lock();
        let ring = self.get();
        if ring.backends().contains(backend) && settings.overrides.remove(backend) {
            tracing::warn!(node = %backend, "the node is not at its URL in BACKENDS; the ring's URL is used");
            self.publish(&mut settings, ring.document().clone());
        }
    }

    fn publish(&self, settings: &mut Settings, document: Document) {
        let number = document.number;
        match settings.ring_of(document) {
            Ok(ring) => self.ring.send_modify(|newest| {
                *newest = Arc::new(ring);
                self.address.store(Arc::as_ptr(newest).addr(), Ordering::Release);
            }),
            Err(error) => tracing::error!(number, %error, "a ring document cannot be used"),
        }
    }
}

impl Settings {
    fn new(backends: &[Backend], rf: usize, extras: &EmbeddedSettings) -> Self {
        Self {
            names: backends.iter().map(|backend| Arc::clone(&backend.name)).collect(),
            rf,
            overrides: Overrides::new(backends.iter().chain(&extras.later_nodes)),
            compared: None,
            gives_advice: !extras.are_fixed,
        }
    }

    fn ring_of(&mut self, document: Document) -> Result<Ring, RingError> {
        let overrides = self.overrides.under(&document);
        let ring = Ring::of(document, &overrides)?;
        let (number, phase, nodes) = (ring.document().number, ring.stage(), ring.backends().len());
        tracing::info!(number, ?phase, nodes, "switched to a new ring document");
        if phase == Stage::Settled && self.gives_advice {
            self.compare_with(&ring);
        }
        Ok(ring)
    }

    /// Logs the values that the settings should have, once for each ring that differs from them.
    fn compare_with(&mut self, ring: &Ring) {
        let layout = &ring.document().ring;
        let is_same = self.rf == layout.rf && layout.nodes.iter().map(|node| &node.name).eq(&self.names);
        if self.compared.replace(layout.clone()).as_ref() == Some(layout) || is_same {
            return;
        }
        let entries: Vec<_> = ring.backends().iter().map(Backend::entry).collect();
        tracing::warn!(
            "BACKENDS or RF differ from the ring that the nodes have stored, which is used; set BACKENDS={} RF={}",
            entries.join(","),
            layout.rf
        );
    }
}
