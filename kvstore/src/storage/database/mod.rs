//! The SQLite database. It holds the keys in order ([`rows`]), the node's own state ([`node_row`]), the commit log and the list of
//! segments. [`schema`] defines the tables, and [`open`] checks and loads them at startup.

pub(super) mod checkpoint;
pub(super) mod checksums;
pub(super) mod files;
pub(super) mod node_row;
pub(super) mod open;
pub(super) mod rows;
pub(super) mod schema;
