//! Each rule of a request, on every path that sends one. The node is a script.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kv_http::SetAside;
use parking_lot::Mutex;
use register::HlcTime;
use register::membership::{NodeRequest, NodeStatus};
use register::message::{ChangesReply, List, RingReply};
use register::repair::refill::messages::Step;
use register::scan::{Partitions, ScanRange};
use service::clock::system_clock;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::Transport;
use super::changes::{ChangesClient, FeedRange};
use super::expired::ExpiredClient;
use super::state::{Event, RECONNECT_PAUSE};
use super::tests::{listener, read_request, response, response_head, transport_to};
use crate::metrics::NODE_CALLS;

/// All ways to send a request, but for envelopes, which `tests` covers.
const PATHS: [&str; 15] = [
    "scan",
    "page",
    "hints",
    "long page",
    "hashes",
    "status",
    "raise",
    "refill",
    "disk",
    "damage",
    "expired",
    "changes",
    "ring",
    "identify",
    "set aside",
];

const FEED: FeedRange = FeedRange { incarnation: 1, after_commit: 0, run: None, wait: Duration::ZERO };

async fn send(transport: &Transport, path: &str) {
    let keys = List::Keys { prefix: "d".to_owned(), after: None, reverse: false };
    let leaves = List::Leaves { leaves: Vec::new(), after: None };
    let range = ScanRange { prefix: "d".to_owned(), after: None, reverse: false, tell: Partitions::default() };
    let floor = register::Ballot::ZERO;
    let set_aside = SetAside { incarnation: 1, expires_at_ms: 0 };
    match path {
        "scan" => drop(transport.scan(0, range, 1, None).await),
        "page" => drop(transport.page(0, keys, 1).await),
        "hints" => drop(transport.hint_page(0, 0, 1).await),
        "long page" => drop(transport.page(0, leaves, 1).await),
        "hashes" => drop(transport.hashes(0, None).await),
        "status" => drop(transport.poll_status(0).await),
        "raise" => drop(transport.call_node(0, NodeRequest::Raise { floor }).await),
        "refill" => drop(transport.refill_step::<()>(0, Step::Probe).await),
        "disk" => transport.refresh_disk(0).await,
        "damage" => drop(transport.damaged_keys(0, None).await),
        "expired" => drop(ExpiredClient::default().poll(transport, 0, Partitions::default(), 1).await),
        "changes" => drop(ChangesClient::default().poll(transport, 0, FEED).await),
        "ring" => drop(transport.fetch_ring(0).await),
        "identify" => drop(transport.identity_report(0).await),
        "set aside" => drop(transport.set_aside(0, set_aside).await),
        _ => unreachable!("{path}"),
    }
}

/// A status and a body. `None` closes the connection.
type Script = fn(&str) -> Option<(u16, Vec<u8>)>;

/// A node that responds to probes, and treats all other requests by a script.
struct ScriptedNode {
    transport: Arc<Transport>,
    /// The last word of each request's path, and its sender.
    requests: Arc<Mutex<Vec<(String, SocketAddr)>>>,
}

impl ScriptedNode {
    async fn start(script: Script) -> Self {
        let (listener, addr) = listener().await;
        let requests = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&requests);
        let serve = async move |mut stream: TcpStream| {
            while let Some((head, body)) = read_request(&mut stream).await {
                let call = head.split(['/', '?', ' ']).nth(3).unwrap();
                if call == "exchange" {
                    response(&mut stream, &postcard::from_bytes(&body).unwrap()).await;
                    continue;
                }
                log.lock().push((call.to_owned(), stream.peer_addr().unwrap()));
                let Some((status, body)) = script(call) else { return };
                let head = response_head(status, body.len());
                stream.write_all(&[head.into_bytes(), body].concat()).await.unwrap();
            }
        };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let serve = serve.clone();
                tokio::spawn(async move { serve(stream).await });
            }
        });
        let transport = transport_to(addr);
        let mut updates = transport.updates();
        updates.wait_for(|()| transport.view(0).responds()).await.unwrap();
        Self { transport, requests }
    }

    fn calls(&self) -> Vec<String> {
        self.requests.lock().iter().map(|(call, _)| call.clone()).collect()
    }
}

