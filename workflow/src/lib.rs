//! Runs workflows: JSON documents that say which services to call in which order, what to wait for, which people to ask, and how
//! to undo each step if a later one fails.
//!
//! Promises:
//! - A call is retried until it has a clear response, always under the same idempotency key, whatever crashes or is restored in between.
//! - When a workflow fails or is cancelled, what was done is undone, the last thing first, each exactly once.
//! - No service is called before the call is committed to the database.
//! - Each tick of a schedule starts at most one workflow, and one that starts none is recorded.
//! - Workflows that start one another come to an end.
//!
//! The layers, each of which uses only those before it:
//! - `model`: the rules, without I/O; above all what a workflow does next
//! - `store`: all SQL
//! - `engine`: applies the rules to stored workflows, within one transaction
//! - `client`: requests to services; `callbacks`: the tokens with which they report results later
//! - `api`: the routes, with the types of `workflow_api`; `worker`: runs the jobs; `retention`: deletes what is old
//! - `publisher`: sends starts and steps to the distributor in batches
//! - `key_file`, `sealed_jobs`: the key of `ENCRYPT_PAYLOADS`, and the jobs that are encrypted with it

mod api;
mod callbacks;
mod client;
mod config;
mod database;
mod engine;
mod key_file;
mod metrics;
mod model;
mod publisher;
mod retention;
mod run;
mod sealed_jobs;
mod store;
#[cfg(test)]
mod tests;
mod worker;

pub use config::Config;
pub use run::run;
