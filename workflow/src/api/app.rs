//! The state and helpers that the handlers share.

use std::sync::Arc;

use api_common::{TenantId, nearest};
use axum::extract::{FromRequestParts, State};
use clock::{Clock, Timestamp};
use db::Transaction;
use db_service::Store;
use error::Error;
use http::request::Parts;
use service::auth::Principal;
use service::http::route::Input;
use service::http::{ApiError, Json, Warnings};
use workflow_api::WorkflowId;

use crate::callbacks::CallbackTokens;
use crate::client::ServiceClient;
use crate::engine::Engine;

pub(super) type AppState = State<Arc<App>>;
pub(super) type JsonResult<T> = Result<Json<T>, ApiError>;

#[derive(Debug)]
pub(crate) struct App {
    pub(crate) store: Store,
    pub(crate) engine: Arc<Engine>,
    pub(crate) client: ServiceClient,
    pub(crate) tokens: CallbackTokens,
    pub(crate) clock: Clock,
}

impl App {
    pub(super) async fn read<T: Send + 'static>(
        &self,
        mut work: impl FnMut(&Engine, &mut dyn Transaction) -> error::Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        let engine = Arc::clone(&self.engine);
        self.store.read(move |tx| work(&engine, tx)).await
    }

    /// Runs a write transaction. If it is repeated, each attempt gets the same time.
    pub(super) async fn write<T: Send + 'static>(
        &self,
        mut work: impl FnMut(&Engine, &mut dyn Transaction, Timestamp) -> error::Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (engine, now) = (Arc::clone(&self.engine), self.clock.timestamp());
        self.store.write(move |tx| work(&engine, tx, now)).await
    }

    /// Fails if the database is full.
    pub(super) fn need_room(&self) -> Result<(), ApiError> {
        if *self.engine.has_room.borrow() {
            return Ok(());
        }
        let full = "the database has reached KEEP_MAX_GB, and no workflow in it has ended";
        Err(ApiError::unavailable(full).retry_after_sec(60))
    }
}

/// Extracts the tenant for which a request acts.
pub(super) struct Owner(pub(super) TenantId);

impl<S: Send + Sync> FromRequestParts<S> for Owner {
    type Rejection = <Principal as FromRequestParts<S>>::Rejection;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Self::Rejection> {
        let principal = Principal::from_request_parts(parts, state).await?;
        Ok(Self(TenantId::new(&principal.tenant)))
    }
}

impl Input for Owner {}

/// The name of the sender's key, for the log of a workflow. An open installation has no keys.
pub(super) fn actor(principal: &Principal) -> Option<String> {
    (!principal.is_open()).then(|| principal.name.clone())
}

/// The error for a workflow that does not exist or belongs to another owner.
pub(super) fn no_workflow(id: &WorkflowId) -> Error {
    Error::not_found(format!("no workflow {id:?}"))
}

/// Rejects a request that tries to limit its effect in a way that would be ignored: by a misspelling of one of `limits`, by
/// one of them in the query, or by one that only another route has. Call it after the body has been read.
pub(super) fn reject_ignored_limits(warnings: &Warnings, limits: &[&str]) -> Result<(), ApiError> {
    warnings.parameters(&[]);
    warnings.reject_misspelt(limits)?;
    let ignored = warnings.unknown_paths();
    let Some(name) = ignored.iter().find(|name| nearest(name, limits).is_some()) else {
        return Ok(());
    };
    let issue = "this route does not take it here. Ignoring it would widen the request's effect, so nothing was done";
    Err(Error::invalid(name, issue).into())
}
