//! kvfront stays within its memory limit while clients read and watch large values. `--nocapture` shows the peaks.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use kv_client::{KvError, OpResult, op};
use serde_json::{Value, json};
use test_support::speed::HUNG_AFTER;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};

use crate::cluster::Cluster;
use crate::process::{Process, wait_until};
use crate::system::{body, busy_turn, client, etcd_members, ok, send};

const LIMIT_MIB: u64 = 256;
const VALUE_BYTES: usize = 400_000;
/// Watchers resume before so many. More could cause a gap while one node is slow.
const KEYS: usize = 40;

fn key(n: usize) -> String {
    format!("large:{n}")
}

/// Sends a request and reads its status, but not the body. HTTP/1.0 has no chunks.
async fn open(kv: &Cluster, path: &str) -> BufReader<TcpStream> {
    let (socket, addr) = (TcpSocket::new_v4().unwrap(), kv.front().url().replace("http://", ""));
    socket.set_recv_buffer_size(128 << 10).unwrap();
    let mut stream = BufReader::new(socket.connect(addr.parse().unwrap()).await.unwrap());
    let (request, mut status) = (format!("GET {path} HTTP/1.0\r\nhost: {addr}\r\n\r\n"), String::new());
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read_line(&mut status).await.unwrap();
    assert!(status.contains(" 200 ") || status.contains(" 503 "), "{path}: {status}");
    stream
}

/// The id and the data of the next whole event.
async fn event(stream: &mut BufReader<TcpStream>) -> Option<(String, Value)> {
    let mut id = String::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await.ok()?;
        match line.strip_suffix('\n')?.split_once(": ") {
            Some(("id", text)) => text.clone_into(&mut id),
            Some(("event", kind)) => assert_ne!(kind, "gap"),
            Some(("data", text)) => return Some((id, serde_json::from_str(text).unwrap())),
            _ => {}
        }
    }
}

fn check_peak(kv: &Cluster, after: &str) {
    let peak_mib = kv.front().peak_memory_kib() / 1_024;
    eprintln!("{after}: peak {peak_mib} MiB");
    assert!(peak_mib < LIMIT_MIB, "{after}: kvfront took {peak_mib} MiB");
}

/// Stores the values, and returns a watcher's position before each.
async fn fill(kv: &Cluster) -> Vec<String> {
    let (value, mut positions) = (json!({"value": "x".repeat(VALUE_BYTES)}), Vec::new());
    for n in 0..KEYS {
        positions.push(event(&mut open(kv, "/watch?prefix=large:").await).await.unwrap().0);
        let put = async || ok(kv.http.put(kv.url(&format!("/kv/{}", key(n)))).json(&value)).await;
        wait_until(HUNG_AFTER, "the value is stored", put).await;
    }
    positions
}

async fn stalled_watchers_miss_nothing(kv: &Cluster, positions: &[String]) {
    let resume = async |after: &String| open(kv, &format!("/watch?prefix=large:&after={after}")).await;
    let (mut last, mut stream) = (positions[0].clone(), resume(&positions[0]).await);
    let mut stalled = join_all(positions[..16].iter().map(resume)).await;
    for stream in &mut stalled {
        while event(stream).await.is_some_and(|(_, data)| data["key"].is_null()) {}
    }
    // On etcd they share one feed, and fit.
    if !kv.stores.is_empty() {
        wait_until(HUNG_AFTER, "a stalled watcher is disconnected", async || {
            let metrics = send(kv.http.get(kv.url("/metrics"))).await.text().await.unwrap();
            metrics
                .lines()
                .filter_map(|line| line.strip_prefix("kvfront_watchers_dropped_total "))
                .any(|count| count != "0")
        })
        .await;
    }
    check_peak(kv, "stalled watchers");
    let mut keys = BTreeSet::new();
    while keys.len() < KEYS {
        match event(&mut stream).await {
            Some((id, data)) => {
                last = id;
                keys.extend(data["key"].as_str().map(str::to_owned));
            }
            None => stream = resume(&last).await,
        }
    }
}

