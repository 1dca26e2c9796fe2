//! A small client of etcd's v3 API (3.4 or newer). The crate `etcd-client` would bring tonic, and needs `protoc` to build.
//!
//! - [`messages`]: the requests and responses that we use.
//! - [`Connection`]: gRPC with one member.
//! - [`Cluster`]: follows the health of all members, and sends each call to the best one. It never sends a call twice, and
//!   none to a member of another cluster.

mod backoff;
mod cluster;
mod connection;
mod endpoint;
mod error;
mod identity;
mod member;
pub mod messages;
mod pages;
mod session;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use backoff::Backoff;
pub use cluster::{Cluster, Watch};
pub use connection::{Connection, Security};
pub use error::Error;
pub use member::Health;
