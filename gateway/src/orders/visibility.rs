//! Who sees which order. Staff see all, a customer those of its tenant, and a drone those that name it. Any other is answered as if it did
//! not exist.

use serde_json::Value;
use service::auth::{Principal, Right, belongs_to};
use service::http::ApiError;

use super::listing::{Listing, ZonedDrone, no_delivery, no_drone};

/// The tenant to whose orders lists and events are limited; `None` for staff.
pub(crate) fn only_tenant(principal: &Principal) -> Option<&str> {
    (!principal.may(Right::View)).then_some(&principal.tenant)
}

/// An order's record, if the sender may see it.
pub(crate) async fn delivery(
    listing: &Listing,
    principal: &Principal,
    id: &str,
) -> Result<Box<kv_api::RawValue>, ApiError> {
    let record = listing.delivery(id).await?;
    let is_its_drone = || {
        let order: Value = serde_json::from_str(record.get()).unwrap_or_default();
        order["drone_id"].as_str().is_some_and(|id| principal.is_drone(id))
    };
    let is_its_customer = || principal.may(Right::ReadOwn) && belongs_to(record.get(), &principal.tenant);
    if principal.may(Right::View) || is_its_customer() || is_its_drone() {
        Ok(record)
    } else {
        Err(no_delivery())
    }
}

/// A drone's record, if the sender may see it. A customer follows the drone while it has one of its orders.
pub(crate) async fn drone(listing: &Listing, principal: &Principal, id: &str) -> Result<ZonedDrone, ApiError> {
    let drone = listing.drone(id).await?;
    if principal.may(Right::View) || principal.is_drone(id) {
        return Ok(drone);
    }
    let order = drone.order_id().ok_or_else(no_drone)?;
    match delivery(listing, principal, order).await {
        Ok(_) => Ok(drone.for_customer()),
        Err(error) if error.status.is_client_error() => Err(no_drone()),
        Err(error) => Err(error),
    }
}

/// Refuses to cancel the order of another tenant, except for operators. An order's tenant never changes.
pub(crate) async fn check_cancellation(listing: &Listing, principal: &Principal, id: &str) -> Result<(), ApiError> {
    if principal.may(Right::Operate) || belongs_to(delivery(listing, principal, id).await?.get(), &principal.tenant) {
        return Ok(());
    }
    principal.need(Right::Operate)
}
