//! The manual's remedies for a full disk, each applied while disks are full and hold more than their reserves could take.

use std::ops::Range;
use std::process::Command;

use axum::Router;
use axum::body::Bytes;
use axum::extract::DefaultBodyLimit;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::IntoResponse;
use axum::serve::ListenerExt;
use register::repair::refill::messages::{RefillRequest, Step};
use reqwest::Method;
use serde_json::{Value, json};
use test_support::speed::HUNG_AFTER;
use tokio::net::TcpListener;

use super::{SmallDisks, key, run, value};
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, client, ok, send};

/// The reserve is an eighth of it, or 32 values.
const DISK_BYTES: u64 = 8 << 20;
const KEYS: usize = 150;

impl SmallDisks {
    async fn put_all(&self, keys: Range<usize>) {
        for n in keys {
            wait_until(HUNG_AFTER, "a put", async || self.kv.put(&key(n), &value(n)).await.status() == 200).await;
        }
    }

    async fn assert_has_all(&self, keys: Range<usize>) {
        for n in keys {
            let response = self.request_with_retries(Method::GET, &format!("/kv/{}", key(n)), None).await;
            assert!(response["value"] == value(n), "key {n}");
        }
    }

    async fn make_full(&self, disks: usize) {
        wait_until(HUNG_AFTER, "the disks are full", async || {
            self.fill_from_outside(disks);
            self.nodes_in("full").await == disks
        })
        .await;
    }

    fn enlarge(&self, disk: usize) {
        run(Command::new("mount").args(["-o", "remount,size=256m"]).arg(&self.disks[disk]));
    }

    /// Starts an empty node with plenty of space, and returns `NAME=URL`.
    fn new_node(&mut self, name: &str) -> String {
        let file = self.disks[0].with_file_name(format!("{name}.db"));
        let store = self.kv.stores[0].another_with(&[("DB_FILE", file.to_str().expect("UTF-8"))]);
        let entry = format!("{name}={}", store.url());
        self.kv.stores.push(store);
        entry
    }

    /// Changes the ring, and returns its status once it is tidy.
    async fn change_ring(&self, words: &[&str]) -> Value {
        let (url, mut status) = (self.kv.front().url(), Value::Null);
        let words = [&["ring"], words, &["--no-wait", "--url", &url]].concat();
        dronedispatch(&words).await.expect("the change begins");
        wait_until(HUNG_AFTER, &words.join(" "), async || {
            status = body(send(self.kv.http.get(self.kv.url("/ring/change"))).await).await;
            status["last_change"] == "completed" && status["tidying"] == false
        })
        .await;
        status
    }

    async fn wait_for_two_copies(&self, keys: Range<usize>) {
        for key in keys.map(key) {
            wait_until(HUNG_AFTER, &key, async || self.kv.holders(&key).await == 2).await;
        }
    }

    /// Gives node a an empty, larger disk.
    fn swap_disk(&mut self) {
        self.kv.stores[0].kill();
        run(Command::new("mount").args(["-t", "tmpfs", "-o", "size=256m", "tmpfs"]).arg(&self.disks[0]));
        self.kv.stores[0].start_again();
    }
}

