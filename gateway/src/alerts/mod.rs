//! Alerts: `GET /alerts`, their summary in the event stream, and the metric `gateway_alerts`.
//!
//! Every gateway observes the drones (`observer`, `fleet`, `tracked_drone`), but all of them show the alerts that are stored in the KV
//! (`store`), so they agree. A gateway that finds a difference between the two (`plan`) takes a lock and writes it (`reconciler`).
//! `deadlines` adds the late orders to that. Dispatchers store the alerts for lost parcels. `conditions` computes the alerts that are not
//! stored, and `routes` serves them all.

mod conditions;
mod deadlines;
mod fleet;
mod observer;
mod plan;
mod reconciler;
mod routes;
mod store;
#[cfg(test)]
mod tests;
mod tracked_drone;

use std::sync::Arc;

use kv_client::Kv;

pub(crate) use conditions::{DISPATCHER_GRACE, SloCheck};
pub(crate) use deadlines::Deadlines;
pub(crate) use observer::{LastReport, Observer};
pub(crate) use reconciler::Reconciler;
pub(crate) use routes::routes;
pub(crate) use store::AlertStore;

use crate::clock::Clock;
use crate::zones::Zones;

/// The state of the handlers and of the background loop.
pub(crate) struct Alerts {
    pub(crate) kv: Kv,
    pub(crate) clock: Clock,
    pub(crate) zones: Arc<Zones>,
    pub(crate) observer: Arc<Observer>,
    pub(crate) deadlines: Arc<Deadlines>,
    pub(crate) store: Arc<AlertStore>,
    pub(crate) slo_check: SloCheck,
}
