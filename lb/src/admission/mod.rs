//! Decides whether a client or a request is admitted.

pub(crate) mod clients;
pub(crate) mod permit;
pub(crate) mod rate_limit;
