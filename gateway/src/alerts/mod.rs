//! Alerts: `GET /alerts`, the banner's share of the event stream, and the metric `gateway_alerts`.
//!
//! Every gateway observes the drones (`reports`, `fleet`, `contact`), but all of them show the alerts that are stored in the KV (`board`), so
//! they agree. A gateway that finds a difference between the two (`plan`) takes a lock and writes it (`keeper`). Dispatchers store the
//! alerts for lost parcels. `conditions` computes the alerts that are not stored, and `routes` serves them all.

mod board;
mod conditions;
mod contact;
mod fleet;
mod keeper;
mod plan;
mod reports;
mod routes;
#[cfg(test)]
mod tests;

pub(crate) use board::Board;
pub(crate) use conditions::Promises;
pub(crate) use keeper::Keeper;
pub(crate) use reports::{LastReport, Reports};
pub(crate) use routes::routes;
