//! `/services`

use error::Error;
use service::http::{Json, Path};
use workflow_api::ServiceName;
use workflow_api::services::{Endpoint, RemovedService, Service, ServiceList};

use super::app::{AppState, JsonResult, Owner};
use crate::model::services::check_service;
use crate::store::queue::call_lane;
use crate::store::services;

pub(super) async fn list(app: AppState, Owner(owner): Owner) -> JsonResult<ServiceList> {
    let services = app.read(move |engine, tx| Ok(services::list(tx, &engine.configured, &owner)?)).await?;
    Ok(Json(ServiceList { services }))
}

pub(super) async fn show(app: AppState, Owner(owner): Owner, Path(name): Path<ServiceName>) -> JsonResult<Service> {
    app.read(move |engine, tx| match services::find(tx, &engine.configured, &owner, &name)? {
        Some(endpoint) => Ok(Json(Service::new(name.clone(), endpoint))),
        None => Err(Error::not_found(format!("no service {name:?}"))),
    })
    .await
}

pub(super) async fn register(
    app: AppState,
    Owner(owner): Owner,
    Path(name): Path<ServiceName>,
    Json(endpoint): Json<Endpoint>,
) -> JsonResult<Service> {
    check_service(&name, &endpoint)?;
    let registered = app.write(move |_, tx, now| {
        services::register(tx, &owner, &name, &endpoint)?;
        // Calls that wait for this service can run now, so end the lane's pause.
        jobs::queue::resume(tx, &call_lane(&owner, &name), now)?;
        Ok(Service::new(name.clone(), endpoint.clone()))
    });
    let registered = registered.await;
    app.client.clear_cache();
    registered.map(Json)
}

pub(super) async fn remove(
    app: AppState,
    Owner(owner): Owner,
    Path(name): Path<ServiceName>,
) -> JsonResult<RemovedService> {
    let removed = app.write(move |_, tx, _| {
        if !services::remove(tx, &owner, &name)? {
            return Err(Error::not_found(format!("no service {name:?} was registered")));
        }
        Ok(RemovedService { removed: name.clone() })
    });
    let removed = removed.await;
    app.client.clear_cache();
    removed.map(Json)
}
