//! Reports over all tenants, which only the staff of the tenant `default` may ask for and receive.

use api_common::TenantId;
use distributor_api::Creator;
use distributor_api::subscription::Subscription;
use error::{Error, Result};
use service::auth::DEFAULT_TENANT;

use super::caller::Caller;

/// Whether a row may have the data of all tenants. One without a creator may not, because customers can change it.
pub(crate) fn is_entitled(owner: &TenantId, creator: Creator) -> bool {
    owner.as_str() == DEFAULT_TENANT && creator == Creator::Staff
}

/// Validates `all_tenants` of a subscription that `caller` stores for `creator`.
pub(crate) fn check(spec: &Subscription, caller: &Caller, creator: Creator) -> Result<()> {
    if !spec.all_tenants {
        return Ok(());
    }
    if !is_entitled(&caller.tenant, caller.creator) {
        let message = format!("all_tenants: only staff of the tenant {DEFAULT_TENANT:?} can report over all tenants");
        return Err(Error::forbidden("all_tenants", message));
    }
    if creator != Creator::Staff {
        let issue = "true, but customers can read this subscription; expected false, or \"creator\":\"staff\"";
        return Err(Error::invalid("all_tenants", issue));
    }
    Ok(())
}

/// Rejects a destination that customers can read or redirect.
pub(crate) fn check_destination(name: &str, creator: Creator) -> Result<()> {
    if creator == Creator::Staff {
        return Ok(());
    }
    let issue =
        format!("{name:?} is open to customers; a report over all tenants needs a destination whose creator is staff");
    Err(Error::invalid("name", issue))
}
