//! Reports, and who gets them when.
//!
//! - `subscription`: who gets which report, by which way; `schedule`: when
//! - `stored`: subscriptions in the database, and what is sent to them; `due`: reports that are due
//! - `report`: what a report says; `tally`: counts orders for it

mod due;
mod report;
mod schedule;
mod stored;
mod subscription;
mod tally;

pub(crate) use due::{DueReports, KIND, record};
pub(crate) use report::{DAY_MS, READERS, ReportType, Source, month_or_day};
pub(crate) use stored::{Listener, delivery_status, find, listeners, named, of_subscriber, tell_distributed};
pub(crate) use subscription::Subscription;
#[cfg(test)]
pub(crate) use subscription::SubscriptionType;
