//! TLS between services: each side shows a certificate of the installation's authority.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::configs::{Member, OpenServer, checking_client, client_config};
use crate::pem::{FileError, PemFile};
use crate::reloading::Reloadable as _;
use crate::reloading::{RELOAD_EVERY, Reloading};
use crate::stream::Stream;
use crate::validity::Expiry;
use crate::{Handshake, handshake};

/// How often the certificate of an open connection is checked for its expiry.
const VERIFY_EVERY: Duration = Duration::from_secs(60);

/// The files of a program with a certificate.
#[derive(Debug, Clone)]
pub struct Files {
    /// Its certificate, followed by intermediate ones.
    pub cert: PemFile,
    /// The certificate's private key.
    pub key: PemFile,
    /// The installation's authorities, and perhaps their revocation lists.
    pub ca: PemFile,
    /// Revocation lists in a file of their own.
    pub crl: Option<PemFile>,
}

/// A program's certificate and trusted authorities. The default has no certificate and trusts the browser roots. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct Tls {
    pub(crate) member: Option<Arc<Reloading<Member>>>,
    /// For a program without a certificate that trusts a further authority.
    client: Option<Arc<Reloading<ClientConfig>>>,
    calls_itself: bool,
}

impl Tls {
    /// For a program with a certificate.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn mutual(Files { cert, key, ca, crl }: Files) -> Result<Self, FileError> {
        let files = [&cert, &key, &ca].into_iter().chain(&crl).cloned().collect();
        let member = Reloading::new(files, move || Member::read(&cert, &key, &ca, crl.as_ref()))?;
        Ok(Self { member: Some(Arc::new(member)), ..Self::default() })
    }

    /// For a program without a certificate that also trusts the authorities in `ca`.
    ///
    /// # Errors
    /// The file cannot be used.
    pub fn trusting(ca: PemFile, crl: Option<PemFile>) -> Result<Self, FileError> {
        let files = [&ca].into_iter().chain(&crl).cloned().collect();
        let client = Reloading::new(files, move || checking_client(&ca, crl.as_ref()))?;
        Ok(Self { client: Some(Arc::new(client)), ..Self::default() })
    }

    /// For calls to the program's own port. They expect its own name, because its certificate need not name the loopback address.
    #[must_use]
    pub fn to_itself(&self) -> Self {
        Self { calls_itself: true, ..self.clone() }
    }

    /// Whether connections between services use TLS.
    #[must_use]
    pub fn is_mutual(&self) -> bool {
        self.member.is_some()
    }

    /// Whether it reads any file: its own certificate, or an authority's.
    #[must_use]
    pub fn has_files(&self) -> bool {
        self.member.is_some() || self.client.is_some()
    }

    /// Why the current certificate files are not in use, or that the certificate in use is outside its dates.
    #[must_use]
    pub fn error(&self) -> Option<FileError> {
        match &self.member {
            Some(member) => member.error(),
            None => self.client.as_ref()?.error(),
        }
    }

    pub(crate) fn entrance(&self) -> Option<Arc<OpenServer>> {
        Some(Arc::clone(&self.member.as_ref()?.current().entrance))
    }

    /// Begins a connection to another service at `host`: with TLS if this program has a certificate, otherwise without.
    ///
    /// # Errors
    /// The handshake fails or takes too long.
    pub async fn connect_internal(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        let Some(member) = self.member.as_deref().map(Reloading::current) else {
            return Ok(Stream::Plain(socket));
        };
        let host = member.name.as_deref().filter(|_| self.calls_itself).unwrap_or(host);
        connect(Arc::clone(&member.internal_client), socket, host).await
    }

    /// Begins TLS with any server, as `https://` and `amqps://` ask for.
    ///
    /// # Errors
    /// The handshake fails or takes too long.
    pub async fn connect(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        connect(self.public_client()?, socket, host).await
    }

    /// Like [`Self::connect`], for a client that speaks only HTTP/2.
    ///
    /// # Errors
    /// The handshake fails or takes too long.
    pub async fn connect_http2(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        let mut config = Arc::unwrap_or_clone(self.public_client()?);
        config.alpn_protocols = vec![b"h2".to_vec()];
        connect(Arc::new(config), socket, host).await
    }

    fn public_client(&self) -> io::Result<Arc<ClientConfig>> {
        Ok(match (&self.member, &self.client) {
            (Some(member), _) => Arc::clone(&member.current().public_client),
            (None, Some(client)) => client.current(),
            (None, None) => Arc::new(client_config(None).map_err(io::Error::other)?),
        })
    }

    /// Accepts a connection. If this program has a certificate, the client needs one too.
    ///
    /// # Errors
    /// The handshake fails or takes too long.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<(Stream, Option<ClientCertificate>)> {
        self.accept_with(socket, Arc::clone).await
    }

    /// Like [`Self::accept`], for a server that speaks only HTTP/2. gRPC clients require that the handshake says so.
    ///
    /// # Errors
    /// The handshake fails or takes too long.
    pub async fn accept_http2(&self, socket: TcpStream) -> io::Result<(Stream, Option<ClientCertificate>)> {
        let with_http2 = |config: &Arc<ServerConfig>| {
            let mut config = ServerConfig::clone(config);
            config.alpn_protocols = vec![b"h2".to_vec()];
            Arc::new(config)
        };
        self.accept_with(socket, with_http2).await
    }

    async fn accept_with(
        &self,
        socket: TcpStream,
        adapt: fn(&Arc<ServerConfig>) -> Arc<ServerConfig>,
    ) -> io::Result<(Stream, Option<ClientCertificate>)> {
        let Some(member) = &self.member else {
            return Ok((Stream::Plain(socket), None));
        };
        let verified_by = member.current();
        let stream = accept(adapt(&verified_by.server), socket).await?;
        let chain = stream.peer_certificates().split_first();
        let (own, intermediates) = chain.ok_or_else(|| io::Error::other("the client has no certificate"))?;
        let certificate = ClientCertificate {
            own: own.clone(),
            intermediates: intermediates.to_vec(),
            member: Arc::clone(member),
            verified_by,
        };
        Ok((stream, Some(certificate)))
    }

    /// The expiry of the program's own certificate.
    #[must_use]
    pub fn expiry(&self) -> Option<Expiry> {
        self.member.as_ref()?.current().validity()?.expiry()
    }
}

