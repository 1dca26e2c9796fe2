//! What the APIs share, for servers, the command line and tests. No I/O.
//!
//! - [`ErrorBody`], [`CodedErrorBody`]: the two shapes of error responses.
//! - [`id!`], [`named_enum!`]: ids and states as types.
//! - [`object`]: objects in requests. [`checks`]: single values.
//! - [`chain`]: what led to a request, so that loops through our own services end.

pub mod chain;
pub mod checks;
mod errors;
mod macros;
pub mod object;
pub mod restriction;
mod suggest;

pub use errors::{
    CodedError, CodedErrorBody, ErrorBody, ErrorCode, ErrorDetails, Finding, Mistakes, NoFields, UnknownOutcome,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
pub use suggest::{field_names, nearest};

id! {
    /// A customer of the installation. Tenants do not see each other's data.
    pub struct TenantId;
}

/// Which part of a list a response contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Pagination {
    /// Items on all pages.
    pub total_count: u64,
    /// Most items on a page.
    pub limit: u64,
    /// Items before this page.
    pub offset: u64,
    /// Whether items follow this page.
    pub has_more: bool,
}

impl Pagination {
    /// Describes a page of `shown` items.
    #[must_use]
    pub fn new(total_count: u64, limit: u64, offset: u64, shown: usize) -> Self {
        let has_more = offset.saturating_add(shown as u64) < total_count;
        Self { total_count, limit, offset, has_more }
    }
}
