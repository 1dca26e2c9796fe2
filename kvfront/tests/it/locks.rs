//! Locks: over three real kvstores.

use serde_json::{Value, json};

use crate::support::{Cluster, eventually};

async fn a_lock_passes_from_one_holder_to_the_next(cluster: Cluster) {
    let client = &cluster.client;
    let post = |path: &'static str| client.post(path, Value::Null);

    let sent_at = std::time::Instant::now();
    let (_, first) = post("/lock/acquire/job%2F1?owner=a").await;
    assert_eq!(first["ok"], true);
    assert!(
        (first["expires_in_sec"].as_f64().unwrap() - 30.0).abs() < 0.5 + sent_at.elapsed().as_secs_f64(),
        "{first}"
    );
    let (status, rejected) = post("/lock/acquire/job%2F1?owner=b").await;
    assert_eq!((status, &rejected["ok"], &rejected["token"]), (200, &json!(false), &Value::Null));
    assert!(rejected["expires_at"].as_f64().unwrap() > 1e9, "{rejected}");

    let token = first["token"].as_str().unwrap();
    assert_eq!(post("/lock/release/job%2F1?token=wrong").await.1["ok"], false);
    assert_eq!(post("/lock/acquire/job%2F1").await.1["ok"], false, "still held");
    let (_, renewed) = client.post(&format!("/lock/renew/job%2F1?token={token}&ttl_sec=60"), Value::Null).await;
    assert_eq!(renewed["ok"], true);
    assert!(renewed["expires_in_sec"].as_f64().unwrap() > 50.0, "{renewed}");
    assert_eq!(post("/lock/renew/job%2F1?token=wrong").await.1, json!({ "ok": false }));
    assert_eq!(client.post(&format!("/lock/release/job%2F1?token={token}"), Value::Null).await.1["ok"], true);

    let (_, second) = post("/lock/acquire/job%2F1").await;
    assert_eq!(second["ok"], true);
    assert!(second["fence"].as_u64() > first["fence"].as_u64(), "{first} {second}");
    assert_eq!(post("/lock/release/job%2F1").await.1["ok"], true, "taken without owner, released without token");
    assert_eq!(post("/lock/release/job%2F1").await.1["ok"], true, "nothing held");
    assert_eq!(client.value("job/1").await, None, "locks are no keys");
}

async fn a_lock_expires(cluster: Cluster) {
    let client = &cluster.client;
    let (_, first) = client.post("/lock/acquire/l?ttl_sec=0.4&owner=a", Value::Null).await;
    assert_eq!(first["ok"], true);
    let again = || client.post("/lock/acquire/l?ttl_sec=5&owner=b", Value::Null);
    let second = eventually("free again", || async {
        let (_, response) = again().await;
        (response["ok"] == true).then_some(response)
    })
    .await;
    let expiry = |grant: &Value| grant["expires_at"].as_f64().unwrap();
    assert!(expiry(&second) - 5.0 + 0.002 >= expiry(&first), "granted too early: {first} {second}");
    assert!(second["fence"].as_u64() > first["fence"].as_u64());
    let token = first["token"].as_str().unwrap();
    assert_eq!(client.post(&format!("/lock/renew/l?token={token}"), Value::Null).await.1["ok"], false);
    assert_eq!(client.post("/lock/acquire/l?ttl_sec=-1", Value::Null).await.0, 422);
    assert_eq!(client.post("/lock/acquire/l?ttl_sec=x", Value::Null).await.0, 422);
}

async fn one_of_many_contenders_gets_the_lock(cluster: Cluster) {
    let contenders = (0..8).map(|_| {
        let client = cluster.client.clone();
        async move { client.post("/lock/acquire/one?owner=x", Value::Null).await }
    });
    let responses = futures_util::future::join_all(contenders).await;
    let got = responses.iter().filter(|(status, response)| *status == 200 && response["ok"] == true).count();
    assert_eq!(got, 1, "{responses:?}");
}

crate::support::on_both_engines!(
    a_lock_passes_from_one_holder_to_the_next,
    a_lock_expires,
    one_of_many_contenders_gets_the_lock
);
