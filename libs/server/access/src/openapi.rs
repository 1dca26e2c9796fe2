//! `/keys`, `/session` and `/audit` for OpenAPI documents that are not derived from [`Access::routes`](crate::Access::routes).

use serde_json::Value;
use service::http::openapi::{merged, paths_and_schemas};

pub use crate::api::TAG;
use crate::api::routes;

/// A document's own paths, and these.
#[must_use]
pub fn with_paths(own: Value) -> Value {
    merged(own, paths_and_schemas(&routes(None).table()).0)
}

/// A document's own schemas, and those of these routes.
#[must_use]
pub fn with_schemas(own: Value) -> Value {
    merged(own, paths_and_schemas(&routes(None).table()).1)
}
