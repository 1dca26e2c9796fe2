//! Assignment by request: an operator names the drone for an order.
//!
//! The request is a field of the order's record, so one compare-and-swap decides each race with an assignment, a pick-up or an end, and
//! the request is saved and removed with its order. Other writers carry the field along without updating it, so
//! [`AssignmentRequest::of`] derives the state from the rest of the record.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Delivery, DeliveryStatus, OpenEntry, Outlook, TransitionError, WAITS_FOR_ITS_TIME};
use crate::control::revision::Revision;
use crate::lenient::{Lenient, Readable};

/// An operator's latest request for a certain drone, and its outcome.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AssignmentRequest {
    /// The requested drone.
    pub drone_id: String,
    /// The outcome so far.
    pub state: AssignmentState,
    /// When the drone was named, Unix seconds. A drone serves its oldest request first.
    pub requested_at: f64,
    /// When it was withdrawn, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub withdrawn_at: Option<f64>,
    /// The number of times that operators have made, changed or withdrawn a request for this order.
    pub revision: u32,
    /// The drone from which the dispatcher still has to take the order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub releasing: Option<String>,
    /// The state of the earlier request that gave the order its present drone: `assigned` or `withdrawn`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "AssignmentState")]
    pub replaces: Option<AssignmentState>,
    /// Since when a stop of the fleet has paused its timeout, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub paused_at: Option<f64>,
    /// After such a pause: the time from which its timeout counts, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub counted_from: Option<f64>,
    /// Why the request, or its withdrawal, was not carried out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "AssignmentRejection")]
    pub reason: Option<AssignmentRejection>,
    /// That reason, or why the request waits, as text for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = "drone-1 is out of service")]
    pub detail: Option<String>,
}

/// The state of a request for a drone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AssignmentState {
    /// The order waits for this drone, and gets no other.
    Waiting,
    /// The drone has the order, or had it until its end.
    Assigned,
    /// It cannot be carried out. The order is like one without a request.
    Rejected,
    /// An operator has withdrawn it. The order is like one without a request.
    Withdrawn,
}

/// Why a request for a drone was not carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AssignmentRejection {
    /// The drone's class does not carry the parcel.
    WrongClass,
    /// No charge is enough for this drone to fly the order.
    OutOfRange,
    /// The drone is removed, lost, stranded, faulty, out of service, recalled, or cannot be woken.
    DroneUnavailable,
    /// It has waited for an hour.
    Timeout,
    /// The parcel was picked up first.
    PickedUp,
    /// The order has ended first.
    OrderEnded,
    /// A program that ignores requests has assigned another drone.
    Overridden,
}

impl Readable for AssignmentRequest {}

impl AssignmentRequest {
    /// The request of `order`, in the state that the record implies. An unreadable one counts as none.
    #[must_use]
    pub fn of(order: &Delivery) -> Option<Self> {
        Some(order.assignment_request.get()?.clone().settled(order))
    }

    /// What an operator sees who makes or withdraws a request for `order`.
    #[must_use]
    pub fn revision_of(order: &Delivery) -> Revision {
        let request = order.assignment_request.get();
        Revision {
            // The time tells two requests apart that have the same number because of a restore.
            id: request.map_or_default(|request| format!("{} {}", request.revision, request.requested_at)),
            changed_at: request
                .map(|request| request.withdrawn_at.unwrap_or(request.requested_at))
                .into_iter()
                .collect(),
        }
    }

    /// The drone that it binds the order to, unless it was rejected or withdrawn.
    #[must_use]
    pub fn drone(&self) -> Option<&str> {
        self.is_in_force().then_some(&self.drone_id)
    }

    /// Whether `order` may be given to `drone_id`. Without a request in force, that needs automatic assignment.
    #[must_use]
    pub fn admits(order: &Delivery, drone_id: &str, assigns_automatically: bool) -> bool {
        let request = Self::of(order);
        (request.as_ref().and_then(Self::drone)).map_or(assigns_automatically, |requested| requested == drone_id)
    }

    /// `order` with a request for `drone_id`, in place of any earlier one. A repeated request changes nothing.
    ///
    /// # Errors
    /// [`TransitionError`] once the order is picked up or has ended.
    pub fn make(order: &Delivery, drone_id: &str, now: f64) -> Result<Delivery, TransitionError> {
        let earlier = Self::of(order);
        if earlier.as_ref().and_then(Self::drone) == Some(drone_id) {
            return Ok(order.clone());
        }
        order.require_open("request a drone")?;
        order.require_not_picked_up("request a drone")?;
        let request = Self {
            drone_id: drone_id.to_owned(),
            state: AssignmentState::Waiting,
            requested_at: now,
            withdrawn_at: None,
            revision: earlier.as_ref().map_or(1, |earlier| earlier.revision.saturating_add(1)),
            releasing: order.drone_id.clone().filter(|holder| holder != drone_id),
            replaces: earlier.and_then(|earlier| earlier.state_for_holder()),
            paused_at: None,
            counted_from: None,
            reason: None,
            detail: None,
        };
        Ok(request.changed_in(order))
    }

