//! One clock is wrong by an hour.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::faults::{FRONTS, STORES};
use super::requests::{self, CallResult};
use super::{LONG_FAULT, SHORT_FAULT, TestRun};
use crate::process::wait_until;
use crate::system::{busy_turn, ok};

/// An hour, in milliseconds.
const HOUR_MS: i64 = 3_600_000;
/// How long a node may take to report that its clock is wrong, or that it is right again.
const REPORTED_WITHIN: Duration = Duration::from_secs(5);

/// Changes a kvstore's clock, and waits until it reports that itself and `/cluster` shows it. The other nodes continue.
async fn skew_store_clock(test: &TestRun, n: usize, offset_ms: i64) {
    test.load.reset_gaps();
    test.cluster.set_store_clock(n, offset_ms);
    let what = format!("the clock of kvstore {n} wrong by {offset_ms} ms");
    test.assert_served_for(&what, &[0, 1], SHORT_FAULT).await;
    let ready = format!("{}/ready", test.cluster.store_url(n));
    wait_until(REPORTED_WITHIN, "the kvstore reports that its clock is wrong", async || {
        let Ok(response) = test.cluster.http.get(&ready).send().await else {
            return false;
        };
        response.status() == 503 && response.text().await.is_ok_and(|text| text.contains("clock"))
    })
    .await;
    for front in 0..FRONTS {
        wait_until(REPORTED_WITHIN, "a kvfront shows how wrong the clock is", async || {
            let node = test.cluster.node_view(front, n).await;
            let ahead_ms = node["clock_ahead_ms"].as_i64().unwrap_or(0);
            // Compared to the minute, because the measured offset includes the time of a message.
            (ahead_ms - offset_ms).abs() < 60_000
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn a_kvstore_reports_a_clock_that_is_an_hour_behind_or_ahead() {
    let _turn = busy_turn().await;
    let test = TestRun::start("store-clock", 11).await;
    skew_store_clock(&test, 2, -HOUR_MS).await;
    test.cluster.set_store_clock(2, 0);
    test.wait_for_recovery().await;
    skew_store_clock(&test, 0, HOUR_MS).await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn a_kvstore_whose_clock_was_ahead_recovers_once_it_is_corrected() {
    let _turn = busy_turn().await;
    let mut test = TestRun::start("store-clock-corrected", 13).await;
    skew_store_clock(&test, 0, HOUR_MS).await;
    test.cluster.set_store_clock(0, 0);
    test.cluster.start_store(0);
    test.wait_for_recovery().await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn a_kvfront_whose_clock_is_an_hour_ahead_rejects_writes_until_it_is_corrected() {
    let _turn = busy_turn().await;
    let test = TestRun::start("front-clock", 12).await;
    test.load.reset_gaps();
    test.cluster.set_front_clock(0, HOUR_MS);
    test.assert_served_for("the clock of kvfront 0 wrong", &[1], LONG_FAULT).await;
    let http = requests::client();
    let url = format!("{}/kv/by-a-skewed-front", test.cluster.front_url(0));
    let result = requests::call(&http, Method::PUT, url, Some(&json!({ "value": 1 }))).await;
    assert!(
        matches!(&result, CallResult::NotDone(why) if why.contains("clock")),
        "a kvfront whose clock is ahead rejects the write, and names the clock: {result:?}"
    );
    // Its hybrid clock has not followed the jump, so it needs no restart.
    test.cluster.set_front_clock(0, 0);
    test.cluster.ready().await;
    test.wait_for_recovery().await;
    let url = format!("{}/kv/by-a-skewed-front", test.cluster.front_url(1));
    let result = requests::call(&http, Method::GET, url, None).await;
    assert!(matches!(result, CallResult::Response { status: 404, .. }), "the write had no effect: {result:?}");
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn a_kvfront_whose_clock_is_wrong_leaves_the_kvstores_ready() {
    let _turn = busy_turn().await;
    let test = TestRun::start("front-clock-readiness", 14).await;
    test.load.reset_gaps();
    test.cluster.set_front_clock(0, HOUR_MS);
    test.assert_served_for("the clock of kvfront 0 wrong", &[1], LONG_FAULT).await;
    for n in 0..STORES {
        let ready = format!("{}/ready", test.cluster.store_url(n));
        assert!(ok(test.cluster.http.get(ready)).await, "kvstore {n} is not ready");
    }
    test.finish().await;
}
