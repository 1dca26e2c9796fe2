//! Operator actions: take drones out of service, call one back to a charger, and end a delivery after its pick-up.
//!
//! The first two are marks on a drone's record, beside its status. [`Drone::take`] rejects a marked drone, and an assignment is a
//! compare-and-swap of the same record, so the two cannot race. Where a drone flies still follows from `status`, `charge_at` and its order
//! alone. `stops` has the rule for what a drone may begin, and brings the stops from their keys into the record.

pub(crate) mod marks;
mod note;
pub mod requests;
pub mod stops;

pub use self::marks::{OutOfService, Recall};
use self::requests::{Ending, Note};
use self::stops::{Permission, Stops};
use crate::delivery::{Delivery, DeliveryStatus, TransitionError};
use crate::drone::{Drone, DroneError, DroneStatus};
use crate::geo::Point;
use crate::zones::ZonesConfig;

/// `reason`: an operator ended it after the pick-up.
pub const REASON_ENDED_BY_OPERATOR: &str = "ended_by_operator";

/// `reason`: an operator called its drone back with the parcel on board.
pub const REASON_DRONE_RECALLED: &str = "drone_recalled";

impl Drone {
    /// Whether its record permits a take-off.
    pub(crate) fn may_take_off(&self) -> bool {
        Stops::default().permission(self) != Permission::Nothing
    }

    /// Whether its record permits an order.
    pub(crate) fn may_get_orders(&self) -> bool {
        Stops::default().permission(self) == Permission::TakeOffAndOrders
    }

    /// Whether an operator keeps it from getting orders: it is out of service or recalled.
    #[must_use]
    pub const fn is_withheld(&self) -> bool {
        self.out_of_service.is_some() || self.recall.is_some()
    }

    /// Whether it was taken out of service individually, and not only with the fleet.
    #[must_use]
    pub fn is_out_by_itself(&self) -> bool {
        self.out_of_service.as_ref().is_some_and(|mark| !mark.fleet)
    }

    /// The record after this drone alone is taken out of service, in any status.
    #[must_use]
    pub fn taken_out(&self, reason: Option<&Note>, now: f64) -> Self {
        self.marked(Some(OutOfService::renewed(self.out_of_service.as_ref(), reason, false, now)))
    }

    /// The record with this out-of-service mark, or with none.
    #[must_use]
    pub fn marked(&self, out_of_service: Option<OutOfService>) -> Self {
        Self { out_of_service, ..self.clone() }
    }

    /// Whether its mark agrees with `stop`, the stop of the whole fleet. A mark of its own always does, and outlasts the stop.
    #[must_use]
    pub fn follows_fleet(&self, stop: Option<&OutOfService>) -> bool {
        self.is_out_by_itself() || self.out_of_service.as_ref() == stop
    }

    /// The record after the delivery `delivery_id` was cancelled or ended. A stopped drone gets no next order, so one in the air is
    /// recalled. No operator has asked for that, so it does not lift the stop: a drone that has landed meanwhile stays there.
    ///
    /// # Errors
    /// Those of [`Self::release`].
    pub fn relieved(&self, delivery_id: &str, zones: &ZonesConfig, now: f64) -> Result<Self, DroneError> {
        let idle = self.release(delivery_id)?;
        let Some(stop) = self.out_of_service.as_ref().filter(|_| !self.is_on_ground(zones)) else {
            return Ok(idle);
        };
        let (since, charger) = (now, None);
        let recall = self.recall.unwrap_or_else(|| Recall { since, charger }.before(stop));
        let nearest = zones.nearest_charge(self.pos).filter(|(_, km)| km.is_finite());
        let home = recall.charger.or(nearest.map(|(at, _)| at)).filter(|_| !self.stranded);
        let recalled = Self { recall: Some(recall), ..idle };
        // It turns at once. An idle drone would hover if the recall is cancelled, and a simulated one counts as landed.
        home.map_or_else(|| Ok(recalled.clone()), |home| recalled.sent_home(home))
    }

    /// The record after a recall to `charger`, or to the nearest, even if it is stopped. It keeps its status until [`Self::sent_home`].
    #[must_use]
    pub fn recalled(&self, charger: Option<Point>, now: f64) -> Self {
        let mut next = self.clone();
        let mut recall = Recall { since: self.recall.map_or(now, |earlier| earlier.since), charger };
        if let Some(stop) = next.out_of_service.as_mut().filter(|stop| stop.overrides(self.recall)) {
            if stop.is_undated() {
                stop.since = now;
            }
            recall = Recall { since: now, charger }.after(stop);
        }
        next.recall = Some(recall);
        next
    }

    /// idle or charging → charging at `charger`; inactive or retiring → retiring there, so that a parked drone is parked again.
    ///
    /// # Errors
    /// [`DroneError::Status`] when it is busy or lost.
    pub fn sent_home(&self, charger: Point) -> Result<Self, DroneError> {
        use DroneStatus::{Charging, Idle, Inactive, Retiring};
        self.require_status(
            "sending home",
            "idle, charging, inactive or retiring",
            &[Idle, Charging, Inactive, Retiring],
        )?;
        let status = if self.status.is_active() { Charging } else { Retiring };
        let next = Self {
            charge_at: Some(charger),
            recall: self
                .recall
                .map(|recall| Recall { charger: recall.charger.filter(|chosen| *chosen == charger), ..recall }),
            ..self.with_status(status)
        };
        // A place in a queue is valid only at its own charger.
        Ok(if self.pos.is_at_charge(charger) { next } else { next.placed(None) })
    }

    /// The charger that it was sent to and does not leave for an order.
    #[must_use]
    pub fn home(&self) -> Option<Point> {
        let is_sent = matches!(self.status, DroneStatus::Charging | DroneStatus::Retiring) && !self.top_up;
        self.charge_at.filter(|_| is_sent)
    }

    /// The record without its recall, if it stands at the charger. It then charges like any other drone.
    #[must_use]
    pub fn arrived_home(&self) -> Option<Self> {
        let is_there = self.recall.is_some() && self.home().is_some_and(|home| self.pos.is_at_charge(home));
        is_there.then(|| Self { recall: None, ..self.clone() })
    }

    /// The record without its recall. A drone on its way flies on, so that it is not left in the air, but may be given an order at once.
    #[must_use]
    pub fn recall_cancelled(&self) -> Self {
        Self {
            recall: None,
            top_up: self.top_up || (self.recall.is_some() && self.status == DroneStatus::Charging),
            ..self.clone()
        }
    }
}

impl Delivery {
    /// With the parcel on board → delivered, or failed with `reason`, and with the operator's note.
    ///
    /// # Errors
    /// [`TransitionError`] unless the parcel is on board.
    pub fn end(&self, ending: Ending, reason: &str, note: &Note, now: f64) -> Result<Self, TransitionError> {
        self.require_on_board("end")?;
        let ended = match ending {
            Ending::Delivered => self.arrive(now)?,
            Ending::Failed => self.fail(reason, now)?,
        };
        Ok(Self { operator_note: Some(note.to_string()), ..ended })
    }

    /// Whether an operator has ended it in this way.
    #[must_use]
    pub fn was_ended_as(&self, ending: Ending) -> bool {
        let status = match ending {
            Ending::Delivered => DeliveryStatus::Delivered,
            Ending::Failed => DeliveryStatus::Failed,
        };
        self.status == status && self.operator_note.is_some()
    }
}

#[cfg(test)]
mod tests;
