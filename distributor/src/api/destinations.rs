//! `/destinations/…`

use api_common::Pagination;
use api_common::checks::period;
use axum::extract::State;
use distributor_api::DestinationId;
use distributor_api::audit::AuditAction;
use distributor_api::destination::{
    AcceptedTest, DestinationChange, DestinationList, DestinationQuery, DestinationSummary, DestinationWithSecret,
    NewDestination, ReplayPeriod, WithoutCreator,
};
use distributor_api::distribution::Replayed;
use service::auth::{Principal, Right};
use service::http::route::{get, post, put};
use service::http::{Created, Json, Path, Query, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::{misspelt, warnings};
use crate::model::caller::Caller;
use crate::model::destination::Destination;
use crate::model::vault::new_webhook_secret;
use crate::operations::configure::save_destination;
use crate::operations::control;
use crate::store::{creators, destinations};

pub(super) fn routes() -> [AppRoute; 7] {
    [
        post("/destinations/register", Right::ChangeOwn, register)
            .doc("registerDestination", "Register a destination")
            .returns(201, "Registered. The secret signs its webhooks, and is shown only here")
            .errors(&[409]),
        get("/destinations/list", Right::ReadOwn, list).doc("listDestinations", "List the destinations"),
        put("/destinations/{id}", Right::ChangeOwn, update)
            .doc("changeDestination", "Change some fields of a destination")
            .errors(&[404, 409]),
        post("/destinations/{id}/rotate-secret", Right::ChangeOwn, rotate_secret)
            .doc("rotateSecret", "Get a new secret; for 24 hours both sign")
            .errors(&[404]),
        post("/destinations/{id}/replay", Right::ChangeOwn, replay)
            .doc("replayDestination", "Retry the deliveries that failed in a period")
            .errors(&[404]),
        post("/destinations/{id}/test", Right::ChangeOwn, test)
            .doc("testDestination", "Send a message of the type `test`")
            .errors(&[404]),
        get("/distribution/without-creator", Right::View, without_creator)
            .doc("listWithoutCreator", "List what was stored without a creator")
            .returns(
                200,
                "The rows of the key's tenant; for the tenant `default` those of all tenants",
            ),
    ]
}

async fn register(
    State(app): AppState,
    caller: Caller,
    warnings: Warnings,
    Json(fields): Json<NewDestination>,
) -> Result<Created<DestinationWithSecret>> {
    let (vault, now) = (&app.storage.vault, app.storage.clock.timestamp());
    let destination = Destination::new(fields, &caller, &app.channels, vault, now)?;
    warnings::of_destination(&destination, &vault.open(&destination.configuration)?, &warnings);
    let registered = app.write_subscribers(move |cx| {
        save_destination(cx, &destination, AuditAction::Register)?;
        destinations::check_quota(cx.tx, &caller)?;
        destination.with_secret(cx.vault)
    });
    registered.await.map(Created)
}

async fn update(
    State(app): AppState,
    principal: Principal,
    caller: Caller,
    Path(id): Path<DestinationId>,
    warnings: Warnings,
    Json(change): Json<DestinationChange>,
) -> Result<Json<DestinationSummary>> {
    let channels = app.channels.clone();
    let changed = app.write_subscribers(move |cx| {
        let old = destinations::lock(cx.tx, &caller, &id)?;
        if let Some(change) = change.configuration.as_ref().filter(|_| !principal.is_open()) {
            cx.vault.open(&old.configuration)?.check_move(change)?;
        }
        let changed = old.changed(change.clone(), caller.creator, &channels, cx.vault, cx.now)?;
        save_destination(cx, &changed, AuditAction::Update)?;
        jobs::queue::resume(cx.tx, &id, cx.now)?;
        Ok((cx.vault.open(&changed.configuration)?, changed))
    });
    let (configuration, changed) = changed.await?;
    warnings::of_destination(&changed, &configuration, &warnings);
    Ok(Json(changed.into()))
}

async fn list(
    State(app): AppState,
    caller: Caller,
    Query(query): Query<DestinationQuery>,
) -> Result<Json<DestinationList>> {
    let mut found = app
        .storage
        .read(move |cx| Ok(destinations::list(cx.tx, &caller)?))
        .await?;
    found.retain(|destination| {
        query.protocol.is_none_or(|protocol| protocol == destination.protocol)
            && query.status.is_none_or(|status| status == destination.status)
    });
    let count = found.len();
    Ok(Json(DestinationList {
        destinations: found.into_iter().map(Into::into).collect(),
        pagination: Pagination::new(count as u64, count as u64, 0, count),
    }))
}

async fn rotate_secret(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DestinationId>,
) -> Result<Json<DestinationWithSecret>> {
    let secret = new_webhook_secret()?;
    let rotated = app.storage.write(move |cx| {
        let destination = destinations::lock(cx.tx, &caller, &id)?.rotated(&secret, cx.vault, cx.now)?;
        save_destination(cx, &destination, AuditAction::RotateSecret)?;
        destination.with_secret(cx.vault)
    });
    rotated.await.map(Json)
}

async fn replay(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DestinationId>,
    warnings: Warnings,
    Json(failed): Json<ReplayPeriod>,
) -> Result<Json<Replayed>> {
    if failed.to.is_none() {
        misspelt::TO.reject(&warnings)?;
    }
    let period = period(("from", Some(&failed.from)), ("to", failed.to.as_deref()))?;
    let replayed = app
        .storage
        .write(move |cx| control::replay_destination(cx, &caller, &id, &period));
    let replayed = replayed.await?;
    Ok(Json(Replayed { replayed }))
}

async fn test(State(app): AppState, caller: Caller, Path(id): Path<DestinationId>) -> Result<Json<AcceptedTest>> {
    app.require_room()?;
    let distribution_id = app
        .storage
        .write(move |cx| control::send_test(cx, &caller, &id))
        .await?;
    Ok(Json(AcceptedTest {
        tracking_url: distribution_id.tracking_url(),
        distribution_id,
    }))
}

async fn without_creator(State(app): AppState, caller: Caller) -> Result<Json<WithoutCreator>> {
    let rows = app
        .storage
        .read(move |cx| Ok(creators::missing(cx.tx, &caller.tenant)?));
    Ok(Json(rows.await?))
}
