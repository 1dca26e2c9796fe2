//! A lock's token is a secret that releases the lock. It may go to the server only.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::{StatusCode, Uri};
use serde_json::json;
use test_support::until;
use trace::testing::{Kept, Log, listen};
use trace::{Context, Scope, Tracer};

use super::retrying_client;

const TOKEN: &str = "s3cret";
const PARENT: &[u8] = b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/// A server that grants every lock, and responds to everything else with an error page that quotes the URL.
async fn url_quoting_server() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(|uri: Uri| async move {
        if uri.path().starts_with("/lock/acquire/") {
            (StatusCode::OK, json!({"ok": true, "token": TOKEN, "fence": 1}).to_string())
        } else {
            (StatusCode::BAD_GATEWAY, format!("no answer from the server to {uri}"))
        }
    });
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

#[tokio::test]
async fn a_locks_token_is_in_no_error_log_or_span() {
    let log = Log::default();
    let writer = log.clone();
    let subscriber =
        tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE).with_writer(move || writer.clone()).finish();
    let _logged = listen(subscriber);
    let spans = Kept::default();
    let tracer = Tracer::new(Box::new(spans.clone()), 1.0, Arc::new(|| 7));
    let scope = Scope::new(Context::read(Some(PARENT), None, None), &tracer);

    let kv = retrying_client(&url_quoting_server().await);
    let ttl = Duration::from_secs(30);
    let lock = async || kv.lock("l", "me", ttl).await.unwrap().guard().unwrap();
    let mut shown = trace::within(scope, async {
        let mut guard = lock().await;
        let renewed = guard.renew(ttl).await.unwrap_err();
        let shown = format!("{guard:?} {renewed} {renewed:?}");
        drop(guard);
        let released = lock().await.release().await.unwrap_err();
        format!("{shown} {released} {released:?}")
    })
    .await;
    until("the dropped lock's release fails", async || log.text().contains("was not released")).await;
    shown.push_str(&log.text());
    shown.push_str(&format!("{:?}", spans.lock()));
    for call in ["POST /lock/renew/l", "POST /lock/release/l", "sending again"] {
        assert!(shown.contains(call), "{shown}");
    }
    assert!(!shown.contains(TOKEN), "{shown}");
}
