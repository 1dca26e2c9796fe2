//! An in-memory server of the KV API for tests, over real HTTP on a free port of the loopback interface.
//!
//! It behaves like the real server as far as one client can tell: versions, CAS by version and by value, deletes, scans, batches (also
//! ordered), time to live, counters, requests on a prefix, locks, request ids, and watches (which do not report expiry by time).
//! Tests can also make it fail, slow it down, or let another client change something just before a call is executed.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use http_client::addressee::{ANY, FOR_HEADER, SERVICE_HEADER};
use kv_api::{BatchBody, MAX_VALUE_BYTES, REQUEST_ID_HEADER};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::net::TcpListener;

pub use state::{Call, Fault};
pub use store::Store;

use crate::{Kv, Options};
use request::{query, route};
use state::{Hook, Inner};
use store::{Reply, invalid, ok};

mod feed;
mod request;
mod state;
mod store;
mod waiting;

/// The fake server. It stops when dropped.
pub struct FakeKv {
    /// `http://127.0.0.1:PORT`
    pub url: String,
    inner: Arc<Mutex<Inner>>,
    server: tokio::task::JoinHandle<()>,
}

impl std::fmt::Debug for FakeKv {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FakeKv").field("url", &self.url).finish_non_exhaustive()
    }
}

impl FakeKv {
    /// Starts an empty server.
    ///
    /// # Panics
    /// If no port of the loopback interface can be opened.
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free loopback port");
        let addr = listener.local_addr().expect("a bound socket has an address");
        let inner = Arc::new(Mutex::new(Inner::default()));
        // Slightly above the limit for values, to leave room for the JSON around them. Batches in tests are far smaller.
        let limit = axum::extract::DefaultBodyLimit::max(8 * MAX_VALUE_BYTES);
        let app = Router::new().fallback(handle).layer(limit).with_state(Arc::clone(&inner));
        let server = tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, app).await {
                tracing::error!(%error, "the fake KV stopped");
            }
        });
        Self { url: format!("http://{addr}"), inner, server }
    }

    /// A client of this server with default options.
    ///
    /// # Panics
    /// Never: the URL is valid.
    #[must_use]
    pub fn client(&self) -> Kv {
        Kv::new(&self.url, Options::default()).expect("the URL is sound")
    }

    /// Reads or changes the data directly, like another client. Keep it short, because calls wait meanwhile.
    pub fn with<R>(&self, action: impl FnOnce(&mut Store) -> R) -> R {
        action(&mut self.inner.lock().store)
    }

    /// Writes `key` directly.
    pub fn set<T: Serialize + ?Sized>(&self, key: &str, value: &T) {
        self.with(|store| store.set(key, value));
    }

    /// The value of `key`; `None` if it is absent.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<Value> {
        self.with(|store| store.value(key))
    }

    /// The value of `key` as a `T`; `None` if it is absent.
    ///
    /// # Panics
    /// If it is not a `T`. The test has failed then.
    #[must_use]
    pub fn record<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        self.value(key).map(|value| serde_json::from_value(value).expect("the record has the expected shape"))
    }

    /// The next `times` calls of this kind fail in this way.
    pub fn fail_next(&self, call: Call, times: usize, fault: Fault) {
        self.inner.lock().faults.extend(std::iter::repeat_n((call, fault), times));
    }

    /// Every call fails in this way, until this is called with `None`.
    pub fn outage(&self, fault: Option<Fault>) {
        self.inner.lock().outage = fault;
    }

    /// Delays every call by this time; zero by default.
    pub fn delay(&self, delay: Duration) {
        self.inner.lock().delay = delay;
    }

    /// Makes scans return at most this many items per page, like a kvfront on a slow link.
    pub fn shorten_pages(&self, items: usize) {
        self.inner.lock().store.page_max = Some(items.max(1));
    }

    /// Makes `GET /cluster` report that this many of the three nodes are down. Nothing else changes.
    pub fn silence_nodes(&self, nodes: usize) {
        self.inner.lock().silent_nodes = nodes;
    }

    /// Makes the server ignore `wait_sec`, so that every wait ends early.
    pub fn ignore_wait(&self) {
        self.inner.lock().ignores_wait = true;
    }

    /// Number of acquires that have begun to wait so far. [`Self::count`] includes them only once they have ended.
    #[must_use]
    pub fn waits(&self) -> usize {
        self.inner.lock().waits
    }

    /// Runs `action` just before the next call of this kind is executed, like another client that wins a race.
    pub fn before_next(&self, call: Call, action: impl FnOnce(&mut Store) + Send + 'static) {
        self.inner.lock().hooks.push((call, Box::new(action)));
    }

    /// Number of connections that clients have probed.
    #[must_use]
    pub fn probes(&self) -> usize {
        self.inner.lock().probes
    }

    /// Number of calls of this kind so far, including failed ones.
    #[must_use]
    pub fn count(&self, call: Call) -> usize {
        self.inner.lock().seen.iter().filter(|seen| **seen == call).count()
    }
}