fn accept(config: Arc<ServerConfig>, socket: TcpStream) -> Handshake<'static> {
    handshake(TlsAcceptor::from(config).accept(socket))
}

fn connect(config: Arc<ClientConfig>, socket: TcpStream, host: &str) -> Handshake<'_> {
    handshake(async move {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(config).connect(name, socket).await
    })
}

/// The certificate that a client has shown.
#[derive(Debug)]
pub struct ClientCertificate {
    own: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    member: Arc<Reloading<Member>>,
    verified_by: Arc<Member>,
}

impl ClientCertificate {
    /// Whether `name` is among its DNS names. Wildcards do not count.
    #[must_use]
    pub fn has_name(&self, name: &str) -> bool {
        let parsed = webpki::EndEntityCert::try_from(&self.own);
        parsed.is_ok_and(|parsed| parsed.valid_dns_names().any(|own| own.eq_ignore_ascii_case(name)))
    }

    /// Waits until it is revoked or has expired. Connections between services may stay open for months.
    pub async fn distrusted(&self) {
        let (mut verified_by, mut verified_at) = (Arc::clone(&self.verified_by), Instant::now());
        loop {
            tokio::time::sleep(RELOAD_EVERY).await;
            let member = self.member.current();
            if Arc::ptr_eq(&member, &verified_by) && verified_at.elapsed() < VERIFY_EVERY {
                continue;
            }
            if let Err(error) = member.clients.verify_client_cert(&self.own, &self.intermediates, UnixTime::now()) {
                return tracing::info!(%error, "closing the connection of a client");
            }
            (verified_by, verified_at) = (member, Instant::now());
        }
    }
}
