//! Checks that a URL leads to a kvfront of the right cluster.
//!
//! A kvstore has the same routes, but rejects a request that is meant for a kvfront. Another installation's kvfront at an old address
//! would serve it, so each new connection is probed first.

use std::io;
use std::sync::Arc;

use http_client::addressee::{ANY, FOR_HEADER, SERVICE_HEADER};
use http_client::header::HeaderMap;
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
            let base = self.bases.iter().find(|base| base.authority() == connection.authority());
            let prefix = base.map_or("", |base| base.path().trim_end_matches('/'));
            let health = connection.get(&format!("{prefix}/health")).await?;
            if is_kvstore(health.headers()) {
                return Err(io::Error::other(Error::wrong_peer(KVSTORE, KVFRONT)));
            }
            confirm_connection(connection, health.headers()).await
        })
    }
}

fn is_kvstore(response: &HeaderMap) -> bool {
    response.get(SERVICE_HEADER).is_some_and(|service| service == KVSTORE)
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
    let (status, headers, health) = match get_health(client, url).await {
        Ok(response) => response,
        Err(error) => return Ok(Probe::Silent(error)),
    };
    if health["detail"] == KEY_NOT_FOUND {
        return Err(wrong("its path leads to a key, so leave out /kv"));
    }
    if is_kvstore(&headers) {
        return Err(wrong("it is a kvstore, which holds one replica and whose locks exclude nobody"));
    }
    Ok(Probe::of(status))
}

impl Probe {
    fn of(status: StatusCode) -> Self {
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS { Self::Failing } else { Self::Serving }
    }
}

/// The body is null unless it is JSON.
async fn get_health(client: &Client, url: &str) -> Result<(StatusCode, HeaderMap, Value), Error> {
    // A server names itself only if the request names an addressee.
    let response = client.get(format!("{url}/health")).header(FOR_HEADER, ANY).send().await?;
    let (status, headers) = (response.status(), response.headers().clone());
    let body = response.beginning(BODY_MAX_BYTES).await?;
    Ok((status, headers, serde_json::from_slice(&body).unwrap_or_default()))
}
