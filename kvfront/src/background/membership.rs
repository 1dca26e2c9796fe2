//! Membership: decides which nodes vote, at the cluster's first start, after a restart and after the loss of a disk.
//!
//! `register::membership` makes the plan. This worker polls every node's status, sends the planned requests, and repeats both until the
//! plan is empty. Every kvfront does so, because each request is safe to delay or repeat.
//!
//! Nodes record each other's progress. The transport also notices a [rollback](register::rollback) that no other node has a record of.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::membership::{NodeRequest, NodeStatus, ObservedNode, Peer, hide_empty_nodes};
use register::rollback::old_files::Amendment;
use register::voting::{Plan, counted_refill, plan};
use register::{Ballot, HlcTime};
use service::Heartbeat;
use tokio::sync::watch;
use tokio::time::Instant;

use super::discovery::NO_DATA;
use super::report::Report;
use super::status_poll::{has_document, may_plan, query_all, votes};
use super::worker::{Worker, WorkerState, sleep_or_update};
use crate::coordinator::Coordinator;
use crate::transport::check_voting;

/// The interval between status polls, unless a change of a node's state triggers one sooner.
pub(super) const MEMBERSHIP_EVERY: Duration = Duration::from_secs(1);
/// Most plans in one round; a cluster's first start needs three.
const PLANS_MAX: usize = 16;

/// See the [module](self).
pub(crate) struct Membership {
    coordinator: Arc<Coordinator>,
    /// The nodes' last reported statuses.
    members: Report<Vec<Option<NodeStatus>>>,
    progress: LastProgress,
    updates: watch::Receiver<()>,
    beat: Heartbeat,
}

impl Membership {
    pub(crate) fn new(
        coordinator: Arc<Coordinator>,
        members: Report<Vec<Option<NodeStatus>>>,
        beat: Heartbeat,
    ) -> Self {
        Self { members, progress: LastProgress::default(), updates: coordinator.transport.updates(), beat, coordinator }
    }
}

impl Worker for Membership {
    const NAME: &'static str = "membership";
    const IS_REQUIRED: bool = true;

    async fn work(&mut self) -> WorkerState {
        self.updates.mark_unchanged();
        self.round().await;
        WorkerState::Idle(MEMBERSHIP_EVERY)
    }

    async fn idle(&mut self, pause: Duration) {
        sleep_or_update(pause, &mut self.updates).await;
    }
}

impl Membership {
    /// Polls all nodes, then plans and sends until the plan is empty or changes nothing.
    async fn round(&mut self) {
        let coordinator = Arc::clone(&self.coordinator);
        let mut seen = query_all(&coordinator).await;
        // For each node to be admitted: its incarnation and commit from before the others were last polled.
        let mut compared: BTreeMap<usize, (u64, u64)> = BTreeMap::new();
        for _ in 0..PLANS_MAX {
            self.report(&seen);
            if hide_empty_nodes(&mut seen, coordinator.transport.knows_cluster()) {
                (0..seen.len()).for_each(|node| coordinator.transport.update_refill(node, false, None));
                return self.beat.failed(NO_DATA);
            }
            if !may_plan(&coordinator, &seen) {
                return;
            }
            let Plan { requests, amendments } = self.plan(&seen);
            let to_non_voters = requests.iter().filter(|(node, _)| !votes(seen[*node].status.as_ref()));
            let admitted: Vec<_> = to_non_voters.filter_map(admission).collect();
            if admitted.iter().any(|(node, reported)| compared.get(node) != Some(reported)) {
                // The other nodes' responses may predate the end of this node's last run, so poll them once more.
                compared.extend(admitted);
                seen = query_all(&coordinator).await;
                continue;
            }
            let every = |node| Duration::from_millis(coordinator.transport.state(node).link.timing.progress_every_ms());
            let due = self.progress.due(requests, &seen, Instant::now(), every);
            if due.is_empty() {
                return;
            }
            let sent = due.into_iter().map(|(node, requests)| {
                send_in_order(&coordinator, node, votes(seen[node].status.as_ref()), requests, amendments[node])
            });
            let mut any_changed = false;
            for (node, statuses) in join_all(sent).await {
                for status in statuses {
                    // The node may have lost its disk since it was polled.
                    let status = Some(status).filter(|status| has_document(&coordinator, status));
                    any_changed |= seen[node].status != status;
                    seen[node].status = status;
                }
            }
            if !any_changed {
                return;
            }
        }
        self.report(&seen);
    }

