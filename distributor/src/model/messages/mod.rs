//! What is sent.
//!
//! - `submission`: what programs may send; `distribution`: an accepted payload, and its status
//! - `terms`: what a sender demands and notes beside the payload; `gate`: whether a message may leave, and in which form
//! - `webhook`: the body that programs get; `presentation`: how it is shown to people
//! - `message`: how messages are found; `waiting`: why one has not arrived

pub(crate) mod distribution;
pub(crate) mod gate;
pub(crate) mod message;
pub(crate) mod presentation;
pub(crate) mod submission;
pub(crate) mod terms;
pub(crate) mod waiting;
pub(crate) mod webhook;
