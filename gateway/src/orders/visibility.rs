//! Access to single orders. Staff see all orders, a customer sees those of its tenant, and a drone sees those assigned to it. For any
//! other order the response is 404, as if it did not exist.

use serde_json::Value;
use service::auth::{Principal, Right, belongs_to};
use service::http::ApiError;

use super::listing::{Listing, no_delivery};

/// An order's record, if the caller may see it.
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
    if principal.may(Right::View) || is_its_customer() || is_its_drone() { Ok(record) } else { Err(no_delivery()) }
}

/// Only operators may cancel the order of another tenant. An order's tenant never changes.
pub(crate) async fn check_cancellation(listing: &Listing, principal: &Principal, id: &str) -> Result<(), ApiError> {
    if principal.may(Right::Operate) || belongs_to(delivery(listing, principal, id).await?.get(), &principal.tenant) {
        return Ok(());
    }
    principal.need(Right::Operate)
}
