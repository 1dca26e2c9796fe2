//! Follows the city that the system serves, so that random orders lie in it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use domain::zones::ZonesConfig;
use http_client::header::{ETAG, HeaderValue, IF_NONE_MATCH};
use http_client::{Client, StatusCode};
use service::Shutdown;
use tokio::sync::watch;

use crate::deliver::Pauses;

/// Time between two reads of the city. Each is a line in lb's access log.
const READ_EVERY: Duration = Duration::from_secs(5);

/// Reads before the first order while the system does not respond. Then orders begin anyway, and count its failures.
const FIRST_ATTEMPTS: u32 = 5;

/// Longest time for all of these.
const FIRST_TIMEOUT: Duration = Duration::from_secs(15);

/// The city as last read; `None` until the system has named one.
pub(crate) type KnownCity = watch::Receiver<Option<Arc<ZonesConfig>>>;

/// Reads `GET /zones`.
pub(crate) struct CityReader {
    client: Client,
    url: String,
    etag: Option<HeaderValue>,
    known: watch::Sender<Option<Arc<ZonesConfig>>>,
}

impl CityReader {
    /// A reader of `url`, and what it will know.
    pub(crate) fn new(client: Client, url: String) -> (Self, KnownCity) {
        let (known, city) = watch::channel(None);
        let reader = Self { client, url, etag: None, known };
        (reader, city)
    }

    /// Reads the city for the first order.
    pub(crate) async fn begin(&mut self, pauses: Pauses, shutdown: &Shutdown) {
        let first = tokio::time::timeout(FIRST_TIMEOUT, self.read_with_retries(pauses));
        let error = match shutdown.token().run_until_cancelled(first).await {
            None | Some(Ok(Ok(()))) => return,
            Some(Ok(Err(error))) => error,
            Some(Err(elapsed)) => elapsed.into(),
        };
        tracing::warn!(url = self.url, "the city is unknown, so orders are for Rome until it is read: {error:#}");
    }

    async fn read_with_retries(&mut self, pauses: Pauses) -> anyhow::Result<()> {
        for attempt in 0..FIRST_ATTEMPTS - 1 {
            if self.read().await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(pauses.after(attempt, None, 0.0)).await;
        }
        self.read().await
    }

    /// Reads the city again and again, until its task is aborted.
    pub(crate) async fn follow(mut self) {
        loop {
            tokio::time::sleep(READ_EVERY).await;
            if let Err(error) = self.read().await {
                tracing::debug!(url = self.url, "the city was not read: {error:#}");
            }
        }
    }

    async fn read(&mut self) -> anyhow::Result<()> {
        let mut request = self.client.get(&self.url);
        if let Some(etag) = &self.etag {
            request = request.header(IF_NONE_MATCH, etag.clone());
        }
        let response = request.send().await?;
        // A server without the route has no city to follow. A wrong key shows with the first order.
        if response.status() == StatusCode::NOT_MODIFIED || is_final(response.status()) {
            return Ok(());
        }
        let etag = response.headers().get(ETAG).cloned();
        let body = response.success()?.bytes().await?;
        // Preparing a large city must not delay the orders that are due.
        let city = tokio::task::spawn_blocking(move || parse(&body)).await??;
        self.etag = etag;
        if self.known.borrow().as_deref() != Some(&city) {
            if let Some(name) = &city.name {
                tracing::info!(city = name, "generating orders for the city");
            }
            self.known.send_replace(Some(Arc::new(city)));
        }
        Ok(())
    }
}

fn is_final(status: StatusCode) -> bool {
    status.is_client_error() && status != StatusCode::TOO_MANY_REQUESTS
}

fn parse(body: &[u8]) -> anyhow::Result<ZonesConfig> {
    let city: ZonesConfig = serde_json::from_slice(body).context("the response is not a city")?;
    city.check()?;
    Ok(city)
}
