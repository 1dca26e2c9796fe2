//! Distinguishes a kvfront from a kvstore, also in earlier releases.
//!
//! A kvstore has the same routes, but serves them from its own replica, and one of an earlier release ignores a request's addressee.
//! Its response to a write would reveal it too late, so each new connection is probed first. The probe also shows another
//! installation's kvfront at an old address.

use std::io;
use std::sync::Arc;

use http_client::addressee::SERVICE_HEADER;
use http_client::identity::confirm_connection;
use http_client::{Client, ConnectionCheck, Credentials, Error, NewConnection, Options, Pending, StatusCode, Url};
use kv_api::KEY_NOT_FOUND;
use serde_json::Value;

use crate::KvError;

/// Maximum bytes that are read of a response.
const BODY_MAX_BYTES: usize = 64 << 10;

const KVFRONT: &str = "kvfront";
const KVSTORE: &str = "kvstore";

/// An HTTP client for the kvfronts at `urls`, whose requests no other service executes. See [`Error::is_wrong_peer`].
#[must_use]
pub fn kvfront_client<'a>(
    urls: impl IntoIterator<Item = &'a str>,
    credentials: &Credentials,
    options: Options,
) -> Client {
    let bases = urls.into_iter().filter_map(|url| Url::parse(url).ok()).collect();
    Client::with_check(credentials, options, Arc::new(NoKvstore { bases })).meant_for(KVFRONT)
}

/// Other services pass, because a proxy may send `/health` elsewhere than the KV's routes.
#[derive(Debug)]
struct NoKvstore {
    bases: Vec<Url>,
}

impl ConnectionCheck for NoKvstore {
    fn check<'a>(&'a self, connection: &'a mut NewConnection<'_>) -> Pending<'a, ()> {
        Box::pin(async move {
            let json = |body: &[u8]| serde_json::from_slice::<Value>(body).unwrap_or_default();
            let base = self.bases.iter().find(|base| base.authority() == connection.authority());
            let prefix = base.map_or("", |base| base.path().trim_end_matches('/'));
            let health = connection.get(&format!("{prefix}/health")).await?;
            let is_kvstore = match health.headers().get(SERVICE_HEADER) {
                Some(service) => service == KVSTORE,
                None if may_be_kvstore(health.status(), &json(health.body())) => {
                    let voting = connection.get(&format!("{prefix}/ready/voting")).await?;
                    is_voting_report(voting.status(), &json(voting.body()))
                }
                None => false,
            };
            if is_kvstore {
                return Err(io::Error::other(Error::wrong_peer(KVSTORE, KVFRONT)));
            }
            confirm_connection(connection, health.headers()).await
        })
    }
}

/// Classifies a response to `/health`: only a kvfront reports `rf`.
fn may_be_kvstore(status: StatusCode, health: &Value) -> bool {
    status.is_success() && health["status"].is_string() && health["rf"].is_null()
}

/// Classifies a response to `/ready/voting`, which only a kvstore has.
fn is_voting_report(status: StatusCode, body: &Value) -> bool {
    matches!(status, StatusCode::OK | StatusCode::SERVICE_UNAVAILABLE) && body["status"].is_string()
}

/// The kind of server at a URL, unless it is certainly wrong.
#[derive(Debug)]
pub enum Probe {
    /// A kvfront, or a proxy that does not forward `/health`.
    Serving,
    /// A server that reports an error or overload, and so reveals nothing.
    Failing,
    /// No response arrived.
    Silent(Error),
}

/// Identifies the server at `url`, which has no trailing slash. This changes nothing and needs no role.
///
/// # Errors
/// [`KvError::Invalid`] if the URL is certainly not a kvfront's.
pub async fn probe(client: &Client, url: &str) -> Result<Probe, KvError> {
    let wrong = |reason: &str| KvError::invalid(format!("KV URL {url:?}: {reason}; the URL of a kvfront is expected"));
    let (status, health) = match get(client, format!("{url}/health")).await {
        Ok(response) => response,
        Err(error) => return Ok(Probe::Silent(error)),
    };
    if health["detail"] == KEY_NOT_FOUND {
        return Err(wrong("its path leads to a key, so leave out /kv"));
    }
    if may_be_kvstore(status, &health) {
        match get(client, format!("{url}/ready/voting")).await {
            Ok((status, body)) if is_voting_report(status, &body) => {
                return Err(wrong("it is a kvstore, which holds one replica and whose locks exclude nobody"));
            }
            Ok((status, _)) => return Ok(Probe::of(status)),
            Err(error) => return Ok(Probe::Silent(error)),
        }
    }
    Ok(Probe::of(status))
}

impl Probe {
    fn of(status: StatusCode) -> Self {
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS { Self::Failing } else { Self::Serving }
    }
}

/// The status and the body, which is null unless it is JSON.
async fn get(client: &Client, url: String) -> Result<(StatusCode, Value), Error> {
    let response = client.get(url).send().await?;
    let status = response.status();
    let body = response.beginning(BODY_MAX_BYTES).await?;
    Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
}
