//! Load tests against a small server that stores orders, loses them, or stores them twice.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

use std::collections::HashMap;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use axum::routing::get;
use ordergen::{Config, Pauses, Report, measure, run_and_report};
use serde_json::{Value, json};
use service::Shutdown;
use service::settings::try_parse_from;
use tokio::net::TcpListener;

const PATIENCE: Duration = Duration::from_secs(60);

/// What the server does with an order, apart from answering 201.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deed {
    Keep,
    Lose,
    Double,
}

#[derive(Default)]
struct Inner {
    /// Id by key.
    keys: HashMap<String, String>,
    /// Oldest first.
    records: Vec<Value>,
    /// Ids made.
    made: usize,
    attempts: usize,
}

#[derive(Clone)]
struct Server {
    inner: Arc<Mutex<Inner>>,
    /// The behaviour for the n-th order.
    deed: fn(usize) -> Deed,
    takes: Duration,
}

impl Server {
    async fn start(takes: Duration, deed: fn(usize) -> Deed) -> (SocketAddr, Self) {
        let server = Self { inner: Arc::default(), deed, takes };
        let router = Router::new().route("/deliveries", get(list).post(order)).with_state(server.clone());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, router).await });
        (addr, server)
    }
}

impl Inner {
    /// A record of a delivery that was assigned after 2 s and delivered after 10 s.
    fn record(&mut self, order: &Value) -> String {
        let now = service::clock::since_epoch();
        let number = self.made;
        self.made += 1;
        let ms = now.as_millis();
        let id = format!("{:08x}-{:04x}-7{:03x}-8000-{:012x}", ms >> 16, ms & 0xffff, number & 0xfff, number);
        let at = now.as_secs_f64();
        let mut record = order.clone();
        let fields = json!({"id": id, "status": "delivered", "timestamp": at, "assigned_at": at + 2.0, "delivered_at": at + 10.0});
        record.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        self.records.push(record);
        id
    }
}

async fn order(State(server): State<Server>, headers: HeaderMap, body: String) -> impl IntoResponse {
    let order: Value = serde_json::from_str(&body).unwrap();
    let key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let (status, id) = {
        let mut inner = server.inner.lock().unwrap();
        inner.attempts += 1;
        if let Some(id) = inner.keys.get(&key) {
            (StatusCode::OK, id.clone())
        } else {
            let number = inner.keys.len();
            let id = inner.record(&order);
            match (server.deed)(number) {
                Deed::Keep => {}
                Deed::Lose => drop(inner.records.pop()),
                Deed::Double => drop(inner.record(&order)),
            }
            inner.keys.insert(key, id.clone());
            (StatusCode::CREATED, id)
        }
    };
    tokio::time::sleep(server.takes).await;
    (status, axum::Json(json!({"id": id})))
}

/// The list, newest first, in pages of seven.
async fn list(State(server): State<Server>, Query(query): Query<HashMap<String, String>>) -> axum::Json<Value> {
    let inner = server.inner.lock().unwrap();
    let id_of = |record: &Value| record["id"].as_str().unwrap().to_owned();
    let mut newest: Vec<Value> = inner.records.clone();
    newest.sort_by_key(|record| std::cmp::Reverse(id_of(record)));
    let after = query.get("after");
    let mut page: Vec<Value> =
        newest.into_iter().filter(|record| after.is_none_or(|after| id_of(record) < *after)).collect();
    let more = page.len() > 7;
    page.truncate(7);
    let next = page.last().map(id_of).filter(|_| more);
    // An entry in the store that is not a delivery.
    page.push(json!({"id": 7}));
    axum::Json(json!({"count": page.len(), "items": page, "next": next}))
}

fn config(addr: SocketAddr, flags: &[&str]) -> Config {
    let url = format!("http://{addr}");
    try_parse_from([&["ordergen", "--lb-url", &url], flags].concat()).unwrap()
}

async fn run(config: &Config) -> Report {
    let pauses = Pauses { first: Duration::from_millis(2), max: Duration::from_millis(10) };
    tokio::time::timeout(PATIENCE, measure(config, Shutdown::new(), pauses)).await.unwrap().unwrap()
}

