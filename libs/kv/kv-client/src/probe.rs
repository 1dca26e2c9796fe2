//! Tells a kvfront from a kvstore, also in earlier releases.
//!
//! A kvstore has the routes for locks too, but decides from its own replica. The response to an acquire would reveal that too late, when
//! the replica has changed.

use http_client::{Client, Error, StatusCode};
use kv_api::KEY_NOT_FOUND;
use serde_json::Value;

use crate::KvError;

/// Most bytes that are read of a response.
const BODY_MAX_BYTES: usize = 64 << 10;

/// What a URL leads to, unless it is certainly wrong.
#[derive(Debug)]
pub enum Probe {
    /// A kvfront, or a proxy that does not forward `/health`.
    Serving,
    /// A server that reports an error or overload, and so reveals nothing.
    Failing,
    /// No response arrived.
    Silent(Error),
}

/// Asks the server at `url`, which has no trailing slash, what it is. This changes nothing and needs no role.
///
/// # Errors
/// [`KvError::Invalid`] if the URL is certainly not a kvfront's.
pub async fn probe(client: &Client, url: &str) -> Result<Probe, KvError> {
    let wrong = |why: &str| KvError::invalid(format!("KV URL {url:?}: {why}; the URL of a kvfront is expected"));
    let (status, health) = match get(client, format!("{url}/health")).await {
        Ok(response) => response,
        Err(error) => return Ok(Probe::Silent(error)),
    };
    if health["detail"] == KEY_NOT_FOUND {
        return Err(wrong("its path leads to a key, so leave out /kv"));
    }
    // Only a kvfront reports `rf`, and only a kvstore has the other route.
    if status.is_success() && health["status"].is_string() && health["rf"].is_null() {
        match get(client, format!("{url}/ready/voting")).await {
            Ok((StatusCode::OK | StatusCode::SERVICE_UNAVAILABLE, body)) if body["status"].is_string() => {
                return Err(wrong(
                    "it is a kvstore, which holds one replica and whose locks exclude nobody",
                ));
            }
            Ok((status, _)) => return Ok(Probe::of(status)),
            Err(error) => return Ok(Probe::Silent(error)),
        }
    }
    Ok(Probe::of(status))
}

impl Probe {
    fn of(status: StatusCode) -> Self {
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            Self::Failing
        } else {
            Self::Serving
        }
    }
}

/// The status and the body, which is null unless it is JSON.
async fn get(client: &Client, url: String) -> Result<(StatusCode, Value), Error> {
    let response = client.get(url).send().await?;
    let status = response.status();
    let body = response.beginning(BODY_MAX_BYTES).await?;
    Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
}
