//! Fake kvstores: the real acceptor in memory, misbehaving on command.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use kv_api::NodeReport;
use register::hash::Digest;
use register::identity::{Assignment, Identity};
use register::membership::{self, NodeStatus};
use register::message::{List, NodeEnvelope, NodeEnvelopeReply, PageRecord, PageReply, PageRequest, RingReply};
use register::partition::partition_of_text;
use register::paxos::acceptor::{Change, decide_as, held};
use register::paxos::ballot::SkewError;
use register::revalidation::{VALIDATION_TAG, Validation};
use register::scan::{BallotBytes, ScanHead, ScanRecord, ScanRequest, ScanValue};
use register::state::Record;
use register::{Envelope, EnvelopeReply, HlcTime, Key};
use serde_json::json;

use crate::support::{any_port, listen};

/// How a fake node misbehaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Behaviour {
    /// Not at all.
    Well,
    /// Takes requests and never responds; nothing is done.
    Silent,
    /// Takes requests, and continues with them as soon as its behaviour changes.
    Held,
    /// Applies requests, and never responds.
    DropsReplies,
    /// Rejects every envelope as skewed.
    Skewed,
    /// Rejects every envelope, as it has another secret.
    Unauthorized,
    /// Fails.
    Broken,
    /// Its clock is a minute ahead.
    Ahead,
    /// Sends no report with a ring call, like a kvstore of 0.1.2.
    WithoutReport,
    /// Responds to ring calls with 404.
    WithoutRing,
}

/// A node in memory, around the real acceptor.
#[derive(Clone)]
pub(crate) struct FakeNode {
    pub(crate) addr: SocketAddr,
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    records: BTreeMap<String, (Key, Record, u64)>,
    status: NodeStatus,
    identity: Option<Identity>,
    behaviour: Behaviour,
    envelopes: Vec<usize>,
    requested_keys: BTreeSet<Key>,
}

impl FakeNode {
    pub(crate) async fn start() -> Self {
        let inner = Inner {
            records: BTreeMap::new(),
            status: NodeStatus { incarnation: rand::random(), ..NodeStatus::default() },
            identity: None,
            behaviour: Behaviour::Well,
            envelopes: Vec::new(),
            requested_keys: BTreeSet::new(),
        };
        let listener = listen(any_port()).await;
        let node = Self { addr: listener.local_addr().unwrap(), inner: Arc::new(Mutex::new(inner)) };
        let router = Router::new()
            .route("/internal/exchange", post(exchange))
            .route("/internal/page", post(page))
            .route("/internal/scan", post(scan))
            .route("/internal/node", post(node_itself))
            .route("/internal/ring", post(ring))
            .route("/internal/identity", post(assign))
            .with_state(node.clone());
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        node
    }

    pub(crate) async fn three() -> (Vec<Self>, Vec<SocketAddr>) {
        let nodes = vec![Self::start().await, Self::start().await, Self::start().await];
        let addrs = nodes.iter().map(|node| node.addr).collect();
        (nodes, addrs)
    }

    pub(crate) fn set(&self, behaviour: Behaviour) {
        self.inner.lock().unwrap().behaviour = behaviour;
    }

    /// Sizes of the envelopes received, probes left out.
    pub(crate) fn envelopes(&self) -> Vec<usize> {
        self.inner.lock().unwrap().envelopes.clone()
    }

    /// Whether a request about this key has arrived.
    pub(crate) fn has_request_for(&self, key: &Key) -> bool {
        self.inner.lock().unwrap().requested_keys.contains(key)
    }

    fn behaviour(&self) -> Behaviour {
        self.inner.lock().unwrap().behaviour
    }

