//! How many requests a tenant may send.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use lru::LruCache;
use service::auth::{DEFAULT_TENANT, Principal};
use service::bucket::{Bucket, Limit};
use service::http::ApiError;

/// 1,000 requests a minute, and 200 at once.
const LIMIT: Limit = Limit {
    rate_per_sec: 1_000.0 / 60.0,
    burst: 200.0,
};
/// Maximum number of tracked tenants. An evicted tenant starts again with a full bucket.
const TENANTS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();

/// The token bucket of each tenant.
#[derive(Debug)]
pub(crate) struct Tenants(Mutex<LruCache<String, Bucket>>);

impl Default for Tenants {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(TENANTS_MAX)))
    }
}

impl Tenants {
    /// Counts a request, or returns the seconds to wait if it is over the limit. The default tenant has no limit.
    fn count(&self, tenant: &str, now: Instant) -> Result<(), u64> {
        if tenant == DEFAULT_TENANT {
            return Ok(());
        }
        let mut tenants = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let bucket = tenants.get_or_insert_mut_ref(tenant, || Bucket::full(LIMIT, now));
        bucket.refill(LIMIT, now);
        if !bucket.has_token() {
            return Err(bucket.wait_sec(1.0, LIMIT));
        }
        bucket.take();
        Ok(())
    }
}

/// Lets a request pass, or answers 429.
pub(super) async fn limit(
    State(tenants): State<Arc<Tenants>>,
    principal: Principal,
    request: Request,
    next: Next,
) -> Response {
    match tenants.count(&principal.tenant, Instant::now()) {
        Ok(()) => next.run(request).await,
        Err(wait_sec) => {
            let detail = format!(
                "more than {} requests at once, or 1000 a minute; try again after {wait_sec} s",
                LIMIT.size()
            );
            let error = ApiError::new(StatusCode::TOO_MANY_REQUESTS, detail);
            error.retry_after_sec(wait_sec).into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn one_tenant_does_not_use_up_what_another_may_send() {
        let (tenants, now) = (Tenants::default(), Instant::now());
        let passed = |tenant: &str| (0..1_000).filter(|_| tenants.count(tenant, now).is_ok()).count();
        assert_eq!((passed("a"), passed("b"), passed(DEFAULT_TENANT)), (200, 200, 1_000));
        assert_eq!(tenants.count("a", now), Err(1));
        let later = now + Duration::from_secs(60);
        assert_eq!((0..1_000).filter(|_| tenants.count("a", later).is_ok()).count(), 200);
    }
}
