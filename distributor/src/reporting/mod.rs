//! Reports, and who gets them when.
//!
//! - `subscription`: who gets which report, by which way; `schedule`: when
//! - `stored`: subscriptions in the database, and what is sent to them; `due`: reports that are due
//! - `report`: what a report says; `period`: the month or day that it covers; `tally`: counts orders for it

mod due;
mod period;
mod report;
mod schedule;
mod stored;
mod subscription;
mod tally;

pub(crate) use due::{DueReports, KIND, abandon, record};
pub(crate) use report::{DAY_MS, READERS, ReportType, Source};
pub(crate) use stored::{
    DISTRIBUTED, ListedSubscription, Listener, delivery_status, find, listeners, named, of_subscriber, tell_distributed,
};
pub(crate) use subscription::Subscription;
#[cfg(test)]
pub(crate) use subscription::SubscriptionType;
