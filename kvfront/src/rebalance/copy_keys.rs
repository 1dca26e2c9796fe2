//! Copies a batch of keys to their home nodes in the next ring.

use std::sync::Arc;

use futures_util::future::join_all;
use register::paxos::proposer::Outcome;
use register::reconfiguration::CopyKey;
use register::repair::maintenance::Ended;
use register::{Ballot, Key, Reply, Request};

use super::batches::KeyCounts;
use super::copy_plan::{CopyPlan, plan_copy};
use super::listing::{Row, unreadable};
use super::nodes::{AvailableNodes, is_bypassed};
use crate::background::maintenance::{self, MaintenanceError};
use crate::coordinator::Coordinator;
use crate::model::command::KeyCommand;

/// The method for copying one key.
#[derive(Debug)]
pub(super) enum Job {
    /// A quorum has listed the same ballot, so that state is chosen.
    Bulk(Bulk),
    /// No quorum agrees, and a node of the list is unavailable. A get writes the key back to the old spare and forwards it to the future
    /// homes.
    Get(Key),
    /// The listings differ, perhaps only because they were read at different times, so the key is read again.
    Reread(Key),
    /// A node holds something newer than the chosen state, or a damaged record. No copy replaces those, so the key is committed again.
    Settle(Key),
}

/// A chosen state that is read from one node and given to others.
#[derive(Debug)]
pub(super) struct Bulk {
    key: Key,
    ballot: Ballot,
    from: usize,
    to: Vec<usize>,
}

impl Job {
    /// The job for a listed key, if it needs one.
    pub(super) fn of(coordinator: &Coordinator, present: &AvailableNodes, (key, listed): Row) -> Option<Self> {
        let preference = coordinator.ring.preference(&key);
        let nodes = &preference.nodes;
        if nodes.iter().any(|node| listed[*node] == unreadable(*node)) {
            return Some(Self::Settle(key));
        }
        let is_complete = nodes.iter().all(|node| present.has(*node));
        let reported = |node| present.has(node).then_some(listed[node]);
        let (from, to) = match plan_copy(preference, &reported, |node| is_bypassed(coordinator, node)) {
            CopyPlan::Nothing => return None,
            CopyPlan::NoQuorum if is_complete => return Some(Self::Reread(key)),
            CopyPlan::NoQuorum => return Some(Self::Get(key)),
            CopyPlan::Copy { holders, lacking } => (nodes[holders[0]], lacking.into_iter().map(|rank| nodes[rank])),
        };
        let (ballot, to): (Ballot, Vec<usize>) = (listed[from], to.collect());
        Some(match to.iter().any(|node| listed[*node] > ballot) {
            false => Self::Bulk(Bulk { key, ballot, from, to }),
            true if is_complete => Self::Reread(key),
            true => Self::Settle(key),
        })
    }
}

/// Runs these jobs concurrently.
pub(super) async fn copy_keys(coordinator: &Coordinator, jobs: Vec<Job>) -> KeyCounts {
    let (mut bulk, mut gets, mut singles) = (Vec::new(), Vec::new(), Vec::new());
    for job in jobs {
        match job {
            Job::Bulk(job) => bulk.push(job),
            Job::Get(key) => gets.push(key),
            Job::Reread(key) => singles.push(copy_one(coordinator, key, true)),
            Job::Settle(key) => singles.push(copy_one(coordinator, key, false)),
        }
    }
    let (mut counts, got, singles) =
        tokio::join!(copy_bulk(coordinator, bulk), get_all(coordinator, gets), join_all(singles));
    counts.add(got);
    for (key, result) in singles {
        counts.count(&key, result);
    }
    counts
}

async fn copy_bulk(coordinator: &Coordinator, jobs: Vec<Bulk>) -> KeyCounts {
    let reads = jobs.iter().map(|job| (job.from, job.key.clone(), Request::Read));
    let replies = maintenance::request_many(coordinator, reads.collect()).await;
    let (mut counts, mut copies, mut sent) = (KeyCounts::default(), Vec::new(), Vec::new());
    for (job, reply) in jobs.into_iter().zip(replies) {
        match reply {
            // A key that was written since it was listed has been forwarded by its writer.
            Ok(Reply::Holds(held)) => {
                if let Some(state) = held.state.filter(|_| held.accepted == job.ballot) {
                    counts.largest_bytes = counts.largest_bytes.max(state.size_bytes());
                    let ballot = job.ballot;
                    let copy = Request::Copy { ballot, state };
                    copies.extend(job.to.iter().map(|node| (*node, job.key.clone(), copy.clone())));
                    sent.push(job);
                }
            }
            other => counts.count(&job.key, Err(MaintenanceError::of_reply(coordinator, job.from, other))),
        }
    }
    let mut replies = maintenance::request_many(coordinator, copies).await.into_iter();
    for job in sent {
        let mut result = Ok(());
        for (node, reply) in job.to.iter().zip(replies.by_ref()) {
            if reply != Ok(Reply::Installed) {
                result = Err(MaintenanceError::of_reply(coordinator, *node, reply));
            }
        }
        counts.count(&job.key, result);
    }
    counts
}

async fn get_all(coordinator: &Coordinator, keys: Vec<Key>) -> KeyCounts {
    let mut counts = KeyCounts::default();
    let gets = keys.iter().cloned().map(KeyCommand::get).collect();
    for (key, outcome) in keys.iter().zip(coordinator.run_all(gets, keys.len()).await) {
        if let Outcome::Answered { answer: register::command::Answer::Value { value, .. }, .. } = &outcome {
            counts.largest_bytes = counts.largest_bytes.max(value.len());
        }
        counts.count(key, maintenance::into_result(outcome).map(drop));
    }
    counts
}

/// Settling forwards the key to its future homes, and the next Merkle comparison shows whether it arrived.
async fn copy_one(coordinator: &Coordinator, key: Key, rereads_first: bool) -> (Key, Result<(), MaintenanceError>) {
    let preference = Arc::clone(coordinator.ring.preference(&key));
    let ended = if rereads_first {
        maintenance::run(coordinator, &key, &preference, CopyKey::new(preference.lists.clone())).await
    } else {
        Ended::Settle
    };
    let result = match ended {
        Ended::Done(true) => Ok(()),
        Ended::Done(false) => Err(MaintenanceError::MissingReplies { nodes: preference.names.clone() }),
        Ended::Settle => maintenance::into_result(coordinator.settle(&key).await).map(drop),
    };
    (key, result)
}
