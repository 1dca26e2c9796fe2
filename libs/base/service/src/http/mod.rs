//! HTTP for all servers: JSON in and out, errors as `{"detail": …}`, limits, and a graceful stop.

mod admission;
mod coded_errors;
mod error;
mod event_stream;
mod extract;
mod fast_path;
mod guarded;
mod measured;
pub mod openapi;
mod refusals;
pub mod route;
mod routes;
mod serve;
mod slots;
mod table;
mod traced;
mod upgrade;
mod warnings;

pub use crate::auth::Answer;
pub use admission::{ResponseBudget, ResponseFull, release_admission};
pub use api_common::{nearest, restriction};
pub use coded_errors::with_coded_errors;
pub use error::ApiError;
pub use event_stream::event_stream;
pub use extract::{BodyFormat, Json, Packed, Path, Query, body_text, not_json, packed};
pub use fast_path::{FastPath, FastPaths};
pub use http_client::addressee;
pub use measured::RequestMetrics;
pub use route::common::Health;
pub use route::{Accepted, Created};
pub use routes::{Server, detached, health};
pub use serve::{Limits, RequestHandler, serve_fast_paths, serve_handler, serve_router};
pub use table::{Routes, Table};
pub use traced::Traced;
pub use upgrade::{Socket, Upgrade};
pub use warnings::{Effect, FixedBody, WARNING_HEADER, Warnings};
