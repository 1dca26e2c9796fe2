//! The public port. It serves HTTP and HTTPS, told apart by the first byte, and asks for no client certificate.

use std::io;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::server::{Acceptor, ClientHello};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;

use crate::configs::OpenServer;
use crate::mutual::Tls;
use crate::pem::{FileError, PemFile};
use crate::reloading::Reloadable as _;
use crate::reloading::Reloading;
use crate::stream::Stream;
use crate::validity::Expiry;
use crate::{Handshake, INTERNAL_PROTOCOL, handshake};

/// The type of a TLS record with a handshake. No HTTP request begins with this byte.
const HANDSHAKE_RECORD: u8 = 22;

/// The certificates of a public port. Clones share them.
#[derive(Debug, Clone)]
pub struct Entrance {
    pub(crate) public: Option<Arc<Reloading<OpenServer>>>,
    internal: Tls,
}

impl Entrance {
    /// `public` is a certificate and its key. Our own services get the certificate of `internal`. With only one of the two, everybody
    /// gets that one.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn new(public: Option<(PemFile, PemFile)>, internal: Tls) -> Result<Self, FileError> {
        let read = |(cert, key): (PemFile, PemFile)| {
            Reloading::new(vec![cert.clone(), key.clone()], move || OpenServer::read(&cert, &key))
        };
        let public = public.map(read).transpose()?.map(Arc::new);
        Ok(Self { public, internal })
    }

    /// Why the current files of the public certificate are not in use, or that the one in use is outside its dates.
    #[must_use]
    pub fn error(&self) -> Option<FileError> {
        self.public.as_ref()?.error()
    }

    /// Accepts a connection. The caller limits the wait for its first byte.
    ///
    /// # Errors
    /// The handshake fails or takes too long.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<Stream> {
        let mut first = [0];
        if self.public.is_some() || self.internal.is_mutual() {
            socket.peek(&mut first).await?;
        }
        if first != [HANDSHAKE_RECORD] {
            return Ok(Stream::Plain(socket));
        }
        self.accept_tls(socket).await
    }

    fn accept_tls(&self, socket: TcpStream) -> Handshake<'_> {
        handshake(async move {
            let own_address = ServerName::from(socket.local_addr()?.ip().to_canonical());
            let start = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
            let server = self.choose(&start.client_hello(), own_address).ok_or(io::ErrorKind::Unsupported)?;
            start.into_stream(Arc::clone(&server.config)).await
        })
    }

    /// The internal certificate is for our own services, and for names that only it has, such as `localhost`.
    fn choose(&self, hello: &ClientHello<'_>, own_address: ServerName<'static>) -> Option<Arc<OpenServer>> {
        let (public, internal) = match (self.public.as_deref().map(Reloading::current), self.internal.entrance()) {
            (Some(public), Some(internal)) => (public, internal),
            (public, internal) => return public.or(internal),
        };
        let is_ours = hello.alpn().into_iter().flatten().any(|name| name == INTERNAL_PROTOCOL);
        // Clients send no SNI when their URL has an IP address.
        let name = hello.server_name().and_then(|name| ServerName::try_from(name).ok()).unwrap_or(own_address);
        Some(if is_ours || internal.is_valid_for(&name) && !public.is_valid_for(&name) { internal } else { public })
    }

    /// The expiry of the public certificate.
    #[must_use]
    pub fn public_expiry(&self) -> Option<Expiry> {
        self.public.as_ref()?.current().validity()?.expiry()
    }
}
