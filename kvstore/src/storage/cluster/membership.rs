//! Membership requests from coordinators, such as admitting or refilling this node. They are decided on durable state, and the result is
//! durable before the response.
//!
//! They take no commit number: peers store each other's commit numbers, so storing one must not produce a new one.

use register::membership::{DropRecords, NodeRequest, NodeStatus};
use register::repair::merkle::MerkleTree;
use register::rollback::internal::{Amendment, decide};
use register::{Ballot, Epoch, Key, Standing};

use crate::storage::database::checksums::{KeySum, sum_keys};
use crate::storage::database::node_row;
use crate::storage::database::rows::{self, Stored};
use crate::storage::error::StoreError;
use crate::storage::heap::HeapError;
use crate::storage::write::job::{CommitError, not_written};
use crate::storage::write::writer::Writer;

/// Maximum nodes remembered: far more than a cluster has.
pub const MAX_PEERS: usize = 256;

/// Records examined per query of table `keys`. Some of them are then deleted from the table.
const DROPPED_AT_ONCE: i64 = 1_024;

/// The records that a transaction dropped.
#[derive(Debug, Default)]
struct Dropped {
    records: u64,
    hints: u64,
    key_sum: KeySum,
    /// The Merkle tree without these records.
    tree: Option<MerkleTree>,
}

impl Writer {
    /// Decides one request. The flag is false if the request does not fit the node; then nothing was changed.
    pub(crate) fn decide_node(
        &mut self,
        request: &NodeRequest,
        amendment: Option<Amendment>,
        epoch: Epoch,
    ) -> Result<(bool, NodeStatus), StoreError> {
        let before = self.node.status(&self.peers);
        self.placement.compare(before.epoch, epoch)?;
        // If all nodes were damaged, no peer remembers this one. It must not be admitted as new and report every key absent.
        if self.node.is_salvaged && matches!(request, NodeRequest::Admit { .. }) {
            return Ok((false, before));
        }
        let decision = decide(&before, request, amendment, rand::random(), epoch);
        let mut after = decision.status.unwrap_or_else(|| before.clone());
        if after.epoch.is_none() && counts_in_quorums(after.standing) {
            // The node was started with `adopt_ring`, so it joins the sender's ring.
            after.epoch = Some(epoch);
        }
        check_peers(&after)?;
        if after == before && decision.drop == DropRecords::None {
            return Ok((decision.done, before));
        }
        self.monitored(|writer| writer.commit_node(&after, decision.drop))?;
        if (before.standing, before.epoch, before.incarnation) != (after.standing, after.epoch, after.incarnation) {
            tracing::info!(
                standing = ?after.standing,
                generation = after.generation,
                epoch = ?after.epoch,
                incarnation = after.incarnation,
                "this node's place in the cluster has changed"
            );
        }
        Ok((decision.done, after))
    }

    /// Changes the node's status to `after` and drops records in one transaction, then publishes the result to readers.
    fn commit_node(&mut self, after: &NodeStatus, drop: DropRecords) -> Result<(), CommitError> {
        if drop != DropRecords::None {
            // All records have to be in the heap, so that one pass over table `keys` finds them.
            self.flush_log()?;
        }
        let mut node = self.node;
        node.apply_status(after);
        node.clock = self.clock_upper_bound(&node);
        node.heap_version += u64::from(drop != DropRecords::None);
        self.begin().map_err(|error| not_written(error.into()))?;
        let (dropped, heap_changes) = self.transact(|writer| {
            let dropped = writer.drop_records(drop)?;
            node.records = writer.node.records.saturating_sub(dropped.records);
            node.hints = writer.node.hints.saturating_sub(dropped.hints);
            node.key_sum = writer.node.key_sum.minus(dropped.key_sum);
            if after.peers != writer.peers {
                node_row::write_peers(&writer.connection, &after.peers)?;
            }
            node.update_all(&writer.connection)?;
            Ok(dropped)
        })?;
        let is_new_incarnation = node.incarnation != self.node.incarnation;
        self.node = node;
        self.peers.clone_from(&after.peers);
        if dropped.records > 0 {
            tracing::info!(
                records = dropped.records,
                hints = dropped.hints,
                ?drop,
                "records were dropped"
            );
        }
        if let Some(tree) = dropped.tree {
            self.shared.tree.replace(tree);
        }
        if is_new_incarnation {
            self.shared.clock.set_incarnation(node.incarnation);
            self.shared.feed.reset(node.incarnation, node.commit);
        }
        self.shared.metrics.set_records(node.records, node.hints);
        self.shared.metrics.set_standing(node.standing);
        self.shared.view.publish_node(node, &heap_changes, drop);
        self.shared.metrics.set_cache(self.shared.view.cache_size());
        Ok(())
    }