/// The paths after whose request the rule has not shown its effect. Each gets a node of its own.
async fn exceptions(
    script: Script,
    prepare: impl AsyncFn(&ScriptedNode),
    has_held: impl AsyncFn(&ScriptedNode) -> bool,
) -> Vec<&'static str> {
    test_support::idle_clock::start();
    let mut exceptions = Vec::new();
    for path in PATHS {
        let node = ScriptedNode::start(script).await;
        prepare(&node).await;
        send(&node.transport, path).await;
        if !has_held(&node).await {
            exceptions.push(path);
        }
        node.transport.stop().await;
    }
    exceptions
}

fn rejection(body: &str) -> Option<(u16, Vec<u8>)> {
    Some((409, body.into()))
}

fn no_changes(clock: HlcTime) -> ChangesReply {
    ChangesReply {
        clock,
        incarnation: 1,
        standing: register::Standing::Voting,
        commit: 0,
        lost: false,
        changes: Vec::new(),
    }
}

fn ring_reply() -> RingReply {
    RingReply {
        clock: HlcTime::from_unix_ms(system_clock()()),
        rejected: None,
        status: NodeStatus::default(),
        document: None,
        records: 0,
        stale_partitions: 0,
        has_proposal: false,
    }
}

fn ok(reply: &impl serde::Serialize) -> Option<(u16, Vec<u8>)> {
    Some((200, postcard::to_vec(reply).unwrap()))
}

#[tokio::test]
async fn a_broken_request_makes_the_node_suspected() {
    let found = exceptions(|_| None, async |_| (), async |node| !node.transport.view(0).responds()).await;
    let expected = ["long page", "raise", "refill", "expired", "changes", "ring", "identify", "set aside"];
    assert_eq!(found, expected);
}

#[tokio::test]
async fn a_route_that_a_proxy_does_not_know_does_not_make_it_suspected() {
    let is_trusted = async |node: &ScriptedNode| node.transport.view(0).responds();
    assert_eq!(exceptions(|_| Some((404, Vec::new())), async |_| (), is_trusted).await, [""; 0]);
}

