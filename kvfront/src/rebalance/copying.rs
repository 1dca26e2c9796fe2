//! The copying phase of a ring change: repeated passes copy the keys that differ, until few enough are left for the joint phase.
//!
//! Each kvfront also sends its writes to the future homes, so a second pass finds little.

use std::time::Duration;

use kv_api::NodeRole;
use register::Standing;
use service::clock::backoff;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::batches::{Batches, KeyCounts};
use super::context::Context;
use super::copy_keys::{Job, copy_keys};
use super::copy_plan::{CopyPlan, plan_copy};
use super::estimate::Density;
use super::listing::Row;
use super::merkle_diff::{Leaf, TreeComparison};
use super::nodes::{Absences, AvailableNodes, is_bypassed, partitions, role};
use crate::coordinator::Coordinator;
use crate::transport::Contact;

/// The joint phase begins when fewer keys than this differ.
const FEW_KEYS: u64 = 1_000;
/// The higher threshold that applies once unforwarded writes have kept [`STALLED_PASSES`] passes from making progress.
const FEW_KEYS_WHEN_STALLED: u64 = 5_000;
/// See [`FEW_KEYS_WHEN_STALLED`].
const STALLED_PASSES: u32 = 3;
/// After a joint phase has failed, node health must be stable for this long. It doubles with each further failure.
const MIN_STABLE_TIME: Duration = Duration::from_secs(2);
/// The longest such time.
const MAX_STABLE_TIME: Duration = Duration::from_secs(60);
/// The longest pause after a key has failed beside full nodes. It may have had another cause.
const NO_ROOM_PAUSE: Duration = Duration::from_secs(10);

/// Runs the phase until a newer ring document cancels it.
pub(super) async fn drive(context: &Context) {
    let (coordinator, shared_progress) = (&*context.coordinator, &context.shared_progress);
    let batches = Batches::new(context.throttle.clone(), context.beat.clone(), 1);
    let mut absences = Absences::new(coordinator.transport.len());
    let mut passes = Passes::default();
    let mut steady = (AvailableNodes::now(coordinator), Instant::now());
    loop {
        let present = AvailableNodes::now(coordinator);
        absences.record(&present);
        if present != steady.0 {
            (steady, passes) = ((present.clone(), Instant::now()), Passes::default());
        }
        if let Some(why) = why_blocked(context, &present, &absences) {
            context.wait(why).await;
            continue;
        }
        let mut trees = TreeComparison::new(coordinator, present.clone(), None);
        let leaves = trees
            .differing_leaves(&|list, reported| {
                plan_copy(list, reported, |node| is_bypassed(coordinator, node)) == CopyPlan::Nothing
            })
            .await;
        if trees.responding != present {
            let silent = trees.responding.describe_absent(coordinator);
            context.wait(format!("no hash tree from {silent}")).await;
            continue;
        }
        count(context, &leaves);
        if passes.are_enough(leaves.len() as u64) {
            let stable_time = required_stable_time(context.document().number - context.document().settled_at);
            if steady.1.elapsed() < stable_time {
                let seconds = stable_time.as_secs();
                let why =
                    format!("the joint phase has failed; retrying once node health has been stable for {seconds} s");
                context.wait(why).await;
            } else {
                shared_progress.wait_for(None);
                context.propose(context.document().join()).await;
            }
            continue;
        }
        shared_progress.wait_for(None);
        let is_complete = shared_progress.snapshot().after.is_none();
        let Some(counts) = pass(context, &leaves, &present, &batches).await else {
            continue;
        };
        tracing::info!(copied = counts.done, failed = counts.failed, "ring change: a pass over the keys has ended");
        match counts.error("copied") {
            Some(error) => {
                passes = Passes::default();
                context.wait(error.to_string()).await;
            }
            None if is_complete => passes.record(counts.done),
            None => {}
        }
    }
}

/// The reason why copying must wait, if any.
fn why_blocked(context: &Context, present: &AvailableNodes, absences: &Absences) -> Option<String> {
    let (coordinator, ring) = (&*context.coordinator, &context.coordinator.ring);
    if !present.has_quorums(ring) {
        return Some(format!("some keys have no quorum without {}", present.describe_absent(coordinator)));
    }
    let nodes = 0..coordinator.transport.len();
    let records = nodes.clone().filter_map(|node| Some(context.reply_of(node)?.records));
    let bypass_time = context.throttle.time_for(records.max().unwrap_or(0));
    let is_awaited = |node| absences.is_awaited(node, role(ring, node), bypass_time);
    if nodes.clone().any(is_awaited) {
        let awaited = coordinator.describe_nodes(is_awaited);
        return Some(match advice(coordinator) {
            Some(advice) => format!("{awaited}; {advice}"),
            None => awaited,
        });
    }
    if !present.has_future_quorums(ring) {
        return Some(format!("the next ring has no quorum without {}", present.describe_absent(coordinator)));
    }
    // A node rejects the keys of a partition that it has yet to sweep.
    context.sweeping(nodes.filter(|node| present.has(*node) && role(ring, *node) != NodeRole::Leaving))
}

/// Advice for the operator, if waiting for the unavailable nodes cannot help.
fn advice(coordinator: &Coordinator) -> Option<&'static str> {
    let (ring, transport) = (&coordinator.ring, &coordinator.transport);
    let mut joining = (0..transport.len()).filter(|node| role(ring, *node) == NodeRole::Joining);
    if joining.clone().any(|node| transport.view(node).contact == Contact::Excluded) {
        return Some("this new node cannot join, so abandon the change");
    }
    let is_down = |node| ring.is_in_settled(node) && !transport.view(node).responds();
    (joining.any(|node| transport.view(node).needs_refill()) && (0..transport.len()).any(is_down))
        .then_some("a refill needs all old nodes: start the one that is down, or abandon the change and begin it again")
}

