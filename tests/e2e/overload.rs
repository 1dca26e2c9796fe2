//! Far more requests at once than a kvfront accepts: it rejects them at once, its memory does not grow, and it recovers as soon as the load
//! ends.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::{join_all, select_all};
use reqwest::header::RETRY_AFTER;
use reqwest::{RequestBuilder, StatusCode};
use serde_json::{Value, json};
use test_support::speed;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::cluster::{Cluster, kvstore, temp_dir};
use crate::process::wait_until;
use crate::system::{body, busy_turn, turn};

/// Most operations under way in kvfront, in these tests.
const MAX_CONCURRENT_OPS: &str = "64";
/// Number of concurrent clients.
const CLIENTS: usize = 256;
/// Calls per client in one wave.
const CALLS: usize = 8;
/// Operations per batch. A few batches fill kvfront.
const BATCH: usize = 20;
/// Keys per page of a scan.
const PAGE: usize = 50;
/// Number of keys that the clients share. There are so few that kvfront knows all of them after the first wave.
const KEYS: usize = 500;
/// Size of a value in bytes.
const VALUE_BYTES: usize = 4_096;
/// Time limit for any response: an operation's deadline of 2 s with its margin of 1 s, and the same again for a busy machine.
const RESPONSE_WITHIN: Duration = Duration::from_secs(6);
/// Time limit for a response after the overload.
const RECOVERED_WITHIN: Duration = Duration::from_secs(1);
/// Of this many calls, one may end with an unknown outcome. Its operation was started, and reached its deadline because the machine was
/// busy. Rejected calls never have an unknown outcome.
const CALLS_PER_UNKNOWN: usize = 50;
/// Equal waves over which the memory of kvfront is measured. One more comes first, in which its buffers and caches fill.
const WAVES: usize = 8;
/// Most growth per wave. Without a leak the memory moves by about 12 MiB from wave to wave, but has no trend.
const TREND_MAX_KIB: i64 = 3 * 1_024;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(target_os = "linux", ignore = "long: nine waves of overload")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn excess_requests_are_rejected_at_once_and_leak_no_memory() {
    let _turn = busy_turn().await;
    // The allocator returns free memory at once. Otherwise a late return could hide a leak.
    let settings = [("MAX_CONCURRENT_OPS", MAX_CONCURRENT_OPS), ("MIMALLOC_PURGE_DELAY", "0")];
    let kv = Cluster::start_with(&settings).await;
    let mut held_kib = Vec::new();
    for _ in 0..=WAVES {
        let wave = Wave::run(&kv).await;
        wave.check();
        wave.check_rejected_early();
        assert_recovered(&kv).await;
        held_kib.push(kv.front().memory_kib());
    }
    let trend_kib = trend(&held_kib[1..]);
    let found = format!("kvfront grew by {trend_kib} KiB a wave, and held after each: {held_kib:?}");
    report(&found);
    assert!(trend_kib <= TREND_MAX_KIB, "{found}");
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_server_that_falls_idle_returns_the_memory_of_a_burst() {
    const BURST_KIB: u64 = 48 * 1_024;
    let dir = temp_dir();
    let store = kvstore(&dir.path().join("a.db")).server();
    let head = "PUT /kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 500000\r\n\r\n";
    let unfinished = head.to_owned() + &" ".repeat(400_000);
    let before_kib = store.memory_kib();
    let mut connections = Vec::new();
    for _ in 0..200 {
        let mut connection = TcpStream::connect(store.addr.unwrap()).await.unwrap();
        connection.write_all(unfinished.as_bytes()).await.unwrap();
        connections.push(connection);
    }
    let within = Duration::from_secs(10);
    wait_until(within, "the bodies are read", async || store.memory_kib() > before_kib + BURST_KIB).await;
    let peak_kib = store.memory_kib();
    drop(connections);
    wait_until(within, "their memory is returned", async || store.memory_kib() < peak_kib - BURST_KIB / 2).await;
}

/// The median of the slopes between all pairs of values (Theil and Sen). A single high or low value does not move it.
fn trend(values: &[u64]) -> i64 {
    let points = || (0_i64..).zip(values.iter().map(|value| value.cast_signed()));
    let mut slopes: Vec<i64> = points()
        .flat_map(|(x, y)| {
            let later = points().filter(move |(later_x, _)| *later_x > x);
            later.map(move |(later_x, later_y)| (later_y - y) / (later_x - x))
        })
        .collect();
    slopes.sort_unstable();
    slopes[slopes.len() / 2]
}

#[test]
fn the_trend_distinguishes_a_leak_from_noise() {
    assert_eq!(trend(&[80, 80, 80, 99, 80, 80, 80, 130]), 0);
    assert_eq!(trend(&[80, 90, 100, 60, 120, 130, 140, 80]), 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a wave of overload"]
async fn excess_requests_get_responses_while_a_node_hangs() {
    let _turn = busy_turn().await;
    let kv = Cluster::start_with(&[("MAX_CONCURRENT_OPS", MAX_CONCURRENT_OPS)]).await;
    kv.stores[1].signal("STOP");
    let wave = Wave::run(&kv).await;
    wave.check();
    assert_recovered(&kv).await;
    kv.stores[1].signal("CONT");
    wait_until(RESPONSE_WITHIN, "the node that hung has recovered", async || {
        let cluster = kv.status().await;
        cluster["up"] == 3 && cluster["hints_waiting"] == 0
    })
    .await;
    assert_recovered(&kv).await;
}

#[tokio::test]
async fn a_rejection_arrives_before_the_responses_to_admitted_requests() {
    let _turn = turn().await;
    let kv = Cluster::start_with(&[("MAX_CONCURRENT_OPS", MAX_CONCURRENT_OPS)]).await;
    for store in &kv.stores {
        store.signal("STOP");
    }
    // Not all of them fit. Those that do wait for the nodes.
    let batches = (0..).map(|n| next_call(&kv, n)).filter(|(what, _)| *what == "batch").take(4);
    let (first, ..) = select_all(batches.map(|(what, request)| Box::pin(call(what, request)))).await;
    assert!(first.is_rejected() && first.violation().is_none(), "{first:?}");
}

/// The result of one call.
#[derive(Debug)]
struct CallResult {
    what: &'static str,
    status: StatusCode,
    retry_after: Option<String>,
    body: Value,
    took: Duration,
}

impl CallResult {
    /// The call was rejected before anything was started.
    fn is_rejected(&self) -> bool {
        let detail = self.body["detail"].as_str().unwrap_or_default();
        self.status == StatusCode::SERVICE_UNAVAILABLE && detail.contains("MAX_CONCURRENT_OPS")
    }

    /// At least a part of the call may or may not have taken effect.
    fn is_unknown(&self) -> bool {
        let is_unknown = |body: &Value| body["status"] != 200 && body["outcome"] == "unknown";
        let results = self.body["results"].as_array();
        is_unknown(&self.body) || results.is_some_and(|results| results.iter().any(is_unknown))
    }

    /// The violation in this response, if any.
    fn violation(&self) -> Option<String> {
        let violation = |why: String| Some(format!("{} {} after {:?}: {why}", self.what, self.status, self.took));
        if self.is_rejected() && self.is_unknown() {
            return violation(format!("rejected with an unknown outcome: {}", self.body));
        }
        match self.status {
            StatusCode::OK => {
                let results = self.body["results"].as_array().into_iter().flatten();
                let mut bad = results.filter(|result| !is_valid_result(result));
                bad.next().and_then(|result| violation(format!("with {result}")))
            }
            StatusCode::NOT_FOUND if self.what == "get" => None,
            StatusCode::SERVICE_UNAVAILABLE if has_reason(&self.body) => {
                let seconds = self.retry_after.as_ref().and_then(|after| after.parse::<u64>().ok());
                match seconds {
                    Some(1..) => None,
                    // A client must not be advised to retry something that may have taken effect.
                    None if self.is_unknown() => None,
                    _ => violation(format!("Retry-After is {:?}: {}", self.retry_after, self.body)),
                }
            }
            _ => violation(self.body.to_string()),
        }
    }
}

/// The operation of a batch was carried out, or was rejected with a reason.
fn is_valid_result(result: &Value) -> bool {
    match result["status"].as_u64() {
        Some(200 | 404) => true,
        Some(503) => has_reason(result),
        _ => false,
    }
}

/// The response contains a reason.
fn has_reason(body: &Value) -> bool {
    body["detail"].as_str().is_some_and(|detail| !detail.is_empty())
}

/// All responses of one wave.
#[derive(Debug)]
struct Wave(Vec<CallResult>);

impl Wave {
    async fn run(kv: &Cluster) -> Self {
        let turn = AtomicUsize::new(0);
        let clients = (0..CLIENTS).map(|_| async {
            let mut results = Vec::with_capacity(CALLS);
            for _ in 0..CALLS {
                let (what, request) = next_call(kv, turn.fetch_add(1, Ordering::Relaxed));
                results.push(call(what, request).await);
            }
            results
        });
        Self(join_all(clients).await.into_iter().flatten().collect())
    }

    fn times(&self, is_selected: impl Fn(&CallResult) -> bool) -> Vec<Duration> {
        let mut times: Vec<_> = self.0.iter().filter(|result| is_selected(result)).map(|result| result.took).collect();
        times.sort();
        times
    }

    /// Every call got a documented response. Of each kind some succeeded, and some calls were rejected.
    fn check(&self) {
        let violation: Vec<_> = self.0.iter().filter_map(CallResult::violation).collect();
        assert!(
            violation.is_empty(),
            "{} of {}: {:#?}",
            violation.len(),
            self.0.len(),
            &violation[..violation.len().min(5)]
        );
        let unknown = self.times(CallResult::is_unknown).len();
        speed::check(
            unknown * CALLS_PER_UNKNOWN <= self.0.len(),
            &format!("{unknown} of {} have an unknown outcome", self.0.len()),
        );
        let slowest = self.times(|_| true).pop().expect("a wave has calls");
        speed::check_time("the slowest call", slowest, RESPONSE_WITHIN);
        let rejected = self.times(CallResult::is_rejected).len();
        for what in ["get", "put", "cas", "batch", "scan"] {
            let done = self.0.iter().filter(|result| result.what == what && result.status == StatusCode::OK);
            report(&format!("{what}: {} done", done.count()));
        }
        let done = self.times(|result| result.status == StatusCode::OK).len();
        report(&format!("{done} done, {rejected} rejected at once, {unknown} unknown, of {}", self.0.len()));
        assert!(done > 0 && rejected > 0, "{done} done, {rejected} rejected of {}", self.0.len());
    }

    /// Rejected calls do not wait in a queue: the fastest rejections arrive before most successful responses. This cannot be required of
    /// most rejections. All clients run on this machine, so the time of a response mainly depends on when its client gets to read it.
    fn check_rejected_early(&self) {
        let (rejected, done) =
            (self.times(CallResult::is_rejected), self.times(|result| result.status == StatusCode::OK));
        let (rejected, done) = (rejected[rejected.len() / 10], done[done.len() / 2]);
        report(&format!("a tenth of the rejections took {rejected:?}, half of the responses {done:?}"));
        speed::check_time("a tenth of the rejections", rejected, done);
    }
}

/// The n-th call. Every wave has the same kinds of calls on the same keys.
fn next_call(kv: &Cluster, n: usize) -> (&'static str, RequestBuilder) {
    let key = |n: usize| format!("overload:{:04}", n * 7_919 % KEYS);
    let value = format!("{n}:{}", "x".repeat(VALUE_BYTES));
    let http = &kv.http;
    match n % 5 {
        0 => ("get", http.get(kv.url(&format!("/kv/{}", key(n))))),
        1 => ("put", http.put(kv.url(&format!("/kv/{}", key(n)))).json(&json!({ "value": value }))),
        2 => {
            let cas = json!({ "key": key(n), "version": null, "new": value });
            ("cas", http.post(kv.url("/kv/cas")).json(&cas))
        }
        3 => {
            let put = |i: usize| json!({ "op": "put", "key": key(n + i), "value": value });
            let ops: Vec<_> = (0..BATCH).map(put).collect();
            ("batch", http.post(kv.url("/kv/batch")).json(&json!({ "ops": ops })))
        }
        _ => ("scan", http.get(kv.url(&format!("/kv?prefix=overload:&limit={PAGE}")))),
    }
}

async fn call(what: &'static str, request: RequestBuilder) -> CallResult {
    let begun = Instant::now();
    let response = request.send().await;
    let response = response.unwrap_or_else(|error| panic!("{what} has no response: {error}"));
    let status = response.status();
    let retry_after = response.headers().get(RETRY_AFTER);
    let retry_after = retry_after.and_then(|after| after.to_str().ok()).map(str::to_owned);
    let body = body(response).await;
    CallResult { what, status, retry_after, body, took: begun.elapsed() }
}

/// Normal calls succeed quickly at the first attempt, and all queues become empty.
async fn assert_recovered(kv: &Cluster) {
    for n in 0..10 {
        let key = format!("recovered:{n}");
        let begun = Instant::now();
        let response = kv.put(&key, &json!(n)).await;
        assert_eq!(response.status(), StatusCode::OK, "{}", body(response).await);
        assert_eq!(kv.get(&key).await, Some(json!(n)));
        speed::check_time("a put and a get", begun.elapsed(), RECOVERED_WITHIN);
    }
    // Repairs and handoffs use the same queues, so a single poll may find their messages.
    wait_until(RECOVERED_WITHIN, "no message waits for a node that is up", async || {
        let cluster = kv.status().await;
        let nodes = cluster["nodes"].as_array().expect("nodes");
        nodes.iter().all(|node| node["up"] != true || node["queued"] == 0)
    })
    .await;
}

/// Prints information that is not a failure.
fn report(text: &str) {
    println!("{text}");
}
