//! Requests to addresses that users choose.
//!
//! A user may name any URL, so these requests use `http-client` with its address policy. Redirects are not followed, and
//! proxies in the environment are not used.
//!
//! - [`client`]: a request with a bounded response. `retry_after`: how long a response asks to wait.
//! - [`meaning`]: whether a status means done, not done or unknown.
//! - [`signature`]: webhook signatures, with which receivers verify the sender.
//! - [`tls`]: which servers are trusted.

pub mod client;
pub mod meaning;
mod retry_after;
pub mod signature;
pub mod tls;

pub use client::{BodyEnd, Outbound, Reply, Request, SHORT_REPLY_BYTES, SendError};
pub use http_client::Rules;
