//! Checks the URLs before a command's first request.
//!
//! A service learns over time which kvfront hangs. A command has one request, and a write to the wrong server cannot be
//! taken back.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http_client::{Client, Credentials, Options, StatusCode};
use kv_api::KEY_NOT_FOUND;
use kv_client::KvError;
use serde_json::Value;

/// How long a server may take to respond to a check.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Once one server has responded, the others get this much longer.
const STRAGGLERS: Duration = Duration::from_millis(300);
/// Most bytes that are read of a response.
const BODY_MAX_BYTES: usize = 64 << 10;

/// Returns the comma-separated `urls` with those that respond in front, and otherwise in the same order.
///
/// # Errors
/// [`KvError::Invalid`] for a URL that is certainly not a kvfront's.
pub(super) async fn responsive_first(urls: &str, credentials: &Credentials) -> Result<String, KvError> {
    let client = &Client::new(credentials, Options::new(TIMEOUT, TIMEOUT));
    let urls = urls.split(',').map(|url| url.trim().trim_end_matches('/'));
    let mut urls: Vec<_> = urls.filter(|url| !url.is_empty()).collect();
    let check = |&url| async move { responds(client, url).await.map(|responds| responds.then_some(url)) };
    let mut checks: FuturesUnordered<_> = urls.iter().map(check).collect();
    let (mut responsive, mut patience) = (Vec::new(), Duration::MAX);
    while let Ok(Some(checked)) = tokio::time::timeout(patience, checks.next()).await {
        if let Some(url) = checked? {
            responsive.push(url);
            patience = STRAGGLERS;
        }
    }
    drop(checks);
    urls.sort_by_key(|url| !responsive.contains(url));
    Ok(urls.join(","))
}

/// Whether the server responds. A proxy need not forward `/health`, so only proof of a mistake is an error.
async fn responds(client: &Client, url: &str) -> Result<bool, KvError> {
    let wrong = |why: &str| KvError::Invalid {
        detail: format!("KV URL {url:?}: {why}; the URL of a kvfront is expected"),
    };
    let Some((status, health)) = get(client, format!("{url}/health")).await else {
        return Ok(false);
    };
    if health["detail"] == KEY_NOT_FOUND {
        return Err(wrong("its path leads to a key, so leave out /kv"));
    }
    // Only a kvfront reports `rf`, and only a kvstore has the other route.
    if status.is_success() && health["status"].is_string() && health["rf"].is_null() {
        let voting = get(client, format!("{url}/ready/voting")).await;
        let has_route = |status| matches!(status, StatusCode::OK | StatusCode::SERVICE_UNAVAILABLE);
        if voting.is_some_and(|(status, body)| has_route(status) && body.is_object()) {
            return Err(wrong(
                "it is a kvstore, which holds one replica and whose locks exclude nobody",
            ));
        }
    }
    Ok(!status.is_server_error())
}

/// The status and the body, which is null unless it is JSON; `None` without a response.
async fn get(client: &Client, url: String) -> Option<(StatusCode, Value)> {
    let response = client.get(url).send().await.ok()?;
    let status = response.status();
    let body = response.beginning(BODY_MAX_BYTES).await.ok()?;
    Some((status, serde_json::from_slice(&body).unwrap_or_default()))
}
