//! Reads orders and statistics from a gateway, usually through lb.

use std::time::Duration;

use anyhow::{Context as _, bail};
use http_client::{Client, Credentials, Method, Options, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use service::secrets::hide_passwords;
use slo::{Order, Spec};

/// How long one answer may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for a request that may change something.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long connecting may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Orders per page. This is the largest page of a gateway.
const PAGE: usize = 1_000;
/// Most pages of orders that are read, the newest first.
pub const PAGES_MAX: usize = 50;

/// A gateway, or the lb in front of several.
#[derive(Debug, Clone)]
pub struct Gateway {
    client: Client,
    base: String,
    /// The URL for messages, without its password.
    shown: String,
}

/// Orders, newest first.
#[derive(Debug, Clone, PartialEq)]
pub struct Orders {
    /// All orders placed since the given time, and all older open ones on the pages that were read.
    pub orders: Vec<Order>,
    /// There may be older open orders that were not read.
    pub truncated: bool,
    /// The gateway's clock, Unix seconds.
    pub now_sec: f64,
}

/// A response to `GET` other than 200.
#[derive(Debug, thiserror::Error)]
#[error("GET {url} was answered with {status}: {text}")]
struct Rejected {
    url: String,
    status: StatusCode,
    text: String,
}

/// The status of the response that caused an error of [`Gateway::get`]; `None` if there was none, or it was 200.
pub(crate) fn status_of(error: &anyhow::Error) -> Option<StatusCode> {
    error.downcast_ref::<Rejected>().map(|rejected| rejected.status)
}

#[derive(Deserialize)]
struct Page {
    items: Vec<Order>,
    next: Option<String>,
}

impl Gateway {
    /// Creates a client for this URL. It does not connect yet.
    ///
    /// # Errors
    /// If the URL is not `http://host:port`.
    pub fn new(url: &str) -> anyhow::Result<Self> {
        Self::with_credentials(url, &Credentials::default())
    }

    /// Like [`Self::new`], for a closed installation.
    ///
    /// # Errors
    /// Like [`Self::new`].
    pub fn with_credentials(url: &str, credentials: &Credentials) -> anyhow::Result<Self> {
        let parsed =
            http_client::Url::parse(url).with_context(|| format!("URL {url:?}: http://host:port is expected"))?;
        if !matches!(parsed.scheme(), "http" | "https") {
            bail!("URL {url:?}: http://host:port is expected");
        }
        let base = parsed.as_str().trim_end_matches('/').to_owned();
        Ok(Self {
            client: client(credentials, ANSWER_TIMEOUT),
            shown: hide_passwords(&base).into_owned(),
            base,
        })
    }

    /// `GET /stats`.
    ///
    /// # Errors
    /// If there is no valid answer in time.
    pub async fn stats(&self) -> anyhow::Result<Value> {
        self.get("/stats").await
    }

    /// `GET /slo`: the objectives in force.
    ///
    /// # Errors
    /// If there is no valid response in time.
    pub async fn objectives(&self) -> anyhow::Result<Spec> {
        let text = self.text("/slo").await?;
        Spec::parse(&text).with_context(|| format!("the response to GET {}/slo cannot be read", self.shown))
    }

    /// The orders placed after a certain time, and all open ones on the first [`PAGES_MAX`] pages. `since` gets the
    /// gateway's time and returns that time, both in Unix seconds.
    ///
    /// # Errors
    /// If the gateway does not answer.
    pub async fn orders(&self, since: impl Fn(f64) -> f64) -> anyhow::Result<Orders> {
        let stats = self.stats().await?;
        let now_sec = stats["now"].as_f64().context("/stats has no `now`")?;
        let (since_sec, counts) = (since(now_sec), &stats["deliveries"]);
        let open_all: u64 = ["pending", "assigned", "in_flight"]
            .iter()
            .filter_map(|name| counts[*name].as_u64())
            .sum();
        let (mut orders, mut open, mut after) = (Vec::new(), 0_u64, String::new());
        for _ in 0..PAGES_MAX {
            let page: Page = self.get(&format!("/deliveries?limit={PAGE}{after}")).await?;
            let is_past = page.items.last().is_some_and(|order| order.timestamp < since_sec);
            open += page.items.iter().filter(|order| order.is_open()).count() as u64;
            orders.extend(
                page.items
                    .into_iter()
                    .filter(|order| order.is_open() || order.due_at() >= since_sec),
            );
            let Some(next) = page.next else {
                return Ok(Orders {
                    orders,
                    truncated: false,
                    now_sec,
                });
            };
            if is_past && open >= open_all {
                return Ok(Orders {
                    orders,
                    truncated: false,
                    now_sec,
                });
            }
            after = format!("&after={next}");
        }
        Ok(Orders {
            orders,
            truncated: true,
            now_sec,
        })
    }

    /// Sends `GET` and parses the JSON answer.
    ///
    /// # Errors
    /// If there is no valid answer in time.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        let body = self.body(path).await?;
        serde_json::from_slice(&body).with_context(|| format!("the answer to GET {}{path} cannot be read", self.shown))
    }

    /// Sends `GET` and returns the answer as text.
    ///
    /// # Errors
    /// If there is no answer in time.
    pub async fn text(&self, path: &str) -> anyhow::Result<String> {
        Ok(String::from_utf8_lossy(&self.body(path).await?).into_owned())
    }

    async fn body(&self, path: &str) -> anyhow::Result<Vec<u8>> {
        let url = format!("{}{path}", self.base);
        let answer = self
            .client
            .get(&url)
            .send()
            .await
            .with_context(|| format!("no answer from {}", self.shown))?;
        let status = answer.status();
        let body = answer
            .bytes()
            .await
            .with_context(|| format!("the answer to GET {}{path} broke off", self.shown))?;
        if status != StatusCode::OK {
            let text: String = String::from_utf8_lossy(&body).chars().take(300).collect();
            let url = format!("{}{path}", self.shown);
            bail!(Rejected { url, status, text });
        }
        Ok(body)
    }

    /// Sends a request, with a body unless that is null.
    ///
    /// # Errors
    /// If there is no answer in time, or it is a refusal.
    pub async fn call(&self, method: Method, path: &str, body: &Value) -> anyhow::Result<Value> {
        let mut request = self
            .client
            .request(method, format!("{}{path}", self.base))
            .timeout(CHANGE_TIMEOUT);
        if !body.is_null() {
            request = request.json(body);
        }
        let url = format!("{}{path}", self.shown);
        let answer = request
            .send()
            .await
            .with_context(|| format!("nobody answers at {url} (--url)"))?;
        let (status, body) = (answer.status(), answer.json::<Value>().await);
        if !status.is_success() {
            bail!(
                "{url} answered {status}: {}",
                body.unwrap_or_default()["detail"].as_str().unwrap_or("nothing")
            );
        }
        body.context(url)
    }
}

/// An HTTP client for short requests.
#[must_use]
pub fn client(credentials: &Credentials, timeout: Duration) -> Client {
    Client::new(credentials, Options::new(CONNECT_TIMEOUT, timeout).with_redirects())
}
