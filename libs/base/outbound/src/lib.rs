//! Requests to addresses that users choose.
//!
//! A user may name any URL, so these requests must not reach what only this machine or its network can reach. A name is
//! resolved once, each address is checked, and the connection goes to a checked address. Redirects are not followed, and
//! proxies in the environment are not used.
//!
//! - [`reach`]: which addresses may be reached, and the exceptions.
//! - [`client`]: the client. `retry_after`: how long a response asks to wait.
//! - [`signature`]: webhook signatures, with which receivers verify the sender.
//! - [`tls`]: which servers are trusted.

pub mod client;
pub mod reach;
mod retry_after;
pub mod signature;
pub mod tls;

pub use client::{Outbound, Reply, Request, SHORT_REPLY_BYTES, SendError};
pub use reach::Rules;
