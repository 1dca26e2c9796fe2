//! The KV on small file systems that fill up. Each test runs itself again in a mount namespace, with one tmpfs for each node.

mod remedies;

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::Command;

use reqwest::Method;
use serde_json::{Value, json};
use test_support::speed::HUNG_AFTER;

use crate::cluster::{Cluster, Layout, temp_dir};
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, ok, send, turn};

/// Inside the namespace: the folder for the mounts.
const MOUNTS: &str = "FULL_DISKS_MOUNTS";
const NAMES: [&str; 3] = ["a", "b", "c"];
const VALUE_BYTES: usize = 32 * 1024;

struct SmallDisks {
    kv: Cluster,
    disks: [PathBuf; 3],
    disk_bytes: u64,
}

impl SmallDisks {
    /// `None` outside the namespace, after `test` has passed inside it.
    async fn start(test: &str, disk_bytes: u64, rf: &str) -> Option<Self> {
        let Some(mounts) = std::env::var_os(MOUNTS).map(PathBuf::from) else {
            let (_turn, mounts) = (turn().await, tempfile::tempdir().expect("a temporary folder"));
            let report = run(Command::new("unshare")
                .args(["--map-root-user", "--mount"])
                .arg(std::env::current_exe().expect("a test has a path"))
                .args(["--ignored", "--exact", &format!("full_disks::{test}")])
                .env(MOUNTS, mounts.path()));
            assert!(report.contains("1 passed"), "{report}");
            return None;
        };
        let disks = NAMES.map(|name| mounts.join(name));
        for disk in &disks {
            std::fs::create_dir(disk).expect("a new folder");
            run(Command::new("mount").args(["-t", "tmpfs", "-o", &format!("size={disk_bytes}"), "tmpfs"]).arg(disk));
        }
        let mut layout = Layout::named(temp_dir(), NAMES, &format!("{}/NAME/kv.db", mounts.display()));
        layout.fronts[0].set(&[("RF", rf)]);
        let kv = layout.start().await;
        kv.ready().await;
        kv.wait_for_all_votes().await;
        Some(Self { kv, disks, disk_bytes })
    }

    /// Takes the last byte of the first `disks`, as another program would.
    fn fill_from_outside(&self, disks: usize) {
        for disk in &self.disks[..disks] {
            let mut file = File::options().create(true).append(true).open(disk.join("other")).expect("a file");
            let written = io::copy(&mut io::repeat(1).take(self.disk_bytes), &mut file);
            assert_eq!(written.expect_err("it does not fit").kind(), io::ErrorKind::StorageFull);
        }
    }

    async fn nodes_in(&self, state: &str) -> usize {
        let cluster = self.kv.status().await;
        let nodes = cluster["nodes"].as_array().expect("a list");
        nodes.iter().filter(|node| node["disk"]["state"] == state).count()
    }

    /// Repeats a request until it succeeds. It may time out on a busy machine, but must never be rejected for lack of space.
    async fn request_with_retries(&self, method: Method, path: &str, value: Option<Value>) -> Value {
        let mut response = Value::Null;
        wait_until(HUNG_AFTER, path, async || {
            let mut request = self.kv.http.request(method.clone(), self.kv.url(path));
            if let Some(value) = &value {
                request = request.json(&json!({ "value": value }));
            }
            let sent = send(request).await;
            let is_success = sent.status().is_success();
            response = body(sent).await;
            let detail = response["detail"].to_string();
            assert!(!detail.contains("is full") && !detail.contains("No space"), "{path}: {detail}");
            is_success && response["ok"] != false && response["complete"] != false
        })
        .await;
        response
    }

    async fn post(&self, path: &str) -> Value {
        self.request_with_retries(Method::POST, path, None).await
    }

    /// Acquires a lock, and returns the path that renews it.
    async fn lock(&self) -> String {
        let lock = self.post("/lock/acquire/leader?ttl_sec=600").await;
        format!("/lock/renew/leader?ttl_sec=600&token={}", lock["token"].as_str().expect("a token"))
    }

    async fn put(&self, n: usize) {
        self.request_with_retries(Method::PUT, &format!("/kv/{}", key(n)), Some(value(n))).await;
    }

    async fn assert_growth_is_rejected(&self) {
        wait_until(HUNG_AFTER, "all disks are full", async || self.nodes_in("full").await == 3).await;
        let response = self.kv.put("new", &json!(1)).await;
        assert_eq!(response.status(), 503);
        let error = body(response).await.to_string();
        assert!(error.contains("the disk is full on") && error.contains("nothing was changed"), "{error}");
        let retried = dronedispatch(&["kv", "put", "new", "1", "--url", &self.kv.front().url()])
            .await
            .expect_err("the disks are full");
        assert!(retried.contains("nothing was changed"), "{retried}");
        assert_eq!(self.kv.get("new").await, None);
    }

    /// Deletes every other key, so that no segment becomes free by itself.
    async fn delete_odd_keys(&self) {
        self.request_with_retries(Method::DELETE, "/kv?prefix=1:", None).await;
    }

    async fn assert_only_even_keys(&self, written: usize) {
        for n in 0..written {
            assert!(self.kv.get(&key(n)).await == n.is_multiple_of(2).then(|| value(n)), "key {n}");
        }
    }
}

fn key(n: usize) -> String {
    format!("{}:{n}", n % 2)
}

