//! The guarantees of the KV, tested through kvfront and on the nodes.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde_json::{Value, json};
use test_support::speed;

use crate::cluster::Cluster;
use crate::process::{Process, dronedispatch, program, wait_until};
use crate::system::{body, send, turn};

/// By this time a spare must have handed off its hints.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(5);
/// Rounds with two concurrent CAS each.
const RACES: u64 = 1_000;

#[tokio::test]
async fn exactly_two_of_three_nodes_hold_a_key() {
    let _turn = turn().await;
    let kv = Cluster::start().await;
    for n in 0..20 {
        let key = format!("two-of-three:{n}");
        let response = body(kv.put(&key, &json!({ "n": n })).await).await;
        assert_eq!((&response["ok"], &response["rf"]), (&json!(true), &json!(2)), "{response}");
        wait_until(HANDED_OVER_WITHIN, "there are exactly two copies", async || kv.holders(&key).await == 2).await;
        for copy in kv.copies(&key).await.into_iter().flatten() {
            assert_eq!(copy, json!({ "n": n }));
        }
    }
    assert_eq!(body(send(kv.http.get(kv.url("/health"))).await).await, json!({"status": "ok", "backends": 3, "rf": 2}));
}

#[tokio::test]
#[ignore = "long: 1,000 races"]
async fn exactly_one_of_two_concurrent_cas_succeeds() {
    let _turn = turn().await;
    let kv = Cluster::start().await;
    for round in 0..RACES {
        let old = if round == 0 { Value::Null } else { json!(round) };
        let race = |by: &'static str| {
            let request = json!({ "key": "race", "old": old, "new": { "round": round + 1, "by": by } });
            let kv = &kv;
            async move { body(kv.cas(&request).await).await }
        };
        let (a, b) = tokio::join!(race("a"), race("b"));
        let wins = [&a, &b].iter().filter(|response| response["ok"] == true).count();
        assert_eq!(wins, 1, "round {round}: {a} {b}");
        let (winner, loser) = if a["ok"] == true { ("a", &b) } else { ("b", &a) };
        assert_eq!(loser["current"], json!({ "round": round + 1, "by": winner }), "the loser gets the current value");
        let reset =
            kv.cas(&json!({ "key": "race", "old": { "by": winner, "round": round + 1 }, "new": round + 1 })).await;
        assert_eq!(body(reset).await["ok"], true);
    }
}

#[tokio::test]
async fn a_lock_has_one_holder_expires_and_is_released_only_by_its_holder() {
    let _turn = turn().await;
    let kv = Cluster::start().await;
    let call = async |path: &str| body(send(kv.http.post(kv.url(path))).await).await;
    let first = call("/lock/acquire/door?ttl_sec=30").await;
    assert_eq!(first["ok"], true, "{first}");
    let again = call("/lock/acquire/door?ttl_sec=30").await;
    assert_eq!(again["ok"], false);
    assert!(again["expires_at"].as_f64().is_some_and(|at| at > 1.7e9), "{again}");
    assert_eq!(call("/lock/release/door").await["ok"], true);
    let owned = call("/lock/acquire/door?ttl_sec=30&owner=me").await;
    assert_eq!(owned["ok"], true);
    assert!(owned["fence"].as_u64() > first["fence"].as_u64(), "fences grow: {first} {owned}");
    assert_eq!(call("/lock/release/door").await["ok"], false, "a lock with an owner needs its token");
    assert_eq!(call("/lock/release/door?token=guess").await["ok"], false);
    let token = owned["token"].as_str().expect("a token");
    assert_eq!(call(&format!("/lock/renew/door?token={token}&ttl_sec=30")).await["ok"], true);
    assert_eq!(call(&format!("/lock/release/door?token={token}")).await["ok"], true);
    assert_eq!(call("/lock/release/door").await["ok"], true, "nothing was held");

    // The time to live begins between the request and its response. Each bound counts from the end at which a delay cannot break it.
    let requested_at = Instant::now();
    assert_eq!(call("/lock/acquire/short?ttl_sec=2").await["ok"], true);
    let responded_at = Instant::now();
    wait_until(Duration::from_secs(4), "the lock expires", async || {
        let age = responded_at.elapsed();
        let again = call("/lock/acquire/short?ttl_sec=2").await;
        assert!(again["ok"] != false || age < Duration::from_secs(4), "it is still held after {age:?}");
        again["ok"] == true
    })
    .await;
    let freed = requested_at.elapsed();
    assert!(freed > Duration::from_millis(1_500), "after {freed:?}: it was not held for its time to live");
    assert_eq!(kv.get("door").await, None, "locks are not reachable through /kv");
}

