//! Finds the versions of definitions, and what is probably wrong with them.

use std::collections::BTreeSet;

use api_common::TenantId;
use clock::Timestamp;
use db::Transaction;
use error::{Error, Result};
use workflow_api::{DefinitionId, DefinitionStatus};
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
    store::definitions::find(tx, owner, id, version.unwrap_or_default())?
        .ok_or_else(|| Error::not_found(no_version(id, version)))
}

/// The message that there is no such version.
pub(super) fn no_version(id: &DefinitionId, version: Option<&str>) -> String {
    let version = version.map_or("active version".to_owned(), |version| format!("version {version:?}"));
    format!("no {version} of a workflow {id:?}")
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
    let referents: BTreeSet<_> = definition
        .references
        .iter()
        .map(|reference| &reference.referent)
        .collect();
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
            Referent::Service(name) => store::services::find(tx, &engine.configured, owner, name)?
                .is_none()
                .then(|| format!("the service {name:?} is not registered; its steps wait until it is")),
            Referent::Workflow(id, version) => {
                let version = version.as_deref();
                let found = store::definitions::find(tx, owner, id, version.unwrap_or_default())?;
                let issue = || {
                    format!(
                        "there is {}; its step fails unless it is stored by then",
                        no_version(id, version)
                    )
                };
                found.is_none().then(issue)
            }
        };
        missing.extend(issue.map(|issue| (referent.clone(), issue)));
    }
    Ok(missing)
}
