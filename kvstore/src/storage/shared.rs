//! The state that the writer shares with readers.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use super::feed::Feed;
use super::health::Health;
use super::metrics::StoreMetrics;
use super::reader::Readers;
use super::tree::SharedTree;
use super::view::View;
use crate::clock::NodeClock;

/// The parts of the writer that others share. They stay while its files are closed.
pub(crate) struct Shared {
    /// The database file.
    pub(crate) path: PathBuf,
    pub(crate) readers: Readers,
    pub(crate) view: Arc<View>,
    pub(crate) tree: Arc<SharedTree>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) clock: NodeClock,
    pub(crate) metrics: StoreMetrics,
    /// Informed of every commit, and of checkpoints that fail.
    pub(crate) health: Arc<Health>,
    /// Keeps other processes out for as long as this one may write.
    pub(crate) _lock: File,
}
