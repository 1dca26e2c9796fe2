//! Checks service level objectives. The input is lb's access log and records of orders, and the output is a verdict per
//! objective.
//!
//! This crate uses neither the network nor a clock: the caller passes the time. Memory depends on the windows, not on
//! the length of the log. All counts are whole numbers, so each verdict changes at an exact line.
//!
//! - [`log`]: the log, in pieces and in all its forms. [`line`]: one line in each format, behind any `prefix`.
//! - [`lines`]: assembles whole lines from pieces of any size.
//! - [`histogram`]: latencies. [`window`]: counts of the last seconds.
//! - [`spec`]: the objectives, from a file or the built-in ones.
//! - [`tracker`]: counts events per objective. [`orders`]: events from orders.
//! - [`report`]: the verdicts, as text and as JSON. [`statuses`]: the requests that they are based on.
//! - [`intervals`]: requests, errors and percentiles per interval.

mod event;
pub mod histogram;
pub mod intervals;
pub mod line;
pub mod lines;
mod load;
pub mod log;
pub mod orders;
mod prefix;
pub mod report;
pub mod spec;
pub mod statuses;
pub mod tracker;
pub mod window;

pub use load::LoadError;
pub use orders::Order;
pub use report::{Report, Verdict};
pub use spec::{Spec, SpecError};
pub use tracker::Tracker;
