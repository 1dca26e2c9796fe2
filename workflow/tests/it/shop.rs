//! A service that remembers idempotency keys, as real ones do, and fails on demand.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// A request that the shop has received.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) target: String,
    pub(crate) key: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Value,
    /// The body as it was sent.
    pub(crate) text: String,
    /// The URL at which the shop may report the result later.
    pub(crate) callback: Option<String>,
}

/// The shop's reply to the next request to a path.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    /// Responds with this status, without any effect.
    Status(u16),
    /// Takes effect, and responds with this result.
    Done(Value),
    /// Responds with 200 and this content type and body.
    Bytes(&'static str, Vec<u8>),
    /// Takes effect and responds with this result after a delay.
    Delayed(Duration, Value),
    /// Takes effect and responds with this result after [`Shop::release`].
    Held(Value),
}

#[derive(Debug, Default)]
struct ShopState {
    requests: Vec<Request>,
    replies: HashMap<String, VecDeque<Reply>>,
    /// The results by idempotency key. `None` while the request is in progress.
    done: BTreeMap<String, Option<Value>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Shop {
    state: Arc<Mutex<ShopState>>,
    address: SocketAddr,
    is_open: watch::Sender<bool>,
    is_released: watch::Sender<bool>,
}

impl Shop {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let shop = Self {
            state: Arc::default(),
            address: listener.local_addr().unwrap(),
            is_open: watch::Sender::new(true),
            is_released: watch::Sender::new(false),
        };
        let router = Router::new().fallback(serve).with_state(shop.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        shop
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/api", self.address)
    }

    /// Queues the next replies for a path. Without any, every request takes effect and gets `{}`.
    pub(crate) fn reply(&self, path: &str, replies: impl IntoIterator<Item = Reply>) {
        let mut state = self.state.lock().unwrap();
        state.replies.entry(format!("/api/{path}")).or_default().extend(replies);
    }

    /// Opens or closes the shop. While it is closed, every request gets 503.
    pub(crate) fn open(&self, is_open: bool) {
        self.is_open.send_replace(is_open);
    }

    /// Lets every [`Reply::Held`] finish.
    pub(crate) fn release(&self) {
        self.is_released.send_replace(true);
    }

    pub(crate) fn requests(&self, path: &str) -> Vec<Request> {
        let target = format!("/api/{path}");
        let state = self.state.lock().unwrap();
        let matching = state.requests.iter().filter(|request| request.target.split('?').next() == Some(&target));
        matching.cloned().collect()
    }

    /// The keys under which something was done.
    pub(crate) fn done(&self) -> Vec<String> {
        let state = self.state.lock().unwrap();
        state.done.iter().filter(|(_, reply)| reply.is_some()).map(|(key, _)| key.clone()).collect()
    }
}

async fn serve(State(shop): State<Shop>, method: Method, uri: Uri, headers: HeaderMap, text: String) -> Response {
    let key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let path = uri.path().to_owned();
    let (reply, known) = {
        let mut state = shop.state.lock().unwrap();
        state.requests.push(Request {
            method: method.to_string(),
            target: uri.to_string(),
            key: key.clone(),
            headers: headers.clone(),
            body: serde_json::from_str(&text).unwrap_or_default(),
            text,
            callback: headers.get("workflow-callback").map(|url| url.to_str().unwrap().to_owned()),
        });
        if !*shop.is_open.borrow() {
            return (StatusCode::SERVICE_UNAVAILABLE, "no backend is registered").into_response();
        }
        let known = state.done.get(&key).cloned();
        let mut next = || state.replies.get_mut(&path).and_then(VecDeque::pop_front);
        let reply = if known.is_some() { None } else { next() };
        (reply.unwrap_or_else(|| Reply::Done(json!({}))), known)
    };
    match known {
        Some(Some(reply)) => return axum::Json(reply).into_response(),
        Some(None) => return StatusCode::CONFLICT.into_response(),
        None => {}
    }
    let write = |reply: Option<Value>| drop(shop.state.lock().unwrap().done.insert(key.clone(), reply));
    match reply {
        Reply::Status(status) => StatusCode::from_u16(status).unwrap().into_response(),
        Reply::Bytes(kind, body) => ([("content-type", kind)], body).into_response(),
        Reply::Done(result) => {
            write(Some(result.clone()));
            axum::Json(result).into_response()
        }
        Reply::Delayed(_, ref result) | Reply::Held(ref result) => {
            let result = result.clone();
            let mut is_released = shop.is_released.subscribe();
            write(None);
            // The work continues even if the client disconnects.
            let (state, kept) = (Arc::clone(&shop.state), result.clone());
            let in_progress = tokio::spawn(async move {
                if let Reply::Delayed(after, _) = reply {
                    tokio::time::sleep(after).await;
                } else {
                    is_released.wait_for(|is_released| *is_released).await.unwrap();
                }
                state.lock().unwrap().done.insert(key, Some(kept));
            });
            in_progress.await.unwrap();
            axum::Json(result).into_response()
        }
    }
}
