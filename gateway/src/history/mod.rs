//! Archives ended orders and removes them from the KV. Each of the two is off unless its setting is given.
//!
//! - `ARCHIVE_URL`: `copier` writes each into a table of PostgreSQL, the `archive`. Requests for an id that the KV lacks look there.
//! - `KEEP_DELIVERED_HOURS`: `sweeper` removes old ones from the KV, and keeps their counts.
//!
//! `record` has the fields that both need.

mod archive;
mod copier;
mod record;
mod settings;
mod sweeper;
#[cfg(test)]
mod tests;

pub(crate) use archive::Archive;
pub(crate) use copier::Copier;
pub use settings::HistoryArgs;
pub(crate) use sweeper::Sweeper;
