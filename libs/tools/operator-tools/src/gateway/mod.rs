//! The commands' client of an installation's API, usually through lb.

mod request;

use std::time::Duration;

use anyhow::{Context as _, bail};
use http_client::{Client, Credentials, Method, Options};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::secrets::hide_passwords;
use slo::{Order, Spec};

#[cfg(feature = "full")]
pub(crate) use self::request::status_of;
pub(crate) use self::request::{Rejected, Request};

/// Where the routes of the distributor and the workflow service begin.
pub(crate) const API_V1: &str = "/api/v1";
/// How long a response may take by default.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for a request that may change something.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long connecting may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Orders per page. This is the largest page of a gateway.
const PAGE: usize = 1_000;
/// Most pages of orders that are read, the newest first.
pub(crate) const PAGES_MAX: usize = 50;

/// lb, or one of the services behind it.
#[derive(Debug, Clone)]
pub(crate) struct Gateway {
    client: Client,
    base: String,
    /// The URL for messages, without its password.
    shown: String,
    /// Precedes each path.
    prefix: &'static str,
    timeout: Duration,
    prints_warnings: bool,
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
    pub(crate) fn new(url: &str, credentials: &Credentials) -> anyhow::Result<Self> {
        let parsed =
            http_client::Url::parse(url).with_context(|| format!("URL {url:?}: http://host:port is expected"))?;
        if !matches!(parsed.scheme(), "http" | "https") {
            bail!("URL {url:?}: http://host:port is expected");
        }
        let base = parsed.as_str().trim_end_matches('/').to_owned();
        Ok(Self {
            client: client(credentials, ANSWER_TIMEOUT).meant_for("gateway,distributor,workflow,kvfront"),
            shown: hide_passwords(&base).into_owned(),
            base,
            prefix: "",
            timeout: ANSWER_TIMEOUT,
            prints_warnings: false,
        })
    }

    /// Puts `prefix` before each path. The URL may end with it already.
    pub(crate) fn below(mut self, prefix: &'static str) -> Self {
        for url in [&mut self.base, &mut self.shown] {
            url.truncate(url.trim_end_matches(prefix).len());
        }
        Self { prefix, ..self }
    }

    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Prints the warnings in response headers to standard error. Not for commands that print those in the body, or draw a screen.
    pub(crate) fn printing_warnings(self) -> Self {
        Self { prints_warnings: true, ..self }
    }

    /// The URL without its password.
    pub(crate) fn shown_url(&self) -> &str {
        &self.shown
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> Request<'_> {
        Request::new(self, method, path).timeout(self.timeout)
    }

    /// Sends a request with a JSON body, and parses the response.
    pub(crate) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> anyhow::Result<T> {
        self.request(method, path).json(body).send().await
    }

    pub(crate) async fn delete<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        self.request(Method::DELETE, path).send().await
    }

    /// `GET /stats`.
    ///
    /// # Errors
    /// If there is no valid answer in time.
    pub(crate) async fn stats(&self) -> anyhow::Result<Value> {
        self.get("/stats").await
    }

    /// `GET /slo`: the objectives in force.
    ///
    /// # Errors
    /// If there is no valid response in time.
    pub(crate) async fn objectives(&self) -> anyhow::Result<Spec> {
        let text = self.text("/slo").await?;
        Spec::parse(&text).with_context(|| format!("the response to GET {}/slo cannot be read", self.shown))
    }

    /// The orders placed after a certain time, and all open ones on the first [`PAGES_MAX`] pages. `since` gets the
    /// gateway's time and returns that time, both in Unix seconds.
    ///
    /// # Errors
    /// If the gateway does not answer.
    pub(crate) async fn orders(&self, since: impl Fn(f64) -> f64) -> anyhow::Result<Orders> {
        let stats = self.stats().await?;
        let now_sec = stats["now"].as_f64().context("/stats has no `now`")?;
        let (since_sec, counts) = (since(now_sec), &stats["deliveries"]);
        let open_all: u64 = ["pending", "assigned", "in_flight"].iter().filter_map(|name| counts[*name].as_u64()).sum();
        let (mut orders, mut open, mut after) = (Vec::new(), 0_u64, String::new());
        for _ in 0..PAGES_MAX {
            let page: Page = self.get(&format!("/deliveries?limit={PAGE}{after}")).await?;
            let is_past = page.items.last().is_some_and(|order| order.timestamp < since_sec);
            open += page.items.iter().filter(|order| order.is_open()).count() as u64;
            orders.extend(page.items.into_iter().filter(|order| order.is_open() || order.due_at() >= since_sec));
            let Some(next) = page.next else {
                return Ok(Orders { orders, truncated: false, now_sec });
            };
            if is_past && open >= open_all {
                return Ok(Orders { orders, truncated: false, now_sec });
            }
            after = format!("&after={next}");
        }
        Ok(Orders { orders, truncated: true, now_sec })
    }

    /// Sends `GET` and parses the JSON answer.
    ///
    /// # Errors
    /// If there is no valid answer in time.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        self.request(Method::GET, path).send().await
    }

    /// Sends `GET` and returns the answer as text.
    ///
    /// # Errors
    /// If there is no answer in time.
    pub(crate) async fn text(&self, path: &str) -> anyhow::Result<String> {
        let body = self.request(Method::GET, path).bytes().await?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// Sends a request, with a body unless that is null.
    ///
    /// # Errors
    /// If there is no answer in time, or it is a refusal.
    pub(crate) async fn call(&self, method: Method, path: &str, body: &Value) -> anyhow::Result<Value> {
        let mut request = self.request(method, path).timeout(CHANGE_TIMEOUT);
        if !body.is_null() {
            request = request.json(body);
        }
        request.send().await
    }
}

/// An HTTP client for short requests.
#[must_use]
pub(crate) fn client(credentials: &Credentials, timeout: Duration) -> Client {
    Client::new(credentials, Options::new(CONNECT_TIMEOUT, timeout).with_redirects())
}
