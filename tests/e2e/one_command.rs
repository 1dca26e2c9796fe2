//! `dronedispatch up`, as somebody runs it after cloning the repository.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use test_support::speed::{self, HUNG_AFTER};

use crate::installation::Installation;
use crate::process::{program, signal, wait_until_blocking};
use crate::system::{FAST_FLIGHTS, all_delivered, body, client, delivery, id_of, order, send, turn};

/// The page must respond within this time after the start.
const UP_WITHIN: Duration = Duration::from_secs(5);

#[tokio::test]
#[ignore = "long: flights at the demo's speed"]
async fn twenty_orders_at_one_a_second_are_all_delivered_and_state_survives() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let begun = Instant::now();
    let up = Installation::start(data.path(), &[], &[]);
    let up_after = begun.elapsed();
    speed::check_time("the start", up_after, UP_WITHIN);
    let http = client();
    assert_eq!(send(http.get(format!("{}/dashboard", up.lb()))).await.status(), 200);

    let mut ids = Vec::new();
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    for n in 0..20 {
        ticks.tick().await;
        let response = send(http.post(format!("{}/deliveries", up.lb())).json(&order(n))).await;
        assert_eq!(response.status(), 201, "order {n}");
        ids.push(id_of(response).await);
    }
    let took = all_delivered(&http, &up.lb(), &ids, Duration::from_secs(90)).await;
    let mut to_assign = Vec::new();
    for id in &ids {
        let record = delivery(&http, &up.lb(), id).await;
        let time = |field: &str| record[field].as_f64().unwrap_or_else(|| panic!("{field} of {record}"));
        assert!(time("timestamp") <= time("assigned_at") && time("assigned_at") <= time("picked_up_at"));
        assert!(time("picked_up_at") <= time("delivered_at"));
        to_assign.push(time("assigned_at") - time("timestamp"));
    }
    to_assign.sort_by(f64::total_cmp);
    println!("up after {up_after:?}; all delivered {took:?} after the last order; seconds to assign: {to_assign:.2?}");
    speed::check(
        to_assign[ids.len() / 2] < 2.0,
        &format!("with drones free, half are assigned within 2 s: {to_assign:.2?}"),
    );
    wait_until_blocking(Duration::from_secs(15), "the status line counts them", || {
        up.lines.try_iter().any(|line| line.contains("20 delivered"))
    });
    let stopped = up.stop_promptly();
    println!("Ctrl-C took {stopped:?}");

    let again = Installation::start(data.path(), &[], &[]);
    for id in &ids {
        assert_eq!(delivery(&http, &again.lb(), id).await["status"], "delivered", "state survives a restart");
    }
    let second =
        Command::new(program("dronedispatch")).args(["--port-base", "0", "--data-dir"]).arg(data.path()).output();
    let second = second.expect("it runs");
    let error = String::from_utf8_lossy(&second.stderr).into_owned();
    assert!(!second.status.success() && error.contains("--data-dir"), "a second process on the same folder: {error}");
    again.stop_promptly();
}

#[tokio::test]
async fn a_receiver_gets_a_webhook_for_each_step_of_an_order() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start(data.path(), &[], &[]);
    let mut receiver = Command::new(program("dronedispatch"))
        .args(["receive", "--port", "0", "--answer", "500", "--url", &up.lb()])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .expect("dronedispatch starts");
    let mut lines = BufReader::new(receiver.stdout.take().expect("piped")).lines();
    let mut next = || lines.next().expect("another line").expect("text");
    assert!(next().starts_with("receiving at http://127.0.0.1:"));
    let http = client();
    let mut wanted = order(1);
    wanted["reference"] = "A-1042".into();
    let response = send(http.post(format!("{}/deliveries", up.lb())).json(&wanted)).await;
    assert_eq!(response.status(), 201);
    // The first message is rejected once, and others may overtake it. An order that gets another drone is assigned twice.
    let mut missing = BTreeSet::from(["delivery_pending", "delivery_assigned", "delivery_in_flight"]);
    let mut accepted = Vec::new();
    while !missing.is_empty() {
        let line = next();
        assert!(line.contains("A-1042  signed"), "{line}");
        let event = line.split(' ').next().unwrap_or_default().to_owned();
        if line.contains("answered 200") {
            missing.remove(event.as_str());
            accepted.push(event);
        }
    }
    let times = |event| accepted.iter().filter(|accepted| *accepted == event).count();
    assert_eq!(times("delivery_pending"), 1, "{accepted:?}");
    assert!(signal(receiver.id(), "INT"));
    assert!(receiver.wait().expect("it ends").success());
    let list = send(http.get(format!("{}/api/v1/destinations/list", up.lb()))).await;
    let list: Value = list.json().await.expect("JSON");
    assert_eq!(list["destinations"][0]["status"], "deprecated", "the destination is retired");
    up.stop_promptly();
}

