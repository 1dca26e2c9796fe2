//! `/workflow-definitions`

use std::sync::Arc;

use axum::extract::State;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use service::auth::Principal;
use service::http::{ApiError, Json, Path};

use super::{Answer, App};
use crate::core::document::Definition;
use crate::definitions::{self, DefinitionStatus, Version};

/// The response to `POST /workflow-definitions`.
#[derive(Debug, Serialize)]
pub(super) struct Added {
    id: String,
    version: String,
    warnings: Vec<String>,
}

pub(super) async fn add(
    State(app): State<Arc<App>>,
    principal: Principal,
    Json(document): Json<expr::Json>,
) -> Result<(StatusCode, Json<Added>), ApiError> {
    let definition = Definition::new(&document)?;
    let (configured, now) = (Arc::clone(&app.configured), app.clock.now());
    let (is_new, added) = app
        .store
        .write(move |tx| {
            let owner = &principal.tenant;
            let is_new = definitions::store(tx, owner, &definition, &document, now)?;
            let mut warnings = definitions::warnings(tx, &configured, owner, &definition)?;
            warnings.extend(definition.time_warnings(now));
            let (id, version) = (definition.id.clone(), definition.version.clone());
            Ok((is_new, Added { id, version, warnings }))
        })
        .await?;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(added)))
}

/// The response to `GET /workflow-definitions`.
#[derive(Debug, Serialize)]
pub(super) struct DefinitionList {
    definitions: Vec<Version>,
}

pub(super) async fn list(State(app): State<Arc<App>>, principal: Principal) -> Result<Json<DefinitionList>, ApiError> {
    let found = app.store.read(move |tx| definitions::list(tx, &principal.tenant, None));
    let definitions = found.await?;
    Ok(Json(DefinitionList { definitions }))
}

/// The response to `GET /workflow-definitions/{id}`.
#[derive(Debug, Serialize)]
pub(super) struct VersionList {
    id: String,
    versions: Vec<Version>,
}

pub(super) async fn versions(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<Json<VersionList>, ApiError> {
    let wanted = id.clone();
    let found = app
        .store
        .read(move |tx| definitions::list(tx, &principal.tenant, Some(&wanted)));
    let versions = found.await?;
    Ok(Json(VersionList { id, versions }))
}

/// The body of `PUT /workflow-definitions/{id}/{version}`.
#[derive(Debug, Deserialize)]
pub(super) struct Change {
    status: DefinitionStatus,
}

pub(super) async fn set_status(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path((id, version)): Path<(String, String)>,
    Json(change): Json<Change>,
) -> Answer {
    let changed = app
        .store
        .write(move |tx| definitions::set_status(tx, &principal.tenant, &id, &version, change.status));
    changed.await.map(Json)
}