    /// `order` with this request withdrawn. A repeated withdrawal changes nothing. After a rejection, the order keeps only a drone that
    /// no request has given it.
    ///
    /// # Errors
    /// [`TransitionError`] once the order is picked up or has ended.
    pub fn withdraw(self, order: &Delivery, now: f64) -> Result<Delivery, TransitionError> {
        if self.state == AssignmentState::Withdrawn {
            return Ok(order.clone());
        }
        order.require_open("withdraw the request")?;
        order.require_not_picked_up("withdraw the request")?;
        let request = Self {
            state: AssignmentState::Withdrawn,
            withdrawn_at: Some(now),
            revision: self.revision.saturating_add(1),
            releasing: (order.drone_id.clone()).filter(|_| self.is_in_force() || self.replaces.is_some()),
            replaces: None,
            paused_at: None,
            reason: None,
            detail: None,
            ..self
        };
        Ok(request.changed_in(order))
    }

    /// `order` with this request rejected. It keeps the drone that it has, unless an earlier withdrawal is about to free that.
    #[must_use]
    pub fn reject(self, order: &Delivery, reason: AssignmentRejection, detail: String) -> Delivery {
        self.rejected(reason, detail).changed_in(order)
    }

    /// How long it has waited, in seconds: since the order became due or last changed, and without stops of the fleet.
    #[must_use]
    pub fn waited_sec(&self, order: &Delivery, now: f64) -> f64 {
        let changed_at = order.history.last().map(|entry| entry.at);
        let starts = [Some(order.due_at()), changed_at, self.counted_from].into_iter().flatten();
        (self.paused_at.unwrap_or(now) - starts.fold(self.requested_at, f64::max)).max(0.0)
    }

    /// This request once the fleet is stopped, since that time, or resumed; `None` if it is up to date.
    #[must_use]
    pub fn following_fleet(&self, order: &Delivery, stopped_since: Option<f64>, now: f64) -> Option<Self> {
        let (paused_at, counted_from) = match (self.paused_at, stopped_since) {
            (None, Some(since)) => (Some(since.min(now)), self.counted_from),
            (Some(_), None) => (None, Some(now - self.waited_sec(order, now))),
            _ => return None,
        };
        Some(Self { paused_at, counted_from, ..self.clone() })
    }

    fn rejected(self, reason: AssignmentRejection, detail: String) -> Self {
        Self {
            state: AssignmentState::Rejected,
            releasing: (self.releasing.clone()).filter(|_| self.replaces == Some(AssignmentState::Withdrawn)),
            paused_at: None,
            reason: Some(reason),
            detail: Some(detail),
            ..self
        }
    }

    /// `order` with this request.
    #[must_use]
    pub fn stored_in(self, mut order: Delivery) -> Delivery {
        order.assignment_request = Lenient::new(self.settled(&order));
        order
    }

    /// The entry that announces this request to the dispatchers.
    #[must_use]
    pub fn announced_in(&self, entry: OpenEntry) -> OpenEntry {
        OpenEntry { revision: Lenient::new(self.revision), ..entry }
    }

    /// `order` with this changed request, and without the estimates and the reason that the former one gave it.
    fn changed_in(self, order: &Delivery) -> Delivery {
        let is_outdated =
            order.status == DeliveryStatus::Pending && order.waits_for.as_deref() != Some(WAITS_FOR_ITS_TIME);
        let outlook = if is_outdated { Outlook::default() } else { order.outlook() };
        self.stored_in(order.clone().expecting(outlook))
    }

    /// What operators have decided about the drone that has the order; `None` if no request gave it that.
    fn state_for_holder(&self) -> Option<AssignmentState> {
        match self.state {
            AssignmentState::Assigned => Some(self.state),
            AssignmentState::Withdrawn => self.releasing.as_ref().map(|_| self.state),
            AssignmentState::Waiting | AssignmentState::Rejected => self.replaces,
        }
    }

    const fn is_in_force(&self) -> bool {
        matches!(self.state, AssignmentState::Waiting | AssignmentState::Assigned)
    }

