//! Finds the versions of definitions, and what is probably wrong with them.

use std::collections::BTreeSet;

use api_common::{TenantId, nearest};
use clock::Timestamp;
use db::Transaction;
use error::{Error, Result};
use workflow_api::{DefinitionId, DefinitionStatus, ServiceName};
use workflow_document::definition::{Definition, Referent};

use super::context::Engine;
use crate::store;
use crate::store::definitions::VersionRow;

/// A version of a definition; by default the newest active one.
pub(crate) fn find(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &DefinitionId,
    version: Option<&str>,
) -> Result<VersionRow> {
    lookup(tx, owner, id, version)?.map_err(Error::not_found)
}

/// Like [`find`], for callers to which a missing version is no error. The inner error says what is missing.
pub(super) fn lookup(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &DefinitionId,
    version: Option<&str>,
) -> Result<Result<VersionRow, String>> {
    let found = store::definitions::find(tx, owner, id, version.unwrap_or_default())?;
    Ok(match (found, version) {
        (Some(found), _) => Ok(found),
        (None, Some(version)) => Err(format!("no version {version:?} of a workflow {id:?}")),
        (None, None) if store::definitions::exists(tx, owner, id)? => Err(format!(
            "no active version of a workflow {id:?}, only drafts or retired ones; activate one, or name its version"
        )),
        (None, None) => Err(format!("no active version of a workflow {id:?}")),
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
    let referents: BTreeSet<_> = definition.references.iter().map(|reference| &reference.referent).collect();
    let missing = missing(engine, tx, owner, referents)?;
    warnings.extend(missing.into_iter().map(|(_, issue)| issue));
    warnings.extend(stored.and_then(|stored| status_warning(&stored.version, stored.status)));
    warnings.extend(definition.time_warnings(now).map(|warning| warning.message));
    Ok(warnings)
}

pub(super) fn status_warning(version: &str, status: DefinitionStatus) -> Option<String> {
    let warning = || format!("version {version:?} has the status {status}; it starts only when a request names it");
    (status != DefinitionStatus::Active).then(warning)
}

/// Those of `referents` that do not exist, each with a warning.
pub(crate) fn missing<'a>(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    referents: impl IntoIterator<Item = &'a Referent>,
) -> Result<Vec<(Referent, String)>> {
    let mut missing = Vec::new();
    for referent in referents {
        let issue = match referent {
            Referent::Service(name) => unregistered(engine, tx, owner, name)?,
            Referent::Workflow(id, version) => lookup(tx, owner, id, version.as_deref())?
                .err()
                .map(|issue| format!("there is {issue}; its step fails unless there is one by then")),
        };
        missing.extend(issue.map(|issue| (referent.clone(), issue)));
    }
    Ok(missing)
}

/// The warning about a service, if it is not registered.
fn unregistered(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    name: &ServiceName,
) -> Result<Option<String>> {
    if store::services::find(tx, &engine.configured, owner, name)?.is_some() {
        return Ok(None);
    }
    let services = store::services::list(tx, &engine.configured, owner)?;
    let names: Vec<&str> = services.iter().map(|service| service.name.as_str()).collect();
    let hint = nearest(name.as_str(), &names).map_or_else(String::new, |meant| format!("; did you mean {meant:?}?"));
    Ok(Some(format!("the service {name:?} is not registered; its steps wait until it is{hint}")))
}
