//! Replaces the city by one that is made from it, without losing a concurrent change.

use std::sync::Arc;
use std::time::Duration;

use city_store::{Snapshot, StoreError, store};
use domain::zones::ZonesConfig;
use http::header::IF_MATCH;
use http::{HeaderMap, StatusCode};
use service::http::ApiError;
use tokio::time::Instant;

use super::Zones;
use crate::api::asset::names_tag;
use crate::kv::error::api_error;

/// How often the city is made again because another writer was faster.
const ATTEMPTS_MAX: u32 = 16;

/// No attempt starts later than this, so that the response comes before lb gives up on it.
const RETRY_FOR: Duration = Duration::from_secs(15);

/// The conditions of a request.
pub(super) struct Change {
    pub(super) is_dry_run: bool,
    /// Whether the new city takes nothing from the current one.
    pub(super) is_reset: bool,
    /// For `If-Match`.
    pub(super) headers: HeaderMap,
}

impl Zones {
    /// Stores the city that `make` returns for the current one, and returns its other result. `make` runs on a thread for blocking work,
    /// and again if another writer was faster.
    pub(super) async fn replace<T, F>(&self, change: &Change, make: F) -> Result<T, ApiError>
    where
        T: Send + 'static,
        F: Fn(&ZonesConfig) -> Result<(ZonesConfig, T), ApiError> + Send + Sync + 'static,
    {
        let (make, until) = (Arc::new(make), Instant::now() + RETRY_FOR);
        for _ in (0..ATTEMPTS_MAX).take_while(|_| Instant::now() < until) {
            let base = self.load().await.map_err(|error| api_error(&error))?;
            change.check(&base.snapshot)?;
            let (make, current) = (Arc::clone(&make), Arc::clone(&base.snapshot.city));
            let (city, result) = blocking(move || make(&current)).await??;
            if !change.is_reset && city.bounds == base.snapshot.city.bounds {
                // The area was kept, which must not be that of a mere placeholder.
                base.snapshot.require_known().map_err(|error| api_error(&error))?;
            }
            if change.is_dry_run {
                return Ok(result);
            }
            match store(&self.kv, &base.snapshot, city).await {
                Ok(None) => return Ok(result),
                Ok(Some(stored)) => {
                    // The city is stored. If it cannot be read back now, the loop does that.
                    drop(self.refresh(|follower| follower.expect(stored)).await);
                    return Ok(result);
                }
                Err(StoreError::Changed) => {}
                Err(StoreError::Kv(error)) => return Err(api_error(&error)),
                Err(error @ StoreError::TooLarge(_)) => return Err(ApiError::too_large(error.to_string())),
                Err(error @ StoreError::Unusable(_)) => return Err(ApiError::invalid(error.to_string())),
            }
        }
        Err(ApiError::conflict(
            "other writers keep changing the city; this request changed nothing, so send it again",
        ))
    }
}

impl Change {
    fn check(&self, base: &Snapshot) -> Result<(), ApiError> {
        let mut conditions = self.headers.get_all(IF_MATCH).iter().peekable();
        if conditions.peek().is_none() || conditions.any(|value| names_tag(value, &base.tag.to_string())) {
            return Ok(());
        }
        let detail = format!("If-Match: the city has changed; its entity tag is now \"{}\"", base.tag);
        Err(ApiError::new(StatusCode::PRECONDITION_FAILED, detail))
    }
}

/// Runs `work` off the async threads.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
    let outcome = tokio::task::spawn_blocking(work).await;
    outcome.map_err(|error| ApiError::internal(format!("the city could not be converted: {error}")))
}
