//! Lists, reads, changes and deletes subscriptions. `reporting` creates them.

use std::sync::Arc;

use axum::extract::State;
use distributor_api::change::SubscriptionChange;
use distributor_api::ownership::{ListQuery, TenantQuery};
use distributor_api::rule::Listed;
use distributor_api::subscription::{Subscription, SubscriptionList};
use service::auth::Right;
use service::http::route::{delete, get, patch};
use service::http::{Effect, Json, Path, Query, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::read_only::WithReadOnly;
use super::{misspelt, warnings};
use crate::model::tenants::caller::Caller;
use crate::model::tenants::ownership::{Selection, readable_tenant};
use crate::operations::addresses;
use crate::operations::change::change_subscription;
use crate::operations::delete::delete_subscription;
use crate::store::catalog;

pub(super) fn routes() -> [AppRoute; 4] {
    const PATH: &str = "/reporting/subscription/{subscription_id}";
    let of_one = |route: AppRoute| route.example("subscription_id", "daily").errors(&[404]);
    [
        get("/reporting/subscriptions", Right::ReadOwn, list)
            .doc("listAllSubscriptions", "List the subscriptions of all subscribers"),
        of_one(get(PATH, Right::ReadOwn, show)).doc("getSubscription", "Get a subscription, with its secrets masked"),
        of_one(patch(PATH, Right::ChangeOwn, change).effect(Effect::Route))
            .doc("patchSubscription", "Change some fields of a subscription"),
        of_one(delete(PATH, Right::ChangeOwn, remove))
            .doc("deleteSubscription", "Delete a subscription")
            .returns(200, "The subscription as it was"),
    ]
}

async fn list(State(app): AppState, caller: Caller, Query(query): Query<ListQuery>) -> Result<Json<SubscriptionList>> {
    let selection = Selection::new(&caller, query)?;
    let listed = app.storage.read(move |cx| catalog::subscriptions(cx.tx, cx.vault, &caller, &selection));
    Ok(Json(listed.await?))
}

async fn show(
    State(app): AppState,
    caller: Caller,
    Path(name): Path<String>,
    Query(query): Query<TenantQuery>,
) -> Result<Json<Listed<Subscription>>> {
    let owner = readable_tenant(&caller, query.tenant)?;
    let found = app.storage.read(move |cx| catalog::subscription(cx.tx, cx.vault, &caller, &owner, &name));
    Ok(Json(found.await?))
}

async fn change(
    State(app): AppState,
    caller: Caller,
    Path(name): Path<String>,
    warnings: Warnings,
    Json(WithReadOnly(change)): Json<WithReadOnly<SubscriptionChange>>,
) -> Result<Json<Listed<Subscription>>> {
    misspelt::reject_tenant(&warnings)?;
    for limiting in [misspelt::FILTERS, misspelt::SCHEDULE, misspelt::STATUS] {
        limiting.reject(&warnings)?;
    }
    let (channels, now) = (app.channels.clone(), app.storage.clock.timestamp());
    let data_types = app.tenants.data_type_names(&caller.tenant);
    let reader = caller.clone();
    let changed = Arc::clone(&app).write_subscribers(move |cx| {
        let stored = change_subscription(cx, &caller, &name, change.clone(), &channels)?;
        Ok((stored, catalog::subscription(cx.tx, cx.vault, &caller, &caller.tenant, &name)?))
    });
    let (stored, shown) = changed.await?;
    warnings::of_subscription(&stored.spec, stored.creator, now, &data_types, &warnings);
    let name = stored.spec.subscription_id;
    app.warn(&warnings, move |cx| addresses::warnings_of_subscription(cx, &reader, &name)).await;
    Ok(Json(shown))
}

async fn remove(
    State(app): AppState,
    caller: Caller,
    Path(name): Path<String>,
    warnings: Warnings,
) -> Result<Json<Listed<Subscription>>> {
    misspelt::reject_tenant(&warnings)?;
    let deleted = app.write_subscribers(move |cx| {
        let shown = catalog::subscription(cx.tx, cx.vault, &caller, &caller.tenant, &name)?;
        delete_subscription(cx, &caller, &name).map(|()| shown)
    });
    deleted.await.map(Json)
}