#[tokio::test]
async fn a_closed_data_folder_stays_closed_unless_it_is_opened_on_purpose() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    for (flag, status) in [(None, 200), (Some("--secure"), 401), (None, 401), (Some("--secure=0"), 200), (None, 401)] {
        let up = Installation::start(data.path(), flag.as_slice(), &[]);
        let response = send(client().get(format!("{}/deliveries", up.lb()))).await;
        assert_eq!(response.status(), status, "{flag:?}");
        up.stop_promptly();
    }
    let startup_error = async |name: &str, flags: [&str; 2], path: &Path| {
        let mut command = tokio::process::Command::new(program(name));
        let run = command.args(flags).arg(path).kill_on_drop(true).output();
        let output = tokio::time::timeout(HUNG_AFTER, run).await.expect("it ends").expect("it runs");
        assert!(!output.status.success());
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let node = data.path().join("kvstore_a.db");
    let error = startup_error("kvstore", ["--listen=127.0.0.1:0", "--db-file"], &node).await;
    assert!(error.contains("SECURE=0"), "{error}");
    std::fs::remove_file(data.path().join("secret")).expect("the secret");
    let error = startup_error("dronedispatch", ["--port-base=0", "--data-dir"], data.path()).await;
    assert!(error.contains("its secret is missing"), "{error}");
}

#[tokio::test]
async fn only_the_staffs_webhooks_reach_this_machine_by_default() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start(data.path(), &["--secure"], &[]);
    let receiver = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!("http://{}/hook", receiver.local_addr().expect("bound"));
    for (role, status) in [("customer", 400), ("operator", 201)] {
        let key = Command::new(program("dronedispatch"))
            .args(["key", "create", role, "--role", role, "--url", &up.lb()])
            .env("SECRET_FILE", data.path().join("secret"))
            .output();
        let key = key.expect("it runs");
        assert!(key.status.success(), "{key:?}");
        let key = String::from_utf8(key.stdout).expect("text");
        let destination = json!({"name": role, "protocol": "REST", "configuration": {"endpoint": endpoint}});
        let request = client().post(format!("{}/api/v1/destinations/register", up.lb()));
        let response = send(request.bearer_auth(key.trim()).json(&destination)).await;
        assert_eq!(response.status(), status, "{role}: {:?}", response.text().await);
    }
    up.stop_promptly();
}

#[tokio::test]
async fn the_order_generator_keeps_drones_busy() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start_with_orders(data.path(), &["--drones", "9", "--gateways", "1"], &FAST_FLIGHTS);
    let http = client();
    let begun = Instant::now();
    let delivered = loop {
        let list = body(send(http.get(format!("{}/deliveries?limit=100", up.lb()))).await).await;
        let items = list["items"].as_array().expect("items").clone();
        let delivered = items.iter().filter(|item| item["status"] == "delivered").count();
        if delivered > 0 {
            break delivered;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "nothing delivered within 60 s: {list}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    println!("{delivered} delivered {:?} after it was up", begun.elapsed());
    let drones: Value = body(send(http.get(format!("{}/drones", up.lb()))).await).await;
    assert_eq!(drones["count"], 9);
    up.stop_promptly();
}

#[tokio::test]
async fn the_error_for_a_port_in_use_names_its_service_and_the_flag() {
    // The taken port is that of the first gateway. It is below the range for outgoing connections; otherwise such a connection might occupy
    // another port that the program needs.
    let from = 12_000 + u16::try_from(std::process::id() % 10_000).expect("less than 10,000");
    let taken = (from..32_000).find_map(|port| std::net::TcpListener::bind(("127.0.0.1", port)).ok());
    let taken = taken.expect("a free port");
    let base = taken.local_addr().expect("bound").port().to_string();
    let data = tempfile::tempdir().expect("a temporary folder");
    let output =
        Command::new(program("dronedispatch")).args(["--port-base", &base, "--data-dir"]).arg(data.path()).output();
    let output = output.expect("it runs");
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success());
    for part in [base.as_str(), "gateway", "--port-base", "taken"] {
        assert!(error.contains(part), "{error:?} should contain {part:?}");
    }
}

#[tokio::test]
async fn a_demo_without_orders_rarely_scans() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start(data.path(), &[], &[]);
    let (http, url) = (client(), format!("{}/metrics", up.kv()));
    let scans_and_gets = async || {
        let metrics = send(http.get(&url)).await.text().await.expect("metrics are text");
        ["route=\"/kv\"", "route=\"/kv/"].map(|route| {
            let lines = metrics
                .lines()
                .filter(|line| line.starts_with("kvfront_http_requests_total{method=\"GET\"") && line.contains(route));
            lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum::<u64>()
        })
    };
    // The gets that detect outages serve as the clock. Loops that skip nothing make more scans than gets.
    let mut before = scans_and_gets().await;
    let wait = test_support::Wait::up_to(HUNG_AFTER).every(Duration::from_millis(250));
    wait.until("there are twice as many gets as scans", async || {
        let now = scans_and_gets().await;
        let (scans, gets) = (now[0] - before[0], now[1] - before[1]);
        if gets < 40 {
            return false;
        }
        before = now;
        (1..=gets / 2).contains(&scans)
    })
    .await;
}
