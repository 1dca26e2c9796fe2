//! Seals what a stolen database must not reveal: secrets, and configurations whose headers may hold passwords.

use std::io::{self, ErrorKind};
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jobs::{Database, DbError, Transaction};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};

/// Bytes of a key, and of a webhook's secret.
const SECRET_BYTES: usize = 32;

/// What an operator can do about a missing or wrong key.
const REMEDY: &str = "copy the file from your backup, or from another distributor of this database. \
                      If it is lost, start with an empty database and register the receivers again";

/// The key, in memory.
#[derive(Debug)]
pub(crate) struct Vault {
    key: LessSafeKey,
    random: SystemRandom,
}

/// Decryption failed: the text was sealed with another key, or is damaged.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("a stored secret cannot be read: SECRETS_KEY_FILE has another key than the one it was stored with")]
pub(crate) struct WrongKey;

impl From<WrongKey> for DbError {
    fn from(error: WrongKey) -> Self {
        Self::Unexpected(error.to_string())
    }
}

/// Why the key file does not fit the database.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    #[error("the file is missing, but the database holds secrets that only its key can read; {REMEDY}")]
    Missing,
    #[error("it has another key than the one that the database's secrets were stored with; {REMEDY}")]
    Wrong,
    #[error(transparent)]
    File(#[from] io::Error),
    #[error(transparent)]
    Database(#[from] DbError),
}

impl Vault {
    /// Reads the key of a database. Creates a key only if the database holds nothing that was sealed with an earlier one.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub(crate) async fn for_database(path: &Path, db: &Database) -> Result<Self, KeyError> {
        if !path.try_exists()? && db.read(|tx| any_sealed(tx, "jobs")).await?.is_some() {
            return Err(KeyError::Missing);
        }
        let vault = Self::open(path)?;
        // A failed delivery whose key was lost long ago is no reason not to start.
        if let Some(sealed) = db.read(|tx| any_sealed(tx, "jobs WHERE state <> 'dead'")).await? {
            vault.open_text(&sealed).map_err(|WrongKey| KeyError::Wrong)?;
        }
        Ok(vault)
    }

    /// Reads the key file, and creates it if it is missing.
    ///
    /// # Errors
    /// The file cannot be read or written, or does not contain a key.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let random = SystemRandom::new();
        let text = match std::fs::read_to_string(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                create_key(path, &random)?;
                std::fs::read_to_string(path)?
            }
            text => text?,
        };
        let unusable = || io::Error::new(ErrorKind::InvalidData, "it is no key: 32 bytes in base64 are expected");
        let bytes = BASE64_STANDARD.decode(text.trim()).map_err(|_| unusable())?;
        let key = UnboundKey::new(&AES_256_GCM, &bytes).map_err(|_| unusable())?;
        Ok(Self {
            key: LessSafeKey::new(key),
            random,
        })
    }

    /// Seals a text.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub(crate) fn seal(&self, text: &str) -> io::Result<String> {
        let nonce = random_bytes::<NONCE_LEN>(&self.random)?;
        let mut sealed = text.as_bytes().to_vec();
        let bound = Nonce::assume_unique_for_key(nonce);
        self.key
            .seal_in_place_append_tag(bound, Aad::empty(), &mut sealed)
            .map_err(|_| io::Error::other("it is too long to be sealed"))?;
        Ok(BASE64_STANDARD.encode([&nonce[..], &sealed].concat()))
    }

    /// Decrypts the output of [`seal`](Self::seal).
    pub(crate) fn open_text(&self, sealed: &str) -> Result<String, WrongKey> {
        let mut bytes = BASE64_STANDARD.decode(sealed).map_err(|_| WrongKey)?;
        let (nonce, sealed) = bytes.split_at_mut_checked(NONCE_LEN).ok_or(WrongKey)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(|_| WrongKey)?;
        let plain = self
            .key
            .open_in_place(nonce, Aad::empty(), sealed)
            .map_err(|_| WrongKey)?;
        String::from_utf8(plain.to_vec()).map_err(|_| WrongKey)
    }

    /// A new secret for signatures, as Standard Webhooks write it.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub(crate) fn new_webhook_secret(&self) -> io::Result<String> {
        let bytes = random_bytes::<SECRET_BYTES>(&self.random)?;
        Ok(format!(
            "{}{}",
            outbound::signature::SECRET_PREFIX,
            BASE64_STANDARD.encode(bytes)
        ))
    }
}

/// A sealed text of a destination, a subscription, or a delivery whose job is in `jobs`.
fn any_sealed(tx: &mut dyn Transaction, jobs: &str) -> Result<Option<String>, DbError> {
    for query in [
        "SELECT secret FROM destinations LIMIT 1",
        "SELECT body FROM report_subscriptions LIMIT 1",
        &format!(
            "SELECT target FROM distribution_deliveries
             WHERE id IN (SELECT id FROM {jobs}) AND target IS NOT NULL ORDER BY id DESC LIMIT 1"
        ),
    ] {
        if let Some(row) = tx.query(query, &[])?.first() {
            return row.get(0).map(Some);
        }
    }
    Ok(None)
}

/// Creates the file with a new key, unless another distributor has just done so.
fn create_key(path: &Path, random: &SystemRandom) -> io::Result<()> {
    let text = BASE64_STANDARD.encode(random_bytes::<SECRET_BYTES>(random)?);
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(format!(".{:016x}", u64::from_be_bytes(random_bytes(random)?)));
    let unfinished = Path::new(&unfinished);
    service::files::write_private(unfinished, &text)?;
    // Unlike renaming, a link never replaces a file.
    let linked = std::fs::hard_link(unfinished, path);
    std::fs::remove_file(unfinished)?;
    match linked {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        // Some file systems have no links.
        Err(_) => service::files::write_private(path, &text),
        Ok(()) => Ok(()),
    }
}

fn random_bytes<const N: usize>(random: &SystemRandom) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    random
        .fill(&mut bytes)
        .map_err(|_| io::Error::other("the system has no random numbers"))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_sealed_opens_with_the_same_key_only() {
        let dir = tempfile::tempdir().unwrap();
        let [mine, other, bad] = ["mine", "other", "bad"].map(|name| dir.path().join(name));
        let sealed = Vault::open(&mine).unwrap().seal("whsec_1").unwrap();
        assert!(!sealed.contains("whsec"));
        let again = Vault::open(&mine).unwrap();
        assert_eq!(again.open_text(&sealed).unwrap(), "whsec_1");
        assert_ne!(
            again.seal("whsec_1").unwrap(),
            sealed,
            "equal secrets do not look equal"
        );
        let other = Vault::open(&other).unwrap();
        assert!(other.open_text(&sealed).is_err() && other.open_text("x").is_err());
        std::fs::write(&bad, "password").unwrap();
        assert!(Vault::open(&bad).unwrap_err().to_string().contains("32 bytes"));
    }
}