    /// Plans the next requests, and reports the refills to the transport.
    fn plan(&mut self, seen: &[ObservedNode]) -> Plan {
        let (transport, document) = (&self.coordinator.transport, self.coordinator.ring.document());
        let plan = plan(seen, &transport.known_commits(), document, above_all(&self.coordinator));
        for (node, ObservedNode { name, status }) in seen.iter().enumerate() {
            // A voter may only look old, because its response is older than the others'.
            let is_postponed = plan.amendments[node] == Some(Amendment::Suspend) && !votes(status.as_ref());
            transport.update_refill(node, is_postponed, counted_refill(seen, node, document));
            if is_postponed {
                self.progress.make_due(name);
            }
        }
        plan
    }

    /// Publishes the nodes' statuses. It runs after each step, because a round with unresponsive nodes may take many seconds while others come
    /// back.
    fn report(&self, seen: &[ObservedNode]) {
        let statuses: Vec<_> = seen.iter().map(|seen| seen.status.clone()).collect();
        let missing = missing_votes(&self.coordinator, &statuses);
        self.members.update(|members| *members = statuses);
        match missing {
            None => self.beat.ok(),
            Some(missing) => self.beat.failed(missing),
        }
    }
}

/// A ballot above every ballot that any clock can have issued so far.
fn above_all(coordinator: &Coordinator) -> Ballot {
    // Another kvfront's clock may be ahead of a node's by the allowed skew, and the node's ahead of ours by as much. The hybrid clock
    // counts, as the wall clock may have been set back since the nodes were contacted.
    let latest_ms =
        coordinator.clocks.tick().unix_ms().saturating_add(coordinator.clocks.max_skew_ms().saturating_mul(2));
    Ballot { time: HlcTime::from_unix_ms(latest_ms), incarnation: u64::MAX }
}

/// Describes the non-voting nodes, if too few vote.
fn missing_votes(coordinator: &Coordinator, statuses: &[Option<NodeStatus>]) -> Option<String> {
    let why = |(node, status): (usize, &Option<NodeStatus>)| {
        let why = match status {
            Some(status) => {
                let why = check_voting(status.standing).err()?;
                coordinator.transport.why_not_refillable(node).unwrap_or_else(|| why.to_string())
            }
            None => coordinator.transport.status(node).0.error.unwrap_or_else(|| "no answer".to_owned()),
        };
        Some(format!("{}: {why}", coordinator.ring.backends()[node]))
    };
    let voters = statuses.iter().enumerate().filter(|(node, _)| coordinator.ring.is_voter(*node));
    let missing: Vec<_> = voters.filter_map(why).collect();
    let too_many = !coordinator.ring.has_most_quorums(|node| votes(statuses[node].as_ref()));
    too_many.then(|| format!("too few nodes vote; {}", missing.join("; ")))
}

/// The node, incarnation and commit number of an `Admit` request.
fn admission((node, request): &(usize, NodeRequest)) -> Option<(usize, (u64, u64))> {
    match request {
        NodeRequest::Admit { incarnation, commit } => Some((*node, (*incarnation, *commit))),
        _ => None,
    }
}

