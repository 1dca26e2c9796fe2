//! The real program, killed in the middle of writing.

#[path = "../src/test_documents.rs"]
mod test_documents;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use register::membership::{NodeRequest, NodeStatus, Peer};
use register::message::{HashReply, HashRequest, NodeEnvelope, NodeEnvelopeReply, RingReply, RingRequest};
use register::partition::partition_of;
use register::reconfiguration::{Adoption, Stage};
use register::repair::merkle::MerkleTree;
use register::{Ballot, Envelope, EnvelopeReply, Epoch, HlcTime, Key, Reply, Request, Standing, State};
use serde::Serialize;
use serde::de::DeserializeOwned;
use service::testing::Process;
use test_documents::{adoption, epoch};
use tokio::process::Command;

/// Time limit of every request.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Writers that are active when the process is killed.
const WRITERS: usize = 8;
/// How often the process is killed.
const ROUNDS: u64 = 3;
/// Acknowledged writes of each writer before the kill.
const WRITES_BEFORE_KILL: u64 = 40;

/// Starts a node on a free port.
async fn start(db_file: &std::path::Path) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvstore"));
    command.env("LISTEN", "127.0.0.1:0").env("DB_FILE", db_file);
    Process::start(command).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_acknowledged_survives_kill_9() {
    let dir = tempfile::tempdir().unwrap();
    let db_file = dir.path().join("kv.db");
    let client = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).build().unwrap();
    // The highest acknowledged number of each writer. The next number may or may not be stored.
    let acknowledged: Arc<Vec<AtomicU64>> = Arc::new((0..WRITERS).map(|_| AtomicU64::new(0)).collect());
    for round in 1..=ROUNDS {
        let running = start(&db_file).await;
        let killed = Arc::new(AtomicBool::new(false));
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| {
                let (client, killed, acknowledged) = (client.clone(), Arc::clone(&killed), Arc::clone(&acknowledged));
                let url = format!("{}/kv/w{writer}", running.url);
                tokio::spawn(async move {
                    let mut number = acknowledged[writer].load(Ordering::SeqCst);
                    while !killed.load(Ordering::SeqCst) {
                        number += 1;
                        let put = client.put(&url).body(format!("{{\"value\":{number}}}")).send().await;
                        match put {
                            Ok(response) if response.status().is_success() => {
                                acknowledged[writer].store(number, Ordering::SeqCst);
                            }
                            _ => assert!(killed.load(Ordering::SeqCst), "rejected before the kill"),
                        }
                    }
                })
            })
            .collect();
        while acknowledged.iter().any(|number| number.load(Ordering::SeqCst) < round * WRITES_BEFORE_KILL) {
            assert!(writers.iter().all(|writer| !writer.is_finished()), "a writer gave up");
            tokio::task::yield_now().await;
        }
        killed.store(true, Ordering::SeqCst);
        running.kill().await;
        for writer in writers {
            writer.await.unwrap();
        }
        let running = start(&db_file).await;
        for (writer, acknowledged) in acknowledged.iter().enumerate() {
            let response = client.get(format!("{}/kv/w{writer}", running.url)).send().await.unwrap();
            let found = response.json::<serde_json::Value>().await.unwrap()["value"]["data"].as_u64().unwrap();
            let acknowledged = acknowledged.load(Ordering::SeqCst);
            assert!(
                (acknowledged..=acknowledged + 1).contains(&found),
                "{found} after {acknowledged} was acknowledged"
            );
        }
        running.kill().await;
    }
}

/// Sends a coordinator's request and returns the response.
async fn call<T: DeserializeOwned>(running: &Process, path: &str, message: &impl Serialize) -> T {
    let client = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).build();
    let body = postcard::to_vec(message).expect("messages can be encoded");
    let post = client.expect("nothing of it is unusual").post(format!("{}{path}", running.url));
    let response = post.body(body).send().await.expect("the node responds");
    let status = response.status();
    let body = response.bytes().await.expect("the answer is whole");
    assert!(status.is_success(), "{status}: {}", String::from_utf8_lossy(&body));
    postcard::from_bytes(&body).expect("the answer can be read")
}

