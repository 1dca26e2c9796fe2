//! The server's keys and the user's key, in the forms that OpenSSH's tools write.

use russh::client::Handler;
use russh::keys::{self, Algorithm, HashAlg, PrivateKey, PublicKey, PublicKeyOrCertificate, decode_secret_key};

use crate::channels::failure::bad_endpoint;

/// Longest `host_key` and `private_key`. An RSA key of 16,384 bits fits.
const KEY_MAX_BYTES: usize = 16 * 1024;
const HOST_KEY_TYPES: [&str; 5] =
    ["ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521", "ssh-rsa"];

/// Accepts only a server that has one of these keys.
#[derive(Debug, Clone)]
pub(super) struct HostKeys(Vec<PublicKey>);

impl HostKeys {
    /// Parses the output of `ssh-keyscan`, lines of `known_hosts`, or a `.pub` file. Host names are not compared.
    pub(super) fn parse(text: &str) -> error::Result<Self> {
        let invalid = |issue: &str| {
            bad_endpoint(format!(
                "host_key: {issue}; expected the server's Ed25519, ECDSA or RSA key as `ssh-keyscan SERVER` prints it"
            ))
        };
        if text.len() > KEY_MAX_BYTES {
            return Err(invalid(&format!("it has more than {KEY_MAX_BYTES} bytes")));
        }
        let mut keys = Vec::new();
        for (number, line) in (1_usize..).zip(text.lines().map(str::trim)) {
            if line.starts_with('@') {
                return Err(invalid(&format!("line {number} is a revoked key or a certificate authority")));
            }
            let words: Vec<&str> = line.split_whitespace().collect();
            // A server may also have keys of other types, which are skipped.
            let position = words.iter().position(|word| HOST_KEY_TYPES.contains(word));
            if let Some(position) = position.filter(|_| !line.starts_with('#')) {
                let key = PublicKey::from_openssh(&words[position..].join(" "));
                keys.push(key.map_err(|_| invalid(&format!("the key in line {number} is damaged")))?);
            }
        }
        if keys.is_empty() {
            return Err(invalid("it has no such key"));
        }
        Ok(Self(keys))
    }

    /// The algorithms to ask for. Otherwise a server with several keys may show one that is not pinned.
    pub(super) fn algorithms(&self) -> Vec<Algorithm> {
        let of_key = |key: &PublicKey| match key.algorithm() {
            Algorithm::Rsa { .. } => {
                [HashAlg::Sha512, HashAlg::Sha256].map(|hash| Algorithm::Rsa { hash: Some(hash) }).into()
            }
            algorithm => vec![algorithm],
        };
        self.0.iter().flat_map(of_key).collect()
    }
}

impl Handler for HostKeys {
    type Error = russh::Error;

    async fn check_server_key(&mut self, shown: &PublicKeyOrCertificate) -> Result<bool, Self::Error> {
        let is_pinned = |key: &PublicKey| self.0.iter().any(|pinned| pinned.key_data() == key.key_data());
        Ok(matches!(shown, PublicKeyOrCertificate::PublicKey { key, .. } if is_pinned(key)))
    }
}

/// Parses a key in OpenSSH's format, or in PEM as PKCS #1, PKCS #8 or SEC 1. The error never quotes it.
pub(super) fn private_key(text: &str) -> error::Result<PrivateKey> {
    let invalid = |issue: &str| {
        bad_endpoint(format!(
            "private_key: {issue}; expected an Ed25519, ECDSA or RSA key without a passphrase, as `ssh-keygen` writes it"
        ))
    };
    if text.len() > KEY_MAX_BYTES {
        return Err(invalid(&format!("it has more than {KEY_MAX_BYTES} bytes")));
    }
    let is_usable = |key: &PrivateKey| {
        matches!(key.algorithm(), Algorithm::Ed25519 | Algorithm::Ecdsa { .. } | Algorithm::Rsa { .. })
    };
    match decode_secret_key(text.trim(), None) {
        Ok(key) if is_usable(&key) => Ok(key),
        Ok(key) => Err(invalid(&format!("its type is {}", key.algorithm()))),
        Err(error) if matches!(error, keys::Error::KeyIsEncrypted) || text.contains("ENCRYPTED") => {
            Err(invalid("it has a passphrase"))
        }
        Err(_) => Err(invalid("it cannot be read")),
    }
}
