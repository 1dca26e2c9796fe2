//! The table `destinations`.

use std::num::NonZeroU32;
use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use db::{Transaction, params, select};
use distributor_api::destination::DestinationStatus;
use distributor_api::{DeliveryId, DestinationId};
use error::Error;
use jobs::limits;

use super::creators::{self, hidden_from};
use super::{Result, ordering};
use crate::model::destinations::destination::{Destination, Subscriber};
use crate::model::destinations::sending::Sending;
use crate::model::tenants::caller::Caller;

/// Inserts or updates a destination. Fails with a conflict if another one has its name.
pub(crate) fn save(tx: &mut dyn Transaction, destination: &Destination) -> error::Result<()> {
    let Destination { id, owner, name, .. } = destination;
    let namesake = "SELECT id FROM destinations WHERE owner = $1 AND name = $2 AND id <> $3";
    if tx.query_opt::<DestinationId>(namesake, params![owner, name, id])?.is_some() {
        return Err(Error::conflict(format!("there is a destination {name:?} already")));
    }
    ordering::switch(tx, id, destination.is_ordered, destination.updated_at)?;
    limit_lane(tx, destination)?;
    const WRITTEN_BY_JOBS: &[&str] = &["last_used", "usage_count", "is_healthy", "checked_at"];
    Ok(tx.upsert_except("destinations", &["id"], WRITTEN_BY_JOBS, destination)?)
}

/// Passes the rate limit to the queue. An inactive destination has none, so that its messages fail at once.
fn limit_lane(tx: &mut dyn Transaction, destination: &Destination) -> Result<()> {
    let limit = destination.rate_limit.as_ref().filter(|_| destination.status != DestinationStatus::Inactive);
    match limit.and_then(|limit| Some((NonZeroU32::new(limit.requests)?, limit.window_seconds))) {
        Some((requests, window_sec)) => {
            limits::set(tx, &destination.id, requests, Duration::from_secs(window_sec.into()))
        }
        None => limits::remove(tx, &destination.id),
    }
}

/// Fails with a conflict if the caller has registered too many.
pub(crate) fn check_quota(tx: &mut dyn Transaction, caller: &Caller) -> error::Result<()> {
    creators::check_quota(tx, "destinations", caller)
}

/// The destination with this id, of any owner.
pub(crate) fn find(tx: &mut dyn Transaction, id: &DestinationId) -> Result<Option<Destination>> {
    tx.query_opt(select!(Destination, "FROM destinations WHERE id = $1"), params![id])
}

pub(crate) fn find_by_name(tx: &mut dyn Transaction, owner: &TenantId, name: &str) -> Result<Option<Destination>> {
    let query = select!(Destination, "FROM destinations WHERE owner = $1 AND name = $2");
    tx.query_opt(query, params![owner, name])
}

/// The destinations of `owner` that have masks or a template, by name.
pub(crate) fn with_transform(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<Destination>> {
    let query = select!(Destination, "FROM destinations WHERE owner = $1 AND transform IS NOT NULL ORDER BY name");
    tx.query_as(query, params![owner])
}

fn sending_query() -> &'static str {
    select!(Sending, "FROM destinations WHERE id = (SELECT destination_id FROM distribution_deliveries WHERE id = $1)")
}

/// Lets [`find_for_sending`] share the next round trip.
pub(crate) fn prefetch_for_sending(tx: &mut dyn Transaction, delivery: &DeliveryId) -> Result<()> {
    tx.prefetch(sending_query(), params![delivery])
}

/// The destination of a delivery, for an attempt.
pub(crate) fn find_for_sending(tx: &mut dyn Transaction, delivery: &DeliveryId) -> Result<Option<Sending>> {
    tx.query_opt(sending_query(), params![delivery])
}

/// Locks a destination that the caller may see, until the commit.
pub(crate) fn lock(tx: &mut dyn Transaction, caller: &Caller, id: &DestinationId) -> error::Result<Destination> {
    let found = tx.lock(
        select!(Destination, "FROM destinations WHERE id = $1 AND owner = $2 AND creator IS DISTINCT FROM $3"),
        params![id, caller.tenant, hidden_from(caller.creator)],
    )?;
    found.ok_or_else(|| Error::not_found(format!("no destination {id:?}")))
}

/// Locks the destination of a delivery until the commit. Returns its status.
pub(crate) fn lock_status(tx: &mut dyn Transaction, delivery: &DeliveryId) -> Result<Option<DestinationStatus>> {
    tx.lock(
        "SELECT status FROM destinations WHERE id = (SELECT destination_id FROM distribution_deliveries WHERE id = $1)",
        params![delivery],
    )
}

/// Locks the destination with this name, if there is one, until the commit.
pub(crate) fn lock_name(tx: &mut dyn Transaction, owner: &TenantId, name: &str) -> Result<()> {
    let query = "SELECT id FROM destinations WHERE owner = $1 AND name = $2";
    tx.lock::<DestinationId>(query, params![owner, name]).map(drop)
}

/// Deletes a destination. Its waiting messages are no longer held back, so that they fail at once.
pub(crate) fn delete(tx: &mut dyn Transaction, id: &DestinationId, now: Timestamp) -> Result<()> {
    ordering::switch(tx, id, false, now)?;
    limits::remove(tx, id)?;
    tx.send("DELETE FROM destinations WHERE id = $1", params![id])
}

/// The number of its deliveries that wait for an attempt. Its id is their lane.
pub(crate) fn count_waiting(tx: &mut dyn Transaction, id: &DestinationId) -> Result<u64> {
    tx.query_one("SELECT count(*) FROM jobs WHERE lane = $1 AND state = 'waiting'", params![id])
}

/// All destinations of `owner`, by name.
pub(crate) fn subscribers(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<Subscriber>> {
    let query = select!(Subscriber, "FROM destinations WHERE owner = $1 ORDER BY name");
    tx.query_as(query, params![owner])
}

pub(crate) fn set_status(tx: &mut dyn Transaction, id: &DestinationId, status: DestinationStatus) -> Result<()> {
    tx.send("UPDATE destinations SET status = $2 WHERE id = $1", params![id, status])?;
    if status == DestinationStatus::Inactive {
        limits::remove(tx, id)?;
    }
    Ok(())
}

/// Stores the result of a health check. Returns the previous one.
pub(crate) fn replace_health(
    tx: &mut dyn Transaction,
    id: &DestinationId,
    is_healthy: bool,
    now: Timestamp,
) -> Result<Option<bool>> {
    let previous = tx.query_opt("SELECT is_healthy FROM destinations WHERE id = $1", params![id])?;
    let update = "UPDATE destinations SET is_healthy = $2, checked_at = $3 WHERE id = $1";
    tx.send(update, params![id, is_healthy, now])?;
    Ok(previous.flatten())
}

pub(crate) fn clear_health(tx: &mut dyn Transaction, id: &DestinationId) -> Result<()> {
    tx.send("UPDATE destinations SET is_healthy = NULL WHERE id = $1", params![id])
}
