//! The types that the handlers of all routes share.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use schemars::JsonSchema;
use serde::Deserialize;
use service::http::{FixedBody, Json};

use crate::app::App;

/// The id in the document's examples.
pub(crate) const EXAMPLE_ID: &str = "01a1fcdb-cf0a-747f-8ff7-325d53dafb5d";

pub(crate) type Shared = State<Arc<App>>;

/// A response that is a stored record. Clients compare and copy these, so warnings go into the headers alone.
pub(crate) type Record<T> = (Extension<FixedBody>, Json<T>);

#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct Id(#[schemars(length(max = 200))] pub(crate) String);

pub(crate) fn record<T>(record: T) -> Record<T> {
    (Extension(FixedBody), Json(record))
}