fn now() -> HlcTime {
    let since_epoch = service::clock::since_epoch();
    HlcTime::from_unix_ms(since_epoch.as_millis().try_into().expect("but not by much"))
}

async fn call_node(running: &Process, request: NodeRequest) -> NodeStatus {
    let message = NodeEnvelope { clock: now(), sender: 1, epoch: Epoch(7), request };
    let reply: NodeEnvelopeReply = call(running, "/internal/node", &message).await;
    assert!(reply.done, "{reply:?}");
    reply.status
}

#[tokio::test]
async fn the_membership_state_survives_kill_9() {
    let dir = tempfile::tempdir().unwrap();
    let db_file = dir.path().join("kv.db");
    let running = start(&db_file).await;
    let incarnation = call_node(&running, NodeRequest::Status).await.incarnation;
    let peers = vec![Peer { name: "http://other:9000".into(), generation: 3, incarnation: 4, commit: 5 }];
    call_node(&running, NodeRequest::Remember { peers }).await;
    let admitted = call_node(&running, NodeRequest::Admit { incarnation, commit: 0 }).await;
    assert_eq!((admitted.standing, admitted.peers.len()), (Standing::Voting, 1));
    let promised = Ballot { time: now(), incarnation: 9 };
    let read_after = async |running: &Process, request: Request| {
        let envelope = Envelope { clock: now(), sender: 1, epoch: Epoch(7), requests: vec![(Key::data("a"), request)] };
        let reply: EnvelopeReply = call(running, "/internal/exchange", &envelope).await;
        reply.replies.into_iter().next().unwrap()
    };
    let reply = read_after(&running, Request::Prepare { ballot: promised }).await;
    assert!(matches!(reply, Reply::Promised(_)), "{reply:?}");

    running.kill().await;
    let running = start(&db_file).await;
    let found = call_node(&running, NodeRequest::Status).await;
    let expected = NodeStatus { standing: Standing::Returned, commit: 1, ..admitted };
    assert_eq!(found, expected);
    let reply = read_after(&running, Request::Read).await;
    assert!(matches!(reply, Reply::Failed { .. }), "nobody has compared its disk yet: {reply:?}");
    call_node(&running, NodeRequest::Admit { incarnation, commit: 0 }).await;
    let reply = read_after(&running, Request::Read).await;
    assert!(matches!(&reply, Reply::Holds(held) if held.promised == promised), "{reply:?}");
    let refill = NodeRequest::Refill {
        incarnation,
        if_commit_below: None,
        generation: 2,
        above: Ballot { time: now(), incarnation: 0 },
    };
    let filling = call_node(&running, refill).await;

    running.kill().await;
    let running = start(&db_file).await;
    assert_eq!(call_node(&running, NodeRequest::Status).await, filling.after_restart());
    let reply = read_after(&running, Request::Read).await;
    assert!(matches!(reply, Reply::Failed { .. }), "it is not filled yet: {reply:?}");
}

async fn call_ring(running: &Process, adoption: Option<Adoption>) -> RingReply {
    let message = RingRequest { clock: now(), sender: 1, epoch: epoch(3), adoption };
    call(running, "/internal/ring", &message).await
}

/// Admits a new node, and copies records to it under document 2. Returns their keys and their ballot.
async fn copy_to(running: &Process, records: u64) -> (Vec<Key>, Ballot) {
    let incarnation = call_node(running, NodeRequest::Status).await.incarnation;
    call_node(running, NodeRequest::Admit { incarnation, commit: 0 }).await;
    call_ring(running, Some(adoption(2, Stage::Copying, &[]))).await;
    let ballot = Ballot { time: now(), incarnation: 9 };
    let state = State {
        value: Some("1".repeat(256).into()),
        version: ballot,
        fence: 0,
        expires_at_ms: None,
        lineage: register::Lineage::default(),
    };
    let copy = Request::Copy { ballot, state };
    let keys: Vec<_> = (0..records).map(|number| Key::data(&format!("key-{number}"))).collect();
    for keys in keys.chunks(4_000) {
        let envelope = Envelope {
            clock: now(),
            sender: 1,
            epoch: epoch(2),
            requests: keys.iter().map(|key| (key.clone(), copy.clone())).collect(),
        };
        let _: EnvelopeReply = call(running, "/internal/exchange", &envelope).await;
    }
    (keys, ballot)
}

