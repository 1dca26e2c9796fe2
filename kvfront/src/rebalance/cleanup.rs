//! Cleanup after a completed or abandoned ring change: leaves each key on its primary replicas (homes) and nowhere else.
//!
//! A node deletes its lost partitions by itself. kvfront handles the remaining cases:
//! - A home that has become a fallback node (spare) has records not marked as hints. They are handed off, as each may be one of two copies.
//! - A spare that has become a home has records that are still marked as hints. Settling a key (committing its state again) clears the
//!   mark.
//! - A home that was down lacks keys. Settling writes them to all homes.
//!
//! A key stays on its spare if a home lacks it and has a full disk. Anti-entropy hands it over once there is space.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::message::{Held, List};
use register::{Ballot, Key, Reply, Request};
use tokio::time::timeout;

use super::batches::{Batches, FailedKeys, KeyCounts};
use super::context::Context;
use super::listing::{Row, unreadable};
use super::merkle_diff::{Reported, TreeComparison};
use super::nodes::AvailableNodes;
use crate::background::hinted_handoff::hand_off_record;
use crate::background::maintenance::{self, MaintenanceError, into_result};
use crate::coordinator::Coordinator;
use crate::ring::Preference;
use crate::transport::NodeError;

/// Keys per token of the throttle. Dropping a record moves no value, and so costs less than a copy.
const KEYS_PER_TOKEN: u32 = 2;
/// After this many complete passes without a failure, remaining differences come from client writes and are left to hinted handoff.
const CLEAN_PASSES: u32 = 2;
/// The pause after an incomplete pass. It ends early if a node's availability changes.
const RECHECK_AFTER: Duration = Duration::from_secs(2);
/// Hints listed at a time.
const PAGE_RECORDS: u32 = 256;
/// Handoff attempts per record. The first may only settle the key.
const HAND_OVER_TRIES: usize = 2;

/// The failure of [`clear_hint_marks`].
#[derive(Debug, thiserror::Error)]
enum HintMarksError {
    #[error("cannot list the hints of {node}: {cause}")]
    List { node: Arc<str>, cause: NodeError },
    #[error(transparent)]
    Settle(FailedKeys),
}

/// Runs the cleanup to completion.
pub(super) async fn drive(context: &Context) {
    let (coordinator, shared_progress) = (&*context.coordinator, &context.shared_progress);
    let batches = Batches::new(Arc::clone(&context.throttle), context.beat.clone(), KEYS_PER_TOKEN);
    let mut clean_passes = 0;
    while clean_passes < CLEAN_PASSES {
        let mut trees = TreeComparison::new(coordinator, AvailableNodes::now(coordinator), None);
        let leaves = trees.differing_leaves(&|list, reported| is_clean(list, reported)).await;
        let present = trees.responding;
        let absent = (!present.has_all()).then(|| present.describe_absent(coordinator));
        if leaves.is_empty() && absent.is_none() {
            break;
        }
        shared_progress.wait_for(absent.clone());
        let is_complete = shared_progress.snapshot().after.is_none();
        let plan = |mut rows: Vec<Row>| {
            rows.retain(|(key, listed)| {
                // A damaged key is left to its restoration, and then to anti-entropy.
                let reported = |node| (present.has(node) && listed[node] != unreadable(node)).then_some(listed[node]);
                let list = coordinator.ring.preference(key);
                !is_clean(list, &reported) && !waits_for_space(coordinator, list, listed)
            });
            rows
        };
        let counts = context.pass((&leaves, &present), &batches, plan, |rows| clean_up_keys(coordinator, rows)).await;
        match absent.or_else(|| Some(counts.as_ref()?.error("tidied")?.to_string())) {
            Some(why) => {
                context.wait(why).await;
                // A node may be down for days.
                let _ = timeout(RECHECK_AFTER, present.changed(coordinator)).await;
            }
            None => clean_passes += u32::from(is_complete && counts.is_some()),
        }
    }
    for node in 0..coordinator.transport.len() {
        while let Err(error) = clear_hint_marks(coordinator, node, &batches).await {
            context.wait(error.to_string()).await;
        }
    }
    while let Some(why) = context.sweeping(0..coordinator.transport.len()) {
        context.wait(why).await;
    }
}

/// Whether the homes agree and the spares are empty (`T::default()`). Also true while a node of the list is unavailable, as nothing can be
/// done then.
fn is_clean<T: PartialEq + Default>(list: &Preference, reported: Reported<'_, T>) -> bool {
    let Some(by_rank) = list.nodes.iter().map(|node| reported(*node)).collect::<Option<Vec<T>>>() else {
        return true;
    };
    let (homes, spares) = by_rank.split_at(list.lists.homes());
    homes.iter().all(|home| *home == homes[0]) && spares.iter().all(|spare| *spare == T::default())
}

