//! Makes the connections of hyper's pool.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tls::{Stream, Tls};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tower_service::Service;

use crate::error::NO_HANDSHAKE;
use crate::policy::{Reach, Rules};
use crate::watched::Watched;

type Pending<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

#[derive(Debug, Clone)]
pub(crate) struct Connector {
    pub(crate) peers: Peers,
    pub(crate) timeout: Duration,
}

/// Who has chosen the addresses.
#[derive(Debug, Clone)]
pub(crate) enum Peers {
    /// The operator. Every address is allowed, and errors say which TLS settings to check.
    Configured { tls: Tls, is_foreign: bool },
    /// Users. The program's certificate is not presented, and errors do not mention it.
    Restricted { rules: Arc<Rules>, tls: Arc<ClientConfig> },
    /// The operator, and all requests go through this HTTP proxy.
    Proxied(Uri),
}

impl Connector {
    async fn connect(self, uri: Uri) -> io::Result<Socket> {
        let (host, is_https) = (uri.host().unwrap_or_default(), uri.scheme_str() == Some("https"));
        let stream = match &self.peers {
            Peers::Configured { tls, is_foreign } => {
                let socket = timeout(self.timeout, self.tcp(HttpConnector::new()).call(uri.clone())).await?;
                let socket = socket.map_err(io::Error::other)?.into_inner();
                let stream = match (is_https, is_foreign) {
                    (true, _) => timeout(self.timeout, tls.connect(socket, host)).await,
                    (false, true) => Ok(Ok(Stream::Plain(socket))),
                    (false, false) => timeout(self.timeout, tls.connect_internal(socket, host)).await,
                };
                let stream = stream.unwrap_or_else(|late| Err(late.into()));
                let stream = stream.map_err(|error| io::Error::other(format!("{NO_HANDSHAKE}: {error}")))?;
                Watched::new(stream, true)
            }
            Peers::Proxied(proxy) => {
                if proxy.scheme_str() != Some("http") || is_https {
                    return Err(io::Error::other("a proxy and its target must both have an http:// URL"));
                }
                let socket = timeout(self.timeout, self.tcp(HttpConnector::new()).call(proxy.clone())).await?;
                Watched::new(Stream::Plain(socket.map_err(io::Error::other)?.into_inner()), false)
            }
            // The lookup and the handshake count against the timeout of the request.
            Peers::Restricted { rules, tls } => {
                // Checked for each connection, so that a redirect is checked too.
                let (_, reach) = rules.target(&uri.to_string()).map_err(io::Error::other)?;
                let mut tcp = self.tcp(HttpConnector::new_with_resolver(Resolver(Arc::clone(rules), reach)));
                let socket = tcp.call(uri.clone()).await.map_err(io::Error::other)?.into_inner();
                let stream = if is_https {
                    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
                    let handshake =
                        TlsConnector::from(Arc::clone(tls)).connect(name.map_err(io::Error::other)?, socket);
                    Stream::Tls(Box::new(handshake.await?.into()))
                } else {
                    Stream::Plain(socket)
                };
                Watched::new(stream, false)
            }
        };
        Ok(Socket {
            io: TokioIo::new(stream),
            is_proxied: matches!(self.peers, Peers::Proxied(_)),
        })
    }

    fn tcp<R>(&self, mut tcp: HttpConnector<R>) -> HttpConnector<R> {
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        // hyper divides this timeout among a name's addresses. It does not cover the DNS lookup.
        tcp.set_connect_timeout(Some(self.timeout));
        tcp
    }
}

/// Resolves names to the addresses that the rules allow.
#[derive(Clone)]
struct Resolver(Arc<Rules>, Reach);

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pending<Self::Response>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let Self(rules, reach) = self.clone();
        // hyper fills in the port.
        Box::pin(async move { Ok(rules.resolve(reach, name.as_str(), 0).await?.into_iter()) })
    }
}

impl Service<Uri> for Connector {
    type Response = Socket;
    type Error = io::Error;
    type Future = Pending<Socket>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

/// A stream with the traits that the pool asks for.
pub(crate) struct Socket {
    io: TokioIo<Watched>,
    is_proxied: bool,
}

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_proxied)
    }
}

impl Read for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl Write for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
