//! Decides whether a peer may be used at an old address.
//!
//! While DNS fails, [`lookup`](crate::lookup) returns the last good addresses, which may belong to another installation by now. So a
//! peer shows its cluster on a new connection, and may show another one than before only where DNS leads today.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use http::{HeaderMap, HeaderValue, Uri};
use parking_lot::{Mutex, MutexGuard};

use crate::check::{ConnectionCheck, NewConnection, Pending};
use crate::lookup::leads_to;

/// The header of `/health` with the id of the KV's cluster. kvfronts and gateways send it once they know the id.
pub const CLUSTER_HEADER: &str = "dronedispatch-cluster";

/// The last accepted cluster of each `host:port`. Only configured peers are entered.
fn clusters() -> MutexGuard<'static, BTreeMap<String, String>> {
    static CLUSTERS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    CLUSTERS.lock()
}

/// Accepts the peer at `addr` for `authority` (`host:port`), and remembers the cluster that it has `shown`. Peers that have never
/// shown one are accepted.
///
/// # Errors
/// The peer has not shown the same cluster as before, and DNS does not lead to it.
pub async fn confirm(authority: &str, addr: SocketAddr, shown: Option<&str>) -> io::Result<()> {
    let known = clusters().get(authority).cloned();
    if let Some(known) = known.filter(|known| shown != Some(known))
        && !leads_to(authority, addr).await
    {
        let shown = shown.map_or("names no cluster".to_owned(), |shown| format!("has the cluster {shown:.80?}"));
        return Err(io::Error::other(format!(
            "DNS no longer leads {authority} to {addr}, and the server there {shown}; expected {known:.80?}"
        )));
    }
    clusters().extend(shown.map(|shown| (authority.to_owned(), shown.to_owned())));
    Ok(())
}

/// The cluster that the server at this URL has last shown.
#[must_use]
pub fn cluster_at(url: &str) -> Option<String> {
    clusters().get(&authority_of(&url.trim().parse().ok()?)).cloned()
}

/// The headers with which a server shows its cluster.
#[must_use]
pub fn cluster_headers(cluster: Option<String>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if let Some(Ok(cluster)) = cluster.map(HeaderValue::try_from) {
        headers.insert(CLUSTER_HEADER, cluster);
    }
    headers
}

/// [`confirm`] for a new connection, by the headers of its response to `/health`.
///
/// # Errors
/// As for [`confirm`].
pub async fn confirm_connection(connection: &mut NewConnection<'_>, health: &HeaderMap) -> io::Result<()> {
    let shown = health.get(CLUSTER_HEADER).and_then(|shown| shown.to_str().ok());
    confirm(&authority_of(connection.origin), connection.peer, shown).await
}

fn authority_of(url: &Uri) -> String {
    let default_port = if url.scheme_str() == Some("https") { 443 } else { 80 };
    let host = url.host().unwrap_or_default().to_ascii_lowercase();
    format!("{host}:{}", url.port_u16().unwrap_or(default_port))
}

/// Requests `/health` only to learn a named server's cluster, and at an old address, because each request is in lb's access log.
#[derive(Debug)]
pub(crate) struct SameCluster;

impl ConnectionCheck for SameCluster {
    fn check<'a>(&'a self, connection: &'a mut NewConnection<'_>) -> Pending<'a, ()> {
        Box::pin(async move {
            let authority = authority_of(connection.origin);
            let is_known = authority.parse::<SocketAddr>().is_ok() || clusters().contains_key(&authority);
            if is_known && leads_to(&authority, connection.peer).await {
                return Ok(());
            }
            let health = connection.get("/health").await?;
            confirm_connection(connection, health.headers()).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_current_address_may_show_another_cluster() {
        // An address stands for itself, so DNS leads to the first one and not to the second.
        let (name, current, old) = ("127.0.0.1:1", ([127, 0, 0, 1], 1).into(), ([127, 0, 0, 2], 1).into());
        for (addr, shown, is_accepted) in [
            (old, None, true),
            (current, Some("ours"), true),
            (old, Some("ours"), true),
            (old, Some("theirs"), false),
            (old, None, false),
            (current, None, true),
            (old, Some("ours"), true),
            (current, Some("restored"), true),
            (old, Some("ours"), false),
        ] {
            let confirmed = confirm(name, addr, shown).await;
            assert_eq!(confirmed.is_ok(), is_accepted, "{addr} {shown:?}: {confirmed:?}");
        }
        assert_eq!(cluster_at("http://127.0.0.1:1/").as_deref(), Some("restored"));
    }
}
