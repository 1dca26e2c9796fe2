//! OpenAPI documents: how a server describes its calls.
//!
//! The documents are files in `docs/`, which the servers contain. A test makes each of them from the constants of the code
//! and compares the two (`testing`). It describes the server's own calls with `Operation`; `Document::new` adds
//! `/ready`, `/metrics`, `/openapi.json`, and the errors that any call may return. All that needs the feature `testing`.

#[cfg(feature = "testing")]
mod document;
#[cfg(feature = "testing")]
mod operation;
#[cfg(feature = "testing")]
pub mod testing;

use axum::Extension;
use axum::response::{IntoResponse, Response};
use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use serde_json::{Map, Value};

use super::FixedBody;

#[cfg(feature = "testing")]
pub use self::{
    document::{About, Document, SERVICE_TAG, error, merged, named, object},
    operation::Operation,
};

/// The answer to `GET /openapi.json`.
#[must_use]
pub fn answer(document: &'static str) -> Response {
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static("application/json")),
        (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
    ];
    (headers, Extension(FixedBody), document).into_response()
}

/// The fields of an object. Empty for any other value.
pub fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}
