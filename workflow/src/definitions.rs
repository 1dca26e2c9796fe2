//! Named, versioned workflow documents.

use expr::Json;
use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{hash_of, show_time};
use requests::stored::json;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::core::document::{Definition, Source};
use crate::services::{self, ConfiguredServices};

/// Whether a version may be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DefinitionStatus {
    Draft,
    /// The newest active version starts when a request names no version.
    Active,
    Deprecated,
    Archived,
}

impl DefinitionStatus {
    fn name(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Active => "active",
            Self::Deprecated => "deprecated",
            Self::Archived => "archived",
        }
    }
}

/// Stores a document once. Returns its hash.
pub(crate) fn keep(tx: &mut dyn Transaction, document: &Json, now: i64) -> Result<String, DbError> {
    let hash = hash_of(document);
    tx.execute(
        "INSERT INTO workflow_documents (hash, document, used_at) VALUES ($1, $2, $3)
         ON CONFLICT (hash) DO UPDATE SET used_at = excluded.used_at",
        &[(&hash).into(), document.to_string().into(), now.into()],
    )?;
    Ok(hash)
}

/// Probable mistakes in a document: those that parsing found, services that are not registered yet, and a version that is not active.
pub(crate) fn warnings(
    tx: &mut dyn Transaction,
    configured: &ConfiguredServices,
    owner: &str,
    definition: &Definition,
) -> Result<Vec<String>, DbError> {
    let mut warnings = definition.warnings.clone();
    let mut names: Vec<&str> = definition.services().collect();
    names.sort_unstable();
    names.dedup();
    for name in names {
        if services::find(tx, configured, owner, name)?.is_none() {
            warnings.push(format!(
                "the service {name:?} is not registered; its steps wait until it is"
            ));
        }
    }
    if definition.source != Source::Inline {
        let inactive = tx.query(
            "SELECT status FROM workflow_definitions WHERE owner = $1 AND id = $2 AND version = $3 AND status <> 'active'",
            &[owner.into(), (&definition.id).into(), (&definition.version).into()],
        )?;
        if let Some(row) = inactive.first() {
            let (version, status) = (&definition.version, row.get::<String>(0)?);
            warnings.push(format!(
                "version {version:?} has the status {status}; it starts only when a request names it"
            ));
        }
    }
    Ok(warnings)
}

/// Stores a version. True if it is new.
///
/// # Errors
/// [`Refusal::Conflict`] if the version has another document.
pub(crate) fn store(
    tx: &mut dyn Transaction,
    owner: &str,
    definition: &Definition,
    document: &Json,
    now: i64,
) -> Result<bool, Refusal> {
    let hash = keep(tx, document, now)?;
    let stored = tx.execute(
        "INSERT INTO workflow_definitions (owner, id, version, status, document_hash, trigger_event, created_at)
         VALUES ($1, $2, $3, 'active', $4, $5, $6) ON CONFLICT (owner, id, version) DO NOTHING",
        &[
            owner.into(),
            (&definition.id).into(),
            (&definition.version).into(),
            (&hash).into(),
            definition.trigger.as_ref().map(|trigger| trigger.event.clone()).into(),
            now.into(),
        ],
    )?;
    // Earlier releases stored documents with rounded numbers.
    let is_same = |known: &str| known == hash || known == hash_of(&document.to_value());
    if stored == 0 && !is_same(&find(tx, owner, &definition.id, Some(&definition.version))?.1) {
        let issue = format!(
            "version {:?} of {:?} has another document; give this one a new version",
            definition.version, definition.id
        );
        return Err(Refusal::Conflict(issue));
    }
    Ok(stored > 0)
}

