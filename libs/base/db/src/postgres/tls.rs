//! Checks a server's certificate against the file that `sslrootcert` names, and against nothing else.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// What is checked of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    /// `verify-ca`
    Authority,
    /// `verify-full`
    AuthorityAndName,
}

/// Why the file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum AuthorityError {
    #[error("sslrootcert {0:?}: {1}")]
    Unreadable(PathBuf, pem::Error),
    #[error("sslrootcert {0:?}: it has no usable certificate in PEM format")]
    Empty(PathBuf),
}

/// The certificates of `sslrootcert`.
#[derive(Debug)]
pub(super) struct Authority {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    check: Check,
}

impl Authority {
    pub(super) fn read(path: &Path, check: Check) -> Result<Self, AuthorityError> {
        let certificates: Vec<_> = CertificateDer::pem_file_iter(path)
            .and_then(Iterator::collect)
            .map_err(|error| AuthorityError::Unreadable(path.to_owned(), error))?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        if roots.is_empty() {
            return Err(AuthorityError::Empty(path.to_owned()));
        }
        Ok(Self { certificates, roots, check })
    }

    /// Replaces the certificate authorities that `config` trusts.
    pub(super) fn apply_to(self, config: &mut ClientConfig) {
        let verifier =
            Verifier { authority: self, algorithms: config.crypto_provider().signature_verification_algorithms };
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
    }
}

#[derive(Debug)]
struct Verifier {
    authority: Authority,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Authority { certificates, roots, check } = &self.authority;
        let parsed = ParsedCertificate::try_from(end_entity)?;
        match verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, self.algorithms.all) {
            // `openssl req -x509` marks a self-signed certificate as an authority, which webpki rejects for a server after it has
            // checked the dates. libpq accepts it if it is the very certificate in the file.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if certificates.iter().any(|trusted| trusted.as_ref() == end_entity.as_ref()) => {}
            verified => verified?,
        }
        if *check == Check::AuthorityAndName {
            verify_server_name(&parsed, server_name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
