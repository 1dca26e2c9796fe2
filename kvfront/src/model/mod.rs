//! What both engines take and return, without I/O: a [`command`] on a key, and its [`answers`].

pub mod answers;
pub mod command;
pub(crate) mod key_space;
