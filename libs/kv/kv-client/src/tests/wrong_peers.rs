//! The server at a URL turns from a kvfront into a kvstore.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use axum::http::Uri;
use tokio::net::TcpListener;

use crate::{Kv, KvError, Options, PutOptions};

#[tokio::test]
async fn each_new_connection_is_probed_before_its_first_request() {
    for after_probe in ["keep-alive", "close"] {
        let state = Arc::new((AtomicBool::new(false), AtomicUsize::new(0)));
        let ((is_kvstore, requests), server) = (&*state, Arc::clone(&state));
        let respond = async move |uri: Uri| {
            let (connection, service) = match uri.path() {
                "/v1/health" if server.0.load(SeqCst) => (after_probe, "kvstore"),
                "/v1/health" => (after_probe, "kvfront"),
                _ => {
                    server.1.fetch_add(1, SeqCst);
                    ("close", "kvfront")
                }
            };
            ([("connection", connection), ("dronedispatch-service", service)], "{}")
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let options = Options {
            request_timeout: Duration::from_secs(60),
            connect_timeout: Duration::from_secs(60),
            ..Options::default()
        };
        let kv = Kv::new(&format!("http://{}/v1", listener.local_addr().unwrap()), options).unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());

        kv.cluster().await.unwrap();
        is_kvstore.store(true, SeqCst);
        for error in [
            kv.put("k", &1).await.unwrap_err(),
            kv.get::<u8>("k").await.unwrap_err(),
            kv.incr("k", 1, PutOptions::default()).await.unwrap_err(),
        ] {
            assert!(matches!(&error, KvError::Unreachable { detail } if detail.contains("is a kvstore")), "{error}");
        }
        is_kvstore.store(false, SeqCst);
        kv.cluster().await.unwrap();
        assert_eq!(requests.load(SeqCst), 2);
    }
}