fn value(n: usize) -> Value {
    json!(format!("{n:08}").repeat(VALUE_BYTES / 8))
}

fn run(command: &mut Command) -> String {
    let output = command.output().expect("this test needs unshare and mount");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{command:?}: {text}");
    text
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn deleting_keys_ends_a_full_disk() {
    let Some(mut setup) = SmallDisks::start("deleting_keys_ends_a_full_disk", 8 << 20, "3").await else {
        return;
    };
    let renewal = setup.lock().await;
    let mut written = 0;
    wait_until(HUNG_AFTER, "writes fill the disks, and the status shows it", async || {
        loop {
            match body(setup.kv.put(&key(written), &value(written)).await).await {
                response if response["ok"] == true => written += 1,
                error if error.to_string().contains("disk is full") => break,
                _ => return false,
            }
        }
        let status = dronedispatch(&["ring", "status", "--url", &setup.kv.front().url()]).await;
        status.is_ok_and(|status| status.contains("DISK FULL"))
    })
    .await;
    assert!(written * VALUE_BYTES > 4 << 20, "only {written} values fit");

    setup.kv.stores.iter_mut().for_each(Process::start_again);
    setup.kv.wait_for_all_votes().await;
    setup.post(&renewal).await;
    // An overwrite is no growth.
    setup.put(0).await;
    setup.delete_odd_keys().await;
    wait_until(HUNG_AFTER, "the space is free", async || setup.nodes_in("ok").await == 3).await;
    for n in written..written + written / 8 {
        setup.put(n).await;
    }
    setup.assert_only_even_keys(written).await;
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn another_program_fills_the_disks() {
    // Large enough for the commit log to be in use, so that the restart has to replay it.
    let Some(mut setup) = SmallDisks::start("another_program_fills_the_disks", 128 << 20, "3").await else {
        return;
    };
    let (renewal, written) = (setup.lock().await, 20);
    for n in 0..written {
        setup.put(n).await;
    }
    // Like an interrupted write, this is on one node only.
    let on_a = format!("{}/kv/partial", setup.kv.stores[0].url());
    assert!(ok(setup.kv.http.put(on_a).json(&json!({"value": 7}))).await);
    setup.kv.stores[0].kill();
    setup.kv.stores[1].stop();
    setup.fill_from_outside(3);
    setup.kv.stores[..2].iter_mut().for_each(Process::start_again);
    setup.kv.wait_for_all_votes().await;
    setup.assert_growth_is_rejected().await;

    setup.kv.stores[2].kill();
    assert_eq!(setup.kv.get("partial").await, Some(json!(7)), "it is written back");
    setup.kv.stores[2].start_again();
    setup.kv.wait_for_all_votes().await;
    for _ in 0..50 {
        setup.fill_from_outside(3);
        setup.post(&renewal).await;
    }
    setup.delete_odd_keys().await;
    setup.assert_only_even_keys(written).await;

    for disk in &setup.disks {
        std::fs::remove_file(disk.join("other")).unwrap();
    }
    wait_until(HUNG_AFTER, "the nodes recover", async || setup.nodes_in("ok").await == 3).await;
    setup.put(written).await;
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn spares_keep_the_writes_of_a_full_node() {
    let Some(setup) = SmallDisks::start("spares_keep_the_writes_of_a_full_node", 8 << 20, "2").await else {
        return;
    };
    setup.fill_from_outside(1);
    wait_until(HUNG_AFTER, "a is full", async || setup.nodes_in("full").await == 1).await;
    let keys: Vec<_> = (0..20).map(key).collect();
    for key in &keys {
        wait_until(HUNG_AFTER, key, async || setup.kv.put(key, &json!(1)).await.status() == 200).await;
    }
    wait_until(HUNG_AFTER, "hints wait, and stay out of the reserve", async || {
        let (waiting, mut on_a) = (setup.kv.status().await["hints_waiting"].as_u64(), 0);
        for key in &keys {
            on_a += u64::from(setup.kv.copies(key).await[0].is_some());
        }
        waiting > Some(on_a)
    })
    .await;
    std::fs::remove_file(setup.disks[0].join("other")).unwrap();
    wait_until(HUNG_AFTER, "the hints are handed off", async || setup.kv.status().await["hints_waiting"] == 0).await;
}

#[tokio::test]
#[ignore = "needs a mount namespace"]
async fn long_keys_leave_room_for_the_checkpoint_that_frees_the_log() {
    let Some(mut setup) =
        SmallDisks::start("long_keys_leave_room_for_the_checkpoint_that_frees_the_log", 8 << 20, "3").await
    else {
        return;
    };
    setup.kv.fronts[0].kill();
    let (http, url) = (&setup.kv.http, setup.kv.stores[0].url());
    // Each of these keys takes a page of its own in the table, and another in an index.
    let batch = async |op: Value, round: usize| {
        let ops = (0..60).map(|n| {
            let mut op = op.clone();
            op["key"] = format!("{:01000}", 60 * round + n).into();
            op
        });
        send(http.post(format!("{url}/kv/batch")).json(&json!({"ops": Value::from_iter(ops)}))).await;
    };
    batch(json!({"op": "put", "value": 1}), 0).await;
    setup.fill_from_outside(1);
    for round in 1..8 {
        batch(json!({"op": "delete"}), round).await;
    }
    wait_until(HUNG_AFTER, "a key is deleted", async || ok(http.delete(format!("{url}/kv/{:01000}", 0))).await).await;
}
