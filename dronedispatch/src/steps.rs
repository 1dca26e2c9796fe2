//! `dronedispatch steps`. It has a crate of its own, which `cargo steps` builds alone.

pub use ::steps::Args;
pub(crate) use ::steps::main;
