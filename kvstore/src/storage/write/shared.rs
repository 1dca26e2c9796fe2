//! The state that the writer shares with readers.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::RwLock;
use register::identity::Identity;
use tokio::sync::{Notify, watch};

use crate::clock::NodeClock;
use crate::storage::cluster::placement::Placement;
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::open::DatabaseLock;
use crate::storage::health::Health;
use crate::storage::metrics::StoreMetrics;
use crate::storage::read::disk::Readers;
use crate::storage::read::expiry::Expiries;
use crate::storage::read::feed::Feed;
use crate::storage::read::merkle_tree::SharedTree;
use crate::storage::read::view::View;
use crate::storage::space::{Memory, Space};

/// The parts of the writer that others share. They stay while its files are closed.
pub(crate) struct Shared {
    /// The database file.
    pub(crate) path: PathBuf,
    pub(crate) identity: SharedIdentity,
    pub(crate) readers: Readers,
    pub(crate) view: Arc<View>,
    pub(crate) tree: Arc<SharedTree>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) expiries: Arc<Expiries>,
    pub(crate) clock: NodeClock,
    pub(crate) metrics: StoreMetrics,
    /// Informed of every commit, and of checkpoints that fail.
    pub(crate) health: Arc<Health>,
    /// Starts the sweep.
    pub(crate) has_stale: Arc<Notify>,
    pub(crate) space: Space,
    pub(crate) memory: Memory,
    /// The folders with damaged files.
    pub(crate) kept_folders: watch::Sender<Vec<String>>,
    /// The incarnation whose files are being set aside.
    pub(crate) set_aside: Option<u64>,
    /// Keeps other processes out for as long as this one may write.
    pub(crate) _lock: DatabaseLock,
}

impl Shared {
    pub(crate) fn update_damage_metrics(&self) {
        self.metrics.set_damaged(self.view.damaged_count(), self.kept_folders.borrow().len());
    }

    /// Updates the metrics and wakes the sweep, after a placement was stored or loaded.
    pub(crate) fn announce(&self, node: &NodeRow, placement: &Placement) {
        self.metrics.set_records(node.records, node.hints);
        self.metrics.set_standing(node.standing);
        self.update_damage_metrics();
        self.metrics.set_ring(placement.number(), placement.stale_partitions());
        self.metrics.set_cache(self.view.cache_size());
        if placement.stale().is_some() {
            self.has_stale.notify_one();
        }
    }
}

/// The durable identity, for readers. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct SharedIdentity(Arc<RwLock<Option<Identity>>>);

impl SharedIdentity {
    pub(crate) fn new(identity: Option<Identity>) -> Self {
        Self(Arc::new(RwLock::new(identity)))
    }

    pub(crate) fn get(&self) -> Option<Identity> {
        self.0.read().clone()
    }

    pub(crate) fn set(&self, identity: Option<Identity>) {
        *self.0.write() = identity;
    }
}
