//! What lb does so that a stop gets through, and so that no late request lifts it.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use axum::routing::any;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Gateway, Lb, raw_gateway, read_head, until};

/// Answers lb's question, and echoes the condition and the body of any other request.
async fn conditional_gateway() -> Gateway {
    let handler = any(|headers: HeaderMap, body: String| async move {
        match (headers.get("if-match"), headers.contains_key("x-ask-first")) {
            (None, true) => (StatusCode::PRECONDITION_REQUIRED, [("etag", "\"7\"")], "ask again").into_response(),
            (tag, _) => format!("{tag:?} {} {body}", headers.contains_key("x-waited-ms")).into_response(),
        }
    });
    Gateway::start(Router::new().fallback(handler)).await
}

#[tokio::test]
async fn a_request_that_lifts_a_stop_gets_its_condition_from_the_gateway() {
    let gateway = conditional_gateway().await;
    let lb = Lb::start(&[gateway.addr], &[]).await;
    let text = async |request: reqwest::RequestBuilder| request.send().await.unwrap().text().await.unwrap();
    let recall = || lb.client.post(format!("{}/drones/a/recall", lb.base));
    assert_eq!(text(recall().body("{}")).await, r#"Some("\"7\"") true {}"#);
    assert_eq!(text(recall().header("if-match", "\"1\"")).await, r#"Some("\"1\"") false "#);
    assert_eq!(text(lb.client.put(format!("{}/fleet/out-of-service", lb.base))).await, "None false ");
    assert!(lb.lines(3).await.iter().all(|line| !line.contains(" 428 ")), "{:?}", lb.log.lines());
}

#[tokio::test]
async fn a_silent_gateway_is_left_with_a_mere_question() {
    let heads = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&heads);
    let paused = raw_gateway(move |_, mut stream| {
        let seen = Arc::clone(&seen);
        async move {
            let head = read_head(&mut stream).await;
            seen.lock().unwrap().push(head);
            let _ = stream.read(&mut [0]).await;
        }
    })
    .await;
    let gateway = conditional_gateway().await;
    let lb = Lb::start(&[paused, gateway.addr], &[]).await;
    until("a request has gone to the silent gateway first", async || {
        let response = lb.client.delete(format!("{}/fleet/out-of-service", lb.base)).send().await.unwrap();
        assert_eq!(response.text().await.unwrap(), r#"Some("\"7\"") true "#);
        !heads.lock().unwrap().is_empty()
    })
    .await;
    let heads = heads.lock().unwrap();
    assert!(heads.iter().all(|head| head.contains("x-ask-first") && !head.contains("if-match")), "{heads:?}");
}

#[tokio::test]
async fn streams_leave_room_for_other_requests_and_nothing_keeps_a_stop_out() {
    let streaming = raw_gateway(|_, mut stream| async move {
        loop {
            let head = read_head(&mut stream).await;
            let response: &[u8] = match head.split(' ').nth(1) {
                Some("/events") => b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n: open\n\n",
                Some(_) => b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
                None => return,
            };
            stream.write_all(response).await.unwrap();
        }
    })
    .await;
    for (max_streams, streams, report_status) in [(&[][..], 3, 200), (&["--lb-max-streams", "9"][..], 4, 503)] {
        let lb = Lb::start(&[streaming], &[&["--lb-max-requests", "4"], max_streams].concat()).await;
        let mut open = Vec::new();
        for _ in 0..5 {
            open.extend(Some(lb.get("/events").await).filter(|response| response.status() == 200));
        }
        assert_eq!(open.len(), streams);
        assert_eq!(lb.post("/drones/a/report", None, "").await.status(), report_status);
        for path in ["/fleet/out-of-service", "/drones/a/out-of-service"] {
            assert_eq!(lb.client.put(format!("{}{path}", lb.base)).send().await.unwrap().status(), 200);
        }
    }
}
