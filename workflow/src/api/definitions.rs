//! `/workflow-definitions`

use std::sync::Arc;

use axum::extract::State;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use service::auth::Principal;
use service::http::{ApiError, Json, Path};

use super::{Answer, App};
use crate::core::document::Definition;
use crate::definitions::{self, DefinitionStatus};

pub(super) async fn add(
    State(app): State<Arc<App>>,
    principal: Principal,
    Json(document): Json<Value>,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let definition = Definition::new(&document)?;
    let (configured, now) = (Arc::clone(&app.configured), app.clock.now());
    let (is_new, answer) = app
        .store
        .write(move |tx| {
            let owner = &principal.tenant;
            let is_new = definitions::store(tx, owner, &definition, &document, now)?;
            let warnings = definitions::warnings(tx, &configured, owner, &definition)?;
            let answer = json!({ "id": definition.id, "version": definition.version, "warnings": warnings });
            Ok((is_new, answer))
        })
        .await?;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(answer)))
}

pub(super) async fn list(State(app): State<Arc<App>>, principal: Principal) -> Answer {
    let found = app.store.read(move |tx| definitions::list(tx, &principal.tenant, None));
    found.await.map(Json)
}

pub(super) async fn versions(State(app): State<Arc<App>>, principal: Principal, Path(id): Path<String>) -> Answer {
    let found = app
        .store
        .read(move |tx| definitions::list(tx, &principal.tenant, Some(&id)));
    found.await.map(Json)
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
