//! The input and output of both engines, without I/O: a [`command`] on a key, and its [`response`].

pub mod command;
pub(crate) mod deadline;
pub(crate) mod key_space;
pub(crate) mod not_started;
pub mod response;
