//! The dashboard's view of the cluster: kvfront's view of the KV, lb's gateways, RabbitMQ's queues, the
//! dispatchers, and the replicas of a key. The gateway fetches it, so that the page needs only its own origin.
//!
//! Promises: each source is polled at most once per [`STATUS_INTERVAL`], however many viewers there are, with
//! a time limit and a bounded response. When a source does not respond, its error takes its place and the others
//! are not affected.

mod chaos;
mod dispatchers;
mod experiment_keys;
mod fetch;
mod lb;
mod probes;
mod rabbit;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bus::Bus;
use domain::keys;
use http::header::CONTENT_TYPE;
use http::{StatusCode, Uri};
use http_client::Credentials;
use kv_api::RawValue;
use kv_client::Kv;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};
use service::auth::Right;
use service::http::route::get;
use service::http::{ApiError, Routes};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use self::fetch::{FetchError, Fetched, Fetcher};
use crate::clock::Clock;
use crate::config::Config;
use crate::kv::coalesce::Coalesced;

pub use chaos::{ChaosService, ChaosServices, ChaosTask, TaskState};
pub(crate) use experiment_keys::CHAOS_BODY_MAX_BYTES;

/// Least time between two reads of the cluster's state. Requests in between get the last result.
const STATUS_INTERVAL: Duration = Duration::from_millis(400);
/// For all kvfronts together. The dashboard waits 4 s, and needs lb's status most when they all hang.
const KV_STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// Most concurrent key lookups; further requests get 503.
const KEY_LOOKUPS_MAX: usize = 8;

/// The path of a key lookup. Everything after it belongs to the key.
pub(crate) const KEYS_PATH: &str = "/cluster/keys/";

/// The tag of these routes in the OpenAPI document.
pub(crate) const TAG: (&str, &str) = ("cluster", "The services behind the API, and failure injection");

/// A response of kvfront that is passed on. `docs/kv-openapi.json` describes it.
type KvResponse = Map<String, Value>;

