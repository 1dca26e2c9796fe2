//! The joint phase of a ring change: verifies that every key is on a quorum of both rings, or falls back to copying.
//!
//! Clients need a quorum of both rings meanwhile, so nothing here is throttled, and nothing waits for an unresponsive node.

use std::time::Duration;

use futures_util::future::join_all;
use register::membership::NodeRequest;
use register::reconfiguration::Verification;
use register::{Key, Standing};
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::copying::copied_by_earlier_documents;
use super::listing::Listing;
use super::merkle_diff::{Leaf, TreeComparison};
use super::nodes::{AvailableNodes, CHECK_EVERY, partitions};
use crate::background::maintenance::{MaintenanceError, into_result};
use crate::coordinator::Coordinator;
use crate::model::command::KeyCommand;
use crate::transport::SUSPECT_AFTER;

/// A list of the next ring may be without a quorum for this long. Its nodes were silent for [`SUSPECT_AFTER`] before.
const MAX_WITHOUT_QUORUM: Duration = Duration::from_millis(750);
/// The phase may last this long.
const MAX_JOINT: Duration = Duration::from_secs(30);
/// Maximum keys that one comparison transfers. More indicate a failed node, which the throttled copying phase handles.
const MAX_TRANSFERRED_KEYS: usize = 10_000;
/// Keys in progress at a time.
const PARALLEL_KEYS: usize = 64;
/// In the first moments a node may not have the document yet, and then all its keys seem to differ.
const WARM_UP: Duration = Duration::from_secs(1);
/// Up to this many leaves are compared without waiting for such a node.
const FEW_LEAVES: usize = 256;

/// The reason why a comparison failed.
enum ComparisonFailure {
    /// The next comparison may pass.
    Transient(String),
    /// Too many keys would have to be transferred.
    TooManyKeys,
}

/// Runs the phase until a newer ring document cancels it.
pub(super) async fn drive(context: &Context) {
    let copied = copied_by_earlier_documents(context, 0);
    context.shared_progress.update(|progress| {
        progress.keys_copied.get_or_insert(copied);
        progress.keys_left = Some(0);
    });
    loop {
        match compare(context).await {
            Ok(comparison) => context.propose(context.document().complete(&comparison)).await,
            Err(ComparisonFailure::TooManyKeys) => return_to_copying(context, "too many keys differ").await,
            Err(ComparisonFailure::Transient(why)) => {
                context.shared_progress.wait_for(Some(why));
                sleep(CHECK_EVERY).await;
            }
        }
    }
}

/// Falls back to copying when the next ring is unhealthy. Every kvfront runs this, because client requests fail until one of them acts.
pub(super) async fn guard(context: &Context) {
    let coordinator = &*context.coordinator;
    let mut had_quorums = Instant::now();
    loop {
        let present = AvailableNodes::now(coordinator);
        if present.has_future_quorums(&coordinator.ring) {
            had_quorums = Instant::now();
        }
        if had_quorums.elapsed() >= MAX_WITHOUT_QUORUM {
            let absent = present.describe_absent(coordinator);
            return_to_copying(context, &format!("the next ring has no quorum without {absent}")).await;
        } else if context.since.elapsed() >= MAX_JOINT {
            let waiting_for = context.shared_progress.snapshot().waiting_for.unwrap_or_default();
            return_to_copying(context, &format!("the joint phase has lasted too long; {waiting_for}")).await;
        }
        sleep(CHECK_EVERY).await;
    }
}

async fn return_to_copying(context: &Context, why: &str) {
    tracing::warn!(number = context.document().number, why, "ring change: going back to copying");
    context.propose(context.document().copy_again()).await;
}

