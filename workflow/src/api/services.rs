//! `/services`

use std::sync::Arc;

use axum::extract::State;
use requests::Refusal;
use serde_json::{Value, json};
use service::auth::Principal;
use service::http::{Json, Path};

use super::{Answer, App};
use crate::engine::lane_of;
use crate::services::{self, Service};

fn shown(name: &str, service: &Service) -> Value {
    json!({ "name": name, "url": service.url, "token_env": service.token_env })
}

pub(super) async fn list(State(app): State<Arc<App>>, principal: Principal) -> Answer {
    let configured = Arc::clone(&app.configured);
    let found = app
        .store
        .read(move |tx| Ok(services::all(tx, &configured, &principal.tenant)?));
    let found = found.await?;
    let services: Vec<Value> = found.iter().map(|(name, service)| shown(name, service)).collect();
    Ok(Json(json!({ "services": services })))
}

pub(super) async fn one(State(app): State<Arc<App>>, principal: Principal, Path(name): Path<String>) -> Answer {
    let configured = Arc::clone(&app.configured);
    let found = app.store.read(move |tx| {
        let found = services::find(tx, &configured, &principal.tenant, &name)?;
        let found = found.ok_or_else(|| Refusal::NotFound(format!("no service {name:?}")))?;
        Ok(shown(&name, &found))
    });
    found.await.map(Json)
}

pub(super) async fn register(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path(name): Path<String>,
    Json(service): Json<Service>,
) -> Answer {
    service.check(&name)?;
    let now = app.clock.now();
    let stored = app.store.write(move |tx| {
        service.store(&name, tx, &principal.tenant)?;
        // Calls that wait for this service can run now, so end the lane's pause.
        jobs::queue::resume(tx, &lane_of(&principal.tenant, &name), now)?;
        Ok(shown(&name, &service))
    });
    let stored = stored.await.map(Json);
    app.services.forget();
    stored
}

pub(super) async fn remove(State(app): State<Arc<App>>, principal: Principal, Path(name): Path<String>) -> Answer {
    let removed = app.store.write(move |tx| {
        if services::remove(tx, &principal.tenant, &name)? {
            return Ok(json!({ "removed": name }));
        }
        Err(Refusal::NotFound(format!("no service {name:?} was registered")))
    });
    let removed = removed.await.map(Json);
    app.services.forget();
    removed
}
