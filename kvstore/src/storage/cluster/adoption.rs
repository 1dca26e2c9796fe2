//! Adoption of a ring document, the versioned list of the cluster's nodes. [`reconfiguration::adopt`] decides on durable state, and the
//! result is durable before the response.
//!
//! The writer does this between two batches. So every change is decided wholly under one document, and all changes under earlier documents
//! are visible before the new one is.

use std::sync::Arc;

use register::Key;
use register::reconfiguration::{self, Adopted, Adoption};
use register::scan::Partitions;

use super::membership::check_peers;
use super::placement::{Placement, RingState};
use super::sweep_state::Sweep;
use crate::storage::database::node_row;
use crate::storage::database::rows::{self, ListedRow};
use crate::storage::error::StoreError;
use crate::storage::write::job::{CommitError, not_written};
use crate::storage::write::writer::Writer;

impl Writer {
    /// Adopts the document if one is given and it is newer. Returns the resulting state.
    pub(crate) fn decide_ring(&mut self, adoption: Option<&Adoption>) -> Result<RingState, StoreError> {
        let before = self.node.status(&self.peers);
        let decision =
            adoption.map(|adoption| reconfiguration::adopt(&before, self.placement.place(), adoption, rand::random()));
        let mut rejected = None;
        match decision {
            None | Some(Ok(None)) => {}
            Some(Ok(Some(adopted))) => {
                check_peers(&adopted.status)?;
                self.monitored(|writer| writer.commit_adoption(adopted))?;
            }
            Some(Err(error)) => rejected = Some(error),
        }
        Ok(RingState {
            rejected,
            status: self.node.status(&self.peers),
            placement: Arc::clone(&self.placement),
            records: self.node.records,
            has_proposal: self.has_proposal(),
        })
    }

    fn has_proposal(&self) -> bool {
        let key = self.placement.successor_key();
        // A record that cannot be read may be a proposal. The coordinator then queries the other nodes.
        let read = self.shared.view.read(&key);
        read.map_or(true, |stored| stored.is_some_and(|stored| stored.record.state.is_some()))
    }

    /// Stores status and placement, and drops the ring's own records, in one transaction. Then publishes all of it to readers at once.
    fn commit_adoption(&mut self, Adopted { status, mut place }: Adopted) -> Result<(), CommitError> {
        // Afterwards table `keys` lists every record, and no replay of the commit log can bring back one that is dropped here or swept.
        self.flush_log()?;
        let own = rows::ring_keys(&self.connection).map_err(|error| not_written(error.into()))?;
        let mut node = self.node;
        node.apply_status(&status);
        // A node that has left may join again as a new one.
        node.is_salvaged &= place.is_member();
        node.clock = self.clock_upper_bound(&node).max(place.document.bar.time);
        node.heap_version += 1;
        node.subtract_dropped(&own);
        if node.records == 0 && self.placement.stale().is_none() && !self.heap.is_wasteful(0) {
            place.stale = Partitions::default();
        }
        let placement = Arc::new(Placement::of(place));
        self.begin().map_err(|error| not_written(error.into()))?;
        let ((), heap_changes) = self.transact(|writer| {
            for ListedRow { key, .. } in &own {
                rows::delete_key(&writer.connection, key)?;
                writer.heap.remove(key);
            }
            node_row::write_peers(&writer.connection, &status.peers)?;
            node.update_all(&writer.connection)?;
            Ok(placement.write(&writer.connection)?)
        })?;
        let is_new_incarnation = node.incarnation != self.node.incarnation;
        if placement.stale() != self.placement.stale() {
            // The sweep restarts, because it checked the keys so far against fewer stale partitions.
            self.sweep = Sweep::default();
        }
        (self.node, self.peers, self.placement) = (node, status.peers, Arc::clone(&placement));
        if is_new_incarnation {
            self.shared.clock.set_incarnation(node.incarnation);
        }
        self.merge_clocks();
        let dropped: Vec<Key> = own.into_iter().map(|row| row.key).collect();
        self.shared.view.publish_placement(node, placement, &heap_changes, &dropped);
        // After the view, so that a watcher that wakes finds the new document.
        if is_new_incarnation {
            self.shared.feed.reset(node.incarnation, node.commit);
        } else {
            self.shared.feed.wake();
        }
        self.shared.announce(&node, &self.placement);
        self.log_adoption();
        Ok(())
    }

    /// A floor may lie beyond the skew bound for a moment, and so may the document's minimum ballot (`bar`) from a node that resumed above
    /// one. Merging that would make coordinators reject this node's clock. It is left out then: both reject ballots by themselves, whatever
    /// the clock says.
    fn merge_clocks(&self) {
        let rules = self.placement.rules();
        for time in [rules.bar.time, rules.floor.time] {
            if let Err(error) = self.shared.clock.observe(time) {
                tracing::debug!(%error, "a ballot of the ring document is not merged into the clock");
            }
        }
    }

    fn log_adoption(&self) {
        let Some(place) = self.placement.place() else { return };
        tracing::info!(
            document = place.document.number,
            phase = ?place.document.stage(),
            name = &*place.name,
            member = place.is_member(),
            standing = ?self.node.standing,
            incarnation = self.node.incarnation,
            stale_partitions = self.placement.stale_partitions(),
            "a ring document was adopted"
        );
    }
}
