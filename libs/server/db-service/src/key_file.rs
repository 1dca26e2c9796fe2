//! `SECRETS_KEY_FILE`: the key of the vault.

use std::io::{self, ErrorKind};
use std::path::Path;

use db::DbError;

use crate::vault::{SealedText, Vault, new_key, random_bytes};

/// What an operator can do about a missing or wrong key.
const REMEDY: &str = "copy the file from your backup, or from another instance on this database. \
                      If it is lost, start with an empty database";

/// Why the key file does not fit the database.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The file does not exist, and a new key would not do.
    #[error("the file is missing, but the database holds secrets or payloads that only its key can read; {REMEDY}")]
    Missing,
    /// The key does not open what is stored.
    #[error("it has another key than the one that the database's secrets or payloads were stored with; {REMEDY}")]
    Wrong,
    /// The file cannot be read or created, or holds no key.
    #[error(transparent)]
    File(#[from] io::Error),
    /// The database failed.
    #[error(transparent)]
    Database(#[from] DbError),
}

/// Reads a key. A missing file is created, unless the database `is_sealed` with an earlier key.
///
/// # Errors
/// The file is missing although it is needed, or cannot be used.
pub fn read(path: &Path, is_sealed: bool) -> Result<Vault, KeyError> {
    if is_sealed && !path.try_exists()? {
        return Err(KeyError::Missing);
    }
    Ok(read_or_create(path)?)
}

/// A text for [`verify`]. A service stores it before its first encrypted payload, so that no start has to search for one.
///
/// # Errors
/// The system has no random numbers.
pub fn new_check(vault: &Vault) -> Result<SealedText, KeyError> {
    Ok(vault.seal_text("key check").map_err(io::Error::other)?)
}

/// Tests the key with a stored text.
///
/// # Errors
/// The text was sealed with another key.
pub fn verify(vault: &Vault, stored: &SealedText) -> Result<(), KeyError> {
    vault.open_text(stored).map(drop).map_err(|_| KeyError::Wrong)
}

fn read_or_create(path: &Path) -> io::Result<Vault> {
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            create(path)?;
            std::fs::read_to_string(path)?
        }
        text => text?,
    };
    let unusable = || io::Error::new(ErrorKind::InvalidData, "it is not a key: 32 bytes in base64 are expected");
    Vault::new(text.trim()).ok_or_else(unusable)
}

/// Creates the file with a new key, unless another process has just done so.
fn create(path: &Path) -> io::Result<()> {
    let text = new_key().map_err(io::Error::other)?;
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(format!(".{}", u64::from_le_bytes(random_bytes().map_err(io::Error::other)?)));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_sealed_opens_with_the_same_key_only() {
        let dir = tempfile::tempdir().unwrap();
        let [mine, other, bad] = ["mine", "other", "bad"].map(|name| dir.path().join(name));
        let sealed = read_or_create(&mine).unwrap().seal_text("whsec_1").unwrap();
        assert!(!format!("{sealed:?}").contains("whsec"));
        let again = read_or_create(&mine).unwrap();
        assert_eq!(again.open_text(&sealed).unwrap(), "whsec_1");
        assert_ne!(again.seal_text("whsec_1").unwrap(), sealed, "equal secrets do not look equal");
        let (other, damaged) = (read_or_create(&other).unwrap(), serde_json::from_str("\"x\"").unwrap());
        assert!(other.open_text(&sealed).is_err() && other.open_text(&damaged).is_err());
        std::fs::write(&bad, "password").unwrap();
        assert!(read_or_create(&bad).unwrap_err().to_string().contains("32 bytes"));
    }
}
