//! A large city survives a bad value in the KV, a restart, and a backup with its restore.

use std::f64::consts::TAU;

use serde_json::{Value, json};

use crate::installation::Installation;
use crate::system::turn;

const SMALL: [(&str, &str); 3] = [("GATEWAYS", "1"), ("DRONE_POOL_MAX", "3"), ("TIME_SCALE", "200")];

/// A round area of more than one KV value, with a charger.
fn bern() -> Value {
    let corner = |index: u32| {
        let (sin, cos) = (TAU * f64::from(index) / 30_000.0).sin_cos();
        json!({"lat": 46.95 + 0.05 * sin, "lon": 7.44 + 0.07 * cos})
    };
    let vertices: Vec<Value> = (0..30_000).map(corner).collect();
    json!({"name": "Bern", "area": [{"vertices": vertices}], "chargers": [{"pos": {"lat": 46.95, "lon": 7.42}}]})
}

async fn delivers_in_bern(installation: &Installation) {
    let order = json!({"origin": {"lat": 46.94, "lon": 7.43}, "destination": {"lat": 46.93, "lon": 7.45}, "weight": 1});
    let id = installation.call("", "POST /deliveries", &order).await["id"].clone();
    let path = format!("/deliveries/{}", id.as_str().expect("an id"));
    installation.reaches("", &path, "delivered").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a city of 30,000 corners"]
async fn the_last_good_city_is_restored_with_its_chunks() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a folder");
    let [old_data, new_data] = ["old", "new"].map(|name| folder.path().join(name));
    let old = Installation::start(&old_data, &[], &SMALL);
    old.call("", "PUT /zones", &bern()).await;
    delivers_in_bern(&old).await;
    let city = old.call("", "GET /zones", &Value::Null).await;
    assert!(city.to_string().len() > 1 << 20);
    let broken = json!({"rows": "many"});
    old.call("", "PUT /kv/zones_config", &json!({"value": broken})).await;
    let backup = old.transfer(&["backup", "-", "--parts", "kv"], "").await;
    assert!(backup.is_success, "{}", backup.stderr);
    drop(old);

    let empty = Installation::start(&new_data, &["--kv-only"], &[]);
    let restored = empty.transfer(&["restore", "-"], &backup.stdout).await;
    assert!(restored.is_success, "{restored:?}");
    empty.stop();
    let new = Installation::start(&new_data, &[], &SMALL);
    assert!(new.call("", "GET /zones", &Value::Null).await == city);
    delivers_in_bern(&new).await;
    let status = new.call("", "GET /zones/status", &Value::Null).await;
    assert!(status["problem"].as_str().is_some_and(|text| text.contains("rows")), "{status}");
    assert_eq!(new.call("", "GET /kv/zones_config", &Value::Null).await["value"], broken);
}
