//! Starts the lanes and the probe of a node, and ends them when no ring document in use has the node any more.

use std::ops::Deref;
use std::sync::Arc;

use futures_util::FutureExt;
use service::Shutdown;
use tokio::sync::{Mutex, Notify, watch};
use tokio_util::task::TaskTracker;

use super::downlink::Downlink;
use super::exchange;
use super::identity::cluster::OwnCluster;
use super::node::{MessageKind, Node};
use crate::metrics::CoordinatorMetrics;
use crate::ring::{Backend, NewestRing};

/// The state shared by the nodes of all ring documents.
#[derive(Debug)]
pub(super) struct Pool {
    pub(super) newest: Arc<NewestRing>,
    pub(super) own: Arc<OwnCluster>,
    pub(super) metrics: Arc<CoordinatorMetrics>,
    pub(super) updates: watch::Sender<()>,
    /// Its lock queues the writes that wait for room on a link.
    pub(super) waiting_writes: Mutex<()>,
    pub(super) write_ended: Notify,
    pub(super) downlink: Arc<Downlink>,
    pub(super) tracker: TaskTracker,
    pub(super) stop: Shutdown,
}

impl Pool {
    pub(super) fn start(&self, backend: &Backend) -> Arc<StartedNode> {
        let node = Arc::new(Node::new(
            backend,
            Arc::clone(&self.own),
            Arc::clone(&self.newest),
            Arc::clone(&self.metrics),
            self.updates.clone(),
            Arc::clone(&self.downlink),
        ));
        let stop = self.stop.child();
        for kind in MessageKind::ALL {
            for &role in kind.lanes() {
                self.tracker.spawn(exchange::run_lane(Arc::clone(&node), kind, role, stop.clone()).boxed());
            }
        }
        self.tracker.spawn(exchange::run_probe(Arc::clone(&node), stop.clone()).boxed());
        Arc::new(StartedNode { node, stop })
    }
}

/// A node whose lanes and probe run until this is dropped.
#[derive(Debug)]
pub(super) struct StartedNode {
    node: Arc<Node>,
    stop: Shutdown,
}

impl Deref for StartedNode {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Drop for StartedNode {
    fn drop(&mut self) {
        self.stop.stop();
        let name = &self.node.backend().name;
        if self.node.newest.get().node_named(name).is_none() {
            self.node.metrics.forget_node(name);
        }
    }
}
