//! `SECRETS_KEY_FILE`: the key of the vault.

use std::io::{self, ErrorKind};
use std::path::Path;

use db::{Database, DbError};
use jobs::JobState;
use uuid::Uuid;

use crate::model::vault::{Vault, new_key};
use crate::store::secrets::any_sealed;

/// What an operator can do about a missing or wrong key.
const REMEDY: &str = "copy the file from your backup, or from another distributor of this database. \
                      If it is lost, start with an empty database and register the receivers again";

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

/// Reads the key of a database. Creates a key only if the database holds nothing that was sealed with an earlier one.
pub(crate) async fn open(path: &Path, db: &Database) -> Result<Vault, KeyError> {
    if !path.try_exists()? && db.read(|tx| any_sealed(tx, None)).await?.is_some() {
        return Err(KeyError::Missing);
    }
    let vault = read_or_create(path)?;
    // A failed delivery whose key was lost long ago is no reason not to start.
    if let Some(sealed) = db.read(|tx| any_sealed(tx, Some(JobState::Dead))).await? {
        vault.open_text(&sealed).map_err(|_| KeyError::Wrong)?;
    }
    Ok(vault)
}

fn read_or_create(path: &Path) -> io::Result<Vault> {
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            create(path)?;
            std::fs::read_to_string(path)?
        }
        text => text?,
    };
    let unusable = || io::Error::new(ErrorKind::InvalidData, "it is no key: 32 bytes in base64 are expected");
    Vault::new(text.trim()).ok_or_else(unusable)
}

/// Creates the file with a new key, unless another distributor has just done so.
fn create(path: &Path) -> io::Result<()> {
    let text = new_key().map_err(io::Error::other)?;
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(format!(".{}", Uuid::now_v7().simple()));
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
        assert_ne!(
            again.seal_text("whsec_1").unwrap(),
            sealed,
            "equal secrets do not look equal"
        );
        let (other, damaged) = (read_or_create(&other).unwrap(), serde_json::from_str("\"x\"").unwrap());
        assert!(other.open_text(&sealed).is_err() && other.open_text(&damaged).is_err());
        std::fs::write(&bad, "password").unwrap();
        assert!(read_or_create(&bad).unwrap_err().to_string().contains("32 bytes"));
    }
}
