//! The path of a request: from the client's connection to a backend, and back.

mod ask_first;
pub(crate) mod connection;
pub(crate) mod connection_state;
pub(crate) mod download;
pub(crate) mod exchange;
pub(crate) mod transfer;
pub(crate) mod tunnel;
pub(crate) mod upload;
