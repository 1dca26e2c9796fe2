//! Reads and changes the ring of the process's own KV, through whichever kvfront responds.

use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::join_all;
use http::StatusCode;
use http_client::{Client, Method};
use kv_api::{NodeEntry, RingBody, RingStatus};
use serde::Deserialize;

/// Timeout for the status, which kvfront has in memory. A kvfront that is paused delays each read by this.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A client of the kvfronts' ring routes. It has the rights of its HTTP client, and a change has its timeout.
#[derive(Debug, Clone)]
pub struct RingClient {
    client: Client,
    kv_urls: Vec<String>,
}

/// The part of kvfront's error body that is passed on.
#[derive(Deserialize)]
struct ErrorBody {
    detail: String,
}

/// An error response of kvfront.
#[derive(Debug, thiserror::Error)]
#[error("{detail}")]
struct Rejection {
    status: StatusCode,
    detail: String,
}

/// Whether kvfront has rejected the request itself, so that a retry would not help.
pub(crate) fn is_final(error: &anyhow::Error) -> bool {
    let rejection = error.downcast_ref::<Rejection>();
    rejection
        .is_some_and(|Rejection { status, .. }| status.is_client_error() && *status != StatusCode::TOO_MANY_REQUESTS)
}

/// The ring's status, and the kvfront that reported it.
#[derive(Debug)]
pub(crate) struct Reported {
    /// What it reported.
    pub status: RingStatus,
    kv_url: String,
}

impl RingClient {
    /// `kv_urls` are separated by commas.
    #[must_use]
    pub fn new(client: Client, kv_urls: &str) -> Self {
        let kv_urls = kv_urls.split(',').map(str::to_owned).collect();
        Self { client, kv_urls }
    }

    /// The newest status that any kvfront has: one that has just started may be behind.
    ///
    /// # Errors
    /// No kvfront responds.
    pub(crate) async fn status(&self) -> anyhow::Result<Reported> {
        let ask = async |kv_url: &String| {
            let request = self.client.get(format!("{kv_url}/ring/change"));
            let status = read(request.timeout(STATUS_TIMEOUT)).await?;
            let kv_url = kv_url.clone();
            anyhow::Ok(Reported { status, kv_url })
        };
        let responses = join_all(self.kv_urls.iter().map(ask)).await;
        let number = |response: &anyhow::Result<Reported>| response.as_ref().ok().map(|seen| seen.status.number);
        let newest = responses.into_iter().max_by_key(number).context("there is no kvfront")?;
        newest.context("no kvfront reports the ring")
    }

    /// Begins a change of the ring that `from` describes, unless the ring has changed since.
    ///
    /// # Errors
    /// kvfront's reason, or it did not respond.
    pub(crate) async fn change(&self, from: &Reported, nodes: Vec<NodeEntry>) -> anyhow::Result<RingStatus> {
        let body = RingBody { nodes: Some(nodes), rf: None, if_number: Some(from.status.number) };
        let url = format!("{}/ring", from.kv_url);
        read(self.client.request(Method::PUT, url).json(&body)).await
    }

    /// Abandons the change that is under way.
    ///
    /// # Errors
    /// Like [`Self::change`].
    pub(crate) async fn abandon(&self, from: &Reported) -> anyhow::Result<RingStatus> {
        let url = format!("{}/ring/change", from.kv_url);
        read(self.client.request(Method::DELETE, url)).await
    }
}

async fn read(request: http_client::Request<'_>) -> anyhow::Result<RingStatus> {
    let response = request.send().await?;
    let status = response.status();
    if status.is_success() {
        return Ok(response.json().await?);
    }
    let detail = match response.json().await {
        Ok(ErrorBody { detail }) => detail,
        Err(_) => format!("kvfront responded with {status}"),
    };
    Err(Rejection { status, detail }.into())
}
