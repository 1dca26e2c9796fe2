//! The general HTTP client: hyper's pool, with the program's key and certificate ([`Client::new`]), or with an address policy for
//! URLs that users choose ([`Client::with_policy`]).
//!
//! - A program with a certificate speaks TLS to `http://` addresses too. So no address changes when TLS is turned on, and none can be
//!   forgotten.
//! - A request that may have arrived is never sent again. Only [`Client::with_env_proxy`] uses a proxy.
//! - A connection to a [wrong peer](addressee) is closed, and each new connection resolves the name again.
//! - Errors never contain the URL, which may hold a password or a lock's token.
//!
//! reqwest can neither use TLS for `http://` nor read certificates again. With ring as rustls's provider it also makes `reqwest::Client::new`
//! panic in every program that depends on `kv-client`.

pub mod addressee;
mod check;
mod connect;
mod connector;
mod error;
pub mod identity;
mod lookup;
mod policy;
mod request;
mod response;
mod watched;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderValue;
use http::header::InvalidHeaderValue;
pub use http::{Method, StatusCode, header};
use http_body_util::Full;
use hyper_util::client::legacy;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::{TokioExecutor, TokioTimer};
pub use tls::Tls;
pub use url::Url;

pub use crate::check::{ConnectionCheck, NewConnection, Pending};
pub use crate::connect::connect;
use crate::connector::{Connector, Peers};
pub use crate::error::{ConnectFailure, Error, with_causes};
pub use crate::lookup::{ALL_NAMESERVERS_TIMEOUT, Fallback, leads_to, lookup, lookup_with};
pub use crate::policy::Rules;
pub use crate::request::Request;
pub use crate::response::Response;

/// Idle connections are closed after this time, so that those to a replaced server disappear.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The same for the servers of users. Many servers close idle connections after a minute.
const RESTRICTED_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest read buffer of a connection to one of our services, and so the longest head of a response. An idle connection keeps its
/// buffer, which hyper would let grow to 408 KiB.
pub const MAX_BUFFER_BYTES: usize = 64 << 10;

/// How a program proves who it is. The default proves nothing, which is enough for an open installation.
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    /// The header `Authorization`; see [`bearer`]. A password in the URL takes precedence.
    pub authorization: Option<HeaderValue>,
    /// Its certificate, and whom it trusts.
    pub tls: Tls,
}

/// The value of `Authorization` for an API key or a JWT. `Debug` does not show it.
///
/// # Errors
/// The key has characters that no header may have.
pub fn bearer(key: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    let mut value = HeaderValue::from_bytes(format!("Bearer {}", key.trim()).as_bytes())?;
    value.set_sensitive(true);
    Ok(value)
}

/// The limits of a client.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Longest time to make a connection. A TLS handshake may take as long again, and so may the DNS lookup, or half of `timeout` up to
    /// 15 s. With an address policy, only `timeout` limits the handshake and the lookup.
    pub connect_timeout: Duration,
    /// Longest time from the start of a request to the end of its answer.
    pub timeout: Duration,
    /// For endless streams: the timeout restarts with each piece of the body.
    pub is_streaming: bool,
    /// Idle connections kept per server.
    pub max_idle_connections: usize,
    /// Most redirects that are followed. The key goes to no other origin.
    pub max_redirects: usize,
    /// For servers that are not ours, such as an identity provider: they get no key, and `http://` means no TLS.
    pub is_foreign: bool,
}

impl Options {
    /// For short requests to our own services.
    #[must_use]
    pub const fn new(connect_timeout: Duration, timeout: Duration) -> Self {
        Self {
            connect_timeout,
            timeout,
            is_streaming: false,
            max_idle_connections: 32,
            max_redirects: 0,
            is_foreign: false,
        }
    }

    /// For addresses that people type, which may lead to a proxy that redirects.
    #[must_use]
    pub const fn with_redirects(self) -> Self {
        Self { max_redirects: 10, ..self }
    }
}

/// A client. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Client {
    pool: legacy::Client<Connector, Full<Bytes>>,
    authorization: Option<HeaderValue>,
    proxy_authorization: Option<HeaderValue>,
    policy: Option<Arc<Rules>>,
    addressees: Option<&'static str>,
    is_checked: bool,
    options: Options,
}

impl Client {
    /// Does not connect yet.
    #[must_use]
    pub fn new(credentials: &Credentials, options: Options) -> Self {
        Self::configured(credentials, options, None)
    }

    /// Like [`Self::new`], but a connection is used only after it has passed `check`.
    #[must_use]
    pub fn with_check(credentials: &Credentials, options: Options, check: Arc<dyn ConnectionCheck>) -> Self {
        Self { is_checked: true, ..Self::configured(credentials, options, Some(check)) }
    }

    /// Names the services, separated by commas, that all requests are meant for. See [`Error::is_wrong_peer`].
    #[must_use]
    pub fn meant_for(self, services: &'static str) -> Self {
        Self { addressees: Some(services), ..self }
    }

    /// A client of lb or a gateway, which does not use another installation at their old address.
    #[must_use]
    pub fn of_same_cluster(credentials: &Credentials, options: Options) -> Self {
        Self::configured(credentials, options, Some(Arc::new(identity::SameCluster)))
    }

