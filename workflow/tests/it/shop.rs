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

/// A request that it got.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) target: String,
    pub(crate) key: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Value,
    /// The body as it was sent.
    pub(crate) text: String,
    /// Where it may tell the result later.
    pub(crate) callback: Option<String>,
}

/// What it does with the next request to a path.
#[derive(Debug, Clone)]
pub(crate) enum Answer {
    /// Does nothing, and says so.
    Status(u16),
    /// Does it, and answers this.
    Done(Value),
    /// Answers 200 with this content type and body.
    Bytes(&'static str, Vec<u8>),
    /// Does it, and answers this after a while.
    Slowly(Duration, Value),
    /// Does it, and answers this after [`Shop::release`].
    Held(Value),
}

#[derive(Debug, Default)]
struct Books {
    requests: Vec<Request>,
    answers: HashMap<String, VecDeque<Answer>>,
    /// What was done, by idempotency key. None: it is being done.
    done: BTreeMap<String, Option<Value>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Shop {
    books: Arc<Mutex<Books>>,
    address: SocketAddr,
    is_open: watch::Sender<bool>,
    is_released: watch::Sender<bool>,
}

impl Shop {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let shop = Self {
            books: Arc::default(),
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

    /// Chooses the next answers to a path. Without any, everything is done and answered with `{}`.
    pub(crate) fn answer(&self, path: &str, answers: impl IntoIterator<Item = Answer>) {
        let mut books = self.books.lock().unwrap();
        books.answers.entry(format!("/api/{path}")).or_default().extend(answers);
    }

    /// Answers everybody with 503, or stops doing that.
    pub(crate) fn open(&self, is_open: bool) {
        self.is_open.send_replace(is_open);
    }

    /// Lets every [`Answer::Held`] finish.
    pub(crate) fn release(&self) {
        self.is_released.send_replace(true);
    }

    pub(crate) fn requests(&self, path: &str) -> Vec<Request> {
        let target = format!("/api/{path}");
        let books = self.books.lock().unwrap();
        let asked = books
            .requests
            .iter()
            .filter(|request| request.target.split('?').next() == Some(&target));
        asked.cloned().collect()
    }

    /// The keys under which something was done.
    pub(crate) fn done(&self) -> Vec<String> {
        let books = self.books.lock().unwrap();
        books
            .done
            .iter()
            .filter(|(_, answer)| answer.is_some())
            .map(|(key, _)| key.clone())
            .collect()
    }
}

async fn serve(State(shop): State<Shop>, method: Method, uri: Uri, headers: HeaderMap, text: String) -> Response {
    let key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let path = uri.path().to_owned();
    let (answer, known) = {
        let mut books = shop.books.lock().unwrap();
        books.requests.push(Request {
            method: method.to_string(),
            target: uri.to_string(),
            key: key.clone(),
            headers: headers.clone(),
            body: serde_json::from_str(&text).unwrap_or_default(),
            text,
            callback: headers
                .get("workflow-callback")
                .map(|url| url.to_str().unwrap().to_owned()),
        });
        if !*shop.is_open.borrow() {
            return (StatusCode::SERVICE_UNAVAILABLE, "no backend is registered").into_response();
        }
        let known = books.done.get(&key).cloned();
        let mut next = || books.answers.get_mut(&path).and_then(VecDeque::pop_front);
        let answer = if known.is_some() { None } else { next() };
        (answer.unwrap_or_else(|| Answer::Done(json!({}))), known)
    };
    match known {
        Some(Some(answer)) => return axum::Json(answer).into_response(),
        Some(None) => return StatusCode::CONFLICT.into_response(),
        None => {}
    }
    let write = |answer: Option<Value>| drop(shop.books.lock().unwrap().done.insert(key.clone(), answer));
    match answer {
        Answer::Status(status) => StatusCode::from_u16(status).unwrap().into_response(),
        Answer::Bytes(kind, body) => ([("content-type", kind)], body).into_response(),
        Answer::Done(result) => {
            write(Some(result.clone()));
            axum::Json(result).into_response()
        }
        Answer::Slowly(_, ref result) | Answer::Held(ref result) => {
            let result = result.clone();
            let mut is_released = shop.is_released.subscribe();
            write(None);
            // It goes on although the client may hang up.
            let (books, kept) = (Arc::clone(&shop.books), result.clone());
            let doing = tokio::spawn(async move {
                if let Answer::Slowly(after, _) = answer {
                    tokio::time::sleep(after).await;
                } else {
                    is_released.wait_for(|is_released| *is_released).await.unwrap();
                }
                books.lock().unwrap().done.insert(key, Some(kept));
            });
            doing.await.unwrap();
            axum::Json(result).into_response()
        }
    }
}
