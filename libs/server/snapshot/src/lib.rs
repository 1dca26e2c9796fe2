//! Saves and restores the database of a running service, for `dronedispatch backup` and `restore`.
//!
//! A snapshot has the rows of all tables at one moment. The tables come from the database's catalog, so a new migration needs no
//! change here, and a snapshot of SQLite can be restored into PostgreSQL and back.
//!
//! A service accepts a restore only while nothing else of it runs ([`Snapshots::serve_restore`]). So no worker acts on half of the
//! rows, and no cache outlives them.
//!
//! - [`protocol`]: the bodies. `api` serves the routes, and [`client`] calls them.
//! - `tables`: the tables of a database. `export` reads their rows, `import` writes them.

mod api;
pub mod client;
mod export;
mod import;
pub mod protocol;
mod tables;

pub use crate::api::{Snapshots, TAG, table};
pub use crate::protocol::Service;
