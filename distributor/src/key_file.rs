//! `SECRETS_KEY_FILE`: the key of the vault.

use std::path::Path;

use db::Database;
use db_service::key_file::{self, KeyError};
use jobs::JobState;

use crate::model::secrets::vault::Vault;
use crate::store::secrets::{any_sealed, keep_key_check};

/// Reads the key of a database. Creates a key only if the database holds nothing that was sealed with an earlier one.
pub(crate) async fn open(path: &Path, db: &Database, encrypts_payloads: bool) -> Result<Vault, KeyError> {
    let is_needed = db.read(|tx| any_sealed(tx, None)).await?.is_some();
    let vault = key_file::read(path, is_needed)?;
    // A failed delivery whose key was lost long ago is no reason not to start.
    if let Some(sealed) = db.read(|tx| any_sealed(tx, Some(JobState::Dead))).await? {
        key_file::verify(&vault, &sealed)?;
    }
    if encrypts_payloads {
        let check = key_file::new_check(&vault)?;
        key_file::verify(&vault, &db.write(move |tx| keep_key_check(tx, &check)).await?)?;
    }
    Ok(vault.encrypting_payloads(encrypts_payloads))
}
