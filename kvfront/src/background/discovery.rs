//! Node discovery: finds out which URL leads to which node, and assigns identities to new nodes. [`register::identity`] has the rules.
//!
//! A kvfront that starts with outdated settings also finds its stored ring here.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use register::identity::{IdentityReport, Mismatch, Reached, Verdict, identify};
use register::membership::may_set_up;
use service::Heartbeat;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::worker::{Worker, WorkerState};
use crate::coordinator::Coordinator;
use crate::ring::seeds::{self, SEEDS_TIMEOUT, SeedResponse};
use crate::transport::{ForeignNode, RingCallError, SUSPECT_AFTER};

/// The polling interval while a node is unidentified.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The interval once all are identified. A node that rejects a request triggers a poll at once.
const POLL_IDENTIFIED_EVERY: Duration = Duration::from_secs(10);
/// The shortest pause between two polls.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// Why an empty node [is not set up](may_set_up).
pub(super) const NO_DATA: &str = "the node is empty, and no node with the cluster's data responds: start the nodes on their files (are \
    the volumes mounted?), or correct BACKENDS if the ring has changed; to start anew without keys, empty all nodes and restart all kvfronts";

/// The response from one URL.
#[derive(Debug, Clone)]
enum Response {
    Pending,
    IdentityReport(Box<IdentityReport>),
    Foreign(ForeignNode),
    Failed(RingCallError),
}

/// See the [module](self).
pub(crate) struct Discovery {
    coordinator: Arc<Coordinator>,
    beat: Heartbeat,
    began: Instant,
    has_checked_for_clones: bool,
}

impl Worker for Discovery {
    const NAME: &'static str = "identity";

    async fn work(&mut self) -> WorkerState {
        // Nodes that cannot be used are reported by the quorum's check.
        self.beat.ok();
        self.survey().await;
        let transport = &self.coordinator.transport;
        if !std::mem::replace(&mut self.has_checked_for_clones, true) {
            // Check early, while both the original and its clone may be running. The result is cached.
            drop(transport.own_cluster().check_for_clones().await);
        }
        let is_done = transport.own_cluster().id().is_some()
            && self.coordinator.is_ready()
            && (0..transport.len()).all(|node| transport.state(node).is_identified());
        WorkerState::Idle(if is_done { POLL_IDENTIFIED_EVERY } else { POLL_EVERY })
    }

    async fn idle(&mut self, pause: Duration) {
        sleep(PAUSE_MIN).await;
        let _ = timeout(pause, self.coordinator.transport.own_cluster().recheck.notified()).await;
    }
}

impl Discovery {
    pub(crate) fn new(coordinator: Arc<Coordinator>, beat: Heartbeat) -> Self {
        if coordinator.ring.document().number > 1 && !coordinator.is_ready() {
            coordinator.transport.own_cluster().inherit(coordinator.ring.document());
        }
        Self { coordinator, beat, began: Instant::now(), has_checked_for_clones: false }
    }

    /// Queries all nodes. If some are slow, the others are evaluated without them first.
    async fn survey(&self) {
        let nodes = self.coordinator.transport.len();
        // Before the queries, because at a first start the nodes that respond as empty may vote by the time of the evaluation.
        let knows_cluster = self.coordinator.transport.knows_cluster();
        let query = |node| async move { (node, self.query(node).await) };
        let mut queries: FuturesUnordered<_> = (0..nodes).map(query).collect();
        let mut responses = vec![Response::Pending; nodes];
        let deadline = Instant::now() + SUSPECT_AFTER;
        while let Ok(Some((node, response))) = timeout_at(deadline, queries.next()).await {
            responses[node] = response;
        }
        let ((), late) = tokio::join!(self.evaluate(&responses, knows_cluster), queries.collect::<Vec<_>>());
        if !late.is_empty() {
            for (node, response) in late {
                responses[node] = response;
            }
            self.evaluate(&responses, knows_cluster).await;
        }
    }

    async fn query(&self, node: usize) -> Response {
        let (transport, backend) = (&self.coordinator.transport, &self.coordinator.ring.backends()[node]);
        match transport.identity_report(node).await {
            Ok(report) => match transport.own_cluster().check_url(backend, &report).await {
                Ok(()) => Response::IdentityReport(Box::new(report)),
                Err(foreign) => Response::Foreign(foreign),
            },
            Err(error) => Response::Failed(error),
        }
    }

