//! The example programs of the manual (`docs/examples`): they run as readers run them, and the pages show them unchanged.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use domain::fleet_kind::Simulator;
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::process::{Process, wait_until};
use crate::system::{body, delivery, id_of, ok, send, turn};

/// Most of this time is for compiling the Go example for the first time.
const EXAMPLE_WITHIN: Duration = Duration::from_secs(300);
/// A flight of a few kilometres at the demo's speed, and the flight back to the charge point.
const FLOWN_WITHIN: Duration = Duration::from_secs(60);
/// A local port that nobody listens on, because these programs run without a broker.
const NO_BROKER: &str = "amqp://guest:guest@127.0.0.1:1/%2f";

fn docs(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../docs").join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(docs(name)).unwrap_or_else(|error| panic!("docs/{name}: {error}"))
}

/// The code blocks of a page in this language.
fn blocks(page: &str, language: &str) -> Vec<String> {
    let begin = format!("```{language}\n");
    let page = read(page);
    let after = page.split(&begin).skip(1);
    after.map(|text| text.split("```").next().unwrap_or_default().to_owned()).collect()
}

/// An example program, with kvfront's address as its last argument.
fn example(interpreter: &[&str], name: &str, args: &[&str], kv: &Cluster) -> Command {
    let mut command = Command::new(interpreter[0]);
    command
        .args(&interpreter[1..])
        .arg(docs("examples").join(name))
        .args(args)
        .arg(kv.front().url())
        // Proxies must not be used for this machine.
        .env("NO_PROXY", "127.0.0.1")
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    command
}

#[test]
fn the_manual_quotes_the_examples_unchanged() {
    for (page, language, example) in [
        ("kv/kv-alone.md", "go", "examples/kv.go"),
        ("fleet/your-own-drones.md", "python", "examples/drone.py"),
        ("fleet/drones-in-the-kv.md", "python", "examples/drone_kv.py"),
    ] {
        let (blocks, program) = (blocks(page, language), read(example));
        assert!(!blocks.is_empty(), "docs/{page} shows nothing of {example}");
        for block in blocks {
            assert!(program.contains(&block), "docs/{example} no longer contains what docs/{page} shows:\n{block}");
        }
    }
}

/// The Python example needs the package, whose own tests run it.
#[tokio::test]
#[ignore = "needs Go"]
async fn the_kv_is_used_from_go() {
    let _turn = turn().await;
    let kv = Cluster::start().await;
    let expected = "get: ciao\ncas: counted to 40\nlock: written by the second holder\nwatch: change greeting salve\n\
        batch: 200 200 404\nscan: city:milano city:roma\n";
    let mut command = example(&["go", "run"], "kv.go", &[], &kv);
    let run = command.stderr(Stdio::inherit()).output();
    let output = timeout(EXAMPLE_WITHIN, run)
        .await
        .expect("it ends")
        .expect("this test needs Go: install the package golang-go");
    assert!(output.status.success(), "{}", output.status);
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

/// The whole system except lb, in a city of its own, with the example's drone. That is given the KV's address, so it
/// uses the contract through the KV.
struct ExampleFleet {
    kv: Cluster,
    gateway: Process,
    /// Keeps them running.
    _dispatcher: Process,
    _simulator: Option<Process>,
    _drone: Child,
}

impl ExampleFleet {
    async fn start(simulator: Simulator) -> Self {
        let kv = Cluster::start().await;
        let zones: Value = serde_json::from_str(&read("examples/milan.json")).expect("JSON");
        let stored = send(kv.http.put(kv.url("/kv/zones_config")).json(&zones)).await;
        assert_eq!(stored.status(), 200);
        let url = kv.front().url();
        let settings = [
            ("KV_URL", url.as_str()),
            ("RABBIT_URL", NO_BROKER),
            ("AUTOSCALE_DISABLED", "1"),
            // The example flies as fast as the demo.
            ("TIME_SCALE", "28"),
            // Makes the drone charge after every flight.
            ("CRITICAL_BATTERY", "98"),
            ("FULL_AFTER", "99"),
        ];
        let gateway = Process::server("gateway", &settings);
        let dispatcher = Process::server("dispatcher", &settings);
        wait_until(Duration::from_secs(30), "the gateway is ready", async || {
            ok(kv.http.get(format!("{}/ready", gateway.url()))).await
        })
        .await;
        // The simulator comes first. Otherwise the example would make the data real.
        let has_simulator = simulator == Simulator::MayRun;
        let simulator =
            has_simulator.then(|| Process::server("drone-sim", &[&settings[..], &[("DRONE_POOL_MAX", "1")]].concat()));
        wait_until(Duration::from_secs(30), "the simulated drones exist", async || {
            body(send(kv.http.get(format!("{}/drones", gateway.url()))).await).await["count"] == u8::from(has_simulator)
        })
        .await;
        let mut drone = example(&["python3"], "drone.py", &["my-drone"], &kv);
        let drone = drone.stdout(Stdio::null()).spawn();
        Self {
            kv,
            gateway,
            _dispatcher: dispatcher,
            _simulator: simulator,
            _drone: drone.expect("this test needs python3"),
        }
    }

    /// Orders a flight that starts beside the drone's charge point, and waits until the drone has delivered it and has charged again.
    async fn delivers_an_order(&self) {
        let http = &self.kv.http;
        let order = json!({ "origin": { "lat": 45.463, "lon": 9.188 }, "destination": { "lat": 45.45, "lon": 9.17 }, "weight": 1 });
        let response = send(http.post(format!("{}/deliveries", self.gateway.url())).json(&order)).await;
        let id = id_of(response).await;
        let mut record = Value::Null;
        wait_until(FLOWN_WITHIN, "the order is delivered", async || {
            record = delivery(http, &self.gateway.url(), &id).await;
            record["status"] == "delivered"
        })
        .await;
        assert_eq!(record["drone_id"], "my-drone", "{record}");
        let url = format!("{}/drones/my-drone", self.gateway.url());
        wait_until(FLOWN_WITHIN, "the drone is charged and idle", async || {
            let drone = body(send(http.get(&url)).await).await;
            let is_full = drone["battery"].as_f64().is_some_and(|battery| battery >= 99.0);
            drone["status"] == "idle" && drone["at_charge"] == true && is_full
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs python3"]
async fn the_example_drone_delivers_without_drone_sim() {
    let _turn = turn().await;
    ExampleFleet::start(Simulator::Off).await.delivers_an_order().await;
}

#[tokio::test]
#[ignore = "needs python3"]
async fn the_example_drone_delivers_beside_a_simulated_one() {
    let _turn = turn().await;
    let fleet = ExampleFleet::start(Simulator::MayRun).await;
    wait_until(Duration::from_secs(30), "both drones exist", async || {
        let drones = send(fleet.kv.http.get(format!("{}/drones", fleet.gateway.url()))).await;
        body(drones).await["count"] == 2
    })
    .await;
    fleet.delivers_an_order().await;
}
