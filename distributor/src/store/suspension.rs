//! The table `suspended_deliveries`: the deliveries whose jobs are on hold until their tenant is resumed.

use api_common::TenantId;
use clock::Timestamp;
use db::{Transaction, params, select};
use distributor_api::DeliveryId;
use jobs::{NEVER, NewTask, ON_HOLD, Priority, queue};
use serde::{Deserialize, Serialize};

use super::{Result, ordering};
use crate::model::task::Task;

#[derive(Debug, Deserialize)]
pub(crate) struct Suspension {
    tenant: TenantId,
    suspended_at: Timestamp,
}

#[derive(Debug, Serialize, Deserialize)]
struct Held {
    owner: TenantId,
    delivery_id: DeliveryId,
    /// The time that it had left until its expiry.
    remaining_ms: i64,
}

/// The suspension of a delivery's tenant, if there is one. It cannot end before the commit.
pub(crate) fn lock(tx: &mut dyn Transaction, delivery: &DeliveryId) -> Result<Option<Suspension>> {
    let query = select!(
        Suspension,
        "FROM tenant_settings WHERE suspended_at IS NOT NULL AND tenant = (
             SELECT j.owner FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = d.distribution_id WHERE d.id = $1)"
    );
    tx.lock(query, params![delivery])
}

/// Stops the clock of a delivery that would expire at `expires_at_ms`. The caller has put its job on hold.
pub(crate) fn hold(tx: &mut dyn Transaction, id: DeliveryId, expires_at_ms: i64, during: Suspension) -> Result<()> {
    queue::set_expiry(tx, &id, ON_HOLD)?;
    let held = Held {
        owner: during.tenant,
        delivery_id: id,
        remaining_ms: expires_at_ms.saturating_sub(during.suspended_at.as_millis()),
    };
    // One that is held again, because something else has released it, keeps the time that it had at first.
    tx.insert_new("suspended_deliveries", &held).map(drop)
}

/// Stores the job that releases a tenant's deliveries.
pub(crate) fn enqueue_release(tx: &mut dyn Transaction, tenant: &TenantId, now: Timestamp) -> Result<()> {
    // Tenants' names have no colon, so no other job or lane has this name.
    let id = format!("resume:{tenant}");
    let job = NewTask {
        id: &id,
        task: &Task::Resume(tenant.clone()),
        lane: &id,
        priority: Priority::Critical,
        due_at: now,
        expires_at: NEVER,
    };
    job.enqueue_again(tx)
}

/// Lets the oldest held deliveries of a tenant go on, at most `limit`. Returns their number.
pub(crate) fn release(tx: &mut dyn Transaction, tenant: &TenantId, limit: usize, now: Timestamp) -> Result<usize> {
    let query = select!(Held, "FROM suspended_deliveries WHERE owner = $1 ORDER BY delivery_id LIMIT $2");
    let oldest: Vec<Held> = tx.query_as(query, params![tenant, limit])?;
    for Held { delivery_id, remaining_ms, .. } in &oldest {
        let expires_at = now.as_millis().saturating_add(*remaining_ms);
        queue::set_expiry(tx, delivery_id, expires_at)?;
        ordering::release(tx, delivery_id, now)?;
        let delete = "DELETE FROM suspended_deliveries WHERE owner = $1 AND delivery_id = $2";
        tx.send(delete, params![tenant, delivery_id])?;
    }
    // They may also have to wait for earlier events of their orders.
    ordering::rejoin(tx, oldest.iter().map(|held| held.delivery_id.as_str()), now)?;
    Ok(oldest.len())
}

/// Whether a tenant is suspended. That cannot change before the commit, unless it has no settings.
pub(crate) fn lock_tenant(tx: &mut dyn Transaction, tenant: &TenantId) -> Result<bool> {
    let query = "SELECT suspended_at FROM tenant_settings WHERE tenant = $1";
    Ok(tx.lock::<Option<Timestamp>>(query, params![tenant])?.flatten().is_some())
}
