//! OpenAPI documents, derived from a server's route table and the types of its handlers.
//!
//! The documents are files in `docs/`, which the servers embed. A test generates each of them with `Document::derive` and
//! compares the two with `testing::check`. Both need the feature `testing`. [`route`](super::route) describes a route.

#[cfg(feature = "testing")]
mod derive;
#[cfg(feature = "testing")]
mod document;
#[cfg(feature = "testing")]
mod operation;
#[cfg(feature = "testing")]
mod schemas;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(all(test, feature = "testing"))]
mod tests;

use serde_json::{Map, Value};

#[cfg(feature = "testing")]
pub use self::document::{About, Document};
#[cfg(feature = "testing")]
pub use self::operation::Operation;

/// The tag of the routes that every server has.
pub const SERVICE_TAG: &str = "service";

/// The fields of an object. Empty for any other value.
pub fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}
