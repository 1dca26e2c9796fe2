//! Replaces the city by read-modify-write, without losing a concurrent change.

use std::sync::Arc;
use std::time::Duration;

use city_store::{Origin, Snapshot, StoreError, store};
use domain::zones::ZonesConfig;
use http::header::IF_MATCH;
use http::{HeaderMap, StatusCode};
use service::http::ApiError;
use tokio::time::Instant;

use super::Zones;
use crate::api::asset::matches_tag;
use crate::kv::error::api_error;

/// Most retries after another writer was faster.
const ATTEMPTS_MAX: u32 = 16;

/// No attempt to store starts later than this, so that the response comes before lb gives up on it.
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
    ///
    /// That writer may be this very request, which lb retries on a second gateway when the first is slow. So after every lost race, including
    /// the last, it checks whether the change is stored already.
    pub(super) async fn replace<T, F>(&self, change: &Change, make: F) -> Result<T, ApiError>
    where
        T: Send + 'static,
        F: Fn(&ZonesConfig) -> Result<(ZonesConfig, T), ApiError> + Send + Sync + 'static,
    {
        let (make, until) = (Arc::new(make), Instant::now() + RETRY_FOR);
        let mut lost: Option<(ZonesConfig, T)> = None;
        for attempt in 0..=ATTEMPTS_MAX {
            let may_store = attempt < ATTEMPTS_MAX && Instant::now() < until;
            let base = self.load().await.map_err(|error| api_error(&error))?;
            let is_stored = |city: &ZonesConfig| base.snapshot.origin == Origin::Stored && *base.snapshot.city == *city;
            if let Some((_, result)) = lost.take_if(|(city, _)| is_stored(city)) {
                return Ok(result);
            }
            change.check(&base.snapshot)?;
            let (make, current) = (Arc::clone(&make), Arc::clone(&base.snapshot.city));
            let (city, result) = blocking(move || make(&current)).await??;
            if !change.is_reset && city.bounds == base.snapshot.city.bounds {
                // The area is taken from the current city, so that must be the real one and not the placeholder from the settings.
                base.snapshot.require_known().map_err(|error| api_error(&error))?;
            }
            if change.is_dry_run || is_stored(&city) {
                return Ok(result);
            }
            if !may_store {
                break;
            }
            match store(&self.kv, &base.snapshot, city.clone()).await {
                Ok(None) => return Ok(result),
                Ok(Some(stored)) => {
                    // The city is stored. If it cannot be read back now, the loop does that.
                    drop(self.refresh(|follower| follower.expect(stored)).await);
                    return Ok(result);
                }
                Err(StoreError::Changed) => lost = Some((city, result)),
                Err(StoreError::Kv(error)) => return Err(api_error(&error)),
                Err(error @ StoreError::TooLarge(_)) => return Err(ApiError::too_large(error.to_string())),
                Err(error @ StoreError::Unusable(_)) => return Err(ApiError::invalid(error.to_string())),
            }
        }
        // A retry on another gateway may still succeed.
        Err(ApiError::conflict(
            "the change was not stored, because other writers keep changing the city; it is safe to retry the request",
        ))
    }
}

impl Change {
    fn check(&self, base: &Snapshot) -> Result<(), ApiError> {
        let mut conditions = self.headers.get_all(IF_MATCH).iter().peekable();
        if conditions.peek().is_none() || conditions.any(|value| matches_tag(value, &base.tag.to_string())) {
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

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use domain::keys::ZONES_CONFIG;
    use kv_client::testing::FakeKv;

    use super::*;

    fn named(city: &ZonesConfig) -> ZonesConfig {
        ZonesConfig { name: Some("Roma".to_owned()), ..city.clone() }
    }

    /// Names the city while each attempt is overtaken, the last one by `last_rival`. Returns whether that is reported as a success.
    async fn succeeds_against(last_rival: fn(&ZonesConfig) -> ZonesConfig) -> bool {
        let fake = FakeKv::start().await;
        let zones = Zones::new(fake.client(), ZonesConfig::rome(2, 2).unwrap(), 2.0, Arc::new(|| 0.0));
        let change = Change { is_dry_run: false, is_reset: false, headers: HeaderMap::new() };
        let attempts = AtomicU32::new(1);
        let make = move |current: &ZonesConfig| {
            let rival = match attempts.fetch_add(1, Ordering::Relaxed) {
                ATTEMPTS_MAX => last_rival(current),
                attempt => ZonesConfig::rome(1, attempt).unwrap(),
            };
            // Two writers of one large city store different heads.
            let mut head = serde_json::to_value(rival).unwrap();
            head["writer"] = "other".into();
            fake.set(ZONES_CONFIG, &head);
            Ok((named(current), ()))
        };
        zones.replace(&change, make).await.is_ok()
    }

    #[tokio::test]
    async fn a_request_succeeds_if_its_own_retry_wins_the_last_race() {
        assert!(succeeds_against(named).await);
        assert!(succeeds_against(|city| named(city).with_stay_in_area(true)).await);
        assert!(!succeeds_against(|city| city.clone().with_stay_in_area(true)).await);
    }
}
