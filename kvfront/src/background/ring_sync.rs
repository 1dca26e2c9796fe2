//! Keeps this kvfront and the nodes at the same ring document (the versioned cluster configuration), even without client traffic.
//!
//! Nodes are polled independently, so that an unresponsive one delays no other.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use register::message::RingReply;
use register::reconfiguration::AdoptionError;
use service::Heartbeat;
use service::clock::backoff::Backoff;
use tokio::time::Instant;

use super::poll_backoff::{MAX_POLL_PAUSE, PollBackoff};
use super::worker::{Worker, WorkerState};
use crate::coordinator::{Coordinator, follow_successor};
use crate::ring::Backend;

/// The interval between polls of a node's document.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The poll interval until this kvfront serves: it may be waiting for a node at another URL.
const POLL_AT_START_EVERY: Duration = Duration::from_millis(250);
/// The longest backoff between attempts to notify a removed node. Such a node is often gone for good.
const LEFT_PAUSE_MAX: Duration = Duration::from_secs(30);

/// See the [module](self).
pub(crate) struct RingSync {
    coordinator: Arc<Coordinator>,
    beat: Heartbeat,
    poll_backoff: PollBackoff,
    began: Instant,
    /// By node: it has confirmed that it has this document, and that it is the node of this name.
    is_synced: Vec<bool>,
    /// The nodes that have left and may not know it.
    left: Vec<Backend>,
    left_due: Instant,
    left_backoff: Backoff,
}

impl RingSync {
    pub(crate) fn new(coordinator: Arc<Coordinator>, beat: Heartbeat) -> Self {
        let (ring, began) = (&coordinator.ring, Instant::now());
        let is_reused = |left: &Backend| ring.backends().iter().any(|member| member.url == left.url);
        let left = ring.document().left.iter().map(Backend::of);
        Self {
            poll_backoff: PollBackoff::new(coordinator.transport.all_clear()),
            is_synced: vec![false; ring.backends().len()],
            left: left.filter(|left| !is_reused(left)).collect(),
            left_due: began,
            left_backoff: Backoff::new(POLL_EVERY, LEFT_PAUSE_MAX),
            began,
            coordinator,
            beat,
        }
    }
}

impl Worker for RingSync {
    const NAME: &'static str = "ring";

    async fn work(&mut self) -> WorkerState {
        // Nodes that are down are reported by the quorum's check.
        self.beat.ok();
        let began = Instant::now();
        let mut left = Vec::new();
        if began >= self.left_due {
            left = std::mem::take(&mut self.left);
            self.left_due = began + self.left_backoff.next_delay();
        }
        let notify_removed = join_all(left.into_iter().map(|node| self.notify_removed(node)));
        let (is_synced, unnotified) = tokio::join!(self.visit_all(), notify_removed);
        self.is_synced = is_synced;
        self.left.extend(unnotified.into_iter().flatten());
        let every = if self.coordinator.is_ready() { POLL_EVERY } else { POLL_AT_START_EVERY };
        WorkerState::Idle(every.saturating_sub(began.elapsed()))
    }

    async fn idle(&mut self, pause: Duration) {
        let is_done = self.left.is_empty() && !self.is_synced.contains(&false);
        self.poll_backoff.wait(pause, if is_done { MAX_POLL_PAUSE } else { pause }).await;
    }
}

impl RingSync {
    /// Visits all nodes. Returns which of them have this document.
    async fn visit_all(&self) -> Vec<bool> {
        let reads_successor = AtomicBool::new(false);
        join_all((0..self.is_synced.len()).map(|node| self.visit(node, &reads_successor))).await
    }

    async fn visit(&self, node: usize, reads_successor: &AtomicBool) -> bool {
        let transport = &self.coordinator.transport;
        let reply = if self.is_synced[node] && !transport.needs_ring_push(node) {
            match transport.fetch_ring(node).await {
                Ok(reply) if !self.has_document(&reply) => transport.push_ring(node).await,
                reply => reply,
            }
        } else {
            transport.push_ring(node).await
        };
        match &reply {
            Ok(reply) if self.has_document(reply) => {
                // The proposer may have crashed before announcing the result.
                if reply.has_proposal && !reads_successor.swap(true, Ordering::Relaxed) {
                    follow_successor(&self.coordinator).await;
                }
            }
            _ => self.check_override(node).await,
        }
        reply.is_ok_and(|reply| self.has_document(&reply))
    }

    fn has_document(&self, reply: &RingReply) -> bool {
        reply.rejected.is_none() && reply.status.epoch == Some(self.coordinator.ring.epoch())
    }

    /// Drops the URL in `BACKENDS` if the node has not responded there under this document, but its known incarnation does at the
    /// document's URL. Any empty node there would accept the name, so the incarnation is checked before the document is sent.
    async fn check_override(&self, node: usize) {
        let (ring, transport) = (&self.coordinator.ring, &self.coordinator.transport);
        let (used, stored) = (&ring.backends()[node], Backend::of(ring.document().members()[node]));
        let has_responded = transport
            .ring_report(node)
            .is_some_and(|report| report.asked_at >= self.began && self.has_document(&report.reply));
        if used.url == stored.url || has_responded {
            return;
        }
        let reply = transport.probe(&stored, None).await;
        if !reply.is_ok_and(|reply| Some(reply.status.incarnation) == self.remembered(&stored.name)) {
            return;
        }
        let reply = transport.probe(&stored, ring.adoption_for(&stored.name)).await;
        if reply.is_ok_and(|reply| self.has_document(&reply)) {
            transport.newest().drop_override(used);
        }
    }

    /// The newest incarnation of this name that the document or one of its nodes remembers.
    fn remembered(&self, name: &str) -> Option<u64> {
        let reports = (0..self.is_synced.len()).filter_map(|node| self.coordinator.transport.ring_report(node));
        let reports: Vec<_> = reports.filter(|report| self.has_document(&report.reply)).collect();
        let of_nodes = reports.iter().flat_map(|report| &report.reply.status.peers);
        let peers = self.coordinator.ring.document().peers.iter().chain(of_nodes);
        let newest = peers.filter(|peer| *peer.name == *name).max_by_key(|peer| peer.generation);
        newest.map(|peer| peer.incarnation)
    }

    /// Notifies a removed node, so that it drops its records. Returns the node if that has to be retried.
    async fn notify_removed(&self, node: Backend) -> Option<Backend> {
        let adoption = self.coordinator.ring.adoption_for(&node.name);
        match self.coordinator.transport.probe(&node, adoption).await.map(|reply| reply.rejected) {
            // An unknown node at its address is the same node with a new disk.
            Ok(None | Some(AdoptionError::Stranger)) => None,
            Ok(Some(error)) => {
                tracing::info!(%node, %error, "another node has the address of one that has left the ring");
                None
            }
            Err(error) => {
                tracing::debug!(%node, %error, "cannot notify a node that has left the ring");
                Some(node)
            }
        }
    }
}