/// Verifies every preference list that changes.
async fn compare(context: &Context) -> Result<Verification, ComparisonFailure> {
    let coordinator = &*context.coordinator;
    let mut trees = TreeComparison::new(coordinator, AvailableNodes::now(coordinator), Some(SUSPECT_AFTER));
    let status = |node| async move {
        let response = coordinator.transport.call_node(node, NodeRequest::Status).await.ok();
        response.filter(|response| response.status.standing == Standing::Voting)
    };
    let mut comparison = Verification::default();
    for (node, response) in trees.query_all(status).await.into_iter().enumerate() {
        if let Some(response) = response {
            comparison.observe(node, response.clock, &response.status);
        }
    }
    // The hashes are a second round on purpose. It shows that a majority had the joint document before any of them lost its disk, so the
    // old ring can prepare nothing that a refilling node would accept.
    check_cover(coordinator, &comparison, &trees.responding)?;
    let leaves = trees
        .differing_leaves(&|list, reported| {
            !list.lists.is_changing() || comparison.quorums_agree(&list.lists, &list.nodes, reported)
        })
        .await;
    let responding = trees.responding;
    // This also passes the keys of those leaves that no node lists.
    check_cover(coordinator, &comparison, &responding)?;
    if leaves.len() > FEW_LEAVES && !responding.has_all() && context.since.elapsed() < WARM_UP {
        return Err(ComparisonFailure::Transient(responding.describe_absent(coordinator)));
    }
    if leaves.len() > MAX_TRANSFERRED_KEYS {
        return Err(ComparisonFailure::TooManyKeys);
    }
    tokio::select! {
        carried = transfer_differing(coordinator, &comparison, &leaves, &responding) => carried?,
        () = until_any_suspected(coordinator, &responding) => return Err(ComparisonFailure::Transient("a node has stopped answering".to_owned())),
    }
    Ok(comparison)
}

/// Checks that the responding nodes include a majority of the old and of the new list, for each partition that moves.
fn check_cover(
    coordinator: &Coordinator,
    comparison: &Verification,
    responding: &AvailableNodes,
) -> Result<(), ComparisonFailure> {
    let is_covered = partitions(&coordinator.ring).all(|(_, list)| {
        let (lists, nodes) = (&list.lists, &list.nodes);
        !lists.is_changing() || comparison.covers(lists, nodes) && lists.is_quorum(responding.ranks(list))
    });
    if is_covered {
        return Ok(());
    }
    let absent = responding.describe_absent(coordinator);
    Err(ComparisonFailure::Transient(format!("some keys have no quorum of both rings without {absent}")))
}

async fn until_any_suspected(coordinator: &Coordinator, responding: &AvailableNodes) {
    while !(0..coordinator.transport.len())
        .any(|node| responding.has(node) && !coordinator.transport.view(node).responds())
    {
        sleep(CHECK_EVERY).await;
    }
}

/// Transfers each key of these leaves on which the two quorums disagree.
async fn transfer_differing(
    coordinator: &Coordinator,
    comparison: &Verification,
    leaves: &[Leaf],
    responding: &AvailableNodes,
) -> Result<(), ComparisonFailure> {
    let (mut listing, mut carried) = (Listing::new(coordinator, leaves, responding, None), 0);
    loop {
        let mut rows = listing.next().await.map_err(|error| {
            let name = &coordinator.ring.backends()[error.node].name;
            ComparisonFailure::Transient(format!("cannot list the keys of {name}: {}", error.reason))
        })?;
        if rows.is_empty() {
            tracing::info!(leaves = leaves.len(), carried, "ring change: all keys are stored on quorums of both rings");
            return Ok(());
        }
        rows.retain(|(key, listed)| {
            let list = coordinator.ring.preference(key);
            !comparison.quorums_agree(&list.lists, &list.nodes, |node| responding.has(node).then_some(listed[node]))
        });
        carried += rows.len();
        if carried > MAX_TRANSFERRED_KEYS {
            return Err(ComparisonFailure::TooManyKeys);
        }
        let keys: Vec<Key> = rows.into_iter().map(|(key, _)| key).collect();
        for keys in keys.chunks(PARALLEL_KEYS) {
            let failed = |why| {
                ComparisonFailure::Transient(format!("a key could not be written to quorums of both rings: {why}"))
            };
            transfer(coordinator, keys).await.map_err(failed)?;
        }
    }
}

async fn transfer(coordinator: &Coordinator, keys: &[Key]) -> Result<(), MaintenanceError> {
    let gets = keys.iter().cloned().map(KeyCommand::get).collect();
    let outcomes = coordinator.run_all(gets, keys.len()).await;
    let left = keys.iter().zip(outcomes).filter(|(_, get)| !Verification::is_carried_by(get));
    let settles: Vec<_> = left.map(|(key, _)| coordinator.settle(key)).collect();
    join_all(settles).await.into_iter().try_for_each(|outcome| into_result(outcome).map(drop))
}