#[tokio::test]
async fn response_times_count_from_when_an_order_was_due() {
    let (addr, _) = Server::start(Duration::from_millis(20), |_| Deed::Keep).await;
    // Fifty orders are due within 50 ms, on one connection that needs a second for them.
    let report = run(&config(addr, &["--rate", "1000", "--duration", "0.05", "--concurrency", "1"])).await;
    assert_eq!((report.summary.created(), report.summary.skipped, report.lost()), (50, 0, 0));
    let response = report.response;
    assert_eq!(response.count, 50);
    assert!(response.max_sec.unwrap() >= 0.9, "{response:?}");
    assert!(response.p50_sec.unwrap() >= 0.4, "{response:?}");
    // The server's own time is reported as well.
    let service = report.service;
    assert_eq!(service.count, 50);
    assert!(service.p50_sec.unwrap() >= 0.019, "{service:?}");
    assert!(service.p50_sec < response.p50_sec, "{service:?} of {response:?}");
}

#[tokio::test]
async fn a_run_lasts_as_long_as_it_was_told_to() {
    let (addr, _) = Server::start(Duration::ZERO, |_| Deed::Keep).await;
    // The last of two orders is due after a quarter of a second.
    let report = run(&config(addr, &["--rate", "4", "--duration", "0.5"])).await;
    assert_eq!(report.summary.created(), 2);
    assert!(report.took >= Duration::from_millis(500), "{:?}", report.took);
}

#[tokio::test]
async fn verified_is_what_is_there_exactly_once() {
    let flags = ["--rate", "2000", "--total", "40", "--verify"];
    let (addr, server) = Server::start(Duration::ZERO, |_| Deed::Keep).await;
    let report = run(&config(addr, &flags)).await;
    let found = report.verified.clone().unwrap();
    assert_eq!((found.accepted, found.missing, found.doubled), (40, 0, 0));
    assert_eq!(server.inner.lock().unwrap().attempts, 40, "no order more than asked for");

    let (addr, _) = Server::start(Duration::ZERO, |number| match number {
        3 | 4 => Deed::Lose,
        5 => Deed::Double,
        _ => Deed::Keep,
    })
    .await;
    let report = run(&config(addr, &flags)).await;
    let found = report.verified.clone().unwrap();
    assert_eq!((found.accepted, found.missing, found.doubled, found.examples.len()), (40, 2, 1, 3));
    assert_eq!(report.lost(), 3);
    let error = run_and_report(config(addr, &flags), Shutdown::new()).await;
    assert!(error.is_ok(), "the misdeeds are behind it: {error:?}");
}

#[tokio::test]
async fn a_loss_is_an_error_of_the_program() {
    let (addr, _) = Server::start(Duration::ZERO, |_| Deed::Lose).await;
    let error = run_and_report(config(addr, &["--rate", "500", "--total", "4", "--verify"]), Shutdown::new())
        .await
        .unwrap_err();
    assert!(error.to_string().starts_with("4 orders were lost"), "{error}");
}

#[tokio::test]
async fn a_file_is_replayed_with_its_keys_and_tracked() {
    let (addr, server) = Server::start(Duration::ZERO, |_| Deed::Keep).await;
    let mut file = tempfile::NamedTempFile::new().unwrap();
    for (at_sec, key) in [(0.0, "a"), (0.02, "b"), (0.04, "a"), (9.0, "never")] {
        let point = json!({"lat": 41.9, "lon": 12.5});
        let line =
            json!({"at_sec": at_sec, "origin": point, "destination": point, "weight": 1.5, "idempotency_key": key});
        writeln!(file, "{line}").unwrap();
    }
    let path = file.path().to_str().unwrap();
    let report = run(&config(addr, &["--replay", path, "--duration", "5", "--track", "--verify"])).await;
    let summary = report.summary;
    assert_eq!((summary.sent(), summary.created(), summary.repeated), (3, 2, 1));
    assert_eq!(server.inner.lock().unwrap().keys.len(), 2);
    let tracked = report.tracked.clone().unwrap();
    assert_eq!((tracked.assigned.count, tracked.delivered.count, tracked.open), (2, 2, 0));
    let near = |value: Option<f64>, sec: f64| (value.unwrap() - sec).abs() < 0.05;
    assert!(near(tracked.assigned.p50_sec, 2.0) && near(tracked.delivered.p99_sec, 10.0), "{tracked:?}");
    // Equal orders under two keys are two orders, and none of them a double.
    assert_eq!(report.verified.unwrap().doubled, 0);
}