    /// Drops records from the heap and the database. It works in small steps, because it may drop most of the records.
    fn drop_records(&mut self, drop: DropRecords) -> Result<Dropped, HeapError> {
        let mut dropped = Dropped::default();
        let sql = match drop {
            DropRecords::None => return Ok(dropped),
            // These records have no value. Few records have none, and an index lists them.
            DropRecords::Promises { .. } => {
                "SELECT key, ended_commit FROM keys WHERE ended_commit > ?1 AND ?2 IS NOT NULL ORDER BY ended_commit LIMIT ?3"
            }
            DropRecords::Accepted { .. } => {
                "SELECT key, 0 FROM keys WHERE ?1 IS NOT NULL AND key > ?2 ORDER BY key LIMIT ?3"
            }
        };
        // A refill relies on the lists of this node, and would take a key that they omit for absent.
        sum_keys(&self.connection, |_| {})?.verify(self.node.key_sum)?;
        let mut tree = self.shared.tree.copy();
        let mut unreadable = Vec::new();
        let (mut after_commit, mut after_key) = (0_i64, String::new());
        loop {
            let mut statement = self.connection.prepare_cached(sql)?;
            let found = statement.query_map((after_commit, &after_key, DROPPED_AT_ONCE), |row| {
                Ok((rows::key_of(row.get_ref(0)?.as_str()?)?, row.get(1)?))
            })?;
            let found: Vec<(Key, i64)> = found.collect::<Result<_, _>>()?;
            let Some((last, commit)) = found.last() else { break };
            (after_commit, after_key) = (*commit, last.as_text().to_owned());
            // Stale records are left to the sweep.
            for (key, _) in found.iter().filter(|(key, _)| !self.placement.is_stale(key.as_text())) {
                let stored = match self.shared.view.read(key) {
                    Ok(Some(stored)) => stored,
                    Ok(None) => {
                        let key = key.as_text().to_owned();
                        return Err(HeapError::Missing { key });
                    }
                    Err(_) => {
                        unreadable.push(key.clone());
                        continue;
                    }
                };
                let record = &stored.record;
                if drop.drops(record.accepted, record.promised) {
                    tree.change(key, record.accepted, Ballot::ZERO);
                    dropped.records += 1;
                    dropped.key_sum.change(key.as_text(), false, true);
                    if self.shared.view.is_damaged(key) {
                        self.shared.tree.outdate(key);
                    }
                    dropped.hints += u64::from(record.hint_for.is_some());
                    rows::delete_key(&self.connection, key)?;
                    self.heap.remove(key);
                }
            }
        }
        self.replace_by_placeholders(unreadable)?;
        dropped.tree = Some(tree);
        Ok(dropped)
    }

    /// These records may be among those to drop, so they must not count if they become readable again. The node goes on abstaining.
    fn replace_by_placeholders(&mut self, mut keys: Vec<Key>) -> Result<(), HeapError> {
        let on_disk = |key: &Key| self.shared.view.location(key.as_text())?.read_again(key).ok();
        keys.retain(|key| !on_disk(key).is_some_and(|stored| stored.is_placeholder()));
        if keys.is_empty() {
            return Ok(());
        }
        let placeholder = Stored::placeholder(self.node.commit);
        for key in &keys {
            self.shared.tree.outdate(key);
            rows::put_key(&self.connection, key, &placeholder)?;
            self.heap.put(key, &placeholder)?;
        }
        self.heap.checkpoint(&self.connection)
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

/// Whether coordinators count the responses of a node with this standing.
pub(crate) fn counts_in_quorums(standing: Standing) -> bool {
    match standing {
        Standing::Voting | Standing::Filling { .. } => true,
        Standing::Blank | Standing::Returned => false,
    }
}
