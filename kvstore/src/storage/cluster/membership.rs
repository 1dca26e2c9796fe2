//! Membership requests from coordinators, such as admitting or refilling this node. They are decided on durable state, and the result is
//! durable before the response.
//!
//! They take no commit number: peers store each other's commit numbers, so storing one must not produce a new one.

use register::Epoch;
use register::membership::{NodeRequest, NodeStatus};
use register::rollback::old_files::{Amendment, counts_in_quorums, decide};

use super::drops_state::Drops;
use crate::storage::database::node_row;
use crate::storage::error::StoreError;
use crate::storage::write::job::{CommitError, not_written};
use crate::storage::write::writer::Writer;

/// Maximum nodes remembered: far more than a cluster has.
pub(crate) const MAX_PEERS: usize = 256;

impl Writer {
    /// Decides one request. The flag is false if the request does not fit the node; then nothing was changed. `None` after a step
    /// of its [drops](super::drops): the request has to be repeated.
    pub(crate) fn decide_node(
        &mut self,
        request: &NodeRequest,
        amendment: Option<Amendment>,
        epoch: Epoch,
    ) -> Result<Option<(bool, NodeStatus)>, StoreError> {
        let before = self.node.status(&self.peers);
        self.placement.compare(before.epoch, epoch)?;
        // If all nodes were damaged, no peer remembers this one. It must not be admitted as new and report every key absent.
        if self.node.is_salvaged && matches!(request, NodeRequest::Admit { .. }) {
            return Ok(Some((false, before)));
        }
        let decision = decide(&before, request, amendment, rand::random(), epoch);
        let mut after = decision.status.unwrap_or_else(|| before.clone());
        if after.epoch.is_none() && counts_in_quorums(after.standing) {
            // The node was started with `adopt_ring`, so it joins the sender's ring.
            after.epoch = Some(epoch);
        }
        check_peers(&after)?;
        // The records go before the new status is stored. If the node voted first, it would serve records from before its refill, and keep
        // them for good after a crash.
        if !self.drop_step(decision.drop)? {
            return Ok(None);
        }
        if after != self.node.status(&self.peers) {
            self.monitored(|writer| writer.commit_node(&after))?;
        }
        if (before.standing, before.epoch, before.incarnation) != (after.standing, after.epoch, after.incarnation) {
            tracing::info!(
                standing = ?after.standing,
                generation = after.generation,
                epoch = ?after.epoch,
                incarnation = after.incarnation,
                "this node's membership state has changed"
            );
        }
        Ok(Some((decision.done, after)))
    }

    /// Changes the node's status to `after`, then publishes it to readers.
    fn commit_node(&mut self, after: &NodeStatus) -> Result<(), CommitError> {
        let mut node = self.node;
        node.apply_status(after);
        node.clock = self.clock_upper_bound(&node);
        self.begin().map_err(|error| not_written(error.into()))?;
        let ((), heap_changes) = self.transact(|writer| {
            if after.peers != writer.peers {
                node_row::write_peers(&writer.connection, &after.peers)?;
            }
            Ok(node.update_all(&writer.connection)?)
        })?;
        if node.incarnation != self.node.incarnation {
            self.drops = Drops { has_no_earlier_records: node.records == 0, ..Drops::default() };
            self.shared.clock.set_incarnation(node.incarnation);
            self.shared.feed.reset(node.incarnation, node.commit);
        }
        self.node = node;
        self.peers.clone_from(&after.peers);
        self.shared.metrics.set_standing(node.standing);
        self.shared.view.publish_node(node, &heap_changes);
        Ok(())
    }
}

/// Rejects a status that remembers too many nodes.
pub(crate) fn check_peers(status: &NodeStatus) -> Result<(), StoreError> {
    if status.peers.len() > MAX_PEERS {
        let reason = format!("peers: got {}; at most {MAX_PEERS} can be stored", status.peers.len());
        return Err(StoreError::Failed { reason });
    }
    Ok(())
}