#[tokio::test]
async fn a_file_that_cannot_be_used_is_named() {
    let config: Config = try_parse_from(["ordergen", "--replay", "/nowhere/orders.jsonl"]).unwrap();
    let error = measure(&config, Shutdown::new(), Pauses::default()).await.unwrap_err();
    assert!(format!("{error:#}").contains("/nowhere/orders.jsonl"), "{error:#}");
}

/// As in `ordergen --replay - 2>&1 | head -1`. All programs share the code that logs and that reports errors.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_outputs_change_neither_the_run_nor_its_exit_code() {
    let (addr, server) = Server::start(Duration::ZERO, |_| Deed::Keep).await;
    let table = "time,origin_lat,origin_lon,destination_lat,destination_lon,weight\n0,41.9,12.5,41.8,12.4,1\n";
    for (flag, input, code) in [("--replay=-", table, 0), ("--replay=-", "", 1), ("--rate=x", "", 2)] {
        let (stdin, mut feed) = std::io::pipe().unwrap();
        feed.write_all(input.as_bytes()).unwrap();
        let (reader, closed) = std::io::pipe().unwrap();
        drop((feed, reader));
        let status = std::process::Command::new(env!("CARGO_BIN_EXE_ordergen"))
            .args([flag, &format!("--lb-url=http://{addr}")])
            .stdin(stdin)
            .stdout(closed.try_clone().unwrap())
            .stderr(closed)
            .status();
        assert_eq!(status.unwrap().code(), Some(code), "{flag} {input:?}");
    }
    assert_eq!(server.inner.lock().unwrap().records.len(), 1);
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsent_orders_and_a_lost_report_are_reported() {
    let (addr, _) = Server::start(Duration::ZERO, |_| Deed::Keep).await;
    let mut file = tempfile::NamedTempFile::new().unwrap();
    writeln!(file, "time,origin_lat,origin_lon,destination_lat,destination_lon,weight").unwrap();
    writeln!(file, "0,41.9,12.5,41.8,12.4,1\n60,41.9,12.5,41.8,12.4,2").unwrap();
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_ordergen"))
        .args([&format!("--lb-url=http://{addr}"), "--duration=0.1", "--json", "--replay"])
        .arg(file.path())
        .stdout(std::fs::File::create("/dev/full").unwrap())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("orders not sent: 1"), "{errors}");
    assert!(errors.contains("the report cannot be written"), "{errors}");
    assert_eq!(output.status.code(), Some(1));
}

#[tokio::test(start_paused = true)]
async fn a_run_ends_within_half_a_minute_after_its_duration_whatever_lb_does() {
    let (frozen, missing) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), test_support::ClosedPort::new());
    for addr in [frozen.local_addr().unwrap(), missing.addr] {
        for (flags, planned) in [(&["--rate=100", "--concurrency=8", "--verify"][..], 500), (&["--low-rps=1"], 5)] {
            let begun = tokio::time::Instant::now();
            let config = config(addr, &[flags, &["--duration=5"]].concat());
            let summary = measure(&config, Shutdown::new(), Pauses::default()).await.unwrap().summary;
            assert!(begun.elapsed() <= Duration::from_secs(35), "{:?}", begun.elapsed());
            assert!(summary.failed > 0 && summary.failed + summary.skipped == planned, "{summary}");
        }
    }
}

#[tokio::test]
async fn a_list_that_never_arrives_ends_the_survey() {
    let frozen_list =
        get(std::future::pending::<()>).post(async || (StatusCode::CREATED, r#"{"id":"01a2e1cb-fd88-7001"}"#));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let flags = ["--rate=1", "--duration=0.1", "--track", "--track-timeout-sec=1"];
    let config = config(listener.local_addr().unwrap(), &flags);
    tokio::spawn(axum::serve(listener, Router::new().route("/deliveries", frozen_list)).into_future());
    let error = measure(&config, Shutdown::new(), Pauses::default()).await.unwrap_err();
    assert!(format!("{error:#}").contains("by the end of the run"), "{error:#}");
}
