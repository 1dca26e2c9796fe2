//! The HTTP layer.
//!
//! - `routes`: what is served; `handler`: the types that handlers share
//! - `body`: limits on request bodies; `slashes`: path normalization; `asset`: precompressed responses
//! - `duplicates`: warnings about repeated fields

pub(crate) mod asset;
pub(crate) mod body;
pub(crate) mod duplicates;
pub(crate) mod handler;
pub(crate) mod routes;
pub(crate) mod slashes;
