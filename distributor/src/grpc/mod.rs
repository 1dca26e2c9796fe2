//! The gRPC service `ReportingStream` of `docs/reporting.proto`.
//!
//! Each call becomes a request to the HTTP routes, inside the process. So keys, rights, tenants, rate limits, validation,
//! the audit log and metrics exist only once, and cannot differ between the two protocols.
//!
//! - `server`: connections, with TLS and limits
//! - `methods`: from a call's path to its handler
//! - `subscriptions`, `stream`: the handlers
//! - `rest`: sends their requests, and translates errors
//! - `proto`: the messages

mod methods;
mod proto;
mod rest;
mod server;
mod stream;
mod subscriptions;

pub(crate) use self::server::{listen, serve};
