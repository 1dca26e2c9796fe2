//! `/workflow-definitions`

use error::Error;
use http::StatusCode;
use service::http::{ApiError, Json, Path};
use workflow_api::definitions::{AddedDefinition, ChangedDefinition, DefinitionList, StatusChange, VersionList};
use workflow_api::{DefinitionId, DefinitionStatus};

use super::app::{AppState, JsonResult, Owner};
use crate::engine::definitions;
use crate::store;
use workflow_document::definition::Definition;

pub(super) async fn add(
    app: AppState,
    Owner(owner): Owner,
    Json(document): Json<expr::Json>,
) -> Result<(StatusCode, Json<AddedDefinition>), ApiError> {
    let definition = Definition::new(&document)?;
    app.write(move |engine, tx, now| {
        let existing = definitions::add(tx, &engine.vault, &owner, &definition, &document, now)?;
        let added = AddedDefinition {
            id: definition.id.clone(),
            version: definition.version.clone(),
            warnings: definitions::warnings(engine, tx, &owner, &definition, existing.as_ref(), now)?,
        };
        Ok((existing.map_or(StatusCode::CREATED, |_| StatusCode::OK), Json(added)))
    })
    .await
}

pub(super) async fn list(app: AppState, Owner(owner): Owner) -> JsonResult<DefinitionList> {
    let definitions = app.read(move |_, tx| Ok(store::definitions::list(tx, &owner)?)).await?;
    Ok(Json(DefinitionList { definitions }))
}

pub(super) async fn versions(
    app: AppState,
    Owner(owner): Owner,
    Path(id): Path<DefinitionId>,
) -> JsonResult<VersionList> {
    app.read(move |engine, tx| {
        let mut versions = store::definitions::versions(tx, &engine.vault, &owner, &id)?;
        if versions.is_empty() {
            return Err(Error::not_found(format!("no workflow {id:?}")));
        }
        if let Some(newest) = versions
            .iter_mut()
            .find(|version| version.status == DefinitionStatus::Active)
        {
            let stored = definitions::find(tx, &owner, &id, Some(&newest.version))?;
            newest.warnings = engine.definition(tx, &stored.document_hash)?.warnings.clone();
        }
        let id = id.clone();
        Ok(Json(VersionList { id, versions }))
    })
    .await
}

pub(super) async fn set_status(
    app: AppState,
    Owner(owner): Owner,
    Path((id, version)): Path<(DefinitionId, String)>,
    Json(StatusChange { status }): Json<StatusChange>,
) -> JsonResult<ChangedDefinition> {
    app.write(move |_, tx, _| {
        if !store::definitions::set_status(tx, &owner, &id, &version, status)? {
            return Err(Error::not_found(format!("no version {version:?} of a workflow {id:?}")));
        }
        let (id, version) = (id.clone(), version.clone());
        Ok(Json(ChangedDefinition { id, version, status }))
    })
    .await
}