#[tokio::test]
async fn a_deleted_key_stays_deleted_and_scans_list_the_others() {
    let _turn = turn().await;
    let mut kv = Cluster::start().await;
    let keys: Vec<_> = (0..30).map(|n| format!("scan:{n:03}")).collect();
    for key in &keys {
        kv.put(key, &json!(key)).await;
    }
    // While a home is down, the spare stores its copy. A delete must win over that copy too.
    kv.stores[0].kill();
    for key in keys.iter().step_by(2) {
        let response = send(kv.http.delete(kv.url(&format!("/kv/{key}")))).await;
        assert_eq!(response.status(), 200, "{}", body(response).await);
    }
    kv.stores[0].start_again();
    let left: Vec<_> = keys.iter().skip(1).step_by(2).cloned().collect();
    wait_until(Duration::from_secs(10), "hints are handed off", async || {
        let mut holders = Vec::new();
        for key in &keys {
            holders.push(kv.holders(key).await);
        }
        (0..keys.len()).all(|i| holders[i] == if i % 2 == 0 { 0 } else { 2 })
    })
    .await;
    let mut seen = Vec::new();
    let mut after = String::new();
    loop {
        let page = body(send(kv.http.get(kv.url(&format!("/kv?prefix=scan:&limit=4&after={after}")))).await).await;
        let items = page["items"].as_array().expect("items").clone();
        seen.extend(items.iter().map(|item| item["key"].as_str().expect("a key").to_owned()));
        match page["next"].as_str() {
            Some(next) => after = next.to_owned(),
            None => break,
        }
    }
    assert_eq!(seen, left);
    let newest = body(send(kv.http.get(kv.url("/kv?prefix=scan:&limit=1&reverse=true"))).await).await;
    assert_eq!(newest["items"][0]["key"], json!(left.last()));
}

#[tokio::test]
async fn writes_succeed_without_a_killed_node_and_reach_it_after_its_restart() {
    let _turn = turn().await;
    let mut kv = Cluster::start().await;
    kv.put("before", &json!(1)).await;
    kv.stores[1].kill();
    let writes = (0..50).map(|n| {
        let kv = &kv;
        async move {
            let begun = Instant::now();
            let response = kv.put(&format!("while-away:{n}"), &json!(n)).await;
            assert_eq!(response.status(), 200, "{}", body(response).await);
            speed::check_time("a write", begun.elapsed(), Duration::from_secs(2));
        }
    });
    join_all(writes).await;
    for n in 0..50 {
        assert_eq!(kv.get(&format!("while-away:{n}")).await, Some(json!(n)));
    }
    kv.stores[1].start_again();
    let took = wait_until(HANDED_OVER_WITHIN, "the spare has handed off all hints", async || {
        let mut all = true;
        for n in 0..50 {
            all &= kv.holders(&format!("while-away:{n}")).await == 2;
        }
        all
    })
    .await;
    println!("handed off {took:?} after the start");
    // Both homes have every key again. Even with any one node down, each key is still available.
    kv.stores[0].kill();
    for n in 0..50 {
        assert_eq!(kv.get(&format!("while-away:{n}")).await, Some(json!(n)));
    }
    kv.stores[2].kill();
    let no_quorum = kv.http.get(kv.url("/kv/before")).send().await.expect("a response, not a timeout");
    assert_eq!(no_quorum.status(), 503, "one of three is no quorum");
    assert!(
        body(no_quorum).await["detail"].as_str().is_some_and(|detail| detail.contains('3')),
        "the error names the number of nodes"
    );
}

#[tokio::test]
#[ignore = "needs strace"]
async fn kv_lock_releases_after_a_command_that_ends_in_the_middle_of_a_poll() {
    let _turn = turn().await;
    let kv = Cluster::start().await;
    // The command ends while strace delays the poll's second system call.
    let output = tokio::process::Command::new("strace")
        .args(["-o", "/dev/null", "-e", "inject=waitid:delay_enter=1000000"])
        .arg(program("dronedispatch"))
        .args(["kv", "--url", &kv.front().url(), "lock", "job", "--ttl", "600"])
        .args(["--", "sh", "-c", "sleep 0.5; exit 7"])
        .output();
    let output = output.await.expect("strace runs");
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    assert!(!kv.client().lock_status("job").await.expect("a status").held);
}

#[tokio::test]
async fn ring_add_explains_a_node_that_is_only_in_backends() {
    let (_turn, dir) = (turn().await, tempfile::tempdir().unwrap());
    let kv = Cluster::start().await;
    kv.wait_for_all_votes().await;
    let new = Process::server("kvstore", &[("DB_FILE", dir.path().join("kv.db").to_str().unwrap())]);
    let urls: Vec<_> = kv.stores.iter().chain([&new]).map(Process::url).collect();
    let edited = kv.front().another_with(&[("BACKENDS", &urls.join(","))]);
    let add =
        async |front: &Process| dronedispatch(&["ring", "add", &new.url(), "--no-wait", "--url", &front.url()]).await;
    let error = add(&edited).await.unwrap_err();
    assert!(error.contains("restart the kvfronts with the former BACKENDS"), "{error}");
    drop(edited);
    add(kv.front()).await.unwrap();
}