/// The URL of a proxy behind which a node rejects all copies, as one does that has dropped a record. Its refill then commits its keys again.
/// A ring change would have that effect too, but no promise is collected during one.
async fn proxy_rejecting_copies(node: String) -> String {
    let http = client();
    let forward = move |uri: Uri, mut headers: HeaderMap, request: Bytes| async move {
        if uri.path() == "/internal/refill"
            && let Ok(RefillRequest { clock, step: Step::Copy { records, .. }, .. }) = postcard::from_bytes(&request)
        {
            let rejected: Vec<_> = records.into_iter().map(|(key, ..)| key).collect();
            return Ok(postcard::to_vec(&(clock, rejected)).expect("a message").into_response());
        }
        headers.remove("host");
        let response = http.post(format!("{node}{uri}")).headers(headers).body(request).send().await;
        let response = response.map_err(|_| StatusCode::BAD_GATEWAY)?;
        let head = (response.status(), response.headers().clone());
        response.bytes().await.map(|body| (head.0, head.1, body).into_response()).map_err(|_| StatusCode::BAD_GATEWAY)
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let proxy = format!("http://{}", listener.local_addr().expect("an address"));
    let router = Router::new().fallback(forward).layer(DefaultBodyLimit::disable());
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    tokio::spawn(axum::serve(listener, router).into_future());
    proxy
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn the_ring_changes_around_a_full_node() {
    let Some(mut setup) = SmallDisks::start("remedies::the_ring_changes_around_a_full_node", DISK_BYTES, "2").await
    else {
        return;
    };
    setup.enlarge(1);
    setup.enlarge(2);
    setup.make_full(1).await;
    setup.put_all(0..KEYS).await;
    let (d, e) = (setup.new_node("d"), setup.new_node("e"));
    for words in [&["add", &d][..], &["remove", "b"], &["replace", "a", &e]] {
        setup.change_ring(words).await;
    }
    setup.kv.stores[..2].iter_mut().for_each(Process::kill);
    setup.wait_for_two_copies(0..KEYS).await;
    setup.assert_has_all(0..KEYS).await;
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn new_nodes_relieve_a_full_cluster() {
    let Some(mut setup) = SmallDisks::start("remedies::new_nodes_relieve_a_full_cluster", DISK_BYTES, "2").await else {
        return;
    };
    setup.put_all(0..KEYS).await;
    setup.make_full(3).await;
    let (d, e) = (setup.new_node("d"), setup.new_node("e"));
    setup.change_ring(&["add", &d]).await;
    setup.wait_for_two_copies(0..KEYS).await;
    setup.make_full(3).await;
    setup.change_ring(&["replace", "a", &e]).await;
    setup.change_ring(&["remove", "b", "c"]).await;
    setup.kv.stores[..3].iter_mut().for_each(Process::kill);
    setup.put(KEYS).await;
    setup.assert_has_all(0..KEYS + 1).await;
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn full_nodes_refill_a_larger_disk() {
    let Some(mut setup) = SmallDisks::start("remedies::full_nodes_refill_a_larger_disk", DISK_BYTES, "2").await else {
        return;
    };
    setup.put_all(0..KEYS).await;
    setup.make_full(3).await;
    setup.swap_disk();
    setup.kv.wait_for_all_votes().await;
    setup.wait_for_two_copies(0..KEYS).await;
    setup.assert_has_all(0..KEYS).await;

    // With two nodes that have space, every key has a quorum for growth.
    setup.enlarge(1);
    setup.put_all(KEYS..KEYS + 20).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a mount namespace"]
async fn a_refill_needs_more_promises_than_a_reserve_holds() {
    let test = "remedies::a_refill_needs_more_promises_than_a_reserve_holds";
    let Some(mut setup) = SmallDisks::start(test, DISK_BYTES, "2").await else {
        return;
    };
    // Whenever promises fill a reserve, the refill waits until they are collected.
    let collect_soon = [("TOMBSTONE_KEEP_SEC", "1"), ("COLLECT_EVERY_SEC", "0.5")];
    let [a, b, c] = [0, 1, 2].map(|node| setup.kv.stores[node].url());
    let backends = format!("a={},b={b},c={c}", proxy_rejecting_copies(a).await);
    setup.kv.fronts[0] = setup.kv.front().another_with(&[&collect_soon[..], &[("BACKENDS", &backends)]].concat());
    setup.kv.ready().await;
    // A promise stores its key three times, and each spare gives about 600.
    let puts: Vec<_> = (0..1_800).map(|n| json!({"op": "put", "key": format!("{n:0500}"), "value": n})).collect();
    for ops in puts.chunks(100) {
        wait_until(HUNG_AFTER, "a batch", async || {
            let request = setup.kv.http.post(setup.kv.url("/kv/batch"));
            let response = body(send(request.json(&json!({ "ops": ops }))).await).await;
            response["results"].as_array().is_some_and(|results| results.iter().all(|result| result["ok"] == true))
        })
        .await;
    }
    setup.make_full(3).await;
    setup.swap_disk();
    setup.kv.wait_for_all_votes().await;
    assert_eq!(setup.request_with_retries(Method::GET, "/count", None).await["count"], puts.len());
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn the_secret_creates_a_key_that_frees_space() {
    let Some(mut setup) =
        SmallDisks::start("remedies::the_secret_creates_a_key_that_frees_space", DISK_BYTES, "2").await
    else {
        return;
    };
    setup.put_all(0..KEYS).await;
    setup.make_full(3).await;
    let secret = dronedispatch(&["key", "secret"]).await.unwrap();
    let secret = secret.trim();
    setup.kv.fronts[0] = setup.kv.front().another_with(&[("SECURE", "1"), ("SECRET", secret)]);
    setup.kv.ready().await;
    let url = setup.kv.front().url();
    let command = async |words: &[&str]| {
        let words = [&["key"], words, &["--url", &url, "--secret", secret]].concat();
        dronedispatch(&words).await.unwrap()
    };
    command(&["create", "only", "--role", "admin"]).await;
    command(&["revoke", "only"]).await;
    command(&["create", "next", "--role", "admin"]).await;
    let printed = command(&["rotate", "next"]).await;
    let (kv, api_key) = (&setup.kv, printed.lines().next().unwrap());

    wait_until(HUNG_AFTER, "the new key deletes", async || {
        let response = send(kv.http.delete(kv.url("/kv?prefix=1:")).bearer_auth(api_key)).await;
        body(response).await["complete"] == true
    })
    .await;
    wait_until(HUNG_AFTER, "growth is accepted again", async || {
        ok(kv.http.put(kv.url("/kv/new")).bearer_auth(api_key).json(&json!({"value": 1}))).await
    })
    .await;
    wait_until(HUNG_AFTER, "the audit log catches up", async || {
        let log = dronedispatch(&["audit", "--url", &url, "--secret", secret]).await;
        log.is_ok_and(|log| log.matches("key_created").count() >= 2)
    })
    .await;
}
