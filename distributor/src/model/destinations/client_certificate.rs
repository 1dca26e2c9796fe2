//! The certificate with which the distributor identifies itself to a destination.
//!
//! No error quotes a parser's message about PEM, because that may hold a line of the key.

use clock::Timestamp;
use distributor_api::options::PEM_MAX;
use error::{Error, Result};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_cert::Certificate;
use x509_cert::der::{Decode, Encode};

const CERTIFICATE: &str = "client_certificate";
const KEY: &str = "client_key";

/// Parses the certificate and its key, and checks that they belong together. None if there is neither.
pub(crate) fn parse(chain: Option<&str>, key: Option<&str>) -> Result<Option<CertifiedKey>> {
    let (chain, key) = match (chain, key) {
        (None, None) => return Ok(None),
        (None, Some(_)) => return Err(Error::invalid(CERTIFICATE, "missing; client_key needs it")),
        (Some(_), None) => return Err(Error::invalid(KEY, "missing; client_certificate needs it")),
        (Some(chain), Some(key)) => (parse_chain(chain)?, pem(KEY, key)?),
    };
    let key = PrivateKeyDer::from_pem_slice(key)
        .map_err(|_| Error::invalid(KEY, "expected a private key in PEM format, without a passphrase"))?;
    let key = any_supported_type(&key).map_err(|_| {
        Error::invalid(KEY, "expected RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519")
    })?;
    let certified = CertifiedKey::new(chain, key);
    if !is_pair(&certified)? {
        return Err(Error::invalid(KEY, "it does not belong to the first certificate in client_certificate"));
    }
    Ok(Some(certified))
}

/// Why receivers will reject the certificate at this time. That is no error, so that its destination can still be changed.
pub(crate) fn date_warning(chain: &str, now: Timestamp) -> Option<String> {
    let chain = parse_chain(chain).ok()?;
    let validity = *Certificate::from_der(&chain[0]).ok()?.tbs_certificate().validity();
    let (start, end, now) = (validity.not_before, validity.not_after, now.since(Timestamp::EPOCH));
    if now > end.to_unix_duration() {
        return Some(format!("configuration.{CERTIFICATE} expired at {end}"));
    }
    (now < start.to_unix_duration()).then(|| format!("configuration.{CERTIFICATE} is not valid before {start}"))
}

fn pem<'a>(field: &str, text: &'a str) -> Result<&'a [u8]> {
    if text.len() > PEM_MAX {
        return Err(Error::invalid(field, format!("it has more than {PEM_MAX} bytes")));
    }
    // Windows editors put a byte-order mark first.
    Ok(text.trim_start_matches('\u{feff}').as_bytes())
}

/// The result is never empty.
fn parse_chain(text: &str) -> Result<Vec<CertificateDer<'static>>> {
    if text.contains("PRIVATE KEY") {
        let issue = "it contains a private key, which would be readable; put that into client_key";
        return Err(Error::invalid(CERTIFICATE, issue));
    }
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem(CERTIFICATE, text)?).collect();
    chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(not_a_certificate)
}

/// rustls cannot read certificates of version 1, which OpenSSL before 3.2 issues by default. x509-cert can, but is stricter otherwise.
fn is_pair(certified: &CertifiedKey) -> Result<bool> {
    match certified.keys_match() {
        Ok(()) => Ok(true),
        Err(rustls::Error::InconsistentKeys(_)) => Ok(false),
        Err(_) => {
            let own = Certificate::from_der(&certified.cert[0]).map_err(|_| not_a_certificate())?;
            let public_key = own.tbs_certificate().subject_public_key_info().to_der().ok();
            Ok(public_key.as_deref() == certified.key.public_key().as_deref())
        }
    }
}

fn not_a_certificate() -> Error {
    Error::invalid(CERTIFICATE, "expected an X.509 certificate in PEM format, followed by any intermediate ones")
}
