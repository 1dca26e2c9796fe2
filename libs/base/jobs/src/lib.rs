//! A durable job queue: stored work survives crashes.
//!
//! A job is stored in the same transaction as the record it belongs to. A worker claims it, does it, and records the
//! result in the transaction that also settles the job. So each job has exactly one recorded result, although it may
//! have been tried more than once.
//!
//! - [`NewTask`] and [`TaskHandler`]: a service stores and handles its jobs as an enum.
//! - [`queue`]: [`enqueue`](queue::enqueue), [`settle`](queue::settle), [`replay`](queue::replay) and
//!   [`delete`](queue::delete), each part of the caller's transaction.
//! - [`claim`]: which job is next.
//! - [`lanes`]: how many jobs a lane may run at once. A *lane* groups the jobs that need the same thing, such as one
//!   receiver, so that a broken receiver delays only its own jobs.
//! - [`limits`]: how many jobs a lane may start in a period.
//! - [`worker`]: claims jobs and runs them until shutdown. It abandons a job that keeps crashing the process, or whose result
//!   cannot be recorded.

pub mod claim;
mod figures;
mod handler;
mod isolation;
mod job;
pub mod lanes;
pub mod limits;
mod pauses;
pub mod queue;
pub mod renewal;
mod run;
mod settle;
mod takeover;
mod task;
pub mod worker;

pub use figures::Figures;
pub use handler::{Handler, Next};
pub use job::{Job, JobState, NEVER, ON_HOLD, Priority, Time};
pub use pauses::LaneHealth;
pub use settle::{Outcome, SettleError, Settled};
pub use task::{NewTask, TaskHandler};
pub use worker::Worker;