impl Drop for FakeKv {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn handle(
    State(inner): State<Arc<Mutex<Inner>>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let name = headers.get(REQUEST_ID_HEADER).and_then(|name| name.to_str().ok());
    let (call, key) = match route(&method, uri.path()) {
        Ok(route) => route,
        Err(reply) => return respond(reply),
    };
    // Delays, faults and counts are for a test's own calls, and not for the probe of a new connection.
    if call == Call::Health && headers.get(FOR_HEADER).is_some_and(|services| services == ANY) {
        inner.lock().probes += 1;
        return [(SERVICE_HEADER, "kvfront")].into_response();
    }
    let delay = inner.lock().delay;
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    let waited = match call {
        Call::Acquire => waiting::for_lock(&inner, &key, &uri).await,
        _ => None,
    };
    let (fault, mut reply) = {
        let mut inner = inner.lock();
        let inner = &mut *inner;
        inner.seen.push(call);
        let planned = inner.faults.iter().position(|(on, _)| *on == call);
        let planned = planned.and_then(|at| inner.faults.remove(at)).map(|(_, fault)| fault);
        let fault = planned.or(inner.outage);
        let reply = match fault {
            Some(Fault::UnknownAfter(_)) if !matches!(call, Call::Batch | Call::DeletePrefix) => {
                (503, json!({"detail": "made to fail by the test"}))
            }
            Some(Fault::Unavailable | Fault::UnknownNotDone) => (503, json!({"detail": "made to fail by the test"})),
            _ => {
                let (now, later) = std::mem::take(&mut inner.hooks).into_iter().partition(|(on, _)| *on == call);
                inner.hooks = later;
                let now: Vec<(Call, Hook)> = now;
                for (_, hook) in now {
                    hook(&mut inner.store);
                }
                let ops_max = match fault {
                    Some(Fault::UnknownAfter(ops)) => ops,
                    _ => usize::MAX,
                };
                let run =
                    |store: &mut Store| run(store, call, &key, &uri, &body, ops_max).unwrap_or_else(|reply| reply);
                match call {
                    Call::Cluster => (200, cluster(inner.silent_nodes)),
                    _ => inner.store.once(name, run),
                }
            }
        };
        (fault, reply)
    };
    if matches!(call, Call::Watch | Call::WatchLocks) && fault.is_none() {
        return feed::serve(&inner, call, &uri).unwrap_or_else(respond);
    }
    if let Some(waited) = waited.filter(|_| reply.1["ok"] == true) {
        reply.1["waited_sec"] = waited.as_secs_f64().into();
    }
    match fault {
        Some(Fault::UnknownAfter(_)) if call == Call::DeletePrefix => {
            let deleted = &reply.1["deleted"];
            respond((
                503,
                json!({"detail": "made to fail by the test", "outcome": "unknown", "deleted": deleted, "next": null}),
            ))
        }
        Some(Fault::UnknownDone | Fault::UnknownNotDone | Fault::UnknownAfter(_)) => {
            respond((503, json!({"detail": "made to fail by the test", "outcome": "unknown"})))
        }
        Some(Fault::LostAnswer) => {
            // An error in the middle of the body makes the server break the connection.
            let broken = std::io::Error::other("made to break by the test");
            let parts = [Ok(Bytes::from_static(b"{")), Err(broken)];
            Body::from_stream(futures_util::stream::iter(parts)).into_response()
        }
        _ => respond(reply),
    }
}

/// Executes a call. At most `ops_max` operations of a batch, or deletes of a prefix, are executed.
fn run(store: &mut Store, call: Call, key: &str, uri: &Uri, body: &[u8], ops_max: usize) -> Result<Reply, Reply> {
    fn json<B: DeserializeOwned>(body: &[u8]) -> Result<B, Reply> {
        serde_json::from_slice(body).map_err(|error| invalid(&error))
    }
    Ok(match call {
        Call::Health => (200, json!({"status": "ok", "backends": 3, "rf": 2})),
        Call::Get => store.get(key),
        Call::Put => store.put(key, json(body)?),
        Call::Delete => store.delete(key, None),
        Call::Cas => store.cas(json(body)?),
        Call::Batch => {
            let mut batch: BatchBody = json(body)?;
            batch.ops.truncate(ops_max);
            store.batch(batch)
        }
        Call::Scan => store.scan(&query(uri)?),
        Call::Acquire => store.acquire(key, &query(uri)?),
        Call::Renew => store.renew(key, &query(uri)?),
        Call::Release => store.release(key, &query(uri)?),
        Call::Incr => store.incr(&json(body)?)?,
        Call::Count => store.count(&query(uri)?),
        Call::DeletePrefix => store.delete_prefix(&query(uri)?, ops_max),
        Call::LockStatus => ok(&store.lock_status(key)),
        Call::Locks => store.list_locks(&query(uri)?),
        // These calls do not reach the store.
        Call::Cluster | Call::Watch | Call::WatchLocks => (200, Value::Null),
    })
}

fn cluster(silent: usize) -> Value {
    let node =
        |number: usize| json!({"up": number >= silent, "last_answer_ms_ago": if number < silent { 60_000 } else { 5 }});
    json!({
        "status": "serving", "backends": 3, "up": 3 - silent, "quorum": 2, "ring": {"list": 3}, "nodes": [node(0), node(1), node(2)],
    })
}

fn respond((status, body): Reply) -> Response {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, axum::Json(body)).into_response()
}