    fn configured(credentials: &Credentials, options: Options, check: Option<Arc<dyn ConnectionCheck>>) -> Self {
        let peers = Peers::Configured { check, tls: credentials.tls.clone(), is_foreign: options.is_foreign };
        Self {
            authorization: credentials.authorization.clone().filter(|_| !options.is_foreign),
            ..Self::for_peers(peers, IDLE_TIMEOUT, options)
        }
    }

    /// For URLs that users choose: it connects only to addresses that `rules` allow, and sends no key.
    #[must_use]
    pub fn with_policy(rules: Arc<Rules>, tls: rustls::ClientConfig, options: Options) -> Self {
        let policy = Some(Arc::clone(&rules));
        let peers = Peers::Restricted { rules, tls: Arc::new(tls) };
        Self { policy, ..Self::for_peers(peers, RESTRICTED_IDLE_TIMEOUT, options) }
    }

    /// For the one `http://` server at `url`, through the proxy that `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY` select for it, if any.
    /// It sends no key.
    #[must_use]
    pub fn with_env_proxy(url: &Url, options: Options) -> Self {
        Self::with_proxy(&Matcher::from_env(), url, options)
    }

    fn with_proxy(proxies: &Matcher, url: &Url, options: Options) -> Self {
        let origin = url.origin().ascii_serialization().parse().ok();
        match origin.and_then(|origin| proxies.intercept(&origin)) {
            Some(proxy) => Self {
                proxy_authorization: proxy.basic_auth().cloned(),
                ..Self::for_peers(Peers::Proxied(proxy.uri().clone()), IDLE_TIMEOUT, options)
            },
            None => Self::new(&Credentials::default(), options),
        }
    }

    fn for_peers(peers: Peers, idle_timeout: Duration, options: Options) -> Self {
        let mut builder = legacy::Client::builder(TokioExecutor::new());
        if matches!(peers, Peers::Configured { is_foreign: false, .. }) {
            builder.http1_max_buf_size(MAX_BUFFER_BYTES);
        }
        let pool = builder
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(idle_timeout)
            .pool_max_idle_per_host(options.max_idle_connections)
            .build(Connector { peers, timeout: options.connect_timeout, request_timeout: options.timeout });
        Self {
            pool,
            authorization: None,
            proxy_authorization: None,
            policy: None,
            addressees: None,
            is_checked: false,
            options,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_proxy_gets_the_whole_url_and_its_password_unless_the_host_is_exempt() {
        let echo = async |uri: http::Uri, headers: http::HeaderMap| {
            let password = headers.get(header::PROXY_AUTHORIZATION);
            format!("{uri} {}", password.map_or("-", |value| value.to_str().unwrap()))
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(echo)).into_future());
        let url = Url::parse(&format!("http://{addr}/spans")).unwrap();
        let options = Options::new(Duration::from_secs(60), Duration::from_secs(60));
        for (exempt, expected) in [("", format!("{url} Basic YTpi")), ("127.0.0.1", "/spans -".to_owned())] {
            let proxies = Matcher::builder().http(format!("http://a:b@{addr}")).no(exempt).build_strict().unwrap();
            let response = Client::with_proxy(&proxies, &url, options).get(&url).send().await;
            assert_eq!(response.unwrap().bytes().await.unwrap(), expected.as_bytes());
        }
    }

    #[tokio::test]
    async fn a_connection_to_a_wrong_or_doubtful_peer_is_not_kept() {
        use axum::extract::ConnectInfo;
        use axum::response::AppendHeaders;

        for (status, service, expected) in [
            (421, Some("kvstore"), 3),
            (421, Some("gateway"), 1),
            (404, Some("gateway"), 1),
            (404, None, 2),
            (429, None, 1),
            (200, None, 1),
        ] {
            let (seen, peers) = std::sync::mpsc::channel();
            let respond = async move |ConnectInfo(peer): ConnectInfo<std::net::SocketAddr>| {
                seen.send(peer).unwrap();
                let mark = service.map(|name| (addressee::SERVICE_HEADER, name));
                (StatusCode::from_u16(status).unwrap(), AppendHeaders(mark))
            };
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}/", listener.local_addr().unwrap());
            let routes = axum::Router::new().fallback(respond);
            let routes = routes.into_make_service_with_connect_info::<std::net::SocketAddr>();
            tokio::spawn(axum::serve(listener, routes).into_future());
            let options = Options::new(Duration::from_secs(60), Duration::from_secs(60));
            let client = Client::new(&Credentials::default(), options).meant_for("gateway");
            for _ in 0..3 {
                let error = client.get(&url).send().await.err();
                assert_eq!(error.is_some_and(|error| error.is_wrong_peer()), service == Some("kvstore"));
                tokio::time::pause();
                tokio::time::sleep(request::DOUBTFUL_LIFETIME).await;
                tokio::time::resume();
            }
            let connections: std::collections::HashSet<_> = peers.try_iter().collect();
            assert_eq!(connections.len(), expected, "{status} from {service:?}");
        }
    }

    #[tokio::test]
    async fn only_connections_to_foreign_servers_get_a_large_buffer() {
        let long_head = async || [("x-long", "x".repeat(5 * MAX_BUFFER_BYTES))];
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Url::parse(&format!("http://{}/", listener.local_addr().unwrap())).unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(long_head)).into_future());
        let options = Options::new(Duration::from_secs(60), Duration::from_secs(60));
        for is_foreign in [false, true] {
            let client = Client::new(&Credentials::default(), Options { is_foreign, ..options });
            assert_eq!(client.get(&url).send().await.is_ok(), is_foreign);
        }
    }
}
