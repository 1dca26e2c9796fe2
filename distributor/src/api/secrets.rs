//! The routes of signing secrets: a destination's, and the one for a tenant's callbacks.

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, Request, State};
use distributor_api::DestinationId;
use distributor_api::audit::AuditAction;
use distributor_api::destination::DestinationWithSecret;
use distributor_api::secret::{CallbackSecret, Rotation};
use http::header::CACHE_CONTROL;
use http::{HeaderMap, HeaderValue};
use service::auth::Right;
use service::http::route::{Input, Route, get, post};
use service::http::{ApiError, Json, Path, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::misspelt;
use crate::model::secrets::keyring::NextSecret;
use crate::model::tenants::caller::Caller;
use crate::operations::callbacks;
use crate::operations::configure::save_destination;
use crate::store::{callback_secrets, destinations};

pub(super) fn destination_route() -> AppRoute {
    post("/destinations/{id}/rotate-secret", Right::ChangeOwn, rotate)
        .doc("rotateSecret", "Replace the secret; by default both sign for 24 hours")
        .errors(&[404])
}

pub(super) fn callback_routes() -> [AppRoute; 2] {
    [
        get("/distribution/callback-secret", Right::Operate, show_for_callbacks)
            .doc("getCallbackSecret", "Get the secret that signs the tenant's callbacks"),
        post("/distribution/callback-secret/rotate", Right::Operate, rotate_for_callbacks)
            .doc("rotateCallbackSecret", "Replace the secret of callbacks; by default both sign for 24 hours"),
    ]
}

impl Input for NextSecret {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.request::<Rotation>().optional_body()
    }
}

/// Reads a [`Rotation`], which may be left out.
impl<S: Send + Sync> FromRequest<S> for NextSecret {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self> {
        let (parts, body) = request.into_parts();
        let warnings = Warnings::of(&parts.extensions);
        let bytes = Bytes::from_request(Request::from_parts(parts.clone(), body), state).await;
        let bytes = bytes.map_err(|rejection| ApiError::new(rejection.status(), rejection.body_text()))?;
        let rotation = match bytes.trim_ascii() {
            b"" | b"null" => Rotation::default(),
            _ => Json::from_request(Request::from_parts(parts, Body::from(bytes)), state).await?.0,
        };
        if rotation.old_secret_valid_sec.is_none() {
            misspelt::OLD_SECRET_VALID_SEC.reject(&warnings)?;
        }
        if rotation.secret.is_none() {
            misspelt::SECRET.reject(&warnings)?;
        }
        Ok(Self::new(rotation)?)
    }
}

async fn rotate(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DestinationId>,
    next: NextSecret,
) -> Result<Json<DestinationWithSecret>> {
    let rotated = app.storage.write(move |cx| {
        let destination = destinations::lock(cx.tx, &caller, &id)?.rotated(&next, cx.vault, cx.now)?;
        save_destination(cx, &destination, AuditAction::RotateSecret)?;
        destination.with_secret(cx.vault)
    });
    rotated.await.map(Json)
}

async fn show_for_callbacks(State(app): AppState, caller: Caller) -> Result<(HeaderMap, Json<CallbackSecret>)> {
    let owner = caller.tenant.clone();
    let found = app.storage.read(move |cx| Ok(callback_secrets::find(cx.tx, &owner)?));
    let keyring = match found.await? {
        Some(keyring) => keyring,
        None => {
            let created =
                app.storage.write(move |cx| callback_secrets::lock_or_create(cx.tx, cx.vault, &caller.tenant));
            created.await?
        }
    };
    let secret = app.storage.vault.open_text(&keyring.secret)?;
    // A browser would keep the response to a GET on its disk.
    let headers = HeaderMap::from_iter([(CACHE_CONTROL, HeaderValue::from_static("no-store"))]);
    Ok((headers, Json(CallbackSecret { secret })))
}

async fn rotate_for_callbacks(State(app): AppState, caller: Caller, next: NextSecret) -> Result<Json<CallbackSecret>> {
    let rotated = app.storage.write(move |cx| callbacks::rotate(cx, &caller.tenant, &next));
    let secret = app.storage.vault.open_text(&rotated.await?.secret)?;
    Ok(Json(CallbackSecret { secret }))
}
