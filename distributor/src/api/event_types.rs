//! `/event-types` and `/data-types`

use axum::extract::State;
use distributor_api::event_type::{DataType, DataTypeChange, DataTypeList, EventType, EventTypeList, NewDataType};
use error::Error;
use serde_json::{Map, Value};
use service::auth::Right;
use service::http::route::{delete, get, patch, post};
use service::http::{Created, Json, Path, Warnings};

use super::app::{App, AppRoute, AppState, Result};
use super::read_only::WithReadOnly;
use crate::model::events::event_types::{self, registered};
use crate::model::schema::Origin;
use crate::model::tenants::caller::Caller;
use crate::operations::data_types;
use crate::store;

pub(super) fn routes() -> [AppRoute; 7] {
    const NAMED: &str = "/data-types/{name}";
    let of_one = |route: AppRoute| route.example("name", "invoice_paid").errors(&[404]);
    [
        get("/event-types", Right::ReadOwn, catalogue).doc("listEventTypes", "List the event types with their schemas"),
        get("/event-types/{name}", Right::ReadOwn, event_type)
            .doc("getEventType", "Get an event type with its schema")
            .example("name", "delivery_completed")
            .errors(&[404]),
        get("/data-types", Right::View, list).doc("listDataTypes", "List the registered data types"),
        post("/data-types", Right::Operate, register)
            .doc("registerDataType", "Register a data type, whose schema submissions must then meet")
            .errors(&[409]),
        of_one(get(NAMED, Right::View, show)).doc("getDataType", "Get a data type"),
        of_one(patch(NAMED, Right::Operate, change))
            .doc("changeDataType", "Change a data type's description or schema"),
        of_one(delete(NAMED, Right::Operate, remove))
            .doc("deleteDataType", "Delete a data type; its submissions are no longer checked")
            .returns(200, "The data type as it was"),
    ]
}

async fn catalogue(State(app): AppState, caller: Caller) -> Result<Json<EventTypeList>> {
    let mut event_types: Vec<EventType> = event_types::visible_to(caller.creator).map(EventType::from).collect();
    // Only staff submit, so the registered types are theirs.
    if !caller.creator.is_customer() {
        let own = app.storage.read(move |cx| Ok(store::data_types::list(cx.tx, &caller.tenant)?));
        event_types.extend(own.await?.into_iter().map(registered));
    }
    Ok(Json(EventTypeList { event_types, envelope_schema: event_types::envelope_schema() }))
}

async fn event_type(State(app): AppState, caller: Caller, Path(name): Path<String>) -> Result<Json<EventType>> {
    if let Some(built_in) = event_types::visible_to(caller.creator).find(|built_in| built_in.name == name) {
        return Ok(Json(built_in.into()));
    }
    let unknown = Error::not_found(format!("no event type {name:?}; GET /event-types lists them"));
    if caller.creator.is_customer() {
        return Err(unknown.into());
    }
    let own = app.storage.read(move |cx| data_types::find(cx, &caller.tenant, &name));
    Ok(Json(registered(own.await?.ok_or(unknown)?)))
}

async fn list(State(app): AppState, caller: Caller) -> Result<Json<DataTypeList>> {
    let own = app.storage.read(move |cx| Ok(store::data_types::list(cx.tx, &caller.tenant)?));
    Ok(Json(DataTypeList { data_types: own.await? }))
}

async fn show(State(app): AppState, caller: Caller, Path(name): Path<String>) -> Result<Json<DataType>> {
    let found = app.storage.read(move |cx| data_types::get(cx, &caller.tenant, &name));
    Ok(Json(found.await?))
}

async fn register(
    State(app): AppState,
    caller: Caller,
    warnings: Warnings,
    Json(new): Json<NewDataType>,
) -> Result<Created<DataType>> {
    check_schema(&app, &new.schema, &warnings).await?;
    let stored = app.write_tenant(move |cx| data_types::register(cx, &caller.tenant, &new));
    stored.await.map(Created)
}

async fn change(
    State(app): AppState,
    caller: Caller,
    Path(name): Path<String>,
    warnings: Warnings,
    Json(WithReadOnly(change)): Json<WithReadOnly<DataTypeChange>>,
) -> Result<Json<DataType>> {
    if let Some(schema) = &change.schema {
        check_schema(&app, schema, &warnings).await?;
    }
    let stored = app.write_tenant(move |cx| data_types::change(cx, &caller.tenant, &name, &change));
    stored.await.map(Json)
}

async fn remove(State(app): AppState, caller: Caller, Path(name): Path<String>) -> Result<Json<DataType>> {
    let deleted = app.write_tenant(move |cx| data_types::delete(cx, &caller.tenant, &name));
    deleted.await.map(Json)
}

async fn check_schema(app: &App, schema: &Map<String, Value>, warnings: &Warnings) -> Result<()> {
    for warning in app.validation.compile(schema.clone(), Origin::Request).await?.warnings() {
        warnings.add(warning);
    }
    Ok(())
}
