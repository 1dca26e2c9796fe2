//! Stores an alert for each parcel that was lost with its drone.
//!
//! The alert is written before the order's `open:` entry is removed. After a crash in between, the sweep finds the entry and writes
//! the alert then. Orders that ended long ago have no entry, so they get no alert.

use domain::alert::{Alert, lost_parcel_key};
use domain::delivery::Delivery;
use domain::keys;
use kv_client::{KvError, OpResult, op};

use crate::state::State;

impl State {
    /// The alert for an order whose parcel is lost.
    pub(super) fn lost_parcel(&self, order: &Delivery) -> Option<Alert> {
        // A drone that flies again no longer shows where the parcel was lost.
        let position = order.drone_id.as_ref().and_then(|id| self.mirror.silence.lost_at(id));
        Alert::of_lost_parcel(order, position)
    }

    /// Stores those alerts that are neither stored nor acknowledged already.
    pub(super) async fn store_alerts(&self, alerts: Vec<Alert>) -> Result<(), KvError> {
        let reads = alerts.iter().map(|alert| op::get(keys::ended_alert(&alert.id.0)));
        let mut writes = Vec::new();
        for (alert, ended) in alerts.iter().zip(self.batch(reads.collect()).await?) {
            match ended {
                OpResult::Got(None) => writes.push(op::cas(lost_parcel_key(&alert.id), None, alert)?),
                other => other.check()?,
            }
        }
        self.batch(writes).await?.into_iter().try_for_each(OpResult::check)
    }
}