/// Sends requests to one node in order, up to the first failure. Returns the statuses in its responses.
async fn send_in_order(
    coordinator: &Coordinator,
    node: usize,
    is_voting: bool,
    requests: Vec<NodeRequest>,
    amendment: Option<Amendment>,
) -> (usize, Vec<NodeStatus>) {
    let backend = &coordinator.ring.backends()[node];
    let mut statuses = Vec::new();
    for request in requests {
        match coordinator.transport.call_amended(node, request.clone(), amendment).await {
            Ok(response) => {
                match &request {
                    NodeRequest::Admit { .. } if response.done && amendment.is_some() => {
                        tracing::warn!(node = %backend, "the node's disk is an old copy, and no other node has its keys: later writes are lost");
                    }
                    NodeRequest::Admit { .. } if response.done => {
                        tracing::info!(node = %backend, "node admitted: it votes")
                    }
                    NodeRequest::Refill { .. } if response.done && is_voting => {
                        coordinator.transport.report_rollback(node)
                    }
                    NodeRequest::Refill { generation, .. } if response.done => {
                        tracing::warn!(node = %backend, generation, "the node's disk was lost or is an old copy; it will be filled");
                    }
                    _ => {}
                }
                statuses.push(response.status);
            }
            Err(error) => {
                tracing::debug!(node = %backend, %error, ?request, "not said");
                // Stop at the first failure. If this node voted before it remembers the others, a node that is down now would be left
                // waiting when it comes back.
                break;
            }
        }
    }
    (node, statuses)
}

/// The time at which each node was last sent another one's progress.
#[derive(Debug, Default)]
struct LastProgress(BTreeMap<(usize, Arc<str>), Instant>);

impl LastProgress {
    /// The requests that are due, by node. A node's `Remember` requests are merged into one. Mere progress is sent only `every` so often.
    fn due(
        &mut self,
        planned: Vec<(usize, NodeRequest)>,
        seen: &[ObservedNode],
        now: Instant,
        every: impl Fn(usize) -> Duration,
    ) -> Vec<(usize, Vec<NodeRequest>)> {
        let mut by_node: BTreeMap<usize, (Vec<Peer>, Vec<NodeRequest>)> = BTreeMap::new();
        for (node, request) in planned {
            let (due_peers, others) = by_node.entry(node).or_default();
            match request {
                NodeRequest::Remember { peers } => {
                    let known = seen[node].status.as_ref().map_or(&[][..], |status| &status.peers);
                    due_peers.extend(peers.into_iter().filter(|peer| self.is_due(node, peer, known, now, every(node))));
                }
                request => others.push(request),
            }
        }
        let requests = by_node.into_iter().map(|(node, (peers, mut requests))| {
            if !peers.is_empty() {
                requests.insert(0, NodeRequest::Remember { peers });
            }
            (node, requests)
        });
        requests.filter(|(_, requests)| !requests.is_empty()).collect()
    }

    /// Lets the next entries for this node pass at once, because they prove that its files are old.
    fn make_due(&mut self, name: &str) {
        self.0.retain(|(_, peer), _| **peer != *name);
    }

