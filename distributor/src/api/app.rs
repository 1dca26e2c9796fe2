//! What the handlers share.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_common::chain::Chain;
use axum::extract::{FromRequestParts, State};
use distributor_api::Creator;
use distributor_api::submission::Target;
use http::request::Parts;
use service::Tasks;
use service::auth::{Principal, Right};
use service::http::route::{Input, Route};
use service::http::{ApiError, Warnings, detached};
use tokio::sync::watch;

use crate::channels::Channels;
use crate::model::tenants::caller::Caller;
use crate::model::tenants::caller::Key;
use crate::operations::addresses::{self, DirectAddress};
use crate::operations::{Context, Storage};
use crate::orders::Interest;
use crate::reporting::Generator;
use crate::stream::Streams;
use crate::tenant_cache::TenantCache;
use crate::validation::Validation;

pub(super) type AppState = State<Arc<App>>;
pub(super) type AppRoute = Route<Arc<App>>;
pub(super) type Result<T, E = ApiError> = std::result::Result<T, E>;

#[derive(Debug)]
pub(crate) struct App {
    pub(crate) storage: Storage,
    pub(crate) channels: Channels,
    pub(crate) reports: Generator,
    pub(crate) interest: Arc<Interest>,
    pub(crate) streams: Arc<Streams>,
    pub(crate) tenants: Arc<TenantCache>,
    pub(crate) validation: Validation,
    /// Whether the database has room.
    pub(crate) room: watch::Receiver<bool>,
    pub(crate) tasks: Tasks,
}

impl App {
    /// Rejects new distributions while the database is full.
    pub(super) fn require_room(&self) -> Result<()> {
        if *self.room.borrow() {
            return Ok(());
        }
        let full = "the database has reached KEEP_MAX_GB, and nothing in it has ended";
        Err(ApiError::unavailable(full).retry_after_sec(10))
    }

    /// Runs a transaction that may change who wants order events, and then [`Self::refresh_interest`], even if the client disconnects.
    pub(super) async fn write_subscribers<T: Send + 'static>(
        self: Arc<Self>,
        work: impl FnMut(&mut Context<'_>) -> error::Result<T> + Send + 'static,
    ) -> Result<T> {
        detached(async move {
            let written = self.storage.write(work).await?;
            self.refresh_interest().await;
            Ok(written)
        })
        .await
    }

    /// Runs a transaction that changes a tenant's settings or data types, and applies it here before the response.
    pub(super) async fn write_tenant<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut Context<'_>) -> error::Result<T> + Send + 'static,
    ) -> Result<T> {
        let written = self.storage.write(work).await?;
        // The change is committed, so the request must not fail. The next poll tries again.
        if let Err(error) = self.tenants.refresh(&self.storage.store.db).await {
            tracing::warn!(%error, "cannot reload the tenants' settings; a change will take effect late");
        }
        Ok(written)
    }

    /// Adds the warnings that depend on other rows. They never decide a request, so a failure is only one more warning.
    pub(super) async fn warn(
        &self,
        warnings: &Warnings,
        find: impl FnMut(&mut Context<'_>) -> error::Result<Vec<String>> + Send + 'static,
    ) {
        match self.storage.read(find).await {
            Ok(found) => found.into_iter().for_each(|warning| warnings.add(warning)),
            Err(error) => {
                tracing::warn!(%error, "cannot compare a request with the stored rules and receivers");
                warnings.add(
                    "the request was not compared with the stored rules and receivers; the distributor's log says why",
                );
            }
        }
    }

    /// Warns of the targets that bypass the masks of a registered destination. Only those with an endpoint cost a read.
    pub(super) async fn warn_of_targets(&self, warnings: &Warnings, caller: &Caller, targets: &[Target]) {
        let direct: BTreeSet<_> = targets.iter().filter_map(DirectAddress::of_target).collect();
        if !direct.is_empty() {
            let caller = caller.clone();
            self.warn(warnings, move |cx| addresses::bypassed_masks(cx, &caller, &direct)).await;
        }
    }

    /// Starts or stops following the orders.
    ///
    /// A failure must not fail the request, whose change is committed. The next sweep looks again, and the events wait in the KV.
    pub(super) async fn refresh_interest(&self) {
        if let Err(error) = self.interest.refresh().await {
            tracing::warn!(%error, "order events may be late: the subscribers cannot be read");
        }
    }
}

impl Input for Caller {}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self> {
        let Ok(principal) = Principal::from_request_parts(parts, state).await;
        let creator = if principal.is_customer() { Creator::Customer } else { Creator::Staff };
        Ok(Self {
            tenant: principal.tenant.as_str().into(),
            creator,
            key: (!principal.is_open()).then(|| Key {
                id: principal.id.clone(),
                name: principal.name.clone(),
                creator,
            }),
            is_admin: principal.may(Right::Admin),
            chain: Chain::from_headers(&parts.headers)?,
        })
    }
}
