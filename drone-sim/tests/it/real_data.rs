//! On real data the simulator idles.

use clap::Parser;
use domain::fleet_kind::FleetKind;
use domain::keys::{self, DRONE_PREFIX, FLEET_KIND};
use drone_sim::Config;
use drone_sim::fleet::default_zones;
use kv_client::testing::FakeKv;
use serde_json::json;
use service::Shutdown;
use test_support::until;
use tokio::net::TcpListener;

#[tokio::test]
async fn it_idles_on_real_data_and_follows_their_kind_without_a_restart() {
    let kv = FakeKv::start().await;
    kv.set(keys::ZONES_CONFIG, &default_zones());
    // As release 0.1.3 leaves a drone that writes its own record.
    let own = json!({"id": "mine", "type": "light", "status": "idle", "speed": 0.4, "battery": 80, "pos": {"lat": 41.9, "lon": 12.5}});
    kv.set("drone:mine", &own);
    let config = Config::parse_from(["drone-sim", "--kv-url", &kv.url, "--drone-pool-max", "2"]);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let base = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(drone_sim::run(config, listener, bus::InProcess::new(), Shutdown::new()));
    let get = async |path: &str| reqwest::get(format!("{base}{path}")).await.unwrap();
    let flies = async |count: u32| {
        get("/metrics").await.text().await.unwrap().contains(&format!("drone_sim_drones{{status=\"idle\"}} {count}"))
    };

    until("it is ready", async || get("/ready").await.status() == 200).await;
    assert_eq!(kv.with(|store| store.keys(DRONE_PREFIX)), ["drone:mine"]);
    assert_eq!((kv.value("drone:mine"), kv.value(FLEET_KIND)), (Some(own), Some(json!("real"))));

    kv.with(|store| store.remove("drone:mine"));
    kv.set(FLEET_KIND, &FleetKind::Demo);
    until("it flies its drones", async || flies(2).await).await;
    kv.set(FLEET_KIND, &FleetKind::Real);
    until("it idles again", async || flies(0).await).await;
}
