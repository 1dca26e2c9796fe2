//! The sender of a request, and the owner of the rows that it creates.
//!
//! A tenant has customers and staff. Customers see and receive order events and what customers made. Staff see everything
//! of their tenant. A row without a creator is visible to all, and receives what a row of the staff would.

use api_common::TenantId;
use api_common::chain::Chain;
use distributor_api::Creator;
use distributor_api::ownership::CreatedBy;
use error::{Error, Result};
use serde::{Deserialize, Serialize};

/// The sender of a request.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// The owner of the rows that it creates and sees.
    pub(crate) tenant: TenantId,
    pub(crate) creator: Creator,
    /// None in an open installation.
    pub(crate) key: Option<Key>,
    /// Everybody is one in an open installation.
    pub(crate) is_admin: bool,
    /// What led to the request.
    pub(crate) chain: Chain,
}

/// The key of a request, as it is stored with the rows that the request creates.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Key {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) creator: Creator,
}

impl Key {
    /// What `reader` gets to see. Staff register webhooks for customers, who must not learn the staff's keys from them.
    pub(crate) fn shown_to(self, reader: Creator) -> Option<CreatedBy> {
        let Self { id, name, creator } = self;
        reader.sees(creator).then_some(CreatedBy { id, name })
    }
}

/// The creator of a destination or subscription after `sender` has stored it.
///
/// `stored` is None for a new one. `requested` is the request's field `creator`, with which staff assign a row.
/// `is_redirected`: the request changes an address.
pub(crate) fn assign_creator(
    sender: Creator,
    stored: Option<Creator>,
    requested: Option<Creator>,
    is_redirected: bool,
) -> Result<Creator> {
    // Responses contain `unknown`, and clients send them back.
    let requested = requested.filter(|creator| *creator != Creator::Unknown);
    if !sender.is_customer() {
        return Ok(requested.or(stored).unwrap_or(sender));
    }
    match requested {
        Some(Creator::Staff) => Err(Error::invalid("creator", "\"staff\"; a customer's key can only use \"customer\"")),
        Some(creator) => Ok(creator),
        // An address that a customer chose must not inherit the staff's events and networks.
        None => Ok(stored.filter(|_| !is_redirected).unwrap_or(sender)),
    }
}

#[cfg(test)]
mod tests {
    use super::Creator::{Customer, Staff, Unknown};
    use super::assign_creator;

    #[test]
    fn a_row_keeps_its_creator_until_staff_assign_it_or_a_customer_redirects_it() {
        for (sender, stored, requested, is_redirected, expected) in [
            (Staff, None, None, true, Some(Staff)),
            (Staff, None, Some(Customer), true, Some(Customer)),
            (Staff, None, Some(Unknown), true, Some(Staff)),
            (Staff, Some(Customer), None, true, Some(Customer)),
            (Staff, Some(Unknown), None, true, Some(Unknown)),
            (Staff, Some(Unknown), Some(Staff), false, Some(Staff)),
            (Customer, None, Some(Unknown), false, Some(Customer)),
            (Customer, Some(Unknown), None, false, Some(Unknown)),
            (Customer, Some(Unknown), Some(Unknown), true, Some(Customer)),
            (Customer, None, Some(Staff), false, None),
        ] {
            let assigned = assign_creator(sender, stored, requested, is_redirected).ok();
            assert_eq!(assigned, expected, "{sender:?} {stored:?} {requested:?} {is_redirected}");
        }
    }
}