    fn is_due(&mut self, node: usize, peer: &Peer, known: &[Peer], now: Instant, every: Duration) -> bool {
        let is_progress = known.iter().any(|old| {
            old.name == peer.name && old.generation == peer.generation && old.incarnation == peer.incarnation
        });
        let node_and_peer = (node, Arc::clone(&peer.name));
        let last = self.0.get(&node_and_peer);
        if is_progress && last.is_some_and(|last| now.duration_since(*last) < every) {
            return false;
        }
        self.0.insert(node_and_peer, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use register::Standing;
    use register::reconfiguration::{Document, Layout, Member};
    use register::rollback::KnownCommits;

    use super::*;

    const PROGRESS_EVERY: Duration = Duration::from_secs(2);

    fn status(incarnation: u64, commit: u64, standing: Standing) -> NodeStatus {
        NodeStatus { generation: 1, incarnation, standing, commit, ..NodeStatus::default() }
    }

    fn seen(statuses: Vec<Option<NodeStatus>>) -> Vec<ObservedNode> {
        let named = |(index, status)| ObservedNode { name: format!("n{index}").into(), status };
        statuses.into_iter().enumerate().map(named).collect()
    }

    fn peer(index: usize, incarnation: u64, commit: u64) -> Peer {
        Peer { name: format!("n{index}").into(), generation: 1, incarnation, commit }
    }

    /// The requests to the first of three nodes, after the coordinator has found this incarnation of it at commit 5 instead of 8.
    fn after_rollback(incarnation: u64, first: NodeStatus, records: Vec<Peer>, above: Ballot) -> Vec<NodeRequest> {
        let second = NodeStatus { peers: records, ..status(20, 8, Standing::Voting) };
        let seen = seen(vec![Some(first), Some(second), Some(status(30, 8, Standing::Voting))]);
        let member =
            |node: &ObservedNode| Member { name: node.name.clone(), url: node.name.clone(), seat: node.name.clone() };
        let document = Document::first(Layout { nodes: seen.iter().map(member).collect(), rf: 2 }, register::Epoch(1));
        let mut known = KnownCommits::default();
        known.record(incarnation, 8);
        let at_send = known;
        known.compare(&at_send, incarnation, 5);
        let requests = plan(&seen, &[known], &document, above).requests;
        requests.into_iter().filter(|(to, _)| *to == 0).map(|(_, request)| request).collect()
    }

    #[test]
    fn a_node_whose_commit_number_went_back_is_refilled() {
        let above = Ballot { time: HlcTime::from_unix_ms(9), incarnation: u64::MAX };
        let standings = [Standing::Blank, Standing::Voting, Standing::Returned];
        for standing in standings.into_iter().chain([Standing::Filling { above }]) {
            let first = status(10, 5, standing);
            // Files with data are spared if the newest ones are back when the request arrives.
            let if_commit_below = first.has_data().then_some(8);
            let requests = after_rollback(10, first, vec![Peer { generation: 4, ..peer(0, 10, 3) }], above);
            assert_eq!(requests, [NodeRequest::Refill { incarnation: 10, if_commit_below, generation: 5, above }]);
        }
    }

    #[test]
    fn a_node_with_a_new_incarnation_is_left_alone() {
        let requests = after_rollback(9, status(10, 5, Standing::Voting), Vec::new(), Ballot::ZERO);
        assert!(requests.iter().all(|request| matches!(request, NodeRequest::Remember { .. })), "{requests:?}");
    }

    #[test]
    fn a_new_incarnation_is_sent_at_once_and_progress_periodically() {
        let mut other = status(20, 8, Standing::Voting);
        other.peers = vec![peer(0, 10, 3)];
        let seen = seen(vec![Some(status(10, 5, Standing::Voting)), Some(other)]);
        let is_sent = |progress: &mut LastProgress, peer: Peer, now| {
            let planned = vec![(1, NodeRequest::Remember { peers: vec![peer] })];
            !progress.due(planned, &seen, now, |_| PROGRESS_EVERY).is_empty()
        };
        let (mut progress, start) = (LastProgress::default(), Instant::now());
        assert!(is_sent(&mut progress, peer(0, 10, 5), start));
        assert!(!is_sent(&mut progress, peer(0, 10, 6), start + PROGRESS_EVERY / 2));
        assert!(is_sent(&mut progress, peer(0, 11, 1), start + PROGRESS_EVERY / 2), "another incarnation");
        assert!(is_sent(&mut progress, peer(0, 10, 6), start + PROGRESS_EVERY * 2));
    }

    #[test]
    fn remember_requests_for_one_node_are_merged() {
        let seen = seen(vec![None, None, Some(status(1, 1, Standing::Blank))]);
        let remember = |index| (2, NodeRequest::Remember { peers: vec![peer(index, 7, 1)] });
        let admit = NodeRequest::Admit { incarnation: 1, commit: 0 };
        let planned = vec![remember(0), (2, admit.clone()), remember(1)];
        let sent = LastProgress::default().due(planned, &seen, Instant::now(), |_| PROGRESS_EVERY);
        let both = NodeRequest::Remember { peers: vec![peer(0, 7, 1), peer(1, 7, 1)] };
        assert_eq!(sent, [(2, vec![both, admit])]);
    }
}