    fn settled(mut self, order: &Delivery) -> Self {
        use AssignmentRejection::{OrderEnded, Overridden, PickedUp};
        use AssignmentState::{Assigned, Waiting};
        let holder = order.drone_id.as_deref();
        let is_picked_up = order.is_on_board() || order.picked_up_at.is_some();
        self.releasing.take_if(|drone| Some(drone.as_str()) != holder);
        (self.replaces).take_if(|_| is_picked_up || !order.status.has_drone() || holder == Some(&self.drone_id));
        if let Some(drone) = self.releasing.take_if(|_| is_picked_up) {
            // A withdrawal that comes too late leaves the request carried out.
            self = self.rejected(PickedUp, format!("{drone} has picked up the parcel first"));
            if self.drone_id == drone {
                self.state = Assigned;
            }
            return self;
        }
        self.releasing.take_if(|_| !order.status.is_open());
        match holder {
            _ if !self.is_in_force() => self,
            Some(drone) if drone == self.drone_id => Self { state: Assigned, ..self },
            _ if !(order.status.is_open() || is_picked_up && order.status == DeliveryStatus::Delivered) => {
                self.rejected(OrderEnded, format!("the order has ended as {}", order.status.name()))
            }
            Some(drone) if self.releasing.is_none() => {
                self.rejected(Overridden, format!("another program has assigned {drone}"))
            }
            _ => Self { state: Waiting, ..self },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::AssignmentRejection::{OrderEnded, Overridden, PickedUp};
    use super::AssignmentState::{Assigned, Rejected, Waiting, Withdrawn};
    use super::*;

    fn requested(drone_id: &str) -> Delivery {
        let place = json!({"lat": 41.9, "lon": 12.5});
        let order =
            json!({"id": "o", "status": "pending", "origin": place, "destination": place, "weight": 1, "timestamp": 0});
        AssignmentRequest::make(&serde_json::from_value(order).unwrap(), drone_id, 1.0).unwrap()
    }

    /// As it is stored, without deriving it again.
    fn outcome(order: &Delivery) -> (AssignmentState, Option<AssignmentRejection>, bool) {
        let stored = order.assignment_request.get().unwrap();
        (stored.state, stored.reason, stored.releasing.is_some())
    }

    fn withdrawn(order: &Delivery) -> Result<Delivery, TransitionError> {
        AssignmentRequest::of(order).unwrap().withdraw(order, 9.0)
    }

    fn loaded(order: &Delivery) -> Delivery {
        order.first_movement(3.0).unwrap().at_origin(4.0).unwrap()
    }

    #[test]
    fn the_state_follows_each_transition_of_the_order() {
        let waiting = requested("a");
        let assigned = waiting.assign("a", 2.0).unwrap();
        let changed = AssignmentRequest::make(&assigned, "b", 3.0).unwrap();
        let dropped = withdrawn(&assigned).unwrap();
        let cases = [
            (waiting.cancel(2.0).unwrap(), (Rejected, Some(OrderEnded), false)),
            (waiting.assign("b", 2.0).unwrap(), (Rejected, Some(Overridden), false)),
            (withdrawn(&waiting).unwrap(), (Withdrawn, None, false)),
            (assigned.drone_lost(3.0).unwrap(), (Waiting, None, false)),
            (loaded(&assigned).arrive(5.0).unwrap(), (Assigned, None, false)),
            (changed.drone_lost(4.0).unwrap(), (Waiting, None, false)),
            (changed.cancel(4.0).unwrap(), (Rejected, Some(OrderEnded), false)),
            (loaded(&changed), (Rejected, Some(PickedUp), false)),
            (changed, (Waiting, None, true)),
            (dropped.drone_lost(4.0).unwrap(), (Withdrawn, None, false)),
            (loaded(&dropped).arrive(5.0).unwrap(), (Assigned, Some(PickedUp), false)),
            (dropped, (Withdrawn, None, true)),
        ];
        for (order, expected) in cases {
            assert_eq!(outcome(&order), expected, "{order:?}");
        }
    }

    #[test]
    fn after_the_pickup_a_request_can_only_be_repeated() {
        let order = loaded(&requested("a").assign("a", 2.0).unwrap());
        assert_eq!(AssignmentRequest::make(&order, "a", 9.0).unwrap(), order);
        assert!(AssignmentRequest::make(&order, "b", 9.0).is_err() && withdrawn(&order).is_err());
    }

    #[test]
    fn a_state_that_another_writer_carried_along_is_corrected() {
        let waiting = requested("a");
        let rewritten = |next: Delivery| {
            let assignment_request = waiting.assignment_request.clone();
            AssignmentRequest::of(&Delivery { assignment_request, ..next }).unwrap()
        };
        assert_eq!(rewritten(waiting.assign("a", 2.0).unwrap()).state, Assigned);
        assert_eq!(rewritten(waiting.assign("b", 2.0).unwrap()).reason, Some(Overridden));
        assert_eq!(rewritten(waiting.cancel(2.0).unwrap()).reason, Some(OrderEnded));
    }
}