/// Whether a home with a full disk lacks the newest of the `listed` states.
fn waits_for_space(coordinator: &Coordinator, list: &Preference, listed: &[Ballot]) -> bool {
    let is_behind = |home: usize| list.nodes.iter().any(|node| listed[*node] > listed[home]);
    let mut homes = list.nodes[..list.lists.homes()].iter();
    homes.any(|home| coordinator.transport.view(*home).is_full() && is_behind(*home))
}

async fn clean_up_keys(coordinator: &Coordinator, rows: Vec<Row>) -> KeyCounts {
    let mut counts = KeyCounts::default();
    let results = join_all(rows.iter().map(|row| clean_up_key(coordinator, row))).await;
    for ((key, _), result) in rows.iter().zip(results) {
        counts.largest_bytes = counts.largest_bytes.max(*result.as_ref().unwrap_or(&0));
        counts.count(key, result.map(drop));
    }
    counts
}

/// Returns the size of the key's state.
async fn clean_up_key(coordinator: &Coordinator, (key, listed): &Row) -> Result<usize, MaintenanceError> {
    let list = coordinator.ring.preference(key);
    let (homes, mut bytes) = (&list.nodes[..list.lists.homes()], 0);
    for rank in (homes.len()..list.nodes.len()).filter(|rank| !listed[list.nodes[*rank]].is_zero()) {
        bytes = bytes.max(empty_spare(coordinator, key, list, rank).await?);
    }
    if homes.iter().any(|home| listed[*home] != listed[homes[0]]) {
        // The pages were read at different times, and a handoff may have filled the homes since.
        let held = join_all(homes.iter().map(|home| read(coordinator, *home, key))).await;
        let held = held.into_iter().collect::<Result<Vec<Held>, _>>()?;
        let sizes = held.iter().filter_map(|held| Some(held.state.as_ref()?.size_bytes()));
        bytes = sizes.fold(bytes, usize::max);
        if held.iter().any(|home| home.accepted != held[0].accepted) {
            into_result(coordinator.settle(key).await)?;
        }
    }
    Ok(bytes)
}

/// Hands off the record of the spare at this rank, and returns its size.
async fn empty_spare(
    coordinator: &Coordinator,
    key: &Key,
    list: &Preference,
    rank: usize,
) -> Result<usize, MaintenanceError> {
    let held = read(coordinator, list.nodes[rank], key).await?;
    let Some(state) = held.state else { return Ok(0) };
    for _ in 0..HAND_OVER_TRIES {
        if hand_off_record(coordinator, key, list, rank, held.accepted, state.clone()).await.is_ok() {
            return Ok(state.size_bytes());
        }
    }
    Err(MaintenanceError::HandoffFailed { spare: Arc::clone(&list.names[rank]) })
}

async fn read(coordinator: &Coordinator, node: usize, key: &Key) -> Result<Held, MaintenanceError> {
    let mut replies = maintenance::request_many(coordinator, vec![(node, key.clone(), Request::Read)]).await;
    match replies.remove(0) {
        Ok(Reply::Holds(held)) => Ok(held),
        other => Err(MaintenanceError::of_reply(coordinator, node, other)),
    }
}

/// Settles the keys of which this node holds a hint although it is their home.
async fn clear_hint_marks(coordinator: &Coordinator, node: usize, batches: &Batches) -> Result<(), HintMarksError> {
    let name = &coordinator.ring.backends()[node].name;
    let mut after_commit = 0;
    loop {
        let page = coordinator.transport.page(node, List::Hints { after_commit }, PAGE_RECORDS).await;
        let page = page.map_err(|error| HintMarksError::List { node: Arc::clone(name), cause: error.into() })?;
        after_commit = page.records.last().map_or(after_commit, |record| record.commit);
        let mut keys: Vec<Key> = page.records.into_iter().map(|record| record.key).collect();
        keys.retain(|key| {
            let list = coordinator.ring.preference(key);
            list.rank_of(node).is_some_and(|rank| rank < list.lists.homes())
        });
        let counts = batches.run(keys, |keys| settle_keys(coordinator, keys), || false).await;
        if let Some(failed) = counts.and_then(|counts| counts.error("settled")) {
            return Err(HintMarksError::Settle(failed));
        }
        if page.end {
            return Ok(());
        }
    }
}

async fn settle_keys(coordinator: &Coordinator, keys: Vec<Key>) -> KeyCounts {
    let mut counts = KeyCounts::default();
    let outcomes = join_all(keys.iter().map(|key| coordinator.settle(key))).await;
    for (key, outcome) in keys.iter().zip(outcomes) {
        counts.count(key, into_result(outcome).map(drop));
    }
    counts
}
