//! What the guard adds to a request with a stored key: `scripts/bench access`.
#![expect(clippy::unwrap_used, reason = "a benchmark that cannot start has failed")]

use std::sync::Arc;

use access::{Access, KeySource};
use axum::body::Body;
use axum::response::IntoResponse as _;
use criterion::Criterion;
use futures_util::FutureExt as _;
use kv_client::testing::FakeKv;
use service::auth::{Next, Right};
use service::origin_check::DoorArgs;
use service::{Shutdown, Tasks};

fn main() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _inside = runtime.enter();
    let kv = runtime.block_on(FakeKv::start());
    let mut door = DoorArgs::default();
    door.security.secure = Some(true);
    door.security.secret.secret = Some(access::new_secret().into());
    let access = Access::new("gateway", &door, KeySource::Required(&kv.url)).unwrap();
    access.start(&Tasks::new(Shutdown::new()));
    // It is stored and checked like a key, and needs no server to make it.
    let token = runtime.block_on(access.login_token()).unwrap().unwrap();
    let (guard, header) = (access.guard().unwrap(), http_client::bearer(&token).unwrap());
    let request = || http::Request::post("/session").header("authorization", &header).body(Body::empty()).unwrap();
    let next = || -> Next { Box::new(|_| Box::pin(async { ().into_response() })) };

    runtime.block_on(Arc::clone(&guard).protect(Right::AnyKey, request(), next()));

    let mut criterion = Criterion::default().configure_from_args();
    criterion.bench_function("request without the guard", |b| b.iter(|| next()(request()).now_or_never()));
    criterion.bench_function("request with the guard", |b| {
        b.iter(|| {
            let answer = Arc::clone(&guard).protect(Right::AnyKey, request(), next());
            assert!(answer.now_or_never().unwrap().status().is_success());
        });
    });
}