async fn a_full_batch_writes_once(kv: &Cluster) {
    // Two keys, so that slow nodes meet their timeouts.
    let gets = (0..600).map(|n| json!({"op": "get", "key": key(n % 2)}));
    let ops: Vec<Value> = gets.chain([json!({"op": "incr", "key": "count"})]).collect();
    let batch = body(send(kv.http.post(kv.url("/kv/batch")).json(&json!({"ops": ops}))).await).await;
    check_peak(kv, "a batch");
    let (counted, gets) = batch["results"].as_array().unwrap().split_last().unwrap();
    let (read, rest): (Vec<_>, Vec<_>) = gets.iter().partition(|result| result["status"] == 200);
    assert!(!read.is_empty() && read.iter().all(|result| result["value"].as_str().unwrap().len() == VALUE_BYTES));
    assert!(rest.iter().all(|result| result["status"] == 503 && result["outcome"].is_null()));
    // A slow machine may time out, but a write never fails for the size of the response.
    assert!(counted["value"] == 1 || counted["status"] == 503 && !counted.to_string().contains("no room"), "{counted}");
}

/// One response has room for two values.
async fn the_client_reads_what_was_left_out(kv: &mut Cluster) {
    kv.fronts[0] = kv.front().another_with(&[("SERVICE_MEMORY", "12m")]);
    let client = kv.client();
    wait_until(HUNG_AFTER, "a batch reports the values that it left out", async || {
        let results = client.batch((0..5).map(key).map(op::get).collect(), false).await;
        results.is_ok_and(|results| {
            matches!(results[..], [OpResult::Got(_), .., OpResult::Failed(KvError::Unavailable { .. })])
        })
    })
    .await;
    wait_until(HUNG_AFTER, "get_many reads them all", async || {
        let results = client.get_many::<String>((0..5).map(key)).await;
        results.is_ok_and(|results| results.iter().all(|result| matches!(result, Ok(Some(_)))))
    })
    .await;
}

async fn check(settings: &[(&str, &str)]) {
    let _allowed = service::files::raise_limit();
    let limit = format!("{LIMIT_MIB}m");
    let mut kv = Cluster::start_with(&[settings, &[("SERVICE_MEMORY", &limit)]].concat()).await;
    let positions = fill(&kv).await;
    // A new kvfront has no changes cached, and knows no sizes.
    kv.fronts[0] = kv.front().another();
    kv.ready().await;
    let watchers = tokio::time::timeout(HUNG_AFTER * 3, stalled_watchers_miss_nothing(&kv, &positions));
    watchers.await.expect("all watchers get events");
    kv.fronts[0] = kv.front().another();
    kv.ready().await;
    a_full_batch_writes_once(&kv).await;
    for (clients, path) in [(600, "/kv/large:0"), (30, "/kv?prefix=large:"), (30, "/export?prefix=large:")] {
        drop(join_all((0..clients).map(|_| open(&kv, path))).await);
        check_peak(&kv, path);
    }
    the_client_reads_what_was_left_out(&mut kv).await;
}

#[tokio::test]
#[cfg_attr(target_os = "linux", ignore = "long: hundreds of megabytes")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn on_kvstores() {
    let _turn = busy_turn().await;
    check(&[]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn on_etcd() {
    let _turn = busy_turn().await;
    let mut etcd = etcd_members(1);
    etcd.start(&[]);
    check(&[("BACKENDS", &etcd.backends())]).await;
}

#[tokio::test]
async fn a_kvstores_own_batch_leaves_out_values_and_still_writes() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("kv.db").display().to_string();
    let store = Process::server("kvstore", &[("DB_FILE", &file), ("SERVICE_MEMORY", "12m")]);
    let put = json!({"op": "put", "key": "a", "value": "x".repeat(VALUE_BYTES)});
    let get = json!({"op": "get", "key": "a"});
    let ops = json!({"ops": [put, get, get, get, {"op": "cas", "key": "a", "old": 1, "new": 2}, put]});
    let batch = body(send(client().post(format!("{}/kv/batch", store.url())).json(&ops)).await).await;
    let statuses: Vec<_> = (0..6).map(|at| batch["results"][at]["status"].clone()).collect();
    assert_eq!(statuses, [200, 200, 200, 503, 503, 200]);
}
