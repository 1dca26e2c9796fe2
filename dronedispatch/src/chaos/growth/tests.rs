//! `join` and `leave` against a scripted kvfront.

use std::collections::VecDeque;
use std::sync::Mutex;

use axum::{Json, Router};
use http::{Method, StatusCode};
use http_client::{Client, Credentials, Options};
use serde_json::{Value, json};
use test_support::idle_clock;
use tokio::net::TcpListener;

use super::*;

/// The expected method, and the response.
type Exchange = (Method, u16, Value);

fn ring(method: Method, number: u64, role: Option<&str>) -> Exchange {
    let node = role.map(|role| json!({"name": FOURTH_KVSTORE, "url": "", "role": role, "up": true, "share": 0}));
    let status =
        json!({"number": number, "phase": "settled", "rf": 2, "nodes": node.as_slice(), "tidying": false, "zones": {}});
    (method, 200, status)
}

fn failure(method: Method, status: u16) -> Exchange {
    (method, status, json!({"detail": "scripted"}))
}

/// Returns the result, and the number of unused exchanges.
async fn run(goal: Goal, script: Vec<Exchange>) -> (Result<(), String>, usize) {
    let script = Arc::new(Mutex::new(VecDeque::from(script)));
    let remaining = Arc::clone(&script);
    let router = Router::new().fallback(move |method: Method| async move {
        let (expected, status, body) = script.lock().unwrap().pop_front().unwrap();
        if method == expected {
            (StatusCode::from_u16(status).unwrap(), Json(body))
        } else {
            (StatusCode::BAD_REQUEST, Json(json!({"detail": format!("got {method}; expected {expected}")})))
        }
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, router).into_future());
    let client = Client::new(&Credentials::default(), Options::new(RETRY_WITHIN, RETRY_WITHIN));
    let steps = Steps {
        ring: RingClient::new(client, &url),
        kv: Kv::new(&url, kv_client::Options::default()).unwrap(),
        practice_keys: 0,
        shown: watch::channel(None).0,
        asking: Semaphore::new(1),
    };
    let result = steps.reach(goal, url).await.map_err(|error| error.to_string());
    (result, remaining.lock().unwrap().len())
}

#[tokio::test]
async fn a_timeout_is_retried_and_a_conflict_is_not() {
    idle_clock::start();
    for (status, expected) in [(504, (Ok(()), 0)), (429, (Ok(()), 0)), (409, (Err("scripted".to_owned()), 2))] {
        let absent = || ring(Method::GET, 1, None);
        let joining = ring(Method::PUT, 2, Some("joining"));
        let script = vec![absent(), absent(), failure(Method::PUT, status), absent(), joining];
        assert_eq!(run(Goal::Join, script).await, expected);
    }
}

#[tokio::test]
async fn a_failed_request_that_took_effect_is_not_repeated() {
    idle_clock::start();
    let joining = || ring(Method::GET, 2, Some("joining"));
    let script = vec![joining(), joining(), failure(Method::DELETE, 504), ring(Method::GET, 3, None)];
    assert_eq!(run(Goal::Leave, script).await, (Ok(()), 0));
}

#[tokio::test]
async fn an_outdated_ring_does_not_prove_that_the_node_has_left() {
    idle_clock::start();
    let member = || ring(Method::GET, 4, Some("member"));
    let mut script = vec![member(), member(), failure(Method::PUT, 503), ring(Method::GET, 1, None)];
    script.extend([member(), ring(Method::PUT, 5, Some("leaving")), ring(Method::GET, 7, None)]);
    assert_eq!(run(Goal::Leave, script).await, (Ok(()), 0));
}

#[tokio::test]
async fn retries_end_with_the_last_error() {
    idle_clock::start();
    let member = || ring(Method::GET, 4, Some("member"));
    let mut script = vec![member()];
    script.extend((0..100).flat_map(|_| [member(), failure(Method::PUT, 503)]));
    let started = Instant::now();
    assert_eq!(run(Goal::Leave, script).await.0, Err("scripted".to_owned()));
    assert!((RETRY_WITHIN..2 * RETRY_WITHIN).contains(&started.elapsed()));
}
