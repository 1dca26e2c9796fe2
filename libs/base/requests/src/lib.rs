//! What the APIs of services with a database have in common.
//!
//! - [`Refusal`]: why a request is refused, and [`with_own_errors`]: the error response.
//! - [`object`]: objects in requests. [`checks`]: single values.
//! - [`stored`]: transactions, and JSON in columns.
//! - [`chain`]: what led to a request, so that loops through our own services end.

pub mod chain;
pub mod checks;
mod errors;
pub mod object;
mod refusal;
pub mod stored;

pub use errors::{describe, with_own_errors};
pub use refusal::Refusal;
pub use stored::Store;
