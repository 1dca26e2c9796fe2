//! `/destinations/…`

use std::sync::Arc;

use api_common::checks::period;
use axum::extract::State;
use distributor_api::DestinationId;
use distributor_api::audit::AuditAction;
use distributor_api::destination::{
    AcceptedTest, DeletedDestination, DestinationDetails, DestinationList, DestinationPatch, DestinationQuery,
    DestinationWithSecret, Protocol, ReplayPeriod, WithoutCreator,
};
use distributor_api::distribution::Replayed;
use distributor_api::ownership::{ListQuery, TenantQuery};
use http::Method;
use service::auth::Right;
use service::http::route::{delete, get, patch, post, put};
use service::http::{Created, Effect, Json, Path, Query, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::distributions::replayed;
use super::options::Registration;
use super::read_only::EditedDestination;
use super::warnings;
use crate::model::destinations::destination::Destination;
use crate::model::secrets::masking::Update;
use crate::model::tenants::caller::Caller;
use crate::model::tenants::ownership::{Selection, readable_tenant};
use crate::operations::change::change_destination;
use crate::operations::configure::save_destination;
use crate::operations::delete::delete_destination;
use crate::operations::{Context, control, expected};
use crate::store::{catalog, creators, delivery_health, destinations};

pub(super) fn routes() -> [AppRoute; 9] {
    [
        post("/destinations/register", Right::ChangeOwn, register)
            .effect(Effect::Route)
            .doc("registerDestination", "Register a destination")
            .returns(201, "Registered. The secret signs its webhooks, and is shown only here")
            .errors(&[409]),
        get("/destinations/list", Right::ReadOwn, list).doc("listDestinations", "List the destinations"),
        get("/destinations/{id}", Right::ReadOwn, show)
            .doc("getDestination", "Get a destination, with its secrets masked")
            .errors(&[404]),
        patch("/destinations/{id}", Right::ChangeOwn, change)
            .effect(Effect::Route)
            .doc("patchDestination", "Change some fields or headers of a destination")
            .request::<DestinationPatch>()
            .errors(&[404, 409]),
        put("/destinations/{id}", Right::ChangeOwn, change)
            .effect(Effect::Route)
            .doc("changeDestination", "Change some fields of a destination; `headers` replaces all headers")
            .errors(&[404, 409]),
        delete("/destinations/{id}", Right::ChangeOwn, remove)
            .doc("deleteDestination", "Delete a destination that no rule or subscription names")
            .errors(&[404, 409]),
        post("/destinations/{id}/replay", Right::ChangeOwn, replay)
            .effect(Effect::Bulk)
            .doc("replayDestination", "Retry the deliveries that failed in a period")
            .errors(&[404, 409]),
        post("/destinations/{id}/test", Right::ChangeOwn, test)
            .effect(Effect::Send)
            .doc("testDestination", "Send a message of the type `test`")
            .errors(&[404]),
        get("/distribution/without-creator", Right::View, without_creator)
            .doc("listWithoutCreator", "List what was stored without a creator")
            .returns(200, "The rows of the key's tenant; for the tenant `default` those of all tenants"),
    ]
}

async fn register(
    State(app): AppState,
    caller: Caller,
    warnings: Warnings,
    Registration(fields): Registration,
) -> Result<Created<DestinationWithSecret>> {
    let (vault, now) = (&app.storage.vault, app.storage.clock.timestamp());
    if fields.0.secret.is_some() && fields.0.protocol != Some(Protocol::Rest) {
        warnings.add("secret has no effect; only the protocol REST is signed");
    }
    let destination = Destination::new(fields, &caller, &app.channels, vault, now)?;
    let data_types = app.tenants.data_type_names(&caller.tenant);
    warnings::of_destination(&destination, &vault.open(&destination.configuration)?, &data_types, &warnings);
    let (reader, new) = (caller.creator, destination.clone());
    let registered = Arc::clone(&app).write_subscribers(move |cx| {
        save_destination(cx, &destination, AuditAction::Register)?;
        destinations::check_quota(cx.tx, &caller)?;
        destination.with_secret(cx.vault)
    });
    let registered = registered.await?;
    app.warn(&warnings, move |cx| expected::warnings_of_destination(cx, reader, &new)).await;
    Ok(Created(registered))
}

async fn show(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DestinationId>,
    Query(query): Query<TenantQuery>,
) -> Result<Json<DestinationDetails>> {
    let (owner, reader) = (readable_tenant(&caller, query.tenant)?, caller.creator);
    let found = app.storage.read(move |cx| {
        let found = catalog::destination(cx.tx, reader, &owner, &id)?;
        details_of(cx, found, &caller)
    });
    Ok(Json(found.await?))
}

fn details_of(cx: &mut Context<'_>, destination: Destination, caller: &Caller) -> error::Result<DestinationDetails> {
    let mut details = destination.details(caller, cx.vault)?;
    delivery_health::complete(cx.tx, std::slice::from_mut(&mut details.summary))?;
    Ok(details)
}

/// Handles `PUT` and `PATCH`.
async fn change(
    State(app): AppState,
    method: Method,
    caller: Caller,
    Path(id): Path<DestinationId>,
    warnings: Warnings,
    EditedDestination(mut change, copies): EditedDestination,
) -> Result<Json<DestinationDetails>> {
    let update = if method == Method::PATCH { Update::Patch } else { Update::Put };
    // An empty `transform_config` removes the mapping. One that has only misspelt fields must not.
    if warnings.unknown_paths().iter().any(|path| path.starts_with("transform_config.")) {
        let given = &mut change.fields.transform_config;
        given.take_if(|given| {
            given.field_mapping.is_none() && given.template.is_none() && given.masked_fields.is_none()
        });
    }
    if change.fields.secret.is_some() {
        warnings.add("secret is ignored; POST /destinations/ID/rotate-secret changes it");
    }
    let data_types = app.tenants.data_type_names(&caller.tenant);
    let (channels, vault) = (app.channels.clone(), Arc::clone(&app.storage.vault));
    let reader = caller.creator;
    let changed = Arc::clone(&app).write_subscribers(move |cx| {
        let (old, new) = change_destination(cx, &caller, &id, change.clone(), update, &channels)?;
        Ok((old.summary(&caller, cx.vault), new.clone(), details_of(cx, new, &caller)?))
    });
    let (old, new, details) = changed.await?;
    warnings::of_destination(&new, &vault.open(&new.configuration)?, &data_types, &warnings);
    copies.warn_if_edited([&old, &details.summary], &warnings);
    app.warn(&warnings, move |cx| expected::warnings_of_destination(cx, reader, &new)).await;
    Ok(Json(details))
}

async fn remove(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DestinationId>,
) -> Result<Json<DeletedDestination>> {
    let deleted = app.write_subscribers(move |cx| delete_destination(cx, &caller, &id));
    deleted.await.map(Json)
}

async fn list(
    State(app): AppState,
    caller: Caller,
    Query(query): Query<DestinationQuery>,
) -> Result<Json<DestinationList>> {
    let common =
        ListQuery { all_tenants: query.all_tenants, tenant: query.tenant, limit: query.limit, offset: query.offset };
    let (selection, status, protocol) = (Selection::new(&caller, common)?, query.status, query.protocol);
    let listed =
        app.storage.read(move |cx| catalog::destinations(cx.tx, cx.vault, &caller, &selection, status, protocol));
    Ok(Json(listed.await?))
}

async fn replay(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DestinationId>,
    warnings: Warnings,
    Json(failed): Json<ReplayPeriod>,
) -> Result<Json<Replayed>> {
    let period = period(("from", Some(&failed.from)), ("to", failed.to.as_deref()))?;
    let channels = app.channels.clone();
    let replay = app.storage.write(move |cx| control::replay_destination(cx, &caller, &channels, &id, &period));
    Ok(replayed(&replay.await?, &warnings))
}

async fn test(State(app): AppState, caller: Caller, Path(id): Path<DestinationId>) -> Result<Json<AcceptedTest>> {
    app.require_room()?;
    let (reader, of) = (caller.clone(), id.clone());
    let sample = app.storage.read(move |cx| expected::sample_for(cx, &reader, &of)).await?;
    let distribution_id = app.storage.write(move |cx| control::send_test(cx, &caller, &id, sample.as_ref())).await?;
    Ok(Json(AcceptedTest { tracking_url: distribution_id.tracking_url(), distribution_id }))
}

async fn without_creator(State(app): AppState, caller: Caller) -> Result<Json<WithoutCreator>> {
    let rows = app.storage.read(move |cx| Ok(creators::missing(cx.tx, &caller.tenant)?));
    Ok(Json(rows.await?))
}
