//! The table `report_files`.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use db::{Transaction, params, select};
use distributor_api::DistributionId;
use error::{Error, Result};
use serde::Deserialize;

use crate::model::reports::report_file::File;
use crate::model::secrets::vault::{StoredPayload, Vault};

pub(crate) fn insert(tx: &mut dyn Transaction, vault: &Vault, of: &DistributionId, file: &File) -> Result<()> {
    let content = BASE64_STANDARD.encode(&file.bytes);
    Ok(tx.send(
        "INSERT INTO report_files (distribution_id, name, content_type, content) VALUES ($1, $2, $3, $4)",
        params![of, file.name, file.content_type, vault.seal_payload(content)?],
    )?)
}

/// None if the distribution has no file, or it was erased.
pub(crate) fn find(tx: &mut dyn Transaction, vault: &Vault, of: &DistributionId) -> Result<Option<File>> {
    #[derive(Deserialize)]
    struct FileRow {
        name: String,
        content_type: String,
        content: StoredPayload,
    }
    let query = select!(FileRow, "FROM report_files WHERE distribution_id = $1");
    let Some(row) = tx.query_opt::<FileRow>(query, params![of])? else {
        return Ok(None);
    };
    let bytes = BASE64_STANDARD.decode(vault.open_payload(row.content)?);
    Ok(Some(File { name: row.name, content_type: row.content_type, bytes: bytes.map_err(Error::internal)? }))
}