/// Records of the node that is killed while it sweeps: enough for some thirty steps.
const SWEPT_RECORDS: u64 = 20_000;

#[tokio::test]
async fn a_sweep_survives_kill_9() {
    let dir = tempfile::tempdir().unwrap();
    let db_file = dir.path().join("kv.db");
    let mut running = start(&db_file).await;
    let (keys, ballot) = copy_to(&running, SWEPT_RECORDS).await;
    let (kept, taken): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| partition_of(key).is_multiple_of(4));
    let mut tree = MerkleTree::default();
    for key in &kept {
        tree.change(key, Ballot::ZERO, ballot);
    }

    let mut reply = call_ring(&running, Some(adoption(3, Stage::Settled, &taken))).await;
    assert_eq!(reply.records, SWEPT_RECORDS);
    // It is killed as soon as it has dropped something, twice. Then it may finish.
    for kills_left in [2, 1, 0] {
        let (before, mut deadline) = (reply.records, Instant::now() + TIMEOUT);
        while reply.stale_partitions > 0 && (kills_left == 0 || reply.records == before) {
            assert!(Instant::now() < deadline, "the sweep does not advance: {reply:?}");
            let left = reply.stale_partitions;
            reply = call_ring(&running, None).await;
            if reply.stale_partitions < left {
                deadline = Instant::now() + TIMEOUT;
            }
        }
        running.kill().await;
        running = start(&db_file).await;
        let seen = reply.records;
        reply = call_ring(&running, None).await;
        assert!(reply.records <= seen, "{} records after {seen}", reply.records);
        let roots = HashRequest { clock: now(), sender: 1, epoch: epoch(3), partitions: None };
        let roots: HashReply = call(&running, "/internal/hashes", &roots).await;
        assert!(roots.hashes == tree.roots(), "with {kills_left} kills left");
    }
    assert_eq!((reply.records, reply.stale_partitions), (kept.len() as u64, 0));
}

/// Measures the real program, because the steps of the unit tests' sweep are tiny:
/// `RECORDS=1000000 cargo test --release -p kvstore --test kill speed -- --ignored --nocapture`
#[tokio::test]
#[ignore = "a measurement"]
async fn speed_of_copies_adoption_and_sweep() {
    let records = std::env::var("RECORDS").map_or(1_000_000, |records| records.parse().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let bytes = || -> u64 {
        let files = std::fs::read_dir(dir.path()).unwrap();
        files.map(|file| file.unwrap().metadata().unwrap().len()).sum()
    };
    let running = start(&dir.path().join("kv.db")).await;
    let began = Instant::now();
    let (keys, _) = copy_to(&running, records).await;
    println!("copied {records} records in {:?}: {} bytes", began.elapsed(), bytes());
    let (taken, kept): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| partition_of(key) % 5 < 2);
    let offered = adoption(3, Stage::Settled, &taken);
    let began = Instant::now();
    let mut reply = call_ring(&running, Some(offered)).await;
    println!("adopted in {:?}", began.elapsed());
    let client = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).build().unwrap();
    let (url, mut puts, mut dropped_after) = (format!("{}/kv/{}", running.url, kept[0].name()), Vec::new(), None);
    while reply.stale_partitions > 0 {
        for _ in 0..10 {
            let sent = Instant::now();
            let put = client.put(&url).body(r#"{"value":1}"#).send().await.unwrap();
            assert!(put.status().is_success());
            puts.push(sent.elapsed());
        }
        reply = call_ring(&running, None).await;
        if reply.records == kept.len() as u64 {
            dropped_after.get_or_insert_with(|| began.elapsed());
        }
    }
    let (ended_after, dropped) = (began.elapsed(), taken.len());
    println!("dropped {dropped} after {dropped_after:?}, ended after {ended_after:?}: {} bytes", bytes());
    puts.sort();
    let [median, p99, most] = [50, 99, 100].map(|percent| puts[(puts.len() - 1) * percent / 100]);
    println!("{} puts meanwhile: median {median:?}, p99 {p99:?}, at most {most:?}", puts.len());
}
