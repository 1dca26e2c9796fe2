//! Finds out which URL leads to which node, and gives new nodes their identity. [`register::identity`] decides.
//!
//! A kvfront that starts with outdated settings also finds its stored ring here.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use register::identity::{Card, Mismatch, Reached, Verdict, identify};
use service::Heartbeat;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::worker::{Worker, WorkerState};
use crate::coordinator::Front;
use crate::ring::seeds::{self, Heard, SEEDS_TIMEOUT};
use crate::transport::{Foreign, RingCallError, SUSPECT_AFTER};

/// How often the nodes are asked while one of them is not identified.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// The same once all are. A node that rejects a request causes a survey at once.
const ASK_IDENTIFIED_EVERY: Duration = Duration::from_secs(10);
/// The shortest pause between two surveys.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// The response from one URL.
#[derive(Debug, Clone)]
enum Response {
    Pending,
    Card(Box<Card>),
    Foreign(Foreign),
    Failed(RingCallError),
}

/// See the [module](self).
pub(super) struct Discovery {
    front: Arc<Front>,
    beat: Heartbeat,
    began: Instant,
    has_looked_for_twins: bool,
}

impl Worker for Discovery {
    const NAME: &'static str = "identity";

    async fn work(&mut self) -> WorkerState {
        // Nodes that cannot be used are reported by the quorum's check.
        self.beat.ok();
        self.survey().await;
        let transport = &self.front.transport;
        if !std::mem::replace(&mut self.has_looked_for_twins, true) {
            // Early, while both may be running. The finding is kept.
            drop(transport.own_cluster().look_for_twins().await);
        }
        let is_done = transport.own_cluster().id().is_some()
            && self.front.is_learnt()
            && (0..transport.len()).all(|node| transport.is_identified(node));
        WorkerState::Idle(if is_done { ASK_IDENTIFIED_EVERY } else { ASK_EVERY })
    }

    async fn idle(&mut self, pause: Duration) {
        sleep(PAUSE_MIN).await;
        let _ = timeout(pause, self.front.transport.own_cluster().doubt.notified()).await;
    }
}

impl Discovery {
    pub(super) fn new(front: Arc<Front>, beat: Heartbeat) -> Self {
        if front.ring.document().number > 1 && !front.is_learnt() {
            front.transport.own_cluster().inherit(front.ring.document());
        }
        Self {
            front,
            beat,
            began: Instant::now(),
            has_looked_for_twins: false,
        }
    }

    /// Asks all nodes. If some are slow, the others are judged without them first.
    async fn survey(&self) {
        let nodes = self.front.transport.len();
        let ask = |node| async move { (node, self.ask(node).await) };
        let mut asked: FuturesUnordered<_> = (0..nodes).map(ask).collect();
        let mut responses = vec![Response::Pending; nodes];
        let patience = Instant::now() + SUSPECT_AFTER;
        while let Ok(Some((node, response))) = timeout_at(patience, asked.next()).await {
            responses[node] = response;
        }
        let ((), late) = tokio::join!(self.judge(&responses), asked.collect::<Vec<_>>());
        if !late.is_empty() {
            for (node, response) in late {
                responses[node] = response;
            }
            self.judge(&responses).await;
        }
    }

    async fn ask(&self, node: usize) -> Response {
        let (transport, backend) = (&self.front.transport, &self.front.ring.backends()[node]);
        match transport.card_of(node).await {
            Ok(card) => match transport.own_cluster().check_url(backend, &card).await {
                Ok(()) => Response::Card(Box::new(card)),
                Err(foreign) => Response::Foreign(foreign),
            },
            Err(error) => Response::Failed(error),
        }
    }

    async fn judge(&self, responses: &[Response]) {
        self.follow_newer_ring(responses);
        if self.front.is_outdated() {
            return;
        }
        let (transport, own) = (&self.front.transport, self.front.transport.own_cluster());
        let reached = responses.iter().map(|response| match response {
            Response::Card(card) => Reached::Node(card),
            Response::Failed(RingCallError::Unsupported) => Reached::OldRelease,
            _ => Reached::Nobody,
        });
        let survey = identify(self.front.ring.document(), &reached.collect::<Vec<_>>(), &own.known());
        own.set_known(survey.known);
        let is_complete = !responses.iter().any(|response| matches!(response, Response::Pending));
        let mut assignments = Vec::new();
        for (node, verdict) in survey.verdicts.into_iter().enumerate() {
            match (verdict, &responses[node]) {
                // Any server may respond with 404. Requests keep naming the node, in case another one gets the address next.
                (Verdict::Use(None), Response::Failed(_)) if transport.is_identified(node) => {}
                (Verdict::Use(identity), _) => transport.grant(node, identity.as_ref()),
                (Verdict::Assign(assignment), _) => assignments.push((node, assignment)),
                (Verdict::Reject(Mismatch::Undecided), _) if !is_complete => {}
                // Normal while nodes start, so not logged as an error.
                (Verdict::Reject(wait @ (Mismatch::Undecided | Mismatch::Unnamed)), _) => {
                    transport.deny(node, &wait.to_string());
                }
                (Verdict::Reject(mismatch), _) => self.reject(node, &mismatch.to_string()),
                (Verdict::Silent, Response::Foreign(foreign)) => self.reject(node, &foreign.to_string()),
                (Verdict::Silent, Response::Failed(error)) => transport.note_unreached(node, error),
                (Verdict::Silent, _) => {}
            }
        }
        // All kvfronts use this order, so of two that disagree, one stops at the first node.
        assignments.sort_by_key(|(_, assignment)| assignment.incarnation);
        let mut assigned = Vec::new();
        for (node, assignment) in assignments {
            own.doubt.notify_one();
            match transport.assign(node, &assignment).await {
                Ok(true) => assigned.push((node, assignment.identity)),
                Ok(false) => break,
                Err(error) => transport.note_unreached(node, &error),
            }
        }
        // Together, so that a new cluster begins with all its nodes.
        for (node, identity) in assigned {
            transport.grant(node, Some(&identity));
        }
    }

    fn reject(&self, node: usize, reason: &str) {
        if self.front.transport.deny(node, reason) {
            tracing::error!(node = %self.front.ring.backends()[node], reason, "the node cannot be used");
        }
    }

    /// Names hold under one document, so a newer one comes first.
    fn follow_newer_ring(&self, responses: &[Response]) {
        let (ring, transport) = (&self.front.ring, &self.front.transport);
        let (own, has_served) = (transport.own_cluster(), self.front.is_learnt());
        let heard = responses.iter().map(|response| match response {
            Response::Pending => Heard::Pending,
            Response::Card(card) => Heard::Reply(card.clone()),
            // A kvfront that has served does not leave its nodes because they are away.
            _ if has_served || self.began.elapsed() < SEEDS_TIMEOUT => Heard::Silent,
            _ => Heard::Absent,
        });
        let heard: Vec<_> = heard.collect();
        if ring.document().number > 1 || has_served && !own.known().is_empty() {
            let cards = heard.iter().filter_map(Heard::reply).filter(|card| own.has(card));
            for document in cards.filter_map(|card| card.document.as_ref()) {
                transport.newest().offer(document);
            }
        } else if let Some((card, document)) = seeds::elect(ring.backends(), Some(ring.epoch()), &heard)
            && own.join(card)
        {
            if !has_served {
                own.inherit(document);
            }
            transport.newest().join(document);
        }
    }
}
