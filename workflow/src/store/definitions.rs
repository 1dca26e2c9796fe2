//! Documents, and the named versions that refer to them.

use api_common::TenantId;
use api_common::checks::hash_of;
use clock::Timestamp;
use db::{DbError, Transaction, params, select};
use db_service::vault::{StoredJson, Vault};
use expr::Json;
use serde::{Deserialize, Serialize};
use workflow_api::definitions::DefinitionVersion;
use workflow_api::triggers::ActiveTrigger;
use workflow_api::{DefinitionId, DefinitionStatus};

use workflow_document::Level;
use workflow_document::definition::Definition;

/// Most versions that are listed.
const LIST_MAX: usize = 1_000;

/// A version of a definition, without its document.
#[derive(Debug, Deserialize)]
pub(crate) struct VersionRow {
    pub(crate) id: DefinitionId,
    pub(crate) version: String,
    pub(crate) status: DefinitionStatus,
    pub(crate) document_hash: String,
    trigger_event: Option<String>,
    created_at: Timestamp,
}

impl VersionRow {
    fn with_document(self, document: Json) -> DefinitionVersion {
        let Self { id, version, status, created_at, trigger_event, .. } = self;
        DefinitionVersion {
            id,
            version,
            status,
            created_at,
            document,
            schedule: None,
            trigger: trigger_event.map(|event| ActiveTrigger { event }),
            warnings: Vec::new(),
        }
    }
}

/// Stores a document once, and returns its key: its hash, with the level of the language.
pub(crate) fn put_document(
    tx: &mut dyn Transaction,
    vault: &Vault,
    document: &Json,
    now: Timestamp,
) -> Result<String, DbError> {
    let hash = Level::of_new(document).key(&hash_of(document));
    tx.execute(
        "INSERT INTO workflow_documents (hash, document, used_at) VALUES ($1, $2, $3)
         ON CONFLICT (hash) DO UPDATE SET used_at = excluded.used_at",
        params![hash, vault.seal_json(document)?, now],
    )?;
    Ok(hash)
}

pub(crate) fn document(tx: &mut dyn Transaction, vault: &Vault, hash: &str) -> Result<Option<Json>, DbError> {
    let found = tx.query_opt("SELECT document FROM workflow_documents WHERE hash = $1", params![hash])?;
    found.map(|document| vault.open_json(document)).transpose()
}

/// Stores a version. False if the version exists.
pub(crate) fn insert(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &Definition,
    status: DefinitionStatus,
    document_hash: &str,
    now: Timestamp,
) -> Result<bool, DbError> {
    #[derive(Serialize)]
    struct Row<'a> {
        owner: &'a TenantId,
        id: &'a DefinitionId,
        version: &'a str,
        status: DefinitionStatus,
        document_hash: &'a str,
        trigger_event: Option<&'a str>,
        created_at: Timestamp,
    }
    let row = Row {
        owner,
        id: &definition.id,
        version: &definition.version,
        status,
        document_hash,
        trigger_event: definition.trigger.as_ref().map(|trigger| trigger.event.as_str()),
        created_at: now,
    };
    tx.insert_new("workflow_definitions", &row)
}

/// A version of a definition. If `version` is empty, the newest active one.
pub(crate) fn find(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &DefinitionId,
    version: &str,
) -> Result<Option<VersionRow>, DbError> {
    let sql = select!(
        VersionRow,
        "FROM workflow_definitions WHERE owner = $1 AND id = $2 AND CASE WHEN $3 = '' THEN status = $4 ELSE version = $3 END
         ORDER BY created_at DESC, version DESC LIMIT 1"
    );
    tx.query_opt(sql, params![owner, id, version, DefinitionStatus::Active])
}

/// The version that has this document.
pub(crate) fn with_document(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    hash: &str,
) -> Result<Option<VersionRow>, DbError> {
    let sql = select!(VersionRow, "FROM workflow_definitions WHERE owner = $1 AND document_hash = $2 LIMIT 1");
    tx.query_opt(sql, params![owner, hash])
}

/// Deletes a version, unless it has changed since it was read. Its document counts as used now, because a queued start may need it.
pub(crate) fn delete(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    row: &VersionRow,
    now: Timestamp,
) -> Result<bool, DbError> {
    let touch = "UPDATE workflow_documents SET used_at = $2 WHERE hash = $1";
    tx.execute(touch, params![row.document_hash, now])?;
    let sql = "DELETE FROM workflow_definitions WHERE owner = $1 AND id = $2 AND version = $3 AND status = $4 AND document_hash = $5";
    Ok(tx.execute(sql, params![owner, row.id, row.version, row.status, row.document_hash])? > 0)
}

/// Whether a definition has any version.
pub(crate) fn exists(tx: &mut dyn Transaction, owner: &TenantId, id: &DefinitionId) -> Result<bool, DbError> {
    let sql = "SELECT 1 FROM workflow_definitions WHERE owner = $1 AND id = $2 LIMIT 1";
    Ok(!tx.query(sql, params![owner, id])?.is_empty())
}

/// False if there is no such version.
pub(crate) fn set_status(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &DefinitionId,
    version: &str,
    status: DefinitionStatus,
) -> Result<bool, DbError> {
    let sql = "UPDATE workflow_definitions SET status = $4 WHERE owner = $1 AND id = $2 AND version = $3";
    Ok(tx.execute(sql, params![owner, id, version, status])? > 0)
}

/// The versions of all definitions, without their documents.
pub(crate) fn list(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<DefinitionVersion>, DbError> {
    let sql = select!(
        VersionRow,
        "FROM workflow_definitions WHERE owner = $1 ORDER BY id, created_at DESC, version DESC LIMIT {LIST_MAX}"
    );
    let rows: Vec<VersionRow> = tx.query_as(sql, params![owner])?;
    Ok(rows.into_iter().map(|row| row.with_document(Json::Null)).collect())
}

/// The versions of one definition with their documents, newest first.
pub(crate) fn versions(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    id: &DefinitionId,
) -> Result<Vec<DefinitionVersion>, DbError> {
    #[derive(Deserialize)]
    struct DocumentRow {
        document: StoredJson<Json>,
    }
    let sql = select!(
        VersionRow,
        ", document FROM workflow_definitions JOIN workflow_documents ON hash = document_hash
         WHERE owner = $1 AND id = $2 ORDER BY created_at DESC, version DESC LIMIT {LIST_MAX}"
    );
    let rows = tx.query(sql, params![owner, id])?;
    let versions = rows.iter().map(|row| {
        Ok(row.parse::<VersionRow>()?.with_document(vault.open_json(row.parse::<DocumentRow>()?.document)?))
    });
    versions.collect()
}

/// The definitions that an event of this name starts. Only the newest active version of each counts.
pub(crate) fn triggered_by(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    event: &str,
) -> Result<Vec<VersionRow>, DbError> {
    let sql = select!(
        VersionRow,
        "FROM workflow_definitions AS one WHERE owner = $1 AND trigger_event = $2 AND status = $3 AND NOT EXISTS (
             SELECT 1 FROM workflow_definitions AS other WHERE other.owner = one.owner AND other.id = one.id
                 AND other.status = $3 AND (other.created_at, other.version) > (one.created_at, one.version))
         ORDER BY id"
    );
    tx.query_as(sql, params![owner, event, DefinitionStatus::Active])
}
