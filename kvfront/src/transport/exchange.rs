//! `POST /internal/exchange`: sends an *envelope*, a batch of Paxos messages, to a node. A *lane* is a task that sends one envelope at a
//! time over its own connection. A *probe* is an empty envelope, as a health check of an idle or suspected node.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use register::membership::NodeRequest;
use register::rollback::KnownCommits;
use register::rollback::old_files::Files;
use register::timing::Access;
use register::{Envelope, EnvelopeReply, Epoch, HlcTime, Key, Reply, Request};
use service::Shutdown;

use super::connection::{Connection, encode_sized};
use super::identity::state::IdentityState;
use super::link::{BULK_BYTES, EXCHANGE_TIMEOUT, Timeouts};
use super::node::{MessageKind, Node};
use super::post_error::PostError;
use super::request::{self, NodeResponse, Received};
use super::rollback::REFILL_NOT_RECORDED;
use super::route::Route;
use super::send_queue::{ENVELOPE_MAX_REQUESTS, LaneRole, Pending, Ticket};
use super::state::{Event, SelfReport};
use super::view::Contact;

/// The probe interval for a suspected node.
const PROBE_SUSPECTED_EVERY: Duration = Duration::from_millis(250);
/// The delay of the first probe. An overdue response often arrives meanwhile.
const FIRST_PROBE_AFTER: Duration = Duration::from_millis(125);
/// The probe interval until a node's clock is known. It is short for a quick start-up.
const PROBE_UNKNOWN_EVERY: Duration = Duration::from_millis(50);
/// A node is probed after serving no read for this long.
const PROBE_QUIET_AFTER: Duration = Duration::from_secs(2);

impl NodeResponse for EnvelopeReply {
    fn read(_: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        Ok(postcard::from_bytes(&body)?)
    }

    fn clock(&self) -> Option<HlcTime> {
        Some(self.clock)
    }

    fn compare_files(&self, node: &Node, at_send: &KnownCommits) {
        let files =
            Files { incarnation: self.incarnation, commit: self.commit, standing: self.standing, start_commit: None };
        node.compare_files(at_send, files);
    }
}

impl Node {
    /// Sends one envelope, and completes the ticket of each message in it.
    async fn exchange(&self, slot: &mut Option<Connection>, kind: MessageKind, batch: Vec<Pending>) {
        let Some(epoch) = batch.first().map(|first| first.epoch) else {
            return;
        };
        self.metrics.envelope(batch.len());
        let bytes = batch.iter().map(|pending| pending.cost).sum();
        let (requests, tickets): (Vec<_>, Vec<_>) = batch.into_iter().map(|p| ((p.key, p.request), p.ticket)).unzip();
        let (sent, batch_max) = (requests.len(), &self.batch_max[kind as usize]);
        match self.send_envelope(slot, kind, epoch, requests, bytes).await {
            Ok(reply) if self.is_from_unrecorded_refill(&reply) => {
                for (ticket, reply) in tickets.into_iter().zip(reply.replies) {
                    match reply {
                        Reply::Failed { .. } => Ticket::reply_all(std::iter::once((ticket, reply))),
                        _ => ticket.fail(true, REFILL_NOT_RECORDED.to_owned()),
                    }
                }
            }
            Ok(reply) => {
                grow_batches(batch_max);
                Ticket::reply_all(tickets.into_iter().zip(reply.replies));
            }
            Err(error) => {
                if matches!(error, PostError::TooLarge { .. }) {
                    batch_max.store((sent / 2).max(1), Ordering::Relaxed);
                }
                fail_all(tickets, &error);
            }
        }
    }

    /// Sends one envelope of about the given size and checks the reply. Updates the node's health on success and on failure.
    async fn send_envelope(
        &self,
        slot: &mut Option<Connection>,
        kind: MessageKind,
        epoch: Epoch,
        requests: Vec<(Key, Request)>,
        bytes: usize,
    ) -> Result<EnvelopeReply, PostError> {
        let has_writes = requests.iter().any(|(_, request)| !request.is_read());
        let access = if has_writes { Access::Write } else { Access::Read };
        let timeouts = match kind {
            _ if requests.is_empty() => Timeouts::SHORT,
            // Long after the deadline, it would only hold up the lane.
            MessageKind::Read | MessageKind::Change => {
                Timeouts { body: 2 * EXCHANGE_TIMEOUT, ..self.state().link.envelope_timeouts(access) }
            }
            MessageKind::Bulk => self.state().link.envelope_timeouts(access),
        };
        let envelope = self.envelope(epoch, requests);
        let request = request::Request::new(Route::Envelope, epoch, encode_sized(&envelope, bytes)?, timeouts);
        let keys: Vec<Key> = envelope.requests.into_iter().map(|(key, _)| key).collect();
        self.writes_in_flight.fetch_add(has_writes.into(), Ordering::Relaxed);
        let received = self.request::<EnvelopeReply>(slot, request).await;
        self.writes_in_flight.fetch_sub(has_writes.into(), Ordering::Relaxed);
        let Received { reply, bytes: reply_bytes, took, .. } = received?;
        if reply.replies.len() != keys.len() {
            let (count, expected) = (reply.replies.len(), keys.len());
            let error = PostError::sent(format!("the node sent {count} replies to {expected} requests"));
            *slot = None;
            self.record_failure(Route::Envelope, access, &error);
            return Err(error);
        }
        if self.state().link.is_narrow() {
            self.record_sizes(&keys, &reply.replies);
        }
        // The node that happens to send a large value does not lag behind one that sends its digest.
        if kind != MessageKind::Bulk && reply_bytes < BULK_BYTES / 4 && access.is_measured_by(reply.replies.iter()) {
            self.endpoint.measure(|link| link.measure(access, bytes + reply_bytes, took));
        }
        let report = SelfReport {
            epoch,
            clock: reply.clock,
            received_unix_ms: self.own.clocks.now_unix_ms(),
            round_trip: took,
            incarnation: reply.incarnation,
            commit: reply.commit,
            floor: reply.floor,
            standing: reply.standing,
        };
        self.apply(Event::Responded(access, report));
        Ok(reply)
    }

