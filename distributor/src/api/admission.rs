//! Whether a tenant's request is served: not while it is suspended, and not above its rate limit.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::StatusCode;
use lru::LruCache;
use parking_lot::Mutex;
use service::auth::{DEFAULT_TENANT, Principal};
use service::bucket::{Bucket, Limit};
use service::http::ApiError;

use super::app::Result;
use crate::model::tenants::tenant::{RequestLimit, TenantSettings};
use crate::tenant_cache::TenantCache;

/// Maximum number of tracked tenants. An evicted tenant starts again with a full bucket.
const TENANTS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();

#[derive(Debug)]
pub(crate) struct Admission {
    tenants: Arc<TenantCache>,
    /// The token bucket of each tenant, and the limit that it was filled for.
    buckets: Mutex<LruCache<String, (RequestLimit, Bucket)>>,
}

impl Admission {
    pub(crate) fn new(tenants: Arc<TenantCache>) -> Arc<Self> {
        let buckets = Mutex::new(LruCache::new(TENANTS_MAX));
        Arc::new(Self { tenants, buckets })
    }

    /// Counts a request. Fails with 429 if it is over the limit, and with 403 if the tenant is suspended.
    pub(crate) fn admit(&self, tenant: &str) -> Result<()> {
        let settings = self.tenants.settings(tenant);
        settings.require_active()?;
        self.count(&settings, Instant::now())
    }

    fn count(&self, settings: &TenantSettings, now: Instant) -> Result<()> {
        let Some(allowed) = settings.request_limit() else {
            return Ok(());
        };
        let limit = Limit {
            rate_per_sec: f64::from(allowed.requests) / f64::from(allowed.window_sec),
            burst: allowed.burst.into(),
        };
        let full = (allowed, Bucket::full(limit, now));
        let mut buckets = self.buckets.lock();
        let entry = buckets.get_or_insert_mut_ref(settings.tenant.as_str(), || full);
        if entry.0 != allowed {
            *entry = full;
        }
        let bucket = &mut entry.1;
        bucket.refill(limit, now);
        if !bucket.has_token() {
            return Err(too_many(allowed, bucket.wait_sec(1.0, limit)));
        }
        bucket.take();
        Ok(())
    }
}

fn too_many(limit: RequestLimit, wait_sec: u64) -> ApiError {
    let RequestLimit { requests, burst, .. } = limit;
    let window = match limit.window_sec {
        60 => "a minute".to_owned(),
        seconds => format!("in {seconds} s"),
    };
    let detail = format!("more than {burst} requests at once, or {requests} {window}; try again after {wait_sec} s");
    ApiError::new(StatusCode::TOO_MANY_REQUESTS, detail).retry_after_sec(wait_sec)
}

/// Lets a request pass if it is [admitted](Admission::admit).
pub(super) async fn admit(
    State(admission): State<Arc<Admission>>,
    principal: Principal,
    request: Request,
    next: Next,
) -> Result<Response> {
    admission.admit(&principal.tenant)?;
    Ok(next.run(request).await)
}

/// For `/tenants`: a suspended tenant can read why, and no setting locks out those who can change it.
pub(super) async fn limit_only(
    State(admission): State<Arc<Admission>>,
    principal: Principal,
    request: Request,
    next: Next,
) -> Result<Response> {
    if principal.tenant != DEFAULT_TENANT {
        admission.count(&admission.tenants.settings(&principal.tenant), Instant::now())?;
    }
    Ok(next.run(request).await)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn one_tenant_does_not_use_up_what_another_may_send() {
        let (admission, now) = (Admission::new(Arc::default()), Instant::now());
        let passed = |tenant: &str, at| {
            let settings = TenantSettings::defaults(tenant.into());
            (0..1_000).filter(|_| admission.count(&settings, at).is_ok()).count()
        };
        assert_eq!(["a", "b", DEFAULT_TENANT].map(|tenant| passed(tenant, now)), [200, 200, 1_000]);
        let error = admission.count(&TenantSettings::defaults("a".into()), now).unwrap_err();
        assert_eq!(error.detail, "more than 200 requests at once, or 1000 a minute; try again after 1 s");
        assert_eq!(passed("a", now + Duration::from_secs(60)), 200);
    }
}
