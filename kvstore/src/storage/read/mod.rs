//! The read path, which never waits for the writer. [`requests`] look keys up in the [`view`] of committed state, and get the records
//! from the [`cache`] or the [`disk`]. Coordinators also read [`pages`], the [`merkle_tree`], the change [`feed`] and [`expiry`] reports.

pub(super) mod cache;
pub(super) mod disk;
pub(super) mod expiry;
pub(super) mod feed;
mod list_retries;
pub(super) mod merkle_tree;
pub(super) mod pages;
mod requests;
pub(super) mod view;