    fn report(&self) -> [(&'static str, String); 1] {
        let report = NodeReport {
            identity: self.inner.lock().unwrap().identity.as_ref().map(Identity::to_string),
            process: self.addr.port().into(),
            wall_clock_ms: (service::clock::system_clock())(),
            max_records: u64::MAX,
            ..NodeReport::default()
        };
        [(NodeReport::HEADER, serde_json::to_string(&report).unwrap())]
    }

    fn clock(&self) -> HlcTime {
        let now = (service::clock::system_clock())();
        HlcTime::from_unix_ms(if self.behaviour() == Behaviour::Ahead { now + 60_000 } else { now })
    }
}

/// The response that a behaviour forces before the request is handled.
async fn injected_response(node: &FakeNode) -> Option<Response> {
    while node.behaviour() == Behaviour::Held {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    match node.behaviour() {
        Behaviour::Silent => std::future::pending().await,
        Behaviour::Skewed => {
            let skew = SkewError { ahead_ms: 60_000, max_ms: 500 };
            let rejection = json!({ "detail": skew.to_string(), "refused": "clock", "ahead_ms": skew.ahead_ms });
            Some((StatusCode::CONFLICT, axum::Json(rejection)).into_response())
        }
        Behaviour::Unauthorized => Some(StatusCode::UNAUTHORIZED.into_response()),
        Behaviour::Broken => Some((StatusCode::INTERNAL_SERVER_ERROR, "no JSON").into_response()),
        Behaviour::Well
        | Behaviour::Held
        | Behaviour::DropsReplies
        | Behaviour::Ahead
        | Behaviour::WithoutReport
        | Behaviour::WithoutRing => None,
    }
}

async fn node_itself(State(node): State<FakeNode>, body: Bytes) -> Response {
    let envelope: NodeEnvelope = postcard::from_bytes(&body).unwrap();
    if let Some(rejection) = injected_response(&node).await {
        return rejection;
    }
    let clock = node.clock();
    let reply = {
        let mut inner = node.inner.lock().unwrap();
        let decision = membership::decide(&inner.status, &envelope.request, rand::random(), envelope.epoch);
        if let Some(status) = decision.status {
            inner.status = status;
        }
        inner.records.retain(|_, (_, record, _)| !decision.drop.drops(record.accepted, record.promised));
        NodeEnvelopeReply { clock, done: decision.done, status: inner.status.clone() }
    };
    if node.behaviour() == Behaviour::DropsReplies {
        std::future::pending::<()>().await;
    }
    (node.report(), postcard::to_vec(&reply).unwrap()).into_response()
}

/// The faults of other routes do not apply, so that a node is identified before its fault shows.
async fn ring(State(node): State<FakeNode>) -> Response {
    let reply = RingReply {
        clock: HlcTime::from_unix_ms((service::clock::system_clock())()),
        rejected: None,
        status: node.inner.lock().unwrap().status.clone(),
        document: None,
        records: 0,
        stale_partitions: 0,
        has_proposal: false,
    };
    let body = postcard::to_vec(&reply).unwrap();
    match node.behaviour() {
        Behaviour::WithoutRing => StatusCode::NOT_FOUND.into_response(),
        Behaviour::WithoutReport => body.into_response(),
        _ => (node.report(), body).into_response(),
    }
}

async fn assign(State(node): State<FakeNode>, body: Bytes) -> Vec<u8> {
    let assignment: Assignment = postcard::from_bytes(&body).unwrap();
    let mut inner = node.inner.lock().unwrap();
    let fits = assignment.fits(inner.identity.as_ref(), &inner.status);
    if fits {
        inner.identity = Some(assignment.identity);
    }
    postcard::to_vec(&fits).unwrap()
}

async fn exchange(State(node): State<FakeNode>, body: Bytes) -> Response {
    let envelope: Envelope = postcard::from_bytes(&body).unwrap();
    let keys = envelope.requests.iter().map(|(key, _)| key.clone());
    node.inner.lock().unwrap().requested_keys.extend(keys);
    if let Some(rejection) = injected_response(&node).await {
        return rejection;
    }
    let clock = node.clock();
    let reply = {
        let mut inner = node.inner.lock().unwrap();
        if !envelope.requests.is_empty() {
            inner.envelopes.push(envelope.requests.len());
        }
        let replies = envelope
            .requests
            .into_iter()
            .map(|(key, request)| {
                let text = key.as_text().to_owned();
                let decision = decide_as(
                    inner.status.standing,
                    inner.records.get(&text).map(|(_, record, _)| record),
                    inner.status.floor,
                    &request,
                );
                inner.status.commit += 1;
                match decision.change {
                    Change::Nothing => {}
                    Change::Put(record) => {
                        let commit = inner.status.commit;
                        inner.records.insert(text, (key, record, commit));
                    }
                    Change::Remove { floor } => {
                        inner.records.remove(&text);
                        inner.status.floor = floor;
                    }
                }
                decision.reply
            })
            .collect();
        EnvelopeReply {
            clock,
            incarnation: inner.status.incarnation,
            commit: inner.status.commit,
            floor: inner.status.floor,
            standing: inner.status.standing,
            replies,
        }
    };
    if node.behaviour() == Behaviour::DropsReplies {
        std::future::pending::<()>().await;
    }
    postcard::to_vec(&reply).unwrap().into_response()
}

async fn page(State(node): State<FakeNode>, body: Bytes) -> Response {
    let request: PageRequest = postcard::from_bytes(&body).unwrap();
    if let Some(rejection) = injected_response(&node).await {
        return rejection;
    }
    if node.behaviour() == Behaviour::DropsReplies {
        std::future::pending::<()>().await;
    }
    let clock = node.clock();
    let inner = node.inner.lock().unwrap();
    let show = |(key, record, commit): &(Key, Record, u64)| PageRecord {
        key: key.clone(),
        commit: *commit,
        held: held(Some(record), inner.status.floor),
        hint_for: record.hint_for.clone(),
    };
    let mut records: Vec<PageRecord> = match &request.list {
        List::Keys { prefix, after, reverse } => {
            let mut all: Vec<_> = inner.records.iter().filter(|(text, _)| text.starts_with(prefix.as_str())).collect();
            if *reverse {
                all.reverse();
            }
            let behind = |text: &String| match after {
                Some(after) if *reverse => text < after,
                Some(after) => text > after,
                None => true,
            };
            all.into_iter().filter(|(text, _)| behind(text)).map(|(_, record)| show(record)).collect()
        }
        List::Hints { after_commit } => {
            let mut hints: Vec<_> =
                inner.records.values().filter(|(_, r, c)| r.hint_for.is_some() && c > after_commit).collect();
            hints.sort_by_key(|(_, _, commit)| *commit);
            hints.into_iter().map(show).collect()
        }
        List::Ended { .. } | List::Leaves { .. } => return StatusCode::NOT_FOUND.into_response(),
    };
    let limit = usize::try_from(request.limit).unwrap();
    let end = records.len() <= limit;
    records.truncate(limit);
    let reply = PageReply {
        clock,
        floor: inner.status.floor,
        incarnation: inner.status.incarnation,
        standing: inner.status.standing,
        records,
        end,
    };
    postcard::to_vec(&reply).unwrap().into_response()
}

async fn scan(State(node): State<FakeNode>, body: Bytes) -> Response {
    // A condition may follow, but this node confirms no page.
    let (request, _): (ScanRequest, _) = postcard::take_from_bytes(&body).unwrap();
    if let Some(rejection) = injected_response(&node).await {
        return rejection;
    }
    if node.behaviour() == Behaviour::DropsReplies {
        std::future::pending::<()>().await;
    }
    let (clock, range) = (node.clock(), &request.range);
    assert!(!range.reverse, "no test requests this");
    let inner = node.inner.lock().unwrap();
    let wanted = inner.records.iter().filter(|(text, _)| {
        text.starts_with(range.prefix.as_str()) && range.after.as_ref().is_none_or(|after| *text > after)
    });
    let limit = usize::try_from(request.limit).unwrap();
    let end = wanted.clone().count() <= limit;
    let (mut records, mut count) = (Vec::new(), 0);
    for (text, (_, record, _)) in wanted.take(limit) {
        let state = record.state.as_ref();
        let version = state.map(|state| state.version.to_bytes()).unwrap_or_default();
        let told = state.map(|state| ScanValue {
            value: state.value.as_deref(),
            version: BallotBytes::new(&version).unwrap(),
            expires_at_ms: state.expires_at_ms,
        });
        let shown = ScanRecord {
            key: text,
            digest: state.map_or(0, |state| {
                let copy = postcard::to_vec(&(record.accepted, state)).unwrap();
                Digest::default().bytes(&copy).finish()
            }),
            told: told.filter(|_| range.tell.contains(partition_of_text(text))),
        };
        postcard::to_extend(&shown, &mut records).unwrap();
        count += 1;
    }
    let head = ScanHead {
        clock,
        floor: inner.status.floor,
        incarnation: inner.status.incarnation,
        standing: inner.status.standing,
        end,
        records: count,
    };
    let validation = json!({ "mark": { "log": 0, "changes": 0 }, "is_confirmed": false });
    let validation: Validation = serde_json::from_value(validation).unwrap();
    let mut reply = postcard::to_vec(&(head, VALIDATION_TAG, validation)).unwrap();
    reply.extend(records);
    reply.into_response()
}
