//! Stores the versions of definitions.

use api_common::TenantId;
use api_common::checks::hash_of;
use clock::Timestamp;
use db::Transaction;
use error::{Error, Result};
use expr::Json;
use workflow_api::DefinitionStatus;
use workflow_api::definitions::AddedDefinition;
use workflow_document::Level;
use workflow_document::definition::Definition;

use super::context::Engine;
use super::definitions::{find, status_warning, warnings};
use super::schedules;
use crate::store;
use crate::store::definitions::VersionRow;

/// Stores a version, or replaces a draft. The flag is false if the version existed.
///
/// # Errors
/// The version has another document, and is not a draft.
pub(crate) fn add(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &Definition,
    document: &Json,
    now: Timestamp,
) -> Result<(AddedDefinition, bool)> {
    let hash = store::definitions::put_document(tx, &engine.vault, document, now)?;
    let status = definition.status.unwrap_or(DefinitionStatus::Active);
    if store::definitions::insert(tx, owner, definition, status, &hash, now)? {
        schedules::follow(engine, tx, owner, &definition.id, &definition.version, now)?;
        return Ok((added(engine, tx, owner, definition, status, now)?, true));
    }
    let existing = find(tx, owner, &definition.id, Some(&definition.version))?;
    let Some(status) = replacing_status(&existing, definition, document)? else {
        return Ok((unchanged(engine, tx, owner, &existing, now)?, false));
    };
    if !store::definitions::delete(tx, owner, &existing, now)?
        || !store::definitions::insert(tx, owner, definition, status, &hash, now)?
    {
        return Err(Error::conflict("the draft was changed meanwhile; try again"));
    }
    schedules::follow(engine, tx, owner, &definition.id, &definition.version, now)?;
    Ok((added(engine, tx, owner, definition, status, now)?, false))
}

/// The result that [`add`] would return. A document with errors passes if an earlier release accepted and stored it.
pub(crate) fn check(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &Result<Definition>,
    document: &Json,
    now: Timestamp,
) -> Result<AddedDefinition> {
    let definition = match definition {
        Ok(definition) => definition,
        Err(error) => {
            let existing = store::definitions::with_document(tx, owner, &Level::First.key(&hash_of(document)))?;
            return unchanged(engine, tx, owner, &existing.ok_or_else(|| error.clone())?, now);
        }
    };
    let status = match store::definitions::find(tx, owner, &definition.id, &definition.version)? {
        None => definition.status.unwrap_or(DefinitionStatus::Active),
        Some(existing) => match replacing_status(&existing, definition, document)? {
            Some(status) => status,
            None => return unchanged(engine, tx, owner, &existing, now),
        },
    };
    added(engine, tx, owner, definition, status, now)
}

/// Warns if retiring the default version has put another one's schedule or trigger into effect.
pub(crate) fn fallback_warning(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    earlier_default: Option<VersionRow>,
    changed_version: &str,
) -> Result<Option<String>> {
    let Some(earlier) = earlier_default.filter(|earlier| earlier.version == changed_version) else {
        return Ok(None);
    };
    let default = store::definitions::find(tx, owner, &earlier.id, "")?;
    let Some(default) = default.filter(|default| default.version != changed_version) else {
        return Ok(None);
    };
    let definition = engine.definition(tx, &default.document_hash)?;
    let effect = match (&definition.schedule, &definition.trigger) {
        (Some(_), Some(_)) => "schedule and trigger run",
        (Some(_), None) => "schedule runs",
        (None, Some(_)) => "trigger runs",
        (None, None) => return Ok(None),
    };
    Ok(Some(format!("version {:?} is now the default, so its {effect}; archive it to stop that", default.version)))
}

/// The status of a draft once `document` has replaced it. `None` if the version has this document already.
fn replacing_status(
    existing: &VersionRow,
    definition: &Definition,
    document: &Json,
) -> Result<Option<DefinitionStatus>> {
    let level = Level::of_key(&existing.document_hash);
    // Earlier releases stored documents with rounded numbers.
    let is_rounded = || level == Level::First && existing.document_hash == hash_of(&document.to_value());
    if existing.document_hash == level.key(&hash_of(document)) || is_rounded() {
        return Ok(None);
    }
    let VersionRow { id, version, .. } = existing;
    if existing.status != DefinitionStatus::Draft {
        let issue = format!("version {version:?} of {id:?} has another document; give this one a new version");
        return Err(Error::conflict(issue));
    }
    Ok(Some(definition.status.unwrap_or(DefinitionStatus::Draft)))
}

/// The response for a version that was stored before. It keeps its status, and the meaning that it had then.
fn unchanged(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    existing: &VersionRow,
    now: Timestamp,
) -> Result<AddedDefinition> {
    let definition = engine.definition(tx, &existing.document_hash)?;
    added(engine, tx, owner, &definition, existing.status, now)
}

fn added(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    definition: &Definition,
    status: DefinitionStatus,
    now: Timestamp,
) -> Result<AddedDefinition> {
    let mut warnings = warnings(engine, tx, owner, definition, None, now)?;
    match definition.status {
        Some(named) if named == status => {}
        Some(named) => warnings.push(format!(
            "status is {named}, but the stored version stays {status}; change it with PUT /workflow-definitions/{{id}}/{{version}}"
        )),
        None => warnings.extend(status_warning(&definition.version, status)),
    }
    Ok(AddedDefinition {
        id: definition.id.clone(),
        version: definition.version.clone(),
        status,
        dry_run: false,
        warnings,
    })
}
