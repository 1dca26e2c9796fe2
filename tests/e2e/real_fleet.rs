//! Data that a real drone has used are never simulated, and a stop outlasts a late request and a restore.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::installation::{Installation, TIMEOUT};
use crate::process::{Process, wait_until};
use crate::system::{FAST_FLIGHTS, Options, System, body, ok, order, send, turn};

/// The generator would place an order at once, and many more within a second.
const EAGER: [(&str, &str); 1] = [("LOW_RPS", "20")];

async fn get(up: &Installation, path: &str) -> Value {
    up.call("", &format!("GET {path}"), &Value::Null).await
}

#[tokio::test]
async fn a_restart_without_flags_simulates_nothing_until_the_data_are_made_a_demo() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start_with_orders(data.path(), &["--drones", "0"], &EAGER);
    assert!(up.has_announced("fleet      a demo until"));
    let report = json!({"pos": {"lat": 41.85, "lon": 12.54}, "battery": 87});
    up.call("", "POST /drones/my-drone/report", &report).await;
    // It is too heavy for that drone, so only a simulated one could deliver it.
    let mut heavy = order(1);
    heavy["weight"] = 9.into();
    let placed = up.call("", "POST /deliveries", &heavy).await;
    let path = format!("/deliveries/{}", placed["id"].as_str().expect("an id"));
    up.stop();

    let up = Installation::start_with_orders(data.path(), &[], &[&EAGER[..], &FAST_FLIGHTS].concat());
    assert!(up.has_announced("fleet      real"));
    let mut printed = String::new();
    wait_until(TIMEOUT, "the simulator and the generator idle", async || {
        printed.extend(up.lines.try_iter());
        ["no drone is simulated", "no orders are made up"]
            .iter()
            .all(|text| printed.contains(text) || up.has_announced(text))
    })
    .await;
    assert_eq!(get(&up, "/drones").await["count"], 1);
    assert_eq!(get(&up, "/deliveries").await["items"].as_array().map(Vec::len), Some(1));
    assert_eq!(get(&up, &path).await["status"], "pending");

    // This also waits until the drone counts as switched off.
    let lb = up.lb();
    let command = ["fleet", "--url", &lb, "demo", "--simulate-open-orders"];
    wait_until(TIMEOUT, "the data are a demo", async || up.run(&command, "").await.is_success).await;
    up.reaches("", &path, "delivered").await;
    wait_until(TIMEOUT, "the generator resumes", async || {
        get(&up, "/deliveries").await["items"].as_array().is_some_and(|items| items.len() > 1)
    })
    .await;
    up.stop();
}

#[tokio::test]
async fn a_restore_stops_a_real_fleet_and_an_order_that_has_arrived_since_is_not_flown_again() {
    let _turn = turn().await;
    let [data, new_data] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let up = Installation::start(data.path(), &["--drones", "0"], &[]);
    let mut parcel = order(1);
    parcel["weight"] = 1.into();
    let report = json!({"pos": parcel["origin"], "battery": 100, "landed": false});
    let goal = async |up: &Installation| up.call("", "POST /drones/my-drone/report", &report).await["goal"].take();
    goal(&up).await;
    let id = up.call("", "POST /deliveries", &parcel).await["id"].as_str().expect("an id").to_owned();
    wait_until(TIMEOUT, "the drone has the parcel", async || goal(&up).await["action"] == "deliver").await;
    let file = data.path().join("all.jsonl").display().to_string();
    assert!(up.transfer(&["backup", &file], "").await.is_success);
    up.stop();

    let up = Installation::start(new_data.path(), &["--kv-only"], &[]);
    let restored = up.transfer(&["restore", &file, "--parts", "kv"], "").await;
    assert!(restored.is_success && restored.stderr.contains("is now out of service"), "{}", restored.stderr);
    assert!(restored.stderr.contains(&id), "{}", restored.stderr);
    up.stop();

    let up = Installation::start(new_data.path(), &[], &[]);
    let held = goal(&up).await;
    assert_eq!([&held["action"], &held["waypoints"]], [&json!("hold"), &json!([])]);
    let lb = up.lb();
    for words in [&["end", &id, "--delivered", "--reason", "flown"][..], &["resume", "--all"]] {
        let done = up.run(&[&["fleet", "--url", &lb], words].concat(), "").await;
        assert!(done.is_success, "{}", done.stderr);
    }
    assert_eq!(get(&up, &format!("/deliveries/{id}")).await["status"], "delivered");
    assert_eq!(goal(&up).await["delivery_id"], Value::Null);
    up.stop();
}

#[tokio::test]
async fn a_resume_that_waited_in_a_paused_gateway_lifts_no_later_stop() {
    let _turn = turn().await;
    let system = System::start(Options::default()).await;
    // It stands for a paused gateway: it takes a request, and the test has a real one handle that later.
    let paused = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (http, gateway) = (&system.http, &system.gateways[0]);
    let targets = format!("http://{},{}", paused.local_addr().expect("an address"), gateway.url());
    let lb = Process::server("lb", &[("TARGET_URL", &targets), ("LB_HEALTH_INTERVAL_SEC", "0")]);
    let [direct, through_lb] = [gateway, &lb].map(|server| format!("{}/fleet/out-of-service", server.url()));
    let resume_again_and_again = async {
        loop {
            assert!(ok(http.put(&direct)).await);
            send(http.delete(&through_lb)).await;
        }
    };
    let held = async {
        let (mut stream, _) = paused.accept().await.expect("a connection");
        (read_head(&mut stream).await, stream)
    };
    let (late, _connection) = tokio::select! {
        held = timeout(TIMEOUT, held) => held.expect("lb has sent a resume to the paused gateway"),
        () = resume_again_and_again => unreachable!(),
    };
    // Nothing else may resume the fleet from here on.
    drop(lb);
    assert!(ok(http.put(&direct)).await);

    let mut stream = TcpStream::connect(gateway.addr.expect("an address")).await.expect("a connection");
    stream.write_all(late.as_bytes()).await.expect("the request is sent");
    let response = timeout(TIMEOUT, read_head(&mut stream)).await.expect("a response");
    assert!(body(send(http.get(&direct)).await).await["out_of_service"].is_object(), "{late}{response}");
}

async fn read_head(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.expect("a complete head"));
    }
    String::from_utf8(head).expect("text")
}