/// A version and the hash of its document. Without a version, the newest active one.
///
/// # Errors
/// [`Refusal::NotFound`]
pub(crate) fn find(
    tx: &mut dyn Transaction,
    owner: &str,
    id: &str,
    version: Option<&str>,
) -> Result<(String, String), Refusal> {
    let rows = tx.query(
        "SELECT version, document_hash FROM workflow_definitions
         WHERE owner = $1 AND id = $2 AND CASE WHEN $3 = '' THEN status = 'active' ELSE version = $3 END
         ORDER BY created_at DESC, version DESC LIMIT 1",
        &[owner.into(), id.into(), version.unwrap_or_default().into()],
    )?;
    let Some(row) = rows.first() else {
        let version = version.map_or("active version".to_owned(), |version| format!("version {version:?}"));
        return Err(Refusal::NotFound(format!("no {version} of a workflow {id:?}")));
    };
    Ok((row.get(0)?, row.get(1)?))
}

/// Changes the status of a version.
pub(crate) fn set_status(
    tx: &mut dyn Transaction,
    owner: &str,
    id: &str,
    version: &str,
    status: DefinitionStatus,
) -> Result<Value, Refusal> {
    let changed = tx.execute(
        "UPDATE workflow_definitions SET status = $4 WHERE owner = $1 AND id = $2 AND version = $3",
        &[owner.into(), id.into(), version.into(), status.name().into()],
    )?;
    if changed == 0 {
        return Err(Refusal::NotFound(format!(
            "no version {version:?} of a workflow {id:?}"
        )));
    }
    Ok(json!({ "id": id, "version": version, "status": status }))
}

/// A version of a definition, as the API shows it.
#[derive(Debug, Serialize)]
pub(crate) struct Version {
    id: String,
    version: String,
    status: String,
    created_at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    document: Option<Json>,
    /// Probable mistakes in the document. Only the newest active version has them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// All versions, or those of one workflow with their documents.
pub(crate) fn list(tx: &mut dyn Transaction, owner: &str, id: Option<&str>) -> Result<Vec<Version>, Refusal> {
    let rows = tx.query(
        &format!(
            "SELECT id, version, status, created_at {} WHERE owner = $1 AND ($2 = '' OR id = $2)
             ORDER BY id, created_at DESC, version DESC LIMIT 1000",
            if id.is_some() {
                ", document FROM workflow_definitions JOIN workflow_documents ON hash = document_hash"
            } else {
                "FROM workflow_definitions"
            }
        ),
        &[owner.into(), id.unwrap_or_default().into()],
    )?;
    let version = |row: &Row| {
        Ok(Version {
            id: row.get(0)?,
            version: row.get(1)?,
            status: row.get(2)?,
            created_at: show_time(row.get(3)?),
            document: id.map(|_| json(&row.get::<String>(4)?)).transpose()?,
            warnings: Vec::new(),
        })
    };
    let mut versions = rows.iter().map(version).collect::<Result<Vec<Version>, DbError>>()?;
    if let Some(id) = id.filter(|_| versions.is_empty()) {
        return Err(Refusal::NotFound(format!("no workflow {id:?}")));
    }
    let is_active = |version: &&mut Version| version.status == DefinitionStatus::Active.name();
    if let Some(newest) = versions.iter_mut().find(is_active)
        && let Some(document) = &newest.document
    {
        newest.warnings = Definition::stored(document)?.warnings;
    }
    Ok(versions)
}

/// Definitions that an event of this name starts, with their versions and hashes. Only the newest active version counts.
pub(crate) fn triggered(
    tx: &mut dyn Transaction,
    owner: &str,
    event: &str,
) -> Result<Vec<(String, String, String)>, DbError> {
    let rows = tx.query(
        "SELECT id, version, document_hash FROM workflow_definitions AS one
         WHERE owner = $1 AND trigger_event = $2 AND status = 'active' AND NOT EXISTS (
             SELECT 1 FROM workflow_definitions AS other WHERE other.owner = one.owner AND other.id = one.id
                 AND other.status = 'active' AND (other.created_at, other.version) > (one.created_at, one.version))
         ORDER BY id",
        &[owner.into(), event.into()],
    )?;
    rows.iter()
        .map(|row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))
        .collect()
}
