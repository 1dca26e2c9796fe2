//! How the gateway calls the KV.
//!
//! - `retry`: retries with a deadline; `read`: reads with retries; `quorum`: distinguishes a slow KV from an unavailable one
//! - `coalesce`: shares one read among concurrent callers; `error`: maps the KV's errors to the API's
//! - `known_kind`: a copy of whether the data are real

pub(crate) mod coalesce;
pub(crate) mod error;
pub(crate) mod known_kind;
pub(crate) mod quorum;
pub(crate) mod read;
pub(crate) mod retry;
pub(crate) mod stops;
