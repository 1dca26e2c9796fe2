//! Acquisitions with `wait_sec`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use kv_api::{REQUEST_ATTEMPT_HEADER, REQUEST_ID_HEADER, RequestName};
use register::state::LINEAGE_MAX;
use serde_json::{Value, json};
use service::Shutdown;
use tokio::task::JoinHandle;

use crate::lock_holders::{acquire, as_holder};
use crate::support::{Client, Cluster, HttpResponse, any_port, listen, metric, now, until};
use crate::watch::Events;

/// The start of the line of the gauge, without that of the counter.
const WAITERS: &str = "lock_waiters ";

fn new_id() -> String {
    RequestName::new(now().unix_ms(), rand::random()).to_string()
}

/// Sends a waiting acquisition, with a request id and the number of its attempt if given.
fn wait(client: &Client, name: &str, named: Option<(&str, u32)>) -> JoinHandle<HttpResponse> {
    let url = format!("{}/lock/acquire/{name}?wait_sec=60&ttl_sec=600", client.base);
    let mut request = client.http.post(url);
    if let Some((id, attempt)) = named {
        request = request.header(REQUEST_ID_HEADER, id).header(REQUEST_ATTEMPT_HEADER, attempt);
    }
    let client = client.clone();
    tokio::spawn(async move { client.send(request).await })
}

async fn until_waiting(client: &Client, waiters: u64) {
    until("so many wait", async || metric(client, WAITERS).await == waiters).await;
}

async fn granted(waiter: JoinHandle<HttpResponse>) -> Value {
    let (status, body) = waiter.await.unwrap();
    assert_eq!((status, &body["ok"]), (200, &json!(true)), "{body}");
    body
}

async fn a_wait_ends_with_the_time_or_the_holders_expiry(client: &Client) {
    let held = acquire(client, "t?owner=ann&ttl_sec=600").await;
    let (status, mut body) = client.post("/lock/acquire/t", json!({"wait_sec": 0.05})).await;
    assert!(body.as_object_mut().unwrap().remove("expires_in_sec").is_some());
    let rejected = json!({"ok": false, "owner": "ann", "fence": held["fence"], "expires_at": held["expires_at"]});
    assert_eq!((status, body), (200, rejected));

    let short_lived = acquire(client, "e?ttl_sec=0.2").await;
    let sent_at = now().unix_sec();
    let grant = granted(wait(client, "e", None)).await;
    let number = |body: &Value, field: &str| body[field].as_f64().unwrap();
    let started_at = number(&grant, "expires_at") - 600.0;
    assert!(started_at + 0.002 >= number(&short_lived, "expires_at"), "{short_lived} {grant}");
    assert!(sent_at + number(&grant, "waited_sec") <= started_at + 0.002, "{sent_at} {grant}");
}

async fn bad_waits_are_rejected(client: &Client) {
    for bad in ["-1", "60.5", "NaN", "inf", "soon"] {
        let (status, body) = client.post(&format!("/lock/acquire/b?wait_sec={bad}"), Value::Null).await;
        assert_eq!(status, 422, "{body}");
        assert!(body["detail"].as_str().unwrap().contains("wait_sec"), "{body}");
    }
    let ops = json!({"ops": [{"op": "lock", "key": "b", "wait_sec": 1}]});
    let (status, body) = client.post("/kv/batch", ops).await;
    assert_eq!((status, &body["field"]), (422, &json!("ops[0].wait_sec")));
    assert_eq!(client.get("/lock/b").await.1["held"], false);
}

async fn each_release_serves_one_of_many(holders: &Client, client: &Client) {
    const MANY: u64 = 30;
    let held = acquire(holders, "m?ttl_sec=600").await;
    let attempts = || metric(client, "ops_total{op=\"lock\"");
    let before = attempts().await;
    let waiters: Vec<_> = (0..MANY).map(|_| wait(client, "m", None)).collect();
    until_waiting(client, MANY).await;
    assert_eq!(metric(client, "watchers ").await, 0);
    as_holder(holders, "release", "m", &held).await;
    let fences = join_all(waiters.into_iter().map(async |waiter| {
        let grant = granted(waiter).await;
        as_holder(holders, "release", "m", &grant).await;
        grant["fence"].as_u64().unwrap()
    }));
    assert_eq!(BTreeSet::from_iter(fences.await).len() as u64, MANY);
    let attempts = attempts().await - before;
    assert!(attempts <= 3 * MANY, "{attempts} attempts");
}

async fn a_client_that_hangs_up_does_not_get_the_lock(holders: &Client, client: &Client) {
    let held = acquire(holders, "h?ttl_sec=600").await;
    let gone = wait(client, "h", Some((&new_id(), 1)));
    until_waiting(client, 1).await;
    let next = wait(client, "h", None);
    until_waiting(client, 2).await;
    gone.abort();
    until_waiting(client, 1).await;
    as_holder(holders, "release", "h", &held).await;
    granted(next).await;
}