    async fn evaluate(&self, responses: &[Response], knows_cluster: bool) {
        self.follow_newer_ring(responses);
        if self.coordinator.is_outdated() {
            return;
        }
        let (transport, own) = (&self.coordinator.transport, self.coordinator.transport.own_cluster());
        let reached = responses.iter().map(|response| match response {
            Response::IdentityReport(report) => Reached::Node(report),
            _ => Reached::Nobody,
        });
        let survey = identify(self.coordinator.ring.document(), &reached.collect::<Vec<_>>(), &own.known());
        if !survey.known.is_empty() {
            own.set_known(survey.known);
        }
        let is_complete = !responses.iter().any(|response| matches!(response, Response::Pending));
        let members = survey.verdicts.iter().zip(responses).filter_map(|found| match found {
            (Verdict::Use(_) | Verdict::Assign(_), Response::IdentityReport(report)) => Some(&report.status),
            _ => None,
        });
        let members: Vec<_> = members.collect();
        let may_name = |report: &IdentityReport| may_set_up(&report.status, knows_cluster, members.iter().copied());
        let mut assignments = Vec::new();
        for (node, verdict) in survey.verdicts.into_iter().enumerate() {
            match (verdict, &responses[node]) {
                (Verdict::Use(identity), _) => transport.grant(node, &identity),
                // It gets neither the cluster's id nor its ring, so a restarted kvfront finds it new.
                (Verdict::Assign(_), Response::IdentityReport(report)) if !may_name(report) => {
                    if is_complete {
                        self.reject(node, NO_DATA);
                    }
                }
                (Verdict::Assign(assignment), _) => assignments.push((node, assignment)),
                (Verdict::Reject(Mismatch::Undecided), _) if !is_complete => {}
                // Normal while nodes start, so not logged as an error.
                (Verdict::Reject(wait @ (Mismatch::Undecided | Mismatch::Unnamed)), _) => {
                    transport.deny(node, &wait.to_string());
                }
                (Verdict::Reject(mismatch), _) => self.reject(node, &mismatch.to_string()),
                (Verdict::Silent, Response::Foreign(foreign)) => self.reject(node, &foreign.to_string()),
                // Unlike a failed request, this ends an earlier grant.
                (Verdict::Silent, Response::Failed(error @ RingCallError::NoReport)) => {
                    self.reject(node, &error.to_string())
                }
                (Verdict::Silent, Response::Failed(error)) => transport.record_unreachable(node, error),
                (Verdict::Silent, _) => {}
            }
        }
        // All kvfronts use this order, so of two that disagree, one stops at the first node.
        assignments.sort_by_key(|(_, assignment)| assignment.incarnation);
        let mut assigned = Vec::new();
        for (node, assignment) in assignments {
            let result = transport.assign(node, &assignment).await;
            if let Err(RingCallError::Refused(reason)) = &result {
                self.reject(node, reason);
                continue;
            }
            own.recheck.notify_one();
            match result {
                Ok(true) => assigned.push((node, assignment.identity)),
                Ok(false) => break,
                Err(error) => transport.record_unreachable(node, &error),
            }
        }
        // Together, so that a new cluster begins with all its nodes.
        for (node, identity) in assigned {
            transport.grant(node, &identity);
        }
    }

    fn reject(&self, node: usize, reason: &str) {
        if self.coordinator.transport.deny(node, reason) {
            tracing::error!(node = %self.coordinator.ring.backends()[node], reason, "the node cannot be used");
        }
    }

    /// Adopts a newer ring document. That comes first, because node names are valid only under one document.
    fn follow_newer_ring(&self, responses: &[Response]) {
        let (ring, transport) = (&self.coordinator.ring, &self.coordinator.transport);
        let (own, has_served) = (transport.own_cluster(), self.coordinator.is_ready());
        let seed_responses = responses.iter().map(|response| match response {
            Response::Pending => SeedResponse::Pending,
            Response::IdentityReport(report) => SeedResponse::Reply(report.clone()),
            // A kvfront that has served does not switch clusters because its nodes are down.
            _ if has_served || self.began.elapsed() < SEEDS_TIMEOUT => SeedResponse::Silent,
            _ => SeedResponse::Absent,
        });
        let seed_responses: Vec<_> = seed_responses.collect();
        if ring.document().number > 1 || has_served && !own.known().is_empty() {
            let reports = seed_responses.iter().filter_map(SeedResponse::reply).filter(|report| own.has(report));
            for document in reports.filter_map(|report| report.document.as_ref()) {
                transport.newest().offer(document);
            }
        } else if let Some((report, document)) = seeds::elect(ring.backends(), Some(ring.epoch()), &seed_responses)
            && own.join(report)
        {
            if !has_served {
                own.inherit(document);
            }
            transport.newest().join(document);
        }
    }
}
