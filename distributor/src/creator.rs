//! Who made a row, and who may see it.
//!
//! A tenant has customers and staff. Customers see and receive order events and what customers made. Staff see everything
//! of their tenant. A row without a creator is visible to all, and receives what a row of the staff would.

use jobs::DbError;
use jobs::db::{Row, Value};
use requests::Refusal;
use serde::{Deserialize, Serialize};
use service::auth::Principal;

/// Who made a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Creator {
    /// A key without a staff role. Order events count as made by customers.
    Customer,
    /// Any other key, and anybody in an open installation.
    Staff,
    /// The row was stored by a release that did not record creators.
    Unknown,
}

impl Creator {
    /// The creator of what this sender makes.
    pub(crate) fn of(principal: &Principal) -> Self {
        if principal.is_customer() {
            Self::Customer
        } else {
            Self::Staff
        }
    }

    /// Reads a `creator` column.
    pub(crate) fn read(row: &Row, column: usize) -> Result<Self, DbError> {
        match row.get::<Option<String>>(column)?.as_deref() {
            None => Ok(Self::Unknown),
            Some("customer") => Ok(Self::Customer),
            Some("staff") => Ok(Self::Staff),
            Some(other) => Err(DbError::Unexpected(format!("{other:?} is not a creator"))),
        }
    }

    pub(crate) fn is_customer(self) -> bool {
        self == Self::Customer
    }

    /// Whether it may see, and receive, what `other` made.
    pub(crate) fn sees(self, other: Self) -> bool {
        !self.is_customer() || other != Self::Staff
    }

    /// [`Self::sees`] as an SQL condition on the rows of `table`.
    pub(crate) fn visible(self, table: &str) -> String {
        if self.is_customer() {
            format!("({table}.creator IS NULL OR {table}.creator = 'customer')")
        } else {
            "TRUE".to_owned()
        }
    }

    /// The creator of a destination or subscription after this sender has stored it.
    ///
    /// `stored` is None for a new one. `requested` is the request's field `creator`, with which staff assign a row.
    /// `is_redirected`: the request changes an address.
    pub(crate) fn assigns(
        self,
        stored: Option<Self>,
        requested: Option<Self>,
        is_redirected: bool,
    ) -> Result<Self, Refusal> {
        // Responses contain `unknown`, and clients send them back.
        let requested = requested.filter(|creator| *creator != Self::Unknown);
        if !self.is_customer() {
            return Ok(requested.or(stored).unwrap_or(self));
        }
        match requested {
            Some(Self::Staff) => Err(Refusal::invalid(
                "creator",
                "\"staff\"; a customer's key can only use \"customer\"",
            )),
            Some(creator) => Ok(creator),
            // An address that a customer chose must not inherit the staff's events and networks.
            None => Ok(stored.filter(|_| !is_redirected).unwrap_or(self)),
        }
    }
}

impl From<Creator> for Value {
    fn from(creator: Creator) -> Self {
        match creator {
            Creator::Customer => "customer".into(),
            Creator::Staff => "staff".into(),
            Creator::Unknown => Self::Null,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Creator::{Customer, Staff, Unknown};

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
            let assigned = sender.assigns(stored, requested, is_redirected).ok();
            assert_eq!(
                assigned, expected,
                "{sender:?} {stored:?} {requested:?} {is_redirected}"
            );
        }
    }
}
