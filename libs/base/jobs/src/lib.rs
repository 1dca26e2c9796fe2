//! A durable job queue: stored work survives crashes.
//!
//! A job is stored in the same transaction as the record it belongs to. A worker claims it, does it, and records the
//! result in the transaction that also settles the job. So each job has exactly one recorded result, although it may
//! have been tried more than once.
//!
//! - [`db`]: transactions in SQLite or PostgreSQL, with the same SQL for both.
//! - [`queue`]: [`enqueue`](queue::enqueue), [`settle`](queue::settle), [`replay`](queue::replay) and
//!   [`delete`](queue::delete), each part of the caller's transaction.
//! - [`claim`]: which job is next.
//! - [`lanes`]: how many jobs a lane may run at once. A *lane* groups the jobs that need the same thing, such as one
//!   receiver, so that a broken receiver delays only its own jobs.
//! - [`worker`]: claims jobs and runs them until shutdown. It abandons a job that keeps crashing the process, or whose result
//!   cannot be recorded.

pub mod claim;
pub mod db;
#[cfg(feature = "testing")]
pub mod faults;
mod figures;
mod isolation;
pub mod lanes;
mod pauses;
pub mod queue;
mod run;
mod tables;
mod takeover;
#[cfg(feature = "testing")]
pub mod testing;
pub mod worker;

pub use clock::Clock;
pub use db::{Database, DbError, Hold, Transaction};
pub use figures::Figures;
pub use queue::{Job, Outcome, Priority};
pub use worker::{Handler, Next, Worker};
