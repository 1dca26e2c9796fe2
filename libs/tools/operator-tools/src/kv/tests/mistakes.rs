//! Wrong URLs, kvfronts that hang, and mistyped commands.

use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use axum::{Json, Router};
use clap::Parser as _;
use kv_client::testing::FakeKv;
use serde_json::json;
use tokio::net::TcpListener;

use super::{Cli, kv, serve};

#[tokio::test]
async fn a_paused_kvfront_is_passed_over() {
    let (paused, fake) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), FakeKv::start().await);
    let urls = format!("http://{},{}", paused.local_addr().unwrap(), fake.url);
    assert_eq!(kv(&urls, &["incr", "n"]).await, 0);
    assert_eq!(kv(&urls, &["get", "n"]).await, 0);
}

#[tokio::test]
async fn a_kvstore_is_rejected_before_anything_is_written() {
    let ok = || async { Json(json!({"status": "ok"})) };
    let grant = || async { Json(json!({"ok": true, "token": "t", "fence": 1})) };
    let named = async |headers: HeaderMap| {
        (headers.contains_key("dronedispatch-for").then_some([("dronedispatch-service", "kvstore")]), "{}")
    };
    let locks = Router::new().route("/lock/{*rest}", axum::routing::post(grant));
    let kvstore = serve(locks.clone().route("/health", get(named))).await;
    let lock = ["lock", "job", "--", "true"];
    assert_eq!(kv(&kvstore, &lock).await, 2);
    // A proxy that has a `/health` of its own is no kvstore.
    assert_eq!(kv(&serve(locks.route("/health", get(ok))).await, &lock).await, 0);
}

#[tokio::test]
async fn a_wrong_path_is_not_an_absent_key() {
    let fake = FakeKv::start().await;
    fake.set("a", &1);
    for path in ["/v1", "/kv"] {
        let url = format!("{}{path}", fake.url);
        assert_eq!(kv(&url, &["get", "a"]).await, 2, "{path}");
        assert_eq!(kv(&url, &["del", "a"]).await, 2, "{path}");
    }
}

#[tokio::test]
async fn a_proxy_may_add_a_path_and_hide_health() {
    let item = || async { Json(json!({"key": "a", "value": 1, "version": "1"})) };
    let absent = || async { (StatusCode::NOT_FOUND, Json(json!({"detail": kv_api::KEY_NOT_FOUND}))) };
    let proxy = serve(Router::new().route("/v1/kv/a", get(item)).route("/v1/kv/b", get(absent))).await;
    let url = format!("{proxy}/v1");
    assert_eq!((kv(&url, &["get", "a"]).await, kv(&url, &["get", "b"]).await), (0, 1));
}

#[tokio::test]
async fn a_forbidden_watch_is_wrong_usage() {
    let forbidden = || async { (StatusCode::FORBIDDEN, Json(json!({"detail": "not your prefix"}))) };
    let url = serve(Router::new().route("/watch", get(forbidden))).await;
    assert_eq!(kv(&url, &["watch", "config:"]).await, 2);
}

#[test]
fn mistyped_commands_lead_to_the_right_ones() {
    for start in [&["kv", "lock", "x"][..], &["kv", "elect", "x"], &["kv", "register", "x", "1"]] {
        let error = Cli::try_parse_from([start, &["echo", "hi"]].concat()).err().unwrap();
        assert!(error.to_string().contains("put -- before the command"), "{error}");
    }
    for name in ["ls", "list"] {
        let command = Cli::try_parse_from(["kv", name, "a"]).unwrap().args.command;
        assert!(matches!(command, crate::kv::Command::Scan { .. }));
    }
}
