//! `/tenants`

use api_common::{Pagination, TenantId};
use axum::extract::{FromRequestParts, State};
use distributor_api::tenant::{Tenant, TenantChange, TenantList, TenantListQuery, TenantStatus};
use error::Error;
use http::request::Parts;
use service::auth::{DEFAULT_TENANT, Principal, Right, check_tenant};
use service::http::route::{Input, delete, get, patch};
use service::http::{ApiError, Effect, Json, Path, Query, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::read_only::WithReadOnly;
use crate::model::page::Page;
use crate::{operations, store};

pub(super) fn routes() -> [AppRoute; 4] {
    let of_one = |route: AppRoute| route.example("id", "my-shop").errors(&[404]);
    [
        get("/tenants", Right::ReadOwn, list)
            .doc("listTenants", "List the tenants")
            .description("Admins of the tenant `default` get all that have settings or have registered something. Others get their own."),
        of_one(get("/tenants/{id}", Right::ReadOwn, show)).doc("getTenant", "Get a tenant's status and limits"),
        of_one(patch("/tenants/{id}", Right::Admin, change))
            .doc("changeTenant", "Suspend or resume a tenant, or set its limits")
            .description("A request that resumes the tenant rejects unknown parameters and fields.")
            .errors(&[409]),
        of_one(delete("/tenants/{id}", Right::Admin, reset))
            .effect(Effect::Bulk)
            .checked_by_handler()
            .doc("resetTenant", "Return a tenant to the defaults")
            .description("This also resumes it. Its keys, destinations and messages stay."),
    ]
}

fn manages_tenants(principal: &Principal) -> bool {
    principal.tenant == DEFAULT_TENANT && principal.may(Right::Admin)
}

/// Proves that the sender may change tenants.
struct Manager;

impl Input for Manager {}

impl<S: Sync> FromRequestParts<S> for Manager {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self> {
        let Ok(principal) = Principal::from_request_parts(parts, state).await;
        if manages_tenants(&principal) {
            return Ok(Self);
        }
        Err(principal.forbidden("only admins of the tenant \"default\" change tenants"))
    }
}

/// Any valid name is a tenant, because a key can be made for it at any time.
fn check_id(id: &TenantId) -> error::Result<()> {
    check_tenant(id).map_err(|why| Error::not_found(format!("no such {why}")))
}

async fn list(
    State(app): AppState,
    principal: Principal,
    Query(query): Query<TenantListQuery>,
) -> Result<Json<TenantList>> {
    let page = Page::new(query.limit, query.offset)?;
    let only = (!manages_tenants(&principal)).then(|| TenantId::new(&principal.tenant));
    let listed = app.storage.read(move |cx| match &only {
        None => Ok(store::tenants::list(cx.tx, page)?),
        Some(own) if page.offset == 0 => Ok((vec![store::tenants::get(cx.tx, own)?], 1)),
        Some(_) => Ok((Vec::new(), 1)),
    });
    let (tenants, total) = listed.await?;
    Ok(Json(TenantList {
        pagination: Pagination::new(total, page.limit, page.offset, tenants.len()),
        tenants: tenants.into_iter().map(Tenant::from).collect(),
    }))
}

async fn show(State(app): AppState, principal: Principal, Path(id): Path<TenantId>) -> Result<Json<Tenant>> {
    check_id(&id)?;
    if id.as_str() != principal.tenant && !manages_tenants(&principal) {
        let message = format!("no tenant {id:?} for this key, which belongs to {:?}", principal.tenant);
        return Err(Error::not_found(message).into());
    }
    let settings = app.storage.read(move |cx| Ok(store::tenants::get(cx.tx, &id)?)).await?;
    Ok(Json(settings.into()))
}

async fn change(
    State(app): AppState,
    _: Manager,
    Path(id): Path<TenantId>,
    warnings: Warnings,
    Json(WithReadOnly(change)): Json<WithReadOnly<TenantChange>>,
) -> Result<Json<Tenant>> {
    check_id(&id)?;
    if matches!(change.status, Some(None | Some(TenantStatus::Active))) {
        warnings.set_effect(Effect::Bulk);
        warnings.check()?;
    }
    let has_reason = matches!(change.suspension_reason, Some(Some(_)));
    let shapes_limit = change.burst_limit.flatten().or(change.rate_limit_window_seconds.flatten()).is_some();
    let name = id.clone();
    let changed = app.write_tenant(move |cx| {
        let is_known = store::tenants::is_known(cx.tx, &id)?;
        Ok((operations::tenants::change(cx, &id, &change)?, is_known))
    });
    let (tenant, is_known) = changed.await?;
    if !is_known {
        warnings.add(format!(
            "the tenant {name:?} has registered nothing yet; if its name is misspelt, DELETE removes these settings"
        ));
    }
    if has_reason && tenant.status == TenantStatus::Active {
        warnings.add(
            "suspension_reason has no effect, because the tenant is active; send \"status\":\"suspended\" with it",
        );
    }
    if shapes_limit && tenant.rate_limit_requests.is_none() {
        warnings
            .add("burst_limit and rate_limit_window_seconds have no effect until this tenant has rate_limit_requests");
    }
    Ok(Json(tenant))
}

async fn reset(State(app): AppState, _: Manager, Path(id): Path<TenantId>, warnings: Warnings) -> Result<Json<Tenant>> {
    warnings.check()?;
    check_id(&id)?;
    app.write_tenant(move |cx| operations::tenants::reset(cx, &id)).await.map(Json)
}
