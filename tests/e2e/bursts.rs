//! Bursts of small and of large requests while the KV is stalled: every server responds to all within its memory limit of Compose.
//!
//! `BURST_CLIENTS` and `BURST_UPLOADS` set the size of the bursts, and `--nocapture` shows the peaks.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use serde_json::{Value, json};
use service::memory::{OVERLOADED_DETAIL, OVERLOADED_HEADER};
use test_support::speed::HUNG_AFTER;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::Cluster;
use crate::process::{Process, setting, wait_until};
use crate::system::{busy_turn, client, ok, order};

/// The default of `SERVICE_MEMORY` in `compose.yml`.
fn limit_mib() -> u64 {
    let (_, rest) = include_str!("../../compose.yml").split_once("mem_limit: ${SERVICE_MEMORY:-").expect("a limit");
    rest.split_once("m}").and_then(|(mib, _)| mib.parse().ok()).expect("MiB")
}

/// Sends the same request on so many connections. Each holds back its last byte until all have sent the rest, so the requests overlap on
/// a machine of any speed. Returns the responses.
async fn burst(server: &Process, clients: usize, call: &str, body: &Value) -> Vec<String> {
    let (addr, body) = (server.url().replace("http://", ""), body.to_string());
    let request =
        format!("{call} HTTP/1.1\r\nhost: {addr}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let (most, last) = request.as_bytes().split_at(request.len() - 1);
    let sockets = join_all((0..clients).map(async |_| {
        let mut socket = TcpStream::connect(&addr).await.expect("a connection");
        // A server may close the connection after a rejection. Only the response counts.
        let _ = socket.write_all(most).await;
        socket
    }))
    .await;
    assert!(ok(client().get(format!("{}/metrics", server.url()))).await, "{call}: no metrics during the burst");
    join_all(sockets.into_iter().map(async |mut socket| {
        let mut response = String::new();
        let _ = socket.write_all(last).await;
        let _ = socket.read_to_string(&mut response).await;
        response
    }))
    .await
}

async fn check(name: &str, server: &Process, call: &str, small: &Value, large: &Value) {
    // Storing thousands of requests would take most of the test's time.
    let has_database = ["kvstore", "workflow", "distributor"].contains(&name);
    let usual_clients = if has_database { 300 } else { 3_000 };
    let mut rejected = 0;
    for (clients, body) in [(setting("BURST_CLIENTS", usual_clients), small), (setting("BURST_UPLOADS", 600), large)] {
        let responses = tokio::time::timeout(HUNG_AFTER * 3, burst(server, clients, call, body)).await;
        let mut statuses = BTreeMap::<String, usize>::new();
        for response in responses.expect("all get a response") {
            let mut status = response.get(9..12).unwrap_or("none");
            assert!(!["none", "404", "500", "502"].contains(&status), "{name}: {response:?}");
            if response.contains(OVERLOADED_DETAIL) {
                let is_certain = status == "503" && !response.contains("\"outcome\"");
                assert!(is_certain && response.contains("retry-after: 1\r\n"), "{name}: {response}");
                assert!(name == "lb" || response.contains(OVERLOADED_HEADER), "{name}: {response}");
                rejected += 1;
                status = "overloaded";
            }
            *statuses.entry(status.to_owned()).or_default() += 1;
        }
        let peak_mib = server.peak_memory_kib() / 1_024;
        eprintln!("{name}: {clients} clients, peak {peak_mib} MiB, {statuses:?}");
        assert!(peak_mib < limit_mib(), "{name} took {peak_mib} MiB");
    }
    assert!(rejected > 0, "{name} admitted everything");
}

#[tokio::test]
#[cfg_attr(target_os = "linux", ignore = "long: ten bursts")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn every_server_stays_within_its_memory_limit_while_the_kv_is_stalled() {
    let _turn = busy_turn().await;
    let _allowed = service::files::raise_limit();
    let (limit, dir) = (format!("{}m", limit_mib()), tempfile::tempdir().unwrap());
    let kv = Cluster::start_with(&[("SERVICE_MEMORY", &limit)]).await;
    let start = |name: &str, own: &[(&str, &str)]| {
        let (kv_url, file) = (kv.front().url(), dir.path().join(name).display().to_string());
        let common = [
            ("SERVICE_MEMORY", &*limit),
            ("KV_URL", &kv_url),
            ("DB_FILE", &file),
            ("SECRETS_KEY_FILE", &format!("{file}.key")),
            ("LOG", "error"),
        ];
        Process::server(name, &[&common, own].concat())
    };
    // The broker never responds, and the gateway works without it.
    let broker = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let gateway = start("gateway", &[("RABBIT_URL", &format!("amqp://{}/%2f", broker.local_addr().unwrap()))]);
    // A slow machine must not look like an unreachable gateway.
    let lb = start("lb", &[("TARGET_URL", &gateway.url()), ("LB_CONNECT_TIMEOUT_MS", "30000")]);
    let [kvstore, distributor, workflow] = ["kvstore", "distributor", "workflow"].map(|name| start(name, &[]));
    let takes_orders = async || ok(kv.http.post(format!("{}/deliveries", lb.url())).json(&order(0))).await;
    wait_until(HUNG_AFTER, "an order is accepted", takes_orders).await;

    kv.stores.iter().for_each(|store| store.signal("STOP"));
    let text = "x".repeat(500_000);
    let (small, large) = (json!({"value": 1}), json!({"value": text}));
    check("kvfront", kv.front(), "PUT /kv/burst", &small, &large).await;
    check("kvstore", &kvstore, "PUT /kv/burst", &small, &large).await;
    check("lb", &lb, "POST /deliveries", &order(1), &large).await;
    let event = |text: &str| json!({"event": "paid", "key": "1", "data": {"text": text}});
    check("workflow", &workflow, "POST /api/v1/events", &event(""), &event(&text)).await;
    let report = |text: &str| json!({"data_type": "fleet_report", "payload": {"text": text}});
    check("distributor", &distributor, "POST /api/v1/distribution/submit", &report(""), &report(&text)).await;
    for (name, server) in [("gateway", &gateway), ("kvfront", kv.front())] {
        let peak_mib = server.peak_memory_kib() / 1_024;
        assert!(peak_mib < limit_mib(), "{name} took {peak_mib} MiB behind lb");
    }

    kv.stores.iter().for_each(|store| store.signal("CONT"));
    wait_until(HUNG_AFTER, "orders are accepted again", takes_orders).await;
}
