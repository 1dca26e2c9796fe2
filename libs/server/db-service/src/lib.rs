//! What services with a database and a job queue have in common.
//!
//! [`Runtime`] opens the database, runs the worker and the [`Retention`] loop, serves the API with the backup routes, and stops
//! them in order. Handlers run their transactions through [`Store`]. The [`vault`] encrypts what is stored, with the key from
//! the [`key_file`].

pub mod key_file;
mod location;
mod retention;
mod runtime;
mod store;
pub mod vault;

pub use location::Location;
pub use retention::{Retention, SizeLimit};
pub use runtime::{OPTIONAL, Runtime, SecondServer, Settings};
pub use store::Store;