/// A key of the KV.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "describes the API")]
struct Key(#[schemars(length(max = kv_api::MAX_KEY_BYTES))] String);

/// The sources, and their last responses.
#[derive(Debug)]
pub(crate) struct ClusterView {
    fetcher: Fetcher,
    kvfronts: Fetcher,
    /// The client for RabbitMQ and the failure injection at `CHAOS_URL`, which have passwords of their own.
    external: Fetcher,
    kv_urls: Vec<String>,
    /// Index of the kvfront to try first.
    kv_preferred: AtomicUsize,
    lb_url: Option<String>,
    rabbit_url: Option<String>,
    chaos_url: Option<String>,
    status: Coalesced<Bytes>,
    ring: Coalesced<Bytes>,
    key_lookups: Semaphore,
}

/// A source's answer, or the reason why there is none. Both are empty when the source is not configured.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
struct Source<T> {
    says: Option<T>,
    /// Why `says` is null. Also null if the source is not configured.
    error: Option<String>,
}

impl<T> Source<T> {
    fn of(result: Option<Result<T, FetchError>>) -> Self {
        let (says, error) = match result {
            None => (None, None),
            Some(Ok(says)) => (Some(says), None),
            Some(Err(error)) => (None, Some(error.to_string())),
        };
        Self { says, error }
    }
}

/// The status that each service reports, or the reason why there is none.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Cluster")]
struct Status {
    /// The gateway's time, Unix seconds.
    now: f64,
    /// kvfront's response to `GET /cluster`.
    #[schemars(with = "Source<KvResponse>")]
    kv: Source<Box<RawValue>>,
    /// The load balancer's counters.
    lb: Source<lb::LbMetrics>,
    /// RabbitMQ's queues.
    rabbit: Source<Vec<rabbit::Queue>>,
    /// Whether `/chaos` is available.
    chaos: bool,
}

impl ClusterView {
    /// Reads the addresses from the settings and sends nothing yet.
    pub(crate) fn new(config: &Config, credentials: &Credentials) -> Self {
        let trimmed = |url: &str| url.trim().trim_end_matches('/').to_owned();
        let optional = |url: &Option<String>| url.as_deref().map(trimmed).filter(|url| !url.is_empty());
        let kv_urls = config.kv_url.split(',').map(trimmed).filter(|url| !url.is_empty());
        Self {
            fetcher: Fetcher::new(credentials, false),
            kvfronts: Fetcher::for_kvfronts(&config.kv_url, credentials),
            external: Fetcher::new(credentials, true),
            kv_urls: kv_urls.collect(),
            kv_preferred: AtomicUsize::new(0),
            lb_url: optional(&config.lb_status_url),
            rabbit_url: optional(&config.rabbit_management_url).map(|url| config.broker.complete(&url)),
            chaos_url: optional(&config.chaos_url),
            status: Coalesced::new(STATUS_INTERVAL),
            ring: Coalesced::new(STATUS_INTERVAL),
            key_lookups: Semaphore::new(KEY_LOOKUPS_MAX),
        }
    }

    /// Tries the kvfronts in turn until one responds.
    async fn query_kvfront(&self, path: &str) -> Result<Fetched, FetchError> {
        let count = self.kv_urls.len();
        let first = self.kv_preferred.load(Ordering::Relaxed);
        let mut last_error = FetchError::NoKvfront;
        for index in (0..count).map(|i| (first + i) % count) {
            match self.kvfronts.get(&format!("{}{path}", self.kv_urls[index])).await {
                Ok(response) => {
                    self.kv_preferred.store(index, Ordering::Relaxed);
                    return Ok(response);
                }
                Err(error) => {
                    // If the caller gives up now, the next one must not begin with the same kvfront.
                    self.kv_preferred.store((index + 1) % count, Ordering::Relaxed);
                    last_error = error;
                }
            }
        }
        Err(last_error)
    }

    /// The URL of a kvfront that responds, for a request that must not be sent twice.
    async fn live_kvfront(&self) -> Result<&str, FetchError> {
        self.query_kvfront("/health").await?;
        Ok(&self.kv_urls[self.kv_preferred.load(Ordering::Relaxed)])
    }

    async fn kv_status(&self) -> Result<Box<RawValue>, FetchError> {
        let response = timeout(KV_STATUS_TIMEOUT, self.query_kvfront("/cluster")).await;
        let body = response.map_err(|_| FetchError::NoKvfrontInTime)??.success()?;
        serde_json::from_slice(&body).map_err(FetchError::InvalidKvStatus)
    }

    async fn lb_metrics(&self) -> Option<Result<lb::LbMetrics, FetchError>> {
        let url = format!("{}/metrics", self.lb_url.as_ref()?);
        let response = self.fetcher.get(&url).await;
        Some(response.and_then(Fetched::success).map(|text| lb::parse(&String::from_utf8_lossy(&text))))
    }

    async fn rabbit_queues(&self) -> Option<Result<Vec<rabbit::Queue>, FetchError>> {
        let url = format!("{}{}", self.rabbit_url.as_ref()?, rabbit::PATH);
        let response = self.external.get(&url).await;
        Some(response.and_then(Fetched::success).and_then(|body| rabbit::queues(&body)))
    }

    async fn fetch_status(&self, now: f64) -> Result<Bytes, ApiError> {
        let (kv, lb, rabbit) = tokio::join!(self.kv_status(), self.lb_metrics(), self.rabbit_queues());
        let status = Status {
            now,
            kv: Source::of(Some(kv)),
            lb: Source::of(lb),
            rabbit: Source::of(rabbit),
            chaos: self.chaos_url.is_some(),
        };
        let body = serde_json::to_vec(&status).map_err(|error| ApiError::internal(error.to_string()))?;
        Ok(body.into())
    }
}

/// State of the handlers.
#[derive(Clone)]
struct Shared {
    view: Arc<ClusterView>,
    clock: Clock,
}

/// The routes of the cluster view. The failure injection routes respond with 404 without `CHAOS_URL`.
pub(crate) fn routes(view: ClusterView, kv: Kv, bus: Arc<dyn Bus>, clock: Clock) -> Routes {
    let dispatchers = dispatchers::route(kv, Arc::clone(&clock));
    let view = Arc::new(view);
    let probes = probes::routes(Arc::clone(&view), bus);
    let routes = [
        get("/cluster", Right::View, status)
            .doc("getCluster", "Get the status of the KV, the load balancer and RabbitMQ")
            .response::<Status>(200, "Each source's status or error"),
        get("/cluster/ring", Right::View, ring)
            .doc("getRing", "Get the KV's hash ring")
            .response::<KvResponse>(200, "kvfront's response to `GET /ring`. With etcd there is no ring")
            .errors(&[404]),
        get(&format!("{KEYS_PATH}{{*key}}"), Right::View, explain_key)
            .doc("explainKey", "Show what each node of the KV stores for a key")
            .description("Values are included only for deliveries, drones, zones and the keys of guided experiments.")
            .path::<Key>()
            .example("key", "drone:drone-1")
            .response::<KvResponse>(200, "kvfront's response to `GET /explain/{key}`")
            .errors(&[404, 422]),
    ];
    let routes =
        Routes::new().group(TAG.0, routes).group(TAG.0, chaos::routes()).group(TAG.0, [experiment_keys::route()]);
    routes.with_state(Shared { view, clock }).merge(probes).group(TAG.0, [dispatchers])
}

/// Only the failure injection routes.
pub(crate) fn chaos_routes(view: ClusterView, clock: Clock) -> Routes {
    let view = Arc::new(view);
    Routes::new()
        .group(TAG.0, chaos::routes())
        .group(TAG.0, [experiment_keys::route()])
        .with_state(Shared { view, clock })
}

async fn status(State(Shared { view, clock }): State<Shared>) -> Result<Response, ApiError> {
    let fetch = || async { view.fetch_status(clock()).await };
    view.status.recent(fetch).await.map(|body| json_response(StatusCode::OK, body))
}

async fn ring(State(Shared { view, .. }): State<Shared>) -> Result<Response, ApiError> {
    let fetch = || async {
        match view.query_kvfront("/ring").await {
            Ok(response) if response.status == StatusCode::NOT_FOUND => {
                Err(ApiError::not_found("the KV runs on etcd, which has no ring"))
            }
            response => Ok(response?.success()?),
        }
    };
    view.ring.recent(fetch).await.map(|body| json_response(StatusCode::OK, body))
}

async fn explain_key(State(Shared { view, .. }): State<Shared>, uri: Uri) -> Result<Response, ApiError> {
    let path = explain_path(uri.path(), view.chaos_url.is_some())?;
    let Ok(_permit) = view.key_lookups.try_acquire() else {
        let detail = format!("too many concurrent key lookups; the limit is {KEY_LOOKUPS_MAX}");
        return Err(ApiError::unavailable(detail).retry_after_sec(1));
    };
    let response = view.query_kvfront(&path).await?;
    Ok(json_response(response.status, response.body))
}

/// kvfront's path for the key in `path`. The key is encoded as one segment, whatever it contains. A key
/// copied as it came could lead to kvfront's other paths, for example with `..`.
fn explain_path(path: &str, has_experiments: bool) -> Result<String, ApiError> {
    let key = kv_api::decode_key(path.strip_prefix(KEYS_PATH).unwrap_or_default()).map_err(|error| {
        let rejected = if error.is_malformed() {
            ApiError::malformed(error.to_string())
        } else {
            ApiError::invalid(error.to_string())
        };
        rejected.with_field("key")
    })?;
    // This route is public, so it shows only values that the API shows anyway. Other keys belong to the KV's own users.
    let is_public = key == keys::ZONES_CONFIG || keys::delivery_id(&key).or(keys::drone_id(&key)).is_some();
    let is_experiment = has_experiments && key.starts_with(experiment_keys::PREFIX);
    let query = if is_public || is_experiment { "?values=true" } else { "" };
    // A colon is safe in a path, and most keys here contain one.
    Ok(format!("/explain/{}{query}", kv_api::encode_key(&key).replace("%3A", ":")))
}

fn json_response(status: StatusCode, body: Bytes) -> Response {
    (status, [(CONTENT_TYPE, "application/json")], body).into_response()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop_assert_eq, proptest};
    use reqwest::Url;

    use super::*;

    /// The path that kvfront finally gets: URL parsers resolve `..`, percent-encoded or not.
    fn requested_path(raw: &str) -> Result<String, u16> {
        let path = explain_path(&format!("{KEYS_PATH}{raw}"), false).map_err(|error| error.status.as_u16())?;
        Ok(Url::parse(&format!("http://kvfront:9000{path}")).unwrap().path().to_owned())
    }

    #[test]
    fn a_key_never_leads_to_another_path() {
        for (raw, expected) in [
            ("drone:1", "/explain/drone:1"),
            ("drone%3A1%2Fa", "/explain/drone:1%2Fa"),
            ("../kv/zones_config", "/explain/..%2Fkv%2Fzones_config"),
            ("%2e%2e/kv/zones_config", "/explain/..%2Fkv%2Fzones_config"),
            ("%2E%2E%2Fkv%2Fzones_config", "/explain/..%2Fkv%2Fzones_config"),
            ("..%5Ckv%5Czones_config", "/explain/..%5Ckv%5Czones_config"),
            ("%252e%252e/kv", "/explain/%252e%252e%2Fkv"),
            ("a%3Fprefix=%23", "/explain/a%3Fprefix%3D%23"),
            ("a//b/", "/explain/a%2F%2Fb%2F"),
            ("v1.2", "/explain/v1.2"),
        ] {
            assert_eq!(requested_path(raw).as_deref(), Ok(expected), "{raw}");
        }
        for (raw, status) in [("", 422), ("..", 422), ("%2e%2e", 422), (".", 422), ("%ff", 400)] {
            assert_eq!(requested_path(raw), Err(status), "{raw}");
        }
        assert_eq!(requested_path(&"k".repeat(kv_api::MAX_KEY_BYTES + 1)), Err(422));
    }

    #[test]
    fn only_public_records_come_with_their_values() {
        let has_values = |raw: &str| explain_path(&format!("{KEYS_PATH}{raw}"), false).unwrap().contains('?');
        assert!(["delivery:1", "drone%3A1", "zones_config"].into_iter().all(has_values));
        assert!(
            !["idem:1", "mine", "mine%3Fvalues=true", "zones_config2", "chaos:learn:seat"].into_iter().any(has_values)
        );
    }

    proptest! {
        #[test]
        fn kvfront_receives_the_key_unchanged(key in "[a./%?#\\\\: ü]{1,12}") {
            let requested_path = requested_path(&kv_api::encode_key(&key)).ok();
            let about = requested_path.map(|path| kv_api::decode_key(path.strip_prefix("/explain/").unwrap()).unwrap().into_owned());
            prop_assert_eq!(about, (key != "." && key != "..").then_some(key));
        }
    }
}
