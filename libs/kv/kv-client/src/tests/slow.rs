//! A kvfront whose disks or links are slow.

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::StatusCode;
use axum::routing::{any, get};
use futures_util::stream::{self, StreamExt as _};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use crate::{Kv, Options, op};

const TIMEOUT: Duration = Duration::from_millis(300);
const EVER: Duration = Duration::from_secs(3_600);

async fn client_of(router: Router) -> Kv {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, router).into_future());
    let options = Options { request_timeout: TIMEOUT, ..Options::default() };
    Kv::new(&url, options).unwrap()
}

/// The whole timeouts since `start`.
fn timeouts_since(start: Instant) -> u128 {
    start.elapsed().as_millis() / TIMEOUT.as_millis()
}

#[tokio::test]
async fn batches_and_pages_are_awaited_while_their_kvfront_is_ready() {
    test_support::idle_clock::start();
    for (takes, ready, ready_takes, is_served, timeouts) in [
        (3 * TIMEOUT, StatusCode::OK, Duration::ZERO, true, 3),
        (EVER, StatusCode::OK, Duration::ZERO, false, 5),
        (EVER, StatusCode::SERVICE_UNAVAILABLE, Duration::ZERO, false, 1),
        (EVER, StatusCode::OK, EVER, false, 1),
    ] {
        let after = |delay, status, body: &'static str| {
            any(async move || {
                sleep(delay).await;
                (status, body)
            })
        };
        let router = Router::new()
            .route("/ready", after(ready_takes, ready, ""))
            .route("/kv", after(takes, StatusCode::OK, r#"{"items":[],"next":null}"#))
            .route("/kv/{key}", after(takes, StatusCode::OK, r#"{"results":[{"status":200,"ok":true}]}"#));
        let (kv, start) = (client_of(router).await, Instant::now());
        let (batch, page, single) =
            tokio::join!(kv.batch(vec![op::delete("k")], true), kv.scan::<u8>("", None, 1, false), kv.delete("k"),);
        assert_eq!((batch.is_ok(), page.is_ok(), timeouts_since(start)), (is_served, is_served, timeouts));
        assert!(batch.err().is_none_or(|error| error.is_outcome_unknown()));
        assert!(single.unwrap_err().is_outcome_unknown(), "it has only one step");
    }
}

#[tokio::test]
async fn a_response_is_read_while_it_keeps_arriving() {
    test_support::idle_clock::start();
    for (chunks, gap, expected) in [(4, TIMEOUT / 2, (true, 2)), (99, TIMEOUT / 2, (false, 5)), (1, EVER, (false, 1))] {
        let chunk = move |_| async move {
            sleep(gap).await;
            Ok::<_, Infallible>("1")
        };
        let trickle = async move || Body::from_stream(stream::iter(0..chunks).then(chunk));
        let (kv, start) = (client_of(Router::new().route("/cluster", get(trickle))).await, Instant::now());
        assert_eq!((kv.cluster().await.is_ok(), timeouts_since(start)), expected);
    }
}
