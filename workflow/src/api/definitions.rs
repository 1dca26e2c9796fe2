//! `/workflow-definitions`

use error::Error;
use http::StatusCode;
use service::http::{ApiError, Json, Path, Query, Warnings};
use workflow_api::checks::DryRunQuery;
use workflow_api::definitions::{AddedDefinition, ChangedDefinition, DefinitionList, StatusChange, VersionList};
use workflow_api::triggers::TriggerList;
use workflow_api::{DefinitionId, DefinitionStatus};
use workflow_document::definition::Source;
use workflow_document::{Located, Review};

use super::app::{AppState, JsonResult, Owner};
use super::document_body::DocumentBody;
use crate::engine::{definitions, schedules, trigger_log, versions};
use crate::model::start_request::take_dry_run;
use crate::store;

pub(super) async fn add(
    app: AppState,
    Owner(owner): Owner,
    Query(query): Query<DryRunQuery>,
    body: DocumentBody,
) -> Result<(StatusCode, Json<AddedDefinition>), ApiError> {
    let Located { mut json, positions } = body.object()?;
    let is_dry_run = take_dry_run(&mut json)? || query.dry_run == Some(true);
    let definition = Review::new(&json, Some(&positions), Source::Definition).accept();
    let now = app.clock.timestamp();
    let (added, is_new) = match definition {
        Ok(definition) if !is_dry_run => {
            app.write(move |engine, tx, now| versions::add(engine, tx, &owner, &definition, &json, now)).await?
        }
        definition => {
            let check = app.read(move |engine, tx| versions::check(engine, tx, &owner, &definition, &json, now));
            let mut checked = check.await?;
            checked.dry_run = is_dry_run;
            (checked, false)
        }
    };
    Ok((if is_new { StatusCode::CREATED } else { StatusCode::OK }, Json(added)))
}

pub(super) async fn list(app: AppState, Owner(owner): Owner) -> JsonResult<DefinitionList> {
    app.read(move |engine, tx| {
        let mut definitions = store::definitions::list(tx, &owner)?;
        trigger_log::annotate(engine, tx, &owner, None, &mut definitions)?;
        Ok(Json(DefinitionList { definitions }))
    })
    .await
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
        if let Some(newest) = versions.iter_mut().find(|version| version.status == DefinitionStatus::Active) {
            let stored = definitions::find(tx, &owner, &id, Some(&newest.version))?;
            newest.warnings = engine.definition(tx, &stored.document_hash)?.warnings.clone();
        }
        trigger_log::annotate(engine, tx, &owner, Some(&id), &mut versions)?;
        let id = id.clone();
        Ok(Json(VersionList { id, versions }))
    })
    .await
}

pub(super) async fn triggers(
    app: AppState,
    Owner(owner): Owner,
    Path(id): Path<DefinitionId>,
) -> JsonResult<TriggerList> {
    app.read(move |engine, tx| {
        if !store::definitions::exists(tx, &owner, &id)? {
            return Err(Error::not_found(format!("no workflow {id:?}")));
        }
        let items = store::trigger_log::list(tx, &engine.vault, &owner, &id)?;
        Ok(Json(TriggerList { items }))
    })
    .await
}

pub(super) async fn set_status(
    app: AppState,
    Owner(owner): Owner,
    warnings: Warnings,
    Path((id, version)): Path<(DefinitionId, String)>,
    Json(StatusChange { status }): Json<StatusChange>,
) -> JsonResult<ChangedDefinition> {
    let change = app.write(move |engine, tx, now| {
        let default = store::definitions::find(tx, &owner, &id, "")?;
        if !store::definitions::set_status(tx, &owner, &id, &version, status)? {
            return Err(Error::not_found(format!("no version {version:?} of a workflow {id:?}")));
        }
        schedules::follow(engine, tx, &owner, &id, &version, now)?;
        let warning = versions::fallback_warning(engine, tx, &owner, default, &version)?;
        let (id, version) = (id.clone(), version.clone());
        Ok((ChangedDefinition { id, version, status }, warning))
    });
    let (changed, warning) = change.await?;
    if let Some(warning) = warning {
        warnings.add(warning);
    }
    Ok(Json(changed))
}

/// Deletes a version. Its workflows keep their document.
pub(super) async fn remove(
    app: AppState,
    Owner(owner): Owner,
    warnings: Warnings,
    Path((id, version)): Path<(DefinitionId, String)>,
) -> JsonResult<ChangedDefinition> {
    let change = app.write(move |engine, tx, now| {
        let default = store::definitions::find(tx, &owner, &id, "")?;
        let stored = definitions::find(tx, &owner, &id, Some(&version))?;
        if !store::definitions::delete(tx, &owner, &stored, now)? {
            return Err(Error::conflict("the version was changed meanwhile; try again"));
        }
        schedules::follow(engine, tx, &owner, &id, &version, now)?;
        let warning = versions::fallback_warning(engine, tx, &owner, default, &version)?;
        let (id, version, status) = (stored.id, stored.version, stored.status);
        Ok((ChangedDefinition { id, version, status }, warning))
    });
    let (changed, warning) = change.await?;
    if let Some(warning) = warning {
        warnings.add(warning);
    }
    Ok(Json(changed))
}
