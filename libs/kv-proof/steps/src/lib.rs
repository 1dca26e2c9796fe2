//! The code that `cargo steps` shares with the whole system: the command `dronedispatch steps`, and the request and limits of
//! `POST /scenarios/run`.

pub mod api;
mod command;
mod files;
mod grade;

pub use command::{Args, exit_code, main};
