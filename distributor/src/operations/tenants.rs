//! Changes and resets the settings of a tenant.

use api_common::TenantId;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::tenant::{Tenant, TenantChange};
use error::{Error, Result};
use service::auth::DEFAULT_TENANT;

use super::context::Context;
use crate::model::tenants::tenant::TenantSettings;
use crate::store::audit::Resource;
use crate::store::{suspension, tenants};

/// Most tenants with settings of their own. Each distributor keeps all of them in memory.
const TENANTS_MAX: u64 = 10_000;

pub(crate) fn change(cx: &mut Context<'_>, id: &TenantId, change: &TenantChange) -> Result<Tenant> {
    tenants::next_version(cx.tx)?;
    let before = tenants::get(cx.tx, id)?;
    let was_suspended = before.suspended_at.is_some();
    let after = before.changed(change, cx.now)?;
    tenants::save(cx.tx, &after)?;
    if tenants::count(cx.tx)? > TENANTS_MAX {
        let message = format!("{TENANTS_MAX} tenants may have settings; reset one that is no longer used");
        return Err(Error::conflict(message));
    }
    let action = match (was_suspended, after.suspended_at.is_some()) {
        (false, true) => AuditAction::Suspend,
        (true, false) => AuditAction::Resume,
        _ => AuditAction::Update,
    };
    finish(cx, after, action)
}

/// Returns a tenant to the defaults, which also resumes it. Its destinations and messages stay.
pub(crate) fn reset(cx: &mut Context<'_>, id: &TenantId) -> Result<Tenant> {
    tenants::next_version(cx.tx)?;
    tenants::delete(cx.tx, id)?;
    finish(cx, TenantSettings::defaults(id.clone()), AuditAction::Reset)
}

/// Lets the messages of an active tenant go on, and records the change for the tenant and for those who made it.
fn finish(cx: &mut Context<'_>, settings: TenantSettings, action: AuditAction) -> Result<Tenant> {
    // Not only when the status changes, so that repeating the request repairs a release that was given up.
    if settings.suspended_at.is_none() {
        suspension::enqueue_release(cx.tx, &settings.tenant, cx.now)?;
    }
    let tenant = Tenant::from(settings);
    let mut readers = vec![tenant.id.clone(), DEFAULT_TENANT.into()];
    readers.dedup();
    for owner in &readers {
        let details = AuditDetails::Tenant { tenant: Box::new(tenant.clone()) };
        cx.audit(owner, action, Resource::Tenant(&tenant.id), details)?;
    }
    Ok(tenant)
}
