//! Operator actions: take drones out of service, call one back to a charger, and end a delivery.
//!
//! The first two are marks on a drone's record, beside its status. [`Drone::take`] rejects a marked drone, and an assignment is a
//! compare-and-swap of the same record, so the two cannot race. Where a drone flies still follows from `status`, `charge_at` and its order
//! alone. `stops` has the rule for what a drone may begin, and brings the stops from their keys into the record.

pub(crate) mod marks;
mod note;
pub mod requests;
pub(crate) mod revision;
pub mod stops;

pub use self::marks::{Marked, Marks, OutOfService, Permission, Recall};
use self::requests::{Ending, Note};
pub use self::revision::Revision;
use crate::delivery::{Delivery, DeliveryStatus, TransitionError};
use crate::drone::{Drone, DroneError, DroneStatus};
use crate::geo::Point;
use crate::zones::ZonesConfig;

/// `reason`: an operator ended it after the pick-up.
pub const REASON_ENDED_BY_OPERATOR: &str = "ended_by_operator";

/// `reason`: an operator called its drone back with the parcel on board.
pub const REASON_DRONE_RECALLED: &str = "drone_recalled";

impl Marked for Drone {
    fn marks(&self) -> Marks {
        let is_resuming = self.resuming.get() == Some(&true);
        Marks { stop: self.out_of_service.clone(), recall: self.recall, is_resuming }
    }

    fn set_marks(&mut self, marks: Marks) {
        (self.out_of_service, self.recall) = (marks.stop, marks.recall);
        self.resuming = marks.is_resuming.then_some(true).into();
    }
}

impl Drone {
    /// What its record permits. A program that has read the keys asks [`stops::Stops::permission`].
    #[must_use]
    pub fn permission(&self) -> Permission {
        if self.has_unreadable_hold() { Permission::Nothing } else { self.marks().permission() }
    }

    /// Whether its record permits a take-off.
    pub(crate) fn may_take_off(&self) -> bool {
        self.permission() != Permission::Nothing
    }

    /// Whether its record permits an order.
    #[must_use]
    pub fn may_get_orders(&self) -> bool {
        self.permission() == Permission::TakeOffAndOrders
    }

    /// Whether it was taken out of service individually, and not only with the fleet.
    #[must_use]
    pub fn is_out_by_itself(&self) -> bool {
        self.marks().own_stop().is_some()
    }

    /// Whether its record is from a backup, and no operator has let it fly since.
    #[must_use]
    pub fn awaits_check(&self) -> bool {
        self.out_of_service.as_ref().is_some_and(|stop| stop.restored) && !self.may_take_off()
    }

    /// The record after this drone alone is taken out of service, in any status.
    #[must_use]
    pub fn taken_out(&self, reason: Option<&Note>, now: f64) -> Self {
        let mut next = self.clone();
        next.stop(&OutOfService::renewed(self.out_of_service.as_ref(), reason, false, now));
        next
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
        let since = self.recall.map_or(now, |earlier| earlier.since);
        let recall = match &self.out_of_service {
            Some(stop) if stop.overrides(self.recall) => Recall { since: now, charger }.after(stop),
            _ => Recall { since, charger },
        };
        Self { recall: Some(recall), ..self.clone() }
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

    /// The record without its recall, if it stands at the charger and has no parcel to deliver first. It then charges like any other drone.
    #[must_use]
    pub fn arrived_home(&self) -> Option<Self> {
        let is_there = self.recall.is_some() && self.home().is_some_and(|home| self.pos.is_at_charge(home));
        (is_there && !self.keeps_parcel()).then(|| Self { recall: None, ..self.clone() })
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
    /// Open → delivered, or with the parcel on board → failed with `reason`; with the operator's note. The parcel may have arrived by
    /// other means, or by a flight that a restore has forgotten.
    ///
    /// # Errors
    /// [`TransitionError`] once it has ended, and for a failure before the pick-up, which is a cancellation.
    pub fn end(&self, ending: Ending, reason: &str, note: &Note, now: f64) -> Result<Self, TransitionError> {
        let ended = match ending {
            Ending::Delivered => self.require_open("end").map(|()| self.delivered(now))?,
            Ending::Failed => self.require_on_board("end").and_then(|()| self.fail(reason, now))?,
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
