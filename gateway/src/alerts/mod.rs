//! Alerts: `GET /alerts`, the banner's share of the event stream, and the metric `gateway_alerts`.
//!
//! Every gateway observes the drones (`observer`, `fleet`, `contact`), but all of them show the alerts that are stored in the KV (`board`), so
//! they agree. A gateway that finds a difference between the two (`plan`) takes a lock and writes it (`keeper`). Dispatchers store the
//! alerts for lost parcels. `conditions` computes the alerts that are not stored, and `routes` serves them all.

mod board;
mod conditions;
mod contact;
mod fleet;
mod keeper;
mod observer;
mod plan;
mod routes;
#[cfg(test)]
mod tests;

pub(crate) use board::Board;
pub(crate) use conditions::Promises;
pub(crate) use keeper::Keeper;
pub(crate) use observer::{LastReport, Observer};
pub(crate) use routes::routes;
