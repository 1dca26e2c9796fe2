use std::convert::Infallible;
use std::future::pending;

use axum::handler::Handler;
use futures_util::{FutureExt, stream};
use http::Method;

use super::*;
use crate::http::detached;

const MIB: usize = 1 << 20;
/// Requests without a body that fit [`admission`].
const PLACES: usize = 128;

fn admission() -> Arc<Admission> {
    let gauge = Gauge { limit_bytes: 16 * MIB, resident_bytes: || 0 };
    Admission::new(gauge, &Metrics::new("test"))
}

fn call<T>(admission: &Arc<Admission>, method: Method, body: impl Into<Body>, handler: impl Handler<T, ()>) -> Answer {
    let request = Request::builder().method(method).body(body.into()).unwrap();
    admission.admit(request, |request| Box::pin(handler.call(request, ())))
}

async fn post(admission: &Arc<Admission>, body: impl Into<Body>) -> Response {
    call(admission, Method::POST, body, async |_: Bytes| ()).await
}

/// Fills the pool with requests that wait in `handler`.
fn fill<T>(admission: &Arc<Admission>, handler: &impl Handler<T, ()>) -> Vec<Answer> {
    let waiting = |_| {
        let mut answer = call(admission, Method::POST, (), handler.clone());
        assert!(answer.as_mut().now_or_never().is_none());
        answer
    };
    (0..PLACES).map(waiting).collect()
}

#[tokio::test]
async fn requests_are_rejected_while_the_pool_is_full() {
    let admission = admission();
    let mut waiting = fill(&admission, &pending::<()>);
    let rejected = post(&admission, ()).await;
    assert_eq!(rejected.status(), 503);
    assert_eq!(rejected.headers()["retry-after"], "1");
    waiting.pop();
    assert_eq!(post(&admission, ()).await.status(), 200);
}

#[tokio::test]
async fn detached_work_counts_after_its_client_has_left() {
    let admission = admission();
    drop(fill(&admission, &|| detached(pending::<Result<(), ApiError>>())));
    assert_eq!(post(&admission, ()).await.status(), 503);
}

#[tokio::test]
async fn waits_with_their_own_limit_do_not_count() {
    let admission = admission();
    let _waiting = fill(&admission, &|| {
        release_admission();
        pending::<()>()
    });
    assert_eq!(post(&admission, ()).await.status(), 200);
}

#[tokio::test]
async fn large_bodies_block_only_large_bodies_whether_declared_or_not() {
    let admission = admission();
    let chunked = || Body::from_stream(stream::iter(vec![Ok::<_, Infallible>(vec![0_u8; MIB / 32]); 32]));
    let upload = call(&admission, Method::POST, vec![0; MIB], pending::<()>);
    assert_eq!(post(&admission, vec![0; MIB]).await.status(), 503);
    assert_eq!(post(&admission, chunked()).await.status(), 503);
    assert_eq!(post(&admission, "small").await.status(), 200);
    drop(upload);
    assert_eq!(post(&admission, chunked()).await.status(), 200);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_body_times_out() {
    let stalled = Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
    assert_eq!(post(&admission(), stalled).await.status(), 408);
}

#[tokio::test]
async fn unsent_responses_block_large_reads_but_hide_no_write() {
    let admission = admission();
    let large = |method| call(&admission, method, (), async || vec![0_u8; 2 * MIB]);
    let unsent = to_bytes(large(Method::GET).await.into_body(), usize::MAX).await;
    assert_eq!(large(Method::GET).await.status(), 503);
    assert_eq!(large(Method::POST).await.status(), 200);
    drop(unsent);
    assert_eq!(large(Method::GET).await.status(), 200);
}

#[tokio::test]
async fn parts_of_a_response_count_before_it_is_built_and_until_it_is_sent() {
    let admission = admission();
    let parts = |bytes: usize| {
        call(&admission, Method::POST, (), move || async move {
            let budget = ResponseBudget::of_request();
            let count = (0..100).take_while(|_| budget.reserve(bytes).is_ok()).count();
            assert_eq!(budget.check(), Err(ResponseFull));
            vec![0_u8; count * bytes]
        })
    };
    let unsent = [parts(MIB / 4).await, parts(MIB / 4).await, parts(MIB / 4).await];
    assert_eq!(unsent.map(|response| known_bytes(response.body()) * 4 / MIB), [5, 3, 0]);
    assert_eq!(known_bytes(parts(4 * MIB).await.body()), 4 * MIB);
}

#[test]
fn only_a_stop_with_a_short_body_bypasses_the_pools() {
    let chunked = || Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
    for (effect, body, expected) in [
        (Effect::Stop, Body::empty(), true),
        (Effect::Stop, Body::from(r#"{"reason":"wind"}"#), true),
        (Effect::Stop, Body::from(vec![b' '; MIB]), false),
        (Effect::Stop, chunked(), false),
        (Effect::Change, Body::empty(), false),
    ] {
        assert_eq!(is_urgent(effect, &Request::new(body)), expected, "{effect:?}");
    }
}