    fn envelope(&self, epoch: Epoch, requests: Vec<(Key, Request)>) -> Envelope {
        Envelope { clock: self.own.clocks.tick(), sender: self.own.clocks.incarnation(), epoch, requests }
    }

    fn record_sizes(&self, keys: &[Key], replies: &[Reply]) {
        for (key, reply) in keys.iter().zip(replies) {
            if let Reply::Holds(held) | Reply::Promised(held) = reply
                && let Some(state) = &held.state
            {
                self.downlink.record(Some(key), state.value.as_deref().map_or(0, str::len));
            }
        }
    }

    /// Sends an empty envelope. A node that is not identified does not count as up if it responds, but it can be identified then.
    async fn probe(&self, slot: &mut Option<Connection>) {
        let epoch = self.newest.get().epoch();
        if !matches!(self.state().identity, IdentityState::Unreached(_)) {
            drop(self.send_envelope(slot, MessageKind::Read, epoch, Vec::new(), 0).await);
            if self.view().contact == Contact::DiskHung && self.writes_in_flight.load(Ordering::Relaxed) == 0 {
                // This passes through the node's writer, so it shows a recovery even if no client writes.
                drop(self.call_writer(epoch, None, NodeRequest::Status).await);
            }
        } else if matches!(self.reach(slot, epoch).await, Ok(()) | Err(PostError::Outdated { .. })) {
            self.own.recheck.notify_one();
        }
    }

    async fn reach(&self, slot: &mut Option<Connection>, epoch: Epoch) -> Result<(), PostError> {
        let body = encode_sized(&self.envelope(epoch, Vec::new()), 0)?;
        let request = request::Request::new(Route::Reach, epoch, body, Timeouts::SHORT);
        self.request::<EnvelopeReply>(slot, request).await.map(drop)
    }
}

fn grow_batches(batch_max: &AtomicUsize) {
    let now = batch_max.load(Ordering::Relaxed);
    if now < ENVELOPE_MAX_REQUESTS {
        // Two lanes may overwrite each other's update. That is harmless, because the limit is only a heuristic.
        batch_max.store((now + now / 8 + 1).min(ENVELOPE_MAX_REQUESTS), Ordering::Relaxed);
    }
}

fn fail_all(tickets: Vec<Ticket>, error: &PostError) {
    for ticket in tickets {
        ticket.fail(error.may_take_effect(), error.to_string());
    }
}

/// Sends envelopes of one kind until shutdown.
pub(super) async fn run_lane(node: Arc<Node>, kind: MessageKind, role: LaneRole, stop: Shutdown) {
    let mut slot = None;
    let work = async {
        loop {
            let batch_max = node.batch_max[kind as usize].load(Ordering::Relaxed);
            let batch = node.queue(kind).take(role, batch_max).await;
            node.exchange(&mut slot, kind, batch).await;
        }
    };
    tokio::select! {
        () = stop.stopped() => {}
        () = work => {}
    }
}

/// Probes a suspected or idle node until shutdown, to learn its clock and detect its recovery.
pub(super) async fn run_probe(node: Arc<Node>, stop: Shutdown) {
    let mut slot = None;
    let work = async {
        loop {
            if node.endpoint.needs_probe(PROBE_QUIET_AFTER) {
                node.probe(&mut slot).await;
            }
            let pause = if !node.state().is_clock_known {
                PROBE_UNKNOWN_EVERY
            } else if node.endpoint.needs_probe(PROBE_QUIET_AFTER) {
                PROBE_SUSPECTED_EVERY
            } else {
                node.endpoint.until_probe_needed(PROBE_QUIET_AFTER).await;
                FIRST_PROBE_AFTER
            };
            tokio::time::sleep(pause).await;
        }
    };
    tokio::select! {
        () = stop.stopped() => {}
        () = work => {}
    }
}
