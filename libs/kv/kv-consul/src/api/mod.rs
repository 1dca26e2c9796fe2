//! The HTTP edge: Consul's routes, parameters, bodies and statuses.

mod agent;
mod auth;
mod catalog;
mod kv;
mod read;
mod request;
mod response;
mod routes;
mod session;
mod txn;

pub use self::routes::serve;
