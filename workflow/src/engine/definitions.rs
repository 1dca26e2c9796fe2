//! Adds and finds the versions of definitions.

use std::collections::BTreeSet;

use api_common::TenantId;
use api_common::checks::hash_of;
use clock::Timestamp;
use db::Transaction;
use db_service::vault::Vault;
use error::{Error, Result};
use expr::Json;
use workflow_api::{DefinitionId, DefinitionStatus};

use super::context::Engine;
use crate::store;
use crate::store::definitions::VersionRow;
use workflow_document::definition::Definition;

/// Stores a version, and returns it if it existed already. Another document under the same version is a conflict.
pub(crate) fn add(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    definition: &Definition,
    document: &Json,
    now: Timestamp,
) -> Result<Option<VersionRow>> {
    let hash = store::definitions::put_document(tx, vault, document, now)?;
    if store::definitions::insert(tx, owner, definition, &hash, now)? {
        return Ok(None);
    }
    let Definition { id, version, .. } = definition;
    let existing = find(tx, owner, id, Some(version))?;
    // Earlier releases stored documents with rounded numbers.
    if ![hash, hash_of(document), hash_of(&document.to_value())].contains(&existing.document_hash) {
        let issue = format!("version {version:?} of {id:?} has another document; give this one a new version");
        return Err(Error::conflict(issue));
    }
    Ok(Some(existing))
}

/// A version of a definition; by default the newest active one.
pub(crate) fn find(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &DefinitionId,
    version: Option<&str>,
) -> Result<VersionRow> {
    store::definitions::find(tx, owner, id, version.unwrap_or_default())?.ok_or_else(|| {
        let version = version.map_or("active version".to_owned(), |version| format!("version {version:?}"));
        Error::not_found(format!("no {version} of a workflow {id:?}"))
    })
}

/// Probable mistakes in a document that is used at `now`. `stored` is its version, if it has one.
pub(crate) fn warnings(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &Definition,
    stored: Option<&VersionRow>,
    now: Timestamp,
) -> Result<Vec<String>> {
    let mut warnings = definition.warnings.clone();
    for name in definition.services().collect::<BTreeSet<_>>() {
        if store::services::find(tx, &engine.configured, owner, name)?.is_none() {
            warnings.push(format!(
                "the service {name:?} is not registered; its steps wait until it is"
            ));
        }
    }
    if let Some(VersionRow { version, status, .. }) = stored
        && *status != DefinitionStatus::Active
    {
        warnings.push(format!(
            "version {version:?} has the status {status}; it starts only when a request names it"
        ));
    }
    warnings.extend(definition.time_warnings(now).map(|warning| warning.message));
    Ok(warnings)
}
