//! A client with two kvfronts, of which the first fails without refusing connections.

use std::time::Duration;

use axum::http::StatusCode;
use tokio::net::TcpListener;

use crate::testing::FakeKv;
use crate::{Kv, Options, PutOptions, WatchEvent, op};

/// A listener for the first kvfront, a healthy second one, and their client.
async fn two() -> (TcpListener, FakeKv, Kv) {
    let (first, second) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), FakeKv::start().await);
    let urls = format!("http://{},{}", first.local_addr().unwrap(), second.url);
    (first, second, Kv::new(&urls, Options { request_timeout: Duration::from_secs(1), ..Options::default() }).unwrap())
}

#[tokio::test]
async fn a_write_to_a_paused_kvfront_stays_unknown_and_the_next_goes_elsewhere() {
    test_support::idle_clock::start();
    let (first, second, kv) = two().await;
    let pause = async {
        let (mut stream, _) = first.accept().await.unwrap();
        super::pass_probe(&mut stream).await;
        stream
    };
    let (_paused, written) = tokio::join!(pause, kv.put("first", &1));
    assert!(written.unwrap_err().is_outcome_unknown());
    kv.put("next", &2).await.unwrap();
    assert_eq!((second.value("first"), second.value("next")), (None, Some(2.into())));
}

#[tokio::test]
async fn a_watch_skips_a_paused_kvfront() {
    test_support::idle_clock::start();
    let (_paused, _second, kv) = two().await;
    assert!(matches!(kv.watch("").next().await, Ok(WatchEvent::Alive)));
}

#[tokio::test]
async fn a_503_causes_a_failover_also_within_a_batch() {
    test_support::idle_clock::start();
    for response in
        [(StatusCode::SERVICE_UNAVAILABLE, "no quorum"), (StatusCode::OK, r#"{"results":[{"status":503}]}"#)]
    {
        let (first, _second, kv) = two().await;
        tokio::spawn(axum::serve(first, axum::Router::new().fallback(async move || response)).into_future());
        let is_written =
            async || kv.batch(vec![op::put("k", &1).unwrap()], true).await.is_ok_and(|results| results[0].is_done());
        assert_eq!((is_written().await, is_written().await), (false, true));
    }
}

#[tokio::test]
async fn a_lock_skips_a_paused_kvfront_and_probes_the_next_once() {
    test_support::idle_clock::start();
    let (_paused, second, kv) = two().await;
    let guard = kv.lock("job", "", Duration::from_secs(600)).await.unwrap().guard();
    assert_eq!(guard.unwrap().release().await, Ok(true));
    assert_eq!(second.probes(), 1);
}

#[tokio::test]
async fn increments_fail_over_from_a_dying_kvfront_without_backoff() {
    let (dying, second) = (super::broken_server("").await, FakeKv::start().await);
    // A retry that pauses would not fit into the timeout.
    let options = Options {
        write_retries: 1,
        request_timeout: Duration::from_secs(60),
        retry_backoff: Duration::from_secs(600),
        ..Options::default()
    };
    let kv = Kv::new(&format!("{dying},{}", second.url), options).unwrap();
    let increments = (0..8).map(|_| kv.incr("n", 1, PutOptions::default()));
    futures_util::future::try_join_all(increments).await.unwrap();
    assert_eq!(second.value("n"), Some(8.into()));
}
