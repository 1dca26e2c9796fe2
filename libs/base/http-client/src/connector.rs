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
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tower_service::Service;

use crate::check::{ConnectionCheck, NewConnection, Pending};
use crate::error::ConnectFailure;
use crate::lookup::{ALL_NAMESERVERS_TIMEOUT, Fallback, lookup_with};
use crate::policy::{Reach, Rules};
use crate::watched::Watched;

/// When a response's connection was made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpenedAt(pub(crate) Instant);

#[derive(Debug, Clone)]
pub(crate) struct Connector {
    pub(crate) peers: Peers,
    pub(crate) timeout: Duration,
    pub(crate) request_timeout: Duration,
}

/// Who has chosen the addresses.
#[derive(Debug, Clone)]
pub(crate) enum Peers {
    /// The operator. Every address is allowed, and errors say which TLS settings to check.
    Configured { tls: Tls, is_foreign: bool, check: Option<Arc<dyn ConnectionCheck>> },
    /// Users. The program's certificate is not presented, and errors do not mention it.
    Restricted { rules: Arc<Rules>, tls: Arc<ClientConfig> },
    /// The operator, and all requests go through this HTTP proxy.
    Proxied(Uri),
}

impl Connector {
    async fn connect(self, uri: Uri) -> io::Result<Socket> {
        let (host, is_https) = (uri.host().unwrap_or_default(), uri.scheme_str() == Some("https"));
        let stream = match &self.peers {
            Peers::Configured { tls, is_foreign, check } => {
                let began = Instant::now();
                let socket = self.resolve_and_connect(&uri).await?;
                let peer = socket.peer_addr()?;
                let secure = |socket| self.secure(socket, &uri, tls, *is_foreign);
                let reopen = || -> Pending<'_, Watched> {
                    Box::pin(async move {
                        let socket = timeout(self.timeout, TcpStream::connect(peer)).await??;
                        socket.set_nodelay(true)?;
                        secure(socket).await
                    })
                };
                let mut connection =
                    NewConnection { origin: &uri, peer, stream: Some(secure(socket).await?), reopen: &reopen };
                if let Some(check) = check {
                    // It ends before the request's own timeout, which would leave open whether the request was sent.
                    let limit = (self.request_timeout / 10 * 9).saturating_sub(began.elapsed());
                    let checked = timeout(limit, check.check(&mut connection)).await;
                    checked.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "no answer in time"))??;
                }
                connection.take_stream().await?
            }
            Peers::Proxied(proxy) => {
                if proxy.scheme_str() != Some("http") || is_https {
                    return Err(io::Error::other("a proxy and its target must both have an http:// URL"));
                }
                Watched::new(Stream::Plain(self.resolve_and_connect(proxy).await?), false)
            }
            // The lookup and the handshake count against the timeout of the request.
            Peers::Restricted { rules, tls } => {
                // Checked for each connection, so that a redirect is checked too.
                let (_, reach) = rules.target(&uri.to_string()).map_err(io::Error::other)?;
                let mut tcp =
                    self.tcp(HttpConnector::new_with_resolver(Resolver::Restricted(Arc::clone(rules), reach)));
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
        Ok(Socket { io: TokioIo::new(stream), is_proxied: matches!(self.peers, Peers::Proxied(_)) })
    }

    async fn resolve_and_connect(&self, uri: &Uri) -> io::Result<TcpStream> {
        let limit = (self.request_timeout / 2).min(ALL_NAMESERVERS_TIMEOUT).max(self.timeout);
        let fallback = match self.peers {
            Peers::Configured { is_foreign: false, .. } => Fallback::LastGood,
            _ => Fallback::Recent,
        };
        let mut tcp = self.tcp(HttpConnector::new_with_resolver(Resolver::Within(limit, fallback)));
        Ok(tcp.call(uri.clone()).await.map_err(io::Error::other)?.into_inner())
    }

    /// Adds TLS where a configured address needs it.
    async fn secure(&self, socket: TcpStream, uri: &Uri, tls: &Tls, is_foreign: bool) -> io::Result<Watched> {
        let host = uri.host().unwrap_or_default();
        let stream = match (uri.scheme_str() == Some("https"), is_foreign) {
            (true, _) => timeout(self.timeout, tls.connect(socket, host)).await,
            (false, true) => Ok(Ok(Stream::Plain(socket))),
            (false, false) => timeout(self.timeout, tls.connect_internal(socket, host)).await,
        };
        let stream = stream.unwrap_or_else(|late| Err(late.into()));
        let stream = stream
            .map_err(|error| io::Error::other(crate::Error::Connect(ConnectFailure::Handshake(error.to_string()))))?;
        Ok(Watched::new(stream, true))
    }

    fn tcp<R>(&self, mut tcp: HttpConnector<R>) -> HttpConnector<R> {
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        // hyper divides this timeout among a name's addresses. It does not cover the DNS lookup.
        tcp.set_connect_timeout(Some(self.timeout));
        tcp
    }
}

#[derive(Clone)]
enum Resolver {
    /// Resolves names to all their addresses, within this time.
    Within(Duration, Fallback),
    /// Resolves names to the addresses that the rules allow.
    Restricted(Arc<Rules>, Reach),
}

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pending<'static, Self::Response>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let resolver = self.clone();
        // hyper fills in the port.
        Box::pin(async move {
            let addrs = match resolver {
                Self::Within(limit, fallback) => lookup_with(&format!("{name}:0"), limit, fallback).await?,
                Self::Restricted(rules, reach) => rules.resolve(reach, name.as_str(), 0).await?,
            };
            Ok(addrs.into_iter())
        })
    }
}

impl Service<Uri> for Connector {
    type Response = Socket;
    type Error = io::Error;
    type Future = Pending<'static, Socket>;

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
        Connected::new().proxy(self.is_proxied).extra(OpenedAt(Instant::now()))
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
