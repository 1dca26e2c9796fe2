//! The access log, metrics and traces.

pub(crate) mod access_entry;
pub(crate) mod access_format;
pub(crate) mod access_log;
pub(crate) mod metrics;
pub(crate) mod traces;
