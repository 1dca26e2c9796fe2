//! `SECRETS_KEY_FILE`: the key of encrypted payloads. A service that has never encrypted any needs none.

use std::path::Path;

use anyhow::Context;
use db::Database;
use db_service::key_file::{self, KeyError};
use db_service::vault::{SealedText, Vault};

use crate::store::secrets;

/// The name of the stored text that shows whether a key fits.
const KEY_CHECK: &str = "key_check";

/// The vault of a database. A key is created only when payloads are first encrypted.
pub(crate) async fn open(path: Option<&Path>, db: &Database, encrypts_payloads: bool) -> anyhow::Result<Vault> {
    let check: Option<SealedText> = db.read(|tx| secrets::find(tx, KEY_CHECK)).await?;
    if check.is_none() && !encrypts_payloads {
        // The key is only of use if another instance on this database begins to encrypt.
        let existing = path.and_then(|path| key_file::read(path, true).ok());
        return Ok(existing.unwrap_or_default());
    }
    let path = path.context(
        "SECRETS_KEY_FILE (--secrets-key-file) is not set, but the database holds payloads that were stored with ENCRYPT_PAYLOADS=1; \
         expected the file with their key",
    )?;
    let vault = read_verified(path, db, check.is_some()).await;
    let vault = vault.with_context(|| format!("SECRETS_KEY_FILE {path:?}"))?;
    Ok(vault.encrypting_payloads(encrypts_payloads))
}

async fn read_verified(path: &Path, db: &Database, is_sealed: bool) -> Result<Vault, KeyError> {
    let vault = key_file::read(path, is_sealed)?;
    let candidate = key_file::new_check(&vault)?;
    let stored = db.write(move |tx| secrets::get_or_insert(tx, KEY_CHECK, &candidate));
    key_file::verify(&vault, &stored.await?)?;
    Ok(vault)
}