async fn a_request_id_outlasts_what_the_lock_remembers(one: &Client, other: &Client) {
    let (held, id) = (acquire(one, "r?ttl_sec=600").await, new_id());
    let attempts = || metric(other, "ops_total{op=\"lock\"");
    let before = attempts().await;
    let first = wait(one, "r", Some((&id, 1)));
    let retry = wait(other, "r", Some((&id, 2)));
    until_waiting(one, 1).await;
    until_waiting(other, 1).await;
    // Its first attempt needs the lock's own memory.
    until("the retry was rejected", async || attempts().await > before).await;
    // Until a first attempt no longer counts as one, and the lock has forgotten the time of its arrival.
    let (began, mut renewals) = (Instant::now(), 0);
    while renewals <= LINEAGE_MAX || began.elapsed() < Duration::from_secs(1) {
        as_holder(one, "renew", "r", &held).await;
        renewals += 1;
    }
    as_holder(one, "release", "r", &held).await;
    let (first, retry) = (granted(first).await, granted(retry).await);
    assert_eq!((&first["token"], &first["fence"]), (&retry["token"], &retry["fence"]));
}

async fn a_request_that_has_had_the_lock_does_not_wait_for_it_again(client: &Client) {
    let id = new_id();
    let grant = granted(wait(client, "o", Some((&id, 1)))).await;
    as_holder(client, "release", "o", &grant).await;
    acquire(client, "o?owner=next&ttl_sec=600").await;
    let (status, body) = wait(client, "o", Some((&id, 2))).await.unwrap();
    // On a slow machine, the lock may have forgotten the request.
    assert!(status == 200 && body["owner"] == "next" || body["outcome"] == "unknown", "{body}");
}

async fn acquisitions_wait(cluster: Cluster) {
    let (one, other) = (&cluster.client, &cluster.another_kvfront().await);
    bad_waits_are_rejected(one).await;
    a_wait_ends_with_the_time_or_the_holders_expiry(one).await;
    each_release_serves_one_of_many(one, other).await;
    a_client_that_hangs_up_does_not_get_the_lock(one, other).await;
    a_request_id_outlasts_what_the_lock_remembers(one, other).await;
    a_request_that_has_had_the_lock_does_not_wait_for_it_again(one).await;
}

crate::support::on_both_engines!(acquisitions_wait);

#[tokio::test(flavor = "multi_thread")]
async fn waits_and_watches_outlast_an_outage_and_a_change_of_the_ring() {
    let mut cluster = Cluster::start().await;
    let client = cluster.client.clone();
    let held = acquire(&client, "l?ttl_sec=600").await;
    let waiter = wait(&client, "l", Some((&new_id(), 1)));
    until("it was rejected", async || metric(&client, "ops_total{op=\"inspect\"").await > 0).await;
    for node in [0, 1] {
        cluster.stop_node(node).await;
    }
    until("a check has failed", async || metric(&client, "ops_total{op=\"inspect\",outcome=\"unavailable\"").await > 0)
        .await;
    for node in [0, 1] {
        cluster.start_node(node).await;
    }
    cluster.whole().await;

    let mut events = Events::at(&client, "/locks/watch").await;
    assert_eq!(events.next().await.kind, "position");
    let spare = cluster.start_spare().await;
    cluster.change_to(&[0, 1, spare], 2).await;
    assert_eq!(client.get("/locks").await.1["items"][0]["fence"], held["fence"]);
    as_holder(&client, "release", "l", &held).await;
    let grant = granted(waiter).await;
    while events.next().await.data["fence"] != grant["fence"] {}
}

#[tokio::test(flavor = "multi_thread")]
async fn waiters_hold_no_slot_and_are_rejected_at_shutdown() {
    const SLOTS: u64 = 2;
    let cluster = Cluster::start().await;
    let backends: Vec<_> = cluster.stores.iter().map(|store| store.url()).collect();
    let args = ["kvfront", "--backends", &backends.join(","), "--max-concurrent-ops", &SLOTS.to_string()];
    let config = service::settings::try_parse_from(args).unwrap();
    let (listener, shutdown) = (listen(any_port()).await, Shutdown::new());
    let client = Client::of(format!("http://{}", listener.local_addr().unwrap()));
    tokio::spawn(kvfront::run(config, listener, shutdown.clone()));
    client.until_ready().await;

    acquire(&client, "l?ttl_sec=600").await;
    let waiters: Vec<_> = (0..=SLOTS).map(|_| wait(&client, "l", None)).collect();
    until_waiting(&client, SLOTS + 1).await;
    client.put("key", json!(1)).await;
    shutdown.stop();
    for waiter in waiters {
        let (status, body) = waiter.await.unwrap();
        assert_eq!((status, body.get("outcome")), (503, None), "{body}");
        assert!(body["detail"].as_str().unwrap().contains("stopping"), "{body}");
    }

    let node = Client::of(cluster.stores[0].url());
    let (status, body) = node.post("/lock/acquire/l?wait_sec=1", Value::Null).await;
    assert_eq!((status, &body["field"]), (422, &json!("wait_sec")));
}
