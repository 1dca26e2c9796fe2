//! Builds rustls's configurations from files.

use std::sync::Arc;

use rustls::client::{Resumption, WantsClientCert, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateRevocationListDer, ServerName};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, ServerConfig, WantsVerifier};

use crate::INTERNAL_PROTOCOL;
use crate::pem::{FileError, PemFile};
use crate::reloading::Reloadable;
use crate::validity::Validity;

const HAS_VERSIONS: &str = "ring has cipher suites for TLS 1.2 and 1.3";

/// The TLS configurations of a program that has a certificate from the installation's authority.
#[derive(Debug)]
pub(crate) struct Member {
    /// Requires a client certificate.
    pub(crate) server: Arc<ServerConfig>,
    /// Requires no client certificate.
    pub(crate) entrance: Arc<OpenServer>,
    pub(crate) clients: Arc<dyn ClientCertVerifier>,
    /// Trusts only the installation's authority.
    pub(crate) internal_client: Arc<ClientConfig>,
    /// Also trusts the authorities that browsers trust.
    pub(crate) public_client: Arc<ClientConfig>,
    /// A name in its own certificate.
    pub(crate) name: Option<String>,
    validity: Validity,
}

impl Member {
    pub(crate) fn read(cert: &PemFile, key: &PemFile, ca: &PemFile, crl: Option<&PemFile>) -> Result<Self, FileError> {
        let own = certified_key(cert, key)?;
        let resolver = || Arc::new(SingleCertAndKey::from(Arc::clone(&own)));
        let authority = Arc::new(with_authorities(RootCertStore::empty(), ca)?);

        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&authority), provider())
            .with_crls(revocation_lists(ca, crl)?)
            .allow_unknown_revocation_status()
            .build()
            .map_err(|error| crl.unwrap_or(ca).error(error))?;
        let server = server_builder().with_client_cert_verifier(Arc::clone(&clients));
        let mut server = server.with_cert_resolver(resolver());
        // A resumed session would skip the check of a certificate that has expired meanwhile.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;

        // Without revocation lists, because revoking a certificate is deliberate.
        let peers = WebPkiClientVerifier::builder_with_provider(Arc::clone(&authority), provider()).build();
        let peers = peers.map_err(|error| ca.error(error))?;
        let validity = Validity::new(cert, &own.cert)
            .issued_by(&ca.certificates()?)
            .verified_by(|own, intermediates, time| peers.verify_client_cert(own, intermediates, time).map(drop));

        let client = |roots| {
            let mut client = verifying(roots, ca, crl)?.with_client_cert_resolver(resolver());
            client.resumption = Resumption::disabled();
            Ok(client)
        };
        let mut internal_client = client(authority)?;
        internal_client.alpn_protocols = vec![b"http/1.1".to_vec(), INTERNAL_PROTOCOL.to_vec()];
        let parsed = webpki::EndEntityCert::try_from(&own.cert[0]).map_err(|error| cert.error(error))?;
        let name = parsed.valid_dns_names().next().map(|name| name.replace('*', "any"));
        Ok(Self {
            server: Arc::new(server),
            entrance: Arc::new(OpenServer::read(cert, key)?),
            clients,
            internal_client: Arc::new(internal_client),
            public_client: Arc::new(client(Arc::new(with_authorities(browser_roots(), ca)?))?),
            name,
            validity,
        })
    }
}

impl Reloadable for Member {
    fn validity(&self) -> Option<&Validity> {
        Some(&self.validity)
    }
}

/// A server that asks for no client certificate.
#[derive(Debug)]
pub(crate) struct OpenServer {
    pub(crate) config: Arc<ServerConfig>,
    own: Arc<CertifiedKey>,
    validity: Validity,
}

impl Reloadable for OpenServer {
    fn validity(&self) -> Option<&Validity> {
        Some(&self.validity)
    }
}

impl OpenServer {
    pub(crate) fn read(cert: &PemFile, key: &PemFile) -> Result<Self, FileError> {
        let own = certified_key(cert, key)?;
        let resolver = Arc::new(SingleCertAndKey::from(Arc::clone(&own)));
        let config = Arc::new(server_builder().with_no_client_auth().with_cert_resolver(resolver));
        let validity = Validity::new(cert, &own.cert).for_server();
        Ok(Self { config, own, validity })
    }

    pub(crate) fn is_valid_for(&self, name: &ServerName<'_>) -> bool {
        webpki::EndEntityCert::try_from(&self.own.cert[0])
            .is_ok_and(|own| own.verify_is_valid_for_subject_name(name).is_ok())
    }
}

impl Reloadable for ClientConfig {
    fn validity(&self) -> Option<&Validity> {
        None
    }
}

/// Like [`client_config`], but it also refuses revoked certificates.
pub(crate) fn checking_client(ca: &PemFile, crl: Option<&PemFile>) -> Result<ClientConfig, FileError> {
    Ok(verifying(Arc::new(with_authorities(browser_roots(), ca)?), ca, crl)?.with_no_client_auth())
}

fn verifying(
    roots: Arc<RootCertStore>,
    ca: &PemFile,
    crl: Option<&PemFile>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, FileError> {
    let servers = WebPkiServerVerifier::builder_with_provider(roots, provider())
        .with_crls(revocation_lists(ca, crl)?)
        .allow_unknown_revocation_status()
        .build();
    Ok(client_builder().with_webpki_verifier(servers.map_err(|error| crl.unwrap_or(ca).error(error))?))
}

/// rustls uses the first list of each authority, so the lists in `crl` take precedence over those in `ca`.
fn revocation_lists(
    ca: &PemFile,
    crl: Option<&PemFile>,
) -> Result<Vec<CertificateRevocationListDer<'static>>, FileError> {
    let own = crl.map(|crl| crl.required("revocation list")).transpose()?;
    Ok([own.unwrap_or_default(), ca.sections()?].concat())
}

/// A client without a certificate. It trusts the authorities that browsers trust, and those in `ca`.
///
/// # Errors
/// `ca` cannot be read or has no certificate.
pub fn client_config(ca: Option<&PemFile>) -> Result<ClientConfig, FileError> {
    let roots = ca.into_iter().try_fold(browser_roots(), with_authorities)?;
    Ok(client_builder().with_root_certificates(roots).with_no_client_auth())
}

fn certified_key(cert: &PemFile, key: &PemFile) -> Result<Arc<CertifiedKey>, FileError> {
    match CertifiedKey::from_der(cert.certificates()?, key.key()?, &provider()) {
        Ok(own) => Ok(Arc::new(own)),
        Err(rustls::Error::InconsistentKeys(_)) => Err(key.error("it is not the key of the certificate")),
        Err(error @ rustls::Error::InvalidCertificate(_)) => Err(cert.error(error)),
        Err(error) => Err(key.error(error)),
    }
}

fn browser_roots() -> RootCertStore {
    webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect()
}

fn with_authorities(mut roots: RootCertStore, ca: &PemFile) -> Result<RootCertStore, FileError> {
    for certificate in ca.certificates()? {
        roots.add(certificate).map_err(|error| ca.error(error))?;
    }
    Ok(roots)
}

fn server_builder() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(provider());
    builder.with_safe_default_protocol_versions().expect(HAS_VERSIONS)
}

fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder.with_safe_default_protocol_versions().expect(HAS_VERSIONS)
}

#[expect(deprecated, reason = "ring knows no post-quantum algorithms; aws-lc-rs would need a second C library")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