#[tokio::test]
async fn a_rejected_clock_is_recorded_with_its_lead() {
    let script: Script = |_| rejection(r#"{"refused":"clock","ahead_ms":900}"#);
    let is_recorded = async |node: &ScriptedNode| {
        let (status, _) = node.transport.status(0);
        (status.is_skewed, status.clock_ahead_ms, status.clock_refusals) == (true, Some(-900), 1)
    };
    assert_eq!(exceptions(script, async |_| (), is_recorded).await, [""; 0]);
}

#[tokio::test]
async fn a_rejected_ballot_is_no_clock_skew() {
    let script: Script = |_| rejection(r#"{"refused":"clock","detail":"document.bar: 9000 ms ahead"}"#);
    let is_in_sync = async |node: &ScriptedNode| node.transport.status(0).0.clock_refusals == 0;
    assert_eq!(exceptions(script, async |_| (), is_in_sync).await, [""; 0]);
}

#[tokio::test]
async fn a_clock_that_is_ahead_is_recorded_from_the_feed_and_the_ring() {
    let script: Script = |call| {
        let clock = HlcTime::from_unix_ms(system_clock()() + 60_000);
        match call {
            "changes" => ok(&no_changes(clock)),
            _ => ok(&RingReply { clock, ..ring_reply() }),
        }
    };
    for path in ["changes", "ring", "identify"] {
        let node = ScriptedNode::start(script).await;
        send(&node.transport, path).await;
        assert_eq!(node.transport.status(0).0.clock_refusals, 1, "{path}");
    }
}

#[tokio::test]
async fn another_node_at_the_url_is_identified_at_once() {
    let is_rechecked = async |node: &ScriptedNode| {
        let notified = node.transport.own_cluster().recheck.notified();
        futures_util::FutureExt::now_or_never(notified).is_some()
    };
    let script: Script = |_| rejection(r#"{"refused":"identity"}"#);
    assert_eq!(exceptions(script, async |_| (), is_rechecked).await, [""; 0]);
}

#[tokio::test]
async fn a_denied_node_gets_no_request() {
    let deny = async |node: &ScriptedNode| assert!(node.transport.deny(0, "another cluster"));
    let found = exceptions(|_| None, deny, async |node| node.calls().is_empty()).await;
    assert_eq!(found, ["identify", "set aside"]);
}

#[tokio::test]
async fn a_node_that_rejects_the_document_gets_no_request() {
    let reject = async |node: &ScriptedNode| {
        let rejection = register::reconfiguration::AdoptionError::Stranger;
        node.transport.nodes[0].apply(Event::DocumentPushed(Some(rejection)));
    };
    let found = exceptions(|_| None, reject, async |node| node.calls().is_empty()).await;
    assert_eq!(found, ["ring", "identify", "set aside"]);
}

#[tokio::test]
async fn a_node_with_another_document_is_asked_for_it() {
    let script: Script = |call| match call {
        "ring" => ok(&ring_reply()),
        _ => rejection(r#"{"refused":"ring"}"#),
    };
    let found = exceptions(script, async |_| (), async |node| node.calls().contains(&"ring".to_owned())).await;
    assert_eq!(found, ["set aside"]);
}

#[tokio::test]
async fn a_node_that_has_gone_back_gets_no_request() {
    let go_back = async |node: &ScriptedNode| {
        let at_send = node.transport.known_commits()[0];
        node.transport.nodes[0].apply(Event::CommitReported(&at_send, 1, 0));
    };
    let found = exceptions(|_| None, go_back, async |node| node.calls().is_empty()).await;
    let expected = ["status", "raise", "disk", "changes", "ring", "identify", "set aside"];
    assert_eq!(found, expected);
}

#[tokio::test]
async fn no_connection_is_tried_just_after_one_has_failed() {
    let pause = async |node: &ScriptedNode| node.transport.nodes[0].apply(Event::ConnectFailed("refused".to_owned()));
    let found = exceptions(|_| None, pause, async |node| node.calls().is_empty()).await;
    assert_eq!(found, [""; 0]);
}

#[tokio::test]
async fn a_lost_request_retires_the_idle_connections() {
    let script: Script = |call| match call {
        "ring" => ok(&ring_reply()),
        "changes" => ok(&no_changes(HlcTime::ZERO)),
        _ => None,
    };
    test_support::idle_clock::start();
    let (node, mut feed) = (ScriptedNode::start(script).await, ChangesClient::default());
    for (loses_request, connections) in [(false, 2), (false, 2), (true, 4)] {
        sleep(RECONNECT_PAUSE).await;
        if loses_request {
            node.transport.nodes[0].apply(Event::RequestLost(Instant::now()));
        }
        feed.poll(&node.transport, 0, FEED).await.unwrap();
        node.transport.fetch_ring(0).await.unwrap();
        let senders: BTreeSet<_> = node.requests.lock().iter().map(|(_, sender)| *sender).collect();
        assert_eq!(senders.len(), connections);
    }
}

/// Otherwise the series would outlast a node that has left the ring.
#[tokio::test]
async fn the_metrics_know_the_name_of_each_call() {
    let is_known = async |node: &ScriptedNode| NODE_CALLS.contains(&node.calls()[0].as_str());
    assert_eq!(exceptions(|_| None, async |_| (), is_known).await, [""; 0]);
}