/// Estimates the keys that are left. A pass that is resumed has its count already.
fn count(context: &Context, leaves: &[Leaf]) {
    let left = density(context).keys_of_leaves(leaves.len());
    let copied_before = copied_by_earlier_documents(context, left);
    context.shared_progress.update(|progress| {
        if progress.after.is_none() || leaves.is_empty() {
            progress.keys_left = Some(left);
        }
        progress.keys_copied.get_or_insert(copied_before);
    });
}

fn density(context: &Context) -> Density {
    let voting = |node| context.reply_of(node).filter(|reply| reply.status.standing == Standing::Voting);
    Density::of(&context.coordinator.ring, |node| Some(voting(node)?.records))
}

/// An estimate for when all kvfronts have restarted: a published count is dropped with its document.
pub(super) fn copied_by_earlier_documents(context: &Context, left: u64) -> u64 {
    if context.document().number == context.document().settled_at + 1 {
        return 0;
    }
    let moving = partitions(&context.coordinator.ring).filter(|(_, list)| !list.lists.future_homes().is_empty());
    density(context).keys_of_partitions(moving.count()).saturating_sub(left)
}

async fn pass(context: &Context, leaves: &[Leaf], present: &AvailableNodes, batches: &Batches) -> Option<KeyCounts> {
    let (coordinator, shared_progress) = (&*context.coordinator, &context.shared_progress);
    let advance = |visited: usize, copied: u64| {
        shared_progress.update(|progress| {
            // The estimate may be too low, and the pass has not ended.
            progress.keys_left = progress.keys_left.map(|left| left.saturating_sub(visited as u64).max(1));
            *progress.keys_copied.get_or_insert(0) += copied;
        });
    };
    let plan = |rows: Vec<Row>| {
        let listed = rows.len();
        let jobs: Vec<Job> = rows.into_iter().filter_map(|row| Job::of(coordinator, present, row)).collect();
        advance(listed - jobs.len(), 0);
        jobs
    };
    let no_room = &Notify::new();
    let work = |jobs: Vec<Job>| async move {
        let keys = jobs.len();
        let counts = copy_keys(coordinator, jobs).await;
        advance(keys, counts.done);
        shared_progress.wait_for(counts.error("copied").map(|error| error.to_string()));
        if counts.failed > 0 && lack_of_room(coordinator, present).is_some() {
            no_room.notify_one();
        }
        counts
    };
    tokio::select! {
        biased;
        () = no_room.notified() => {}
        counts = context.pass((leaves, present), batches, plan, work) => return counts,
    }
    batches.slow_down();
    wait_for_room(context, present).await;
    None
}

/// The cause, if a node is missing and its spares are full. Each key that fails for that reason makes the other nodes commit.
fn lack_of_room(coordinator: &Coordinator, present: &AvailableNodes) -> Option<String> {
    coordinator.transport.lack_of_room().filter(|_| !present.has_all())
}

async fn wait_for_room(context: &Context, present: &AvailableNodes) {
    let coordinator = &*context.coordinator;
    // The next pass counts the keys again.
    context.shared_progress.update(|progress| progress.after = None);
    let lasts = async {
        while AvailableNodes::now(coordinator) == *present
            && let Some(why) = lack_of_room(coordinator, present)
        {
            context.wait(why).await;
        }
    };
    timeout(NO_ROOM_PAUSE, lasts).await.ok();
}

/// The required time of stable node health before the joint phase. `index` is the copying document's index in its change (1, 3, 5 …).
fn required_stable_time(index: u64) -> Duration {
    match (index / 2).checked_sub(1) {
        None => Duration::ZERO,
        Some(doublings) => {
            backoff::delay(MIN_STABLE_TIME, MAX_STABLE_TIME, u32::try_from(doublings).unwrap_or(u32::MAX))
        }
    }
}

/// Statistics of consecutive complete passes without a failed key.
#[derive(Debug, Default)]
struct Passes {
    /// The keys that differed in the last one.
    found: Option<u64>,
    /// Those that found more than half as many as the one before.
    stalled: u32,
}

impl Passes {
    fn record(&mut self, found: u64) {
        self.stalled += u32::from(self.found.is_some_and(|before| found > before / 2));
        self.found = Some(found);
    }

    /// Whether few enough keys differ, given the number of differing leaves. That number alone is not enough: a leaf may hold many keys.
    fn are_enough(&self, leaves: u64) -> bool {
        let few = if self.stalled >= STALLED_PASSES { FEW_KEYS_WHEN_STALLED } else { FEW_KEYS };
        leaves == 0 || self.found.is_some_and(|found| found.max(leaves) < few)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copying_ends_when_few_keys_differ_or_progress_stalls() {
        let mut passes = Passes::default();
        assert!(passes.are_enough(0) && !passes.are_enough(1));
        passes.record(700_000);
        assert!(!passes.are_enough(5));
        for _ in 0..STALLED_PASSES {
            passes.record(2_000);
            assert!(!passes.are_enough(2_000));
        }
        passes.record(2_000);
        assert!(passes.are_enough(2_000) && !passes.are_enough(20_000));
        let mut passes = Passes::default();
        passes.record(999);
        assert!(passes.are_enough(999) && !passes.are_enough(1_000));
    }

    #[test]
    fn each_failed_joint_phase_doubles_the_wait_for_the_next() {
        let seconds = [1, 3, 5, 7, 1_001].map(|index| required_stable_time(index).as_secs());
        assert_eq!(seconds, [0, 2, 4, 8, 60]);
    }
}
