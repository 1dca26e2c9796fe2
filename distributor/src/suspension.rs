//! Keeps the deliveries of a suspended tenant from being sent and from expiring, and lets them go on afterwards.
//!
//! A delivery is put on hold when its turn comes, so suspending a tenant is one write, however many messages it has.

use api_common::TenantId;
use distributor_api::DeliveryId;
use jobs::queue::{HELD, settle};
use jobs::{Job, Outcome, SettleError, Settled};

use crate::operations::Context;
use crate::store::suspension;

/// Deliveries that one transaction releases, so that others do not wait long.
const RELEASED_MAX: usize = 500;

/// Settles a delivery's job by putting it on hold. None if its tenant is not suspended.
pub(crate) fn hold(cx: &mut Context<'_>, job: &Job) -> Result<Option<Settled>, SettleError> {
    let id = DeliveryId::new(&job.id);
    let Some(during) = suspension::lock(cx.tx, &id)? else {
        return Ok(None);
    };
    let settled = settle(cx.tx, job, &Outcome::Later(HELD), cx.now)?;
    suspension::hold(cx.tx, id, job.expires_at, during)?;
    Ok(Some(settled))
}

/// Releases some deliveries of a resumed tenant. The job runs again until there are none.
pub(crate) fn release(cx: &mut Context<'_>, job: &Job, tenant: &TenantId) -> Result<Settled, SettleError> {
    let is_suspended_again = suspension::lock_tenant(cx.tx, tenant)?;
    let has_more = !is_suspended_again && suspension::release(cx.tx, tenant, RELEASED_MAX, cx.now)? == RELEASED_MAX;
    let outcome = if has_more { Outcome::Later(cx.now.as_millis()) } else { Outcome::Done };
    settle(cx.tx, job, &outcome, cx.now)
}
