//! `fleet` against a real gateway.

use clap::Parser as _;
use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::testing::{Call, FakeKv, Fault};
use serde_json::{Value, json};
use service::Shutdown;
use tokio::net::TcpListener;
use tokio::task::block_in_place;

use crate::{program, run};

/// A gateway in this process. Of its drones, drone-1 is idle, and drone-2 and drone-3 carry the parcels of `order-2` and `order-3`.
struct Fleet {
    url: String,
    kv: FakeKv,
}

impl Fleet {
    async fn start() -> Self {
        let (kv, zones) = (FakeKv::start().await, ZonesConfig::rome(2, 2).unwrap());
        kv.set("drone:drone-1", &Drone::new(1, &zones));
        for number in [2, 3] {
            let id = format!("order-{number}");
            let drone = Drone::new(number, &zones).take(&id).unwrap();
            let order = json!({
                "id": id, "status": "in_flight", "leg": "to_destination", "drone_id": drone.id,
                "origin": drone.pos, "destination": zones.bounds.center(), "weight": 1, "timestamp": 1,
            });
            kv.set(&keys::drone(&drone.id), &drone);
            kv.set(&keys::delivery(&id), &order);
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let config = gateway::Config::parse_from(["gateway", "--kv-url", &kv.url]);
        tokio::spawn(gateway::run(config, listener, bus::InProcess::new(), Shutdown::new()));
        Self { url, kv }
    }

    /// Runs the command, checks its exit code, and returns all its output but the line that names the target.
    #[track_caller]
    fn command(&self, line: &str, expected: i32) -> String {
        let args: Vec<&str> = ["fleet", "--url", &self.url].into_iter().chain(line.split_whitespace()).collect();
        let (out, err, code) = block_in_place(|| run(&mut program(&args)));
        assert_eq!(code, Some(expected), "{line}: {out}{err}");
        out + err.trim_start_matches(&format!("using the API at {:?}\n", self.url))
    }

    #[track_caller]
    fn prints(&self, line: &str, code: i32, words: &str) {
        let output = self.command(line, code);
        assert!(output.contains(words), "{line}: {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn drones_and_the_fleet_go_out_of_service_and_back() {
    let fleet = Fleet::start().await;
    assert_eq!(fleet.command("", 0), "fleet: in service\n");
    fleet.prints("stop", 2, "--all");
    fleet.prints("stop drone-9", 1, "404 Not Found: Drone not found");
    fleet.prints("stop drone-1 --reason rotor", 0, "drone-1: idle, out of service since 20");
    fleet.prints("stop --all --reason wind", 0, "Z: wind\n");
    let status: Value = serde_json::from_str(&fleet.command("status --json", 0)).unwrap();
    assert_eq!(status["out_of_service"]["reason"], "wind");
    assert_eq!(status["drones"].as_array().unwrap().len(), 1);
    fleet.prints("resume drone-2", 0, "warning: the drone gets no orders yet");
    fleet.prints("resume --all", 0, "fleet: in service");
    fleet.prints("stop --all --reason -5°C", 0, "Z: -5°C\n");
    fleet.prints("stop --all --reason --json", 2, "nothing was stopped");
    fleet.prints("resume --all", 0, "fleet: in service");
    fleet.prints("status", 0, "Z: rotor\n");
    let resumed = fleet.command("resume drone-1", 0);
    assert!(resumed.starts_with("drone-1: idle, in service\nlifted: the drone's stop since 20"), "{resumed}");
    assert!(resumed.ends_with("Z: rotor\n"), "{resumed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_is_retried_and_is_listed_and_lifted_without_a_record() {
    let fleet = Fleet::start().await;
    fleet.kv.fail_next(Call::Put, 20, Fault::Unavailable);
    fleet.prints("stop --all", 0, "retrying for up to 20 s");
    fleet.prints("resume --all", 0, "fleet: in service");
    fleet.command("stop drone-1 --reason rotor", 0);
    fleet.kv.with(|store| store.remove("drone:drone-1"));
    fleet.prints("status", 0, "drone-1: no record, out of service since 20");
    fleet.prints("resume drone-1", 0, "drone-1: no record, in service\n");
    assert_eq!(fleet.command("status", 0), "fleet: in service\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn drones_are_recalled_and_orders_ended() {
    let fleet = Fleet::start().await;
    fleet.prints("recall drone-1 --charger roof", 1, "expected one of \"zone 0\"");
    let line = "recall drone-1 --charger 41.935,12.5425";
    fleet.prints(line, 0, "charging, recalled to the charger at 41.93500,12.54250");
    assert_eq!(fleet.command("recall drone-1 --cancel", 0), "drone-1: charging, in service\n");
    fleet.prints("recall drone-2", 1, "(--parcel)");
    fleet.prints("recall drone-2 --parcel return", 0, "has the parcel of order order-2 on board");

    fleet.prints("end order-3", 2, "--reason");
    let ended = fleet.command("end order-3 --delivered --reason neighbour", 0);
    assert_eq!(ended, "order order-3: delivered: neighbour\n");
    let order: Delivery = fleet.kv.record("delivery:order-3").unwrap();
    assert!(order.delivered_at.is_some());
    fleet.prints("end order-3 --reason dropped", 1, "already ended as delivered");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_become_real_and_a_demo_again() {
    let fleet = Fleet::start().await;
    fleet.prints("real", 0, "data: real");
    fleet.prints("status", 0, "`dronedispatch fleet demo`");
    fleet.kv.set(&keys::open("order-2"), &json!({}));
    fleet.prints("demo", 1, "--simulate-open-orders");
    assert_eq!(fleet.command("demo --simulate-open-orders", 0), "data: demo\n");
    assert_eq!(fleet.command("status", 0), "fleet: in service\n");
}
