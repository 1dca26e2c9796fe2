//! A delivery: its record and its state transitions.
//!
//! Guarantees: the JSON shape of the keys [`crate::keys::delivery`], with unknown fields carried along; `drone_id` is set exactly while
//! assigned or in flight (and stays on delivered, cancelled and failed records as the last drone, if any); `leg` is set exactly while
//! assigned or in flight; every transition appends to a bounded `history`.
//!
//! ```text
//! pending ──assign──▶ assigned ──first_movement──▶ in_flight ──arrive──▶ delivered
//!    ▲                   │                            │
//!    └─ drone_lost, take_back (before pick-up) ───────┘     cancel (before pick-up) ─▶ cancelled     fail ─▶ failed
//! ```

pub mod assignment;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use self::assignment::AssignmentRequest;
use crate::drone::DroneType;
use crate::geo::Point;
use crate::lenient::Lenient;
use crate::order::{NewOrder, due_at};
use crate::priority::Priority;
use crate::zones::ZonesConfig;

/// Maximum number of entries of `history`: beyond that, the oldest entries are dropped, except the first.
pub const HISTORY_MAX: usize = 32;

/// `reason`: origin or destination lies outside the zones.
pub const REASON_OUT_OF_AREA: &str = "out_of_area";

/// `reason`: origin or destination lies in a no-fly zone.
pub const REASON_NO_FLY_ZONE: &str = "no_fly_zone";

/// `reason`: no drone could fly it even fully charged.
pub const REASON_OUT_OF_RANGE: &str = "out_of_range";

/// `reason`: the drone was lost with the parcel on board.
pub const REASON_DRONE_LOST: &str = "drone_lost";

/// `reason`: it was made up for a demo, and the data are [real](crate::fleet_kind).
pub const REASON_MADE_UP: &str = "made_up";

/// `waits_for` of an order that is not due yet.
pub const WAITS_FOR_ITS_TIME: &str = "scheduled for later (not_before)";

/// The state of a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryStatus {
    /// Waits for a drone.
    Pending,
    /// A drone has it and has not moved yet.
    Assigned,
    /// The drone is on its way, to the origin or to the destination.
    InFlight,
    /// Arrived.
    Delivered,
    /// Cancelled before pick-up.
    Cancelled,
    /// Ended without arriving; `reason` says why.
    Failed,
}

impl DeliveryStatus {
    /// All states, in lifecycle order.
    pub const ALL: [Self; 6] =
        [Self::Pending, Self::Assigned, Self::InFlight, Self::Delivered, Self::Cancelled, Self::Failed];

    /// True while something is still to happen: pending, assigned, in flight.
    #[must_use]
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Pending | Self::Assigned | Self::InFlight)
    }

    /// True while a drone has it: assigned, in flight.
    #[must_use]
    pub const fn has_drone(self) -> bool {
        matches!(self, Self::Assigned | Self::InFlight)
    }

    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Assigned => "assigned",
            Self::InFlight => "in_flight",
            Self::Delivered => "delivered",
            Self::Cancelled => "cancelled",
            Self::Failed => "failed",
        }
    }

    /// The state of that name, as in a query `status=`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|status| status.name() == name)
    }
}

/// Which way the drone is flying.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Leg {
    /// Empty, to pick the parcel up.
    ToOrigin,
    /// With the parcel.
    ToDestination,
}

/// A change of a delivery's status or leg.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryEntry {
    /// Since when, Unix seconds.
    pub at: f64,
    /// The status since then.
    pub status: DeliveryStatus,
    /// The leg since then, if it was flying.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Leg")]
    pub leg: Option<Leg>,
    /// The drone it had, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub drone_id: Option<String>,
}

/// The record of a delivery.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Delivery {
    /// A UUID of version 7: later orders have greater ids.
    pub id: String,
    /// Its current state.
    pub status: DeliveryStatus,
    /// The drone that has it, or had it last; null while pending.
    #[serde(default)]
    pub drone_id: Option<String>,
    /// Where the parcel is picked up.
    pub origin: Point,
    /// Where it goes.
    pub destination: Point,
    /// Weight in kilograms.
    pub weight: f64,
    /// Zone of the origin; null outside the area.
    #[serde(default)]
    pub origin_zone: Option<String>,
    /// Zone of the destination; null outside the area.
    #[serde(default)]
    pub destination_zone: Option<String>,
    /// When it was accepted, Unix seconds.
    pub timestamp: f64,
    /// Which way the drone flies; null while no drone does.
    #[serde(default)]
    pub leg: Option<Leg>,
    /// When a drone took it, Unix seconds. A swap to another drone keeps this time. Losing the drone before pick-up clears it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub assigned_at: Option<f64>,
    /// How often it was reassigned to a better drone before pick-up; absent means 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub swaps: u32,
    /// When the parcel came on board, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub picked_up_at: Option<f64>,
    /// When it arrived, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub delivered_at: Option<f64>,
    /// When it was cancelled, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub cancelled_at: Option<f64>,
    /// When it failed, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub failed_at: Option<f64>,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reason: Option<String>,
    /// The words of the operator who ended it after the pick-up, as failed or as delivered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = "handed over at the gate")]
    pub operator_note: Option<String>,
    /// How urgent it is; absent means normal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Priority")]
    pub priority: Option<Priority>,
    /// When it should arrive, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub deadline: Option<f64>,
    /// No drone is assigned before this time, Unix seconds. Latencies count from it, if it is after `timestamp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub not_before: Option<f64>,
    /// The estimated time of pick-up, Unix seconds; present until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub pickup_eta: Option<f64>,
    /// The estimated time of arrival, Unix seconds; present until the delivery ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub delivery_eta: Option<f64>,
    /// Why it is waiting, as text for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = "no heavy drone free; next in 40 s")]
    pub waits_for: Option<String>,
    /// The W3C `traceparent` of the delivery's trace, which names its latest span.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")]
    pub traceparent: Option<String>,
    /// The W3C `tracestate` of that trace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub tracestate: Option<String>,
    /// The `X-Request-Id` of the request that ordered it, as in logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub request_id: Option<String>,
    /// Its changes, oldest first. A full history drops its oldest entries, except the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = HISTORY_MAX))]
    pub history: Vec<HistoryEntry>,
    /// How often a low battery has ended a flight to its pick-up; absent if never.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "u32")]
    pub aborted_pickups: Lenient<usize>,
    /// Present once an operator has named a drone for it.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "AssignmentRequest")]
    pub assignment_request: Lenient<AssignmentRequest>,
    /// For an order that a workflow placed: its position in the chain of triggers.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "String")]
    pub chain: Lenient<String>,
    /// Present if it was [made up](crate::fleet_kind::MADE_UP_KEY_PREFIX) for a demo or a load test.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(skip)]
    pub made_up: Lenient<bool>,
    /// For the last order of a wave of `ordergen`: when the next wave begins, Unix seconds. The dashboard shows it.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(skip)]
    pub next_wave_at: Lenient<f64>,
    /// The customer's own order number.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "String")]
    pub reference: Lenient<String>,
    /// The tenant whose key placed the order; absent for the tenant `default`.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "String")]
    pub tenant: Lenient<String>,
    /// Unknown fields, which are preserved.
    #[serde(flatten)]
    #[schemars(skip)]
    pub extra: Map<String, Value>,
}

/// When an open delivery will be picked up and delivered, and why it waits: a forecast on which nothing depends.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Outlook {
    /// When it will be picked up, Unix seconds; `None` if unknown or already picked up.
    pub pickup_at: Option<f64>,
    /// When it will arrive, Unix seconds; `None` if unknown.
    pub delivery_at: Option<f64>,
    /// Why it waits, while it does.
    pub waits_for: Option<String>,
}

/// The value of an `open:{id}` key: a small record that exists while the delivery is open.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct OpenEntry {
    /// The delivery's id.
    pub id: String,
    /// When the entry was written, Unix seconds: an entry without a delivery record is swept only once it is old.
    pub timestamp: f64,
    /// [`AssignmentRequest::revision`], after a request. Sweeps read these keys anyway, so every dispatcher learns of it without the bus.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    pub revision: Lenient<u32>,
}

impl OpenEntry {
    /// The entry of a delivery without a request, written at `timestamp`.
    #[must_use]
    pub const fn new(id: String, timestamp: f64) -> Self {
        Self { id, timestamp, revision: Lenient::ABSENT }
    }
}

/// A transition that the delivery's present state does not allow. Nothing has changed; this is the expected result of a late or repeated
/// event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransitionError {
    /// Wrong status for this transition.
    #[error("delivery {id}: {transition} needs status {expected}, it is {}", status.name())]
    Status {
        /// The delivery's id.
        id: String,
        /// The requested transition.
        transition: &'static str,
        /// The statuses that allow it.
        expected: &'static str,
        /// The status it has.
        status: DeliveryStatus,
    },
    /// Right status, wrong leg (the parcel is, or is not yet, on board).
    #[error("delivery {id}: cannot {transition}, because {}", parcel_state(*leg))]
    Leg {
        /// The delivery's id.
        id: String,
        /// The requested transition.
        transition: &'static str,
        /// The leg that allows it.
        expected: &'static str,
        /// The leg it has.
        leg: Option<Leg>,
    },
}

const fn parcel_state(leg: Option<Leg>) -> &'static str {
    match leg {
        Some(Leg::ToDestination) => "the parcel is on board",
        Some(Leg::ToOrigin) | None => "the parcel is not picked up yet",
    }
}

impl Delivery {
    /// A pending delivery of `order`, accepted at `now`.
    #[must_use]
    pub fn new(id: String, order: &NewOrder, zones: &ZonesConfig, now: f64) -> Self {
        let pending = Self {
            id,
            status: DeliveryStatus::Pending,
            drone_id: None,
            origin: order.origin,
            destination: order.destination,
            weight: order.weight,
            origin_zone: zones.zone_name_of(order.origin),
            destination_zone: zones.zone_name_of(order.destination),
            timestamp: now,
            leg: None,
            assigned_at: None,
            swaps: 0,
            picked_up_at: None,
            delivered_at: None,
            cancelled_at: None,
            failed_at: None,
            reason: None,
            operator_note: None,
            priority: order.priority,
            deadline: order.deadline,
            not_before: order.not_before,
            pickup_eta: None,
            delivery_eta: None,
            waits_for: (due_at(now, order.not_before) > now).then(|| WAITS_FOR_ITS_TIME.to_owned()),
            traceparent: None,
            tracestate: None,
            request_id: None,
            history: Vec::new(),
            aborted_pickups: Lenient::ABSENT,
            assignment_request: Lenient::ABSENT,
            chain: Lenient::ABSENT,
            made_up: Lenient::ABSENT,
            next_wave_at: Lenient::ABSENT,
            reference: order.reference.clone().into(),
            tenant: Lenient::ABSENT,
            extra: Map::new(),
        };
        pending.with_history_entry(now)
    }

    /// When its waiting time begins, Unix seconds: see [`due_at`].
    #[must_use]
    pub fn due_at(&self) -> f64 {
        due_at(self.timestamp, self.not_before)
    }

    /// Whether it is pending and must not get a drone yet.
    #[must_use]
    pub fn is_scheduled(&self, now: f64) -> bool {
        self.status == DeliveryStatus::Pending && self.not_before.is_some_and(|not_before| now < not_before)
    }

    /// Whether it was made up, so that no drone of a real fleet may fly it.
    #[must_use]
    pub fn is_made_up(&self) -> bool {
        self.made_up.get() == Some(&true)
    }

    /// The class of drone that carries it.
    #[must_use]
    pub fn drone_type(&self) -> DroneType {
        DroneType::for_weight(self.weight)
    }

    /// How often a low battery has ended a flight to its pick-up. Its history cannot tell, because operators and swaps end flights too.
    #[must_use]
    pub fn aborted_pickups(&self) -> usize {
        self.aborted_pickups.get().copied().unwrap_or(0)
    }

    /// The record with one more of [`Self::aborted_pickups()`].
    #[must_use]
    pub fn with_aborted_pickup(&self) -> Self {
        Self { aborted_pickups: Lenient::new(self.aborted_pickups().saturating_add(1)), ..self.clone() }
    }

    /// Replaces the outlook. This is not a transition, and adds no history entry.
    #[must_use]
    pub fn expecting(self, outlook: Outlook) -> Self {
        Self { pickup_eta: outlook.pickup_at, delivery_eta: outlook.delivery_at, waits_for: outlook.waits_for, ..self }
    }

    /// The outlook in the record.
    #[must_use]
    pub fn outlook(&self) -> Outlook {
        Outlook { pickup_at: self.pickup_eta, delivery_at: self.delivery_eta, waits_for: self.waits_for.clone() }
    }

    /// Where its drone flies to now; `None` while no drone has it.
    #[must_use]
    pub fn target(&self) -> Option<Point> {
        match self.leg? {
            Leg::ToOrigin => Some(self.origin),
            Leg::ToDestination => Some(self.destination),
        }
    }

    /// Whether its parcel is picked up and has not arrived.
    #[must_use]
    pub fn is_on_board(&self) -> bool {
        self.status.has_drone() && self.leg == Some(Leg::ToDestination)
    }

    /// pending → assigned to `drone_id`, leg to the origin.
    ///
    /// # Errors
    /// [`TransitionError::Status`] unless pending.
    pub fn assign(&self, drone_id: &str, now: f64) -> Result<Self, TransitionError> {
        self.require_status("assign", "pending", &[DeliveryStatus::Pending])?;
        let next = Self {
            status: DeliveryStatus::Assigned,
            drone_id: Some(drone_id.to_owned()),
            leg: Some(Leg::ToOrigin),
            // A swap keeps the time of the first assignment: the order has been served since then.
            assigned_at: self.assigned_at.or(Some(now)),
            ..self.clone()
        };
        // The outlook of a waiting order ends here. Whoever assigns the order adds a new one.
        Ok(next.expecting(Outlook::default()).with_history_entry(now))
    }

    /// assigned → in flight.
    ///
    /// # Errors
    /// [`TransitionError::Status`] unless assigned.
    pub fn first_movement(&self, now: f64) -> Result<Self, TransitionError> {
        self.require_status("first_movement", "assigned", &[DeliveryStatus::Assigned])?;
        // A record from an older writer may lack a leg. It starts with the leg to the origin, like every delivery.
        let leg = Some(self.leg.unwrap_or(Leg::ToOrigin));
        Ok(Self { status: DeliveryStatus::InFlight, leg, ..self.clone() }.with_history_entry(now))
    }

    /// In flight to the origin → in flight to the destination: the parcel is on board.
    ///
    /// # Errors
    /// [`TransitionError::Status`] unless in flight, [`TransitionError::Leg`] unless flying to the origin.
    pub fn at_origin(&self, now: f64) -> Result<Self, TransitionError> {
        self.require_status("at_origin", "in_flight", &[DeliveryStatus::InFlight])?;
        self.require_leg("pick up", "to_origin", Some(Leg::ToOrigin))?;
        Ok(Self { leg: Some(Leg::ToDestination), picked_up_at: Some(now), pickup_eta: None, ..self.clone() }
            .with_history_entry(now))
    }

    /// In flight to the destination → delivered.
    ///
    /// # Errors
    /// [`TransitionError::Status`] unless in flight, [`TransitionError::Leg`] unless flying to the destination.
    pub fn arrive(&self, now: f64) -> Result<Self, TransitionError> {
        self.require_status("arrive", "in_flight", &[DeliveryStatus::InFlight])?;
        self.require_leg("arrive", "to_destination", Some(Leg::ToDestination))?;
        Ok(self.delivered(now))
    }

    pub(crate) fn delivered(&self, now: f64) -> Self {
        Self { status: DeliveryStatus::Delivered, leg: None, delivered_at: Some(now), ..self.clone() }
            .expecting(Outlook::default())
            .with_history_entry(now)
    }

    /// Not yet picked up → cancelled. The drone, if any, stays named in the record, so that whoever frees it knows which.
    ///
    /// # Errors
    /// [`TransitionError::Status`] when it has ended, [`TransitionError::Leg`] when the parcel is on board.
    pub fn cancel(&self, now: f64) -> Result<Self, TransitionError> {
        self.require_open("cancel")?;
        self.require_not_picked_up("cancel")?;
        Ok(Self { status: DeliveryStatus::Cancelled, leg: None, cancelled_at: Some(now), ..self.clone() }
            .expecting(Outlook::default())
            .with_history_entry(now))
    }

    /// Open → failed, with a `reason` (one of the `REASON_…` constants).
    ///
    /// # Errors
    /// [`TransitionError::Status`] when it has ended already.
    pub fn fail(&self, reason: &str, now: f64) -> Result<Self, TransitionError> {
        self.require_open("fail")?;
        let next = Self {
            status: DeliveryStatus::Failed,
            leg: None,
            reason: Some(reason.to_owned()),
            failed_at: Some(now),
            ..self.clone()
        };
        Ok(next.expecting(Outlook::default()).with_history_entry(now))
    }

    /// The drone is gone: before pick-up the delivery waits again, after it the delivery fails ([`REASON_DRONE_LOST`]).
    ///
    /// # Errors
    /// [`TransitionError::Status`] unless assigned or in flight.
    pub fn drone_lost(&self, now: f64) -> Result<Self, TransitionError> {
        let flying = [DeliveryStatus::Assigned, DeliveryStatus::InFlight];
        self.require_status("drone_lost", "assigned or in_flight", &flying)?;
        if self.leg == Some(Leg::ToDestination) {
            return self.fail(REASON_DRONE_LOST, now);
        }
        let next =
            Self { status: DeliveryStatus::Pending, drone_id: None, leg: None, assigned_at: None, ..self.clone() };
        Ok(next.expecting(Outlook::default()).with_history_entry(now))
    }

    /// Assigned or in flight to the origin → pending: takes the delivery back from its drone, because another drone suits it better or this
    /// drone has a better order. A swap is this followed by [`Self::assign`].
    ///
    /// # Errors
    /// [`TransitionError::Status`] unless assigned or in flight, [`TransitionError::Leg`] when the parcel is on board.
    pub fn take_back(&self, now: f64) -> Result<Self, TransitionError> {
        let flying = [DeliveryStatus::Assigned, DeliveryStatus::InFlight];
        self.require_status("take_back", "assigned or in_flight", &flying)?;
        self.require_not_picked_up("take back")?;
        let next = Self {
            status: DeliveryStatus::Pending,
            drone_id: None,
            leg: None,
            swaps: self.swaps.saturating_add(1),
            ..self.clone()
        };
        Ok(next.expecting(Outlook::default()).with_history_entry(now))
    }

    fn with_history_entry(mut self, now: f64) -> Self {
        if self.history.len() >= HISTORY_MAX {
            // The first entry tells when it was accepted; the ones after it are the least interesting.
            self.history.remove(1);
        }
        self.history.push(HistoryEntry {
            at: now,
            status: self.status,
            leg: self.leg,
            drone_id: self.drone_id.clone(),
        });
        // Every transition passes here, and may decide a request.
        match AssignmentRequest::of(&self) {
            Some(request) => request.stored_in(self),
            None => self,
        }
    }

    fn require_status(
        &self,
        transition: &'static str,
        expected: &'static str,
        from: &[DeliveryStatus],
    ) -> Result<(), TransitionError> {
        if from.contains(&self.status) {
            return Ok(());
        }
        Err(TransitionError::Status { id: self.id.clone(), transition, expected, status: self.status })
    }

    pub(crate) fn require_open(&self, transition: &'static str) -> Result<(), TransitionError> {
        let open = [DeliveryStatus::Pending, DeliveryStatus::Assigned, DeliveryStatus::InFlight];
        self.require_status(transition, "pending, assigned or in_flight", &open)
    }

    fn require_leg(
        &self,
        transition: &'static str,
        expected: &'static str,
        leg: Option<Leg>,
    ) -> Result<(), TransitionError> {
        if self.leg == leg {
            return Ok(());
        }
        Err(TransitionError::Leg { id: self.id.clone(), transition, expected, leg: self.leg })
    }

    pub(crate) fn require_on_board(&self, transition: &'static str) -> Result<(), TransitionError> {
        self.require_open(transition)?;
        self.require_leg(transition, "to_destination", Some(Leg::ToDestination))
    }

    fn require_not_picked_up(&self, transition: &'static str) -> Result<(), TransitionError> {
        if self.leg == Some(Leg::ToDestination) {
            let expected = "to_origin (not yet picked up)";
            return Err(TransitionError::Leg { id: self.id.clone(), transition, expected, leg: self.leg });
        }
        Ok(())
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "as serde calls it")]
const fn is_zero(count: &u32) -> bool {
    *count == 0
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop, prop_assert, prop_assert_eq, proptest};
    use serde_json::json;

    use super::{Delivery, DeliveryStatus, HISTORY_MAX, Leg, OpenEntry, Outlook, REASON_DRONE_LOST, TransitionError};
    use crate::geo::Point;
    use crate::order::NewOrder;
    use crate::zones::ZonesConfig;

    fn pending() -> Delivery {
        let order = NewOrder {
            reference: None,
            origin: Point::new(41.9, 12.5),
            destination: Point::new(41.95, 12.4),
            weight: 2.5,
            priority: None,
            deadline: None,
            not_before: None,
        };
        Delivery::new("0190".to_owned(), &order, &ZonesConfig::rome(2, 2).unwrap(), 1_000.0)
    }

    #[test]
    fn json_shape() {
        let json = serde_json::to_value(pending()).unwrap();
        assert_eq!(json["status"], "pending");
        let nulls = ["drone_id", "leg"];
        assert!(nulls.iter().all(|name| json.get(name) == Some(&json!(null))));
        assert_eq!(json["origin_zone"], "zone 1");
        assert!(json.get("assigned_at").is_none() && json.get("reason").is_none() && json.get("priority").is_none());
        let assigned = serde_json::to_value(pending().assign("drone-1", 1_001.0).unwrap()).unwrap();
        assert_eq!((&assigned["leg"], &assigned["drone_id"]), (&json!("to_origin"), &json!("drone-1")));
        // Records written by others: no new fields, foreign ones kept.
        let old = json!({"id": "a", "status": "in_flight", "drone_id": "drone-1", "origin": {"lat": 41.9, "lon": 12.5},
            "destination": {"lat": 41.9, "lon": 12.4}, "weight": 1, "origin_zone": "zone 1", "destination_zone": "zone 0",
            "timestamp": 5, "leg": "to_origin", "note": 7});
        let read: Delivery = serde_json::from_value(old).unwrap();
        assert_eq!(serde_json::to_value(read.at_origin(6.0).unwrap()).unwrap()["note"], 7);
        let open = OpenEntry::new("a".to_owned(), 5.0);
        assert_eq!(serde_json::to_value(open).unwrap(), json!({"id": "a", "timestamp": 5.0}));
    }

    #[test]
    fn a_delivery_goes_from_pending_to_delivered() {
        let assigned = pending().assign("drone-1", 1.0).unwrap();
        assert_eq!(assigned.target(), Some(assigned.origin));
        let flying = assigned.first_movement(2.0).unwrap();
        assert!(flying.arrive(3.0).is_err(), "not before pick-up");
        let loaded = flying.at_origin(3.0).unwrap();
        assert_eq!((loaded.leg, loaded.picked_up_at), (Some(Leg::ToDestination), Some(3.0)));
        assert!(matches!(loaded.at_origin(3.5), Err(TransitionError::Leg { .. })));
        assert!(matches!(loaded.cancel(3.5), Err(TransitionError::Leg { .. })));
        let done = loaded.arrive(4.0).unwrap();
        assert_eq!((done.status, done.leg, done.delivered_at), (DeliveryStatus::Delivered, None, Some(4.0)));
        assert_eq!(done.drone_id.as_deref(), Some("drone-1"));
        let seen: Vec<_> = done.history.iter().map(|entry| entry.status.name()).collect();
        assert_eq!(seen, ["pending", "assigned", "in_flight", "in_flight", "delivered"]);
        assert!(done.arrive(5.0).is_err() && done.cancel(5.0).is_err() && done.fail("x", 5.0).is_err());
    }

    #[test]
    fn transitions_clear_outdated_estimates() {
        let outlook = |pickup_at, waits_for: Option<&str>| Outlook {
            pickup_at,
            delivery_at: Some(90.0),
            waits_for: waits_for.map(str::to_owned),
        };
        let waiting = pending().expecting(outlook(Some(50.0), Some("no light drone free; next in 40 s")));
        let json = serde_json::to_value(&waiting).unwrap();
        assert_eq!((&json["pickup_eta"], &json["delivery_eta"]), (&json!(50.0), &json!(90.0)));
        assert_eq!(json["waits_for"], "no light drone free; next in 40 s");
        let assigned = waiting.assign("drone-1", 1.0).unwrap();
        assert_eq!(assigned.outlook(), Outlook::default());
        let flying = assigned.expecting(outlook(Some(50.0), None)).first_movement(2.0).unwrap();
        assert_eq!(flying.pickup_eta, Some(50.0));
        let loaded = flying.at_origin(3.0).unwrap();
        assert_eq!(loaded.outlook(), outlook(None, None));
        assert_eq!(flying.drone_lost(3.0).unwrap().outlook(), Outlook::default());
        for ended in [loaded.arrive(4.0), loaded.fail("x", 4.0), flying.cancel(4.0)] {
            assert_eq!(ended.unwrap().outlook(), Outlook::default());
        }
    }

    #[test]
    fn losing_the_drone_requeues_before_pick_up_and_fails_after_it() {
        let flying = pending().assign("drone-1", 1.0).unwrap().first_movement(2.0).unwrap();
        let again = flying.drone_lost(3.0).unwrap();
        assert_eq!((again.status, &again.drone_id, again.assigned_at), (DeliveryStatus::Pending, &None, None));
        let lost = flying.at_origin(3.0).unwrap().drone_lost(4.0).unwrap();
        assert_eq!((lost.status, lost.reason.as_deref()), (DeliveryStatus::Failed, Some(REASON_DRONE_LOST)));
        assert!(pending().drone_lost(1.0).is_err());
    }

    #[test]
    fn take_back_requeues_and_keeps_the_first_assignment_time() {
        let assigned = pending().assign("drone-1", 1.0).unwrap();
        assert!(serde_json::to_value(&assigned).unwrap().get("swaps").is_none());
        for taken in [assigned.clone(), assigned.first_movement(2.0).unwrap()] {
            let back = taken.take_back(3.0).unwrap();
            assert_eq!((back.status, &back.drone_id, back.leg, back.swaps), (DeliveryStatus::Pending, &None, None, 1));
            let again = back.assign("drone-2", 4.0).unwrap();
            assert_eq!((again.assigned_at, again.drone_id.as_deref()), (Some(1.0), Some("drone-2")));
            let twice = again.take_back(5.0).unwrap();
            assert_eq!((twice.swaps, serde_json::to_value(&twice).unwrap()["swaps"].as_u64()), (2, Some(2)));
        }
        let loaded = assigned.first_movement(2.0).unwrap().at_origin(3.0).unwrap();
        assert!(matches!(loaded.take_back(4.0), Err(TransitionError::Leg { .. })));
        assert!(pending().take_back(1.0).is_err());
    }

    #[test]
    fn status_names_round_trip() {
        for status in DeliveryStatus::ALL {
            assert_eq!(DeliveryStatus::from_name(status.name()), Some(status));
            assert_eq!(serde_json::to_value(status).unwrap(), json!(status.name()));
        }
        assert_eq!(DeliveryStatus::from_name("lost"), None);
    }

    proptest! {
        #[test]
        fn any_sequence_of_transitions_keeps_the_invariants(steps in prop::collection::vec(0..8_u8, 0..80)) {
            let mut at = pending();
            for (now, step) in (2_000_u32..).map(f64::from).zip(steps) {
                let next = match step {
                    0 => at.assign("drone-1", now),
                    1 => at.first_movement(now),
                    2 => at.at_origin(now),
                    3 => at.arrive(now),
                    4 if now > 2_030.0 => at.cancel(now),
                    5 if now > 2_030.0 => at.fail("x", now),
                    6 => at.take_back(now),
                    _ => at.drone_lost(now),
                };
                let Ok(next) = next else { continue };
                prop_assert!(at.status.is_open(), "an ended delivery never changes");
                prop_assert_eq!(next.leg.is_some(), next.status.has_drone());
                if next.status.has_drone() { prop_assert!(next.drone_id.is_some()); }
                if next.status == DeliveryStatus::Pending { prop_assert!(next.drone_id.is_none()); }
                prop_assert_eq!(next.leg == Some(Leg::ToDestination), next.status.has_drone() && next.picked_up_at.is_some());
                prop_assert!(next.history.len() <= HISTORY_MAX);
                prop_assert_eq!(next.history[0].status, DeliveryStatus::Pending);
                prop_assert_eq!(next.history.last().unwrap().status, next.status);
                let back: Delivery = serde_json::from_value(serde_json::to_value(&next).unwrap()).unwrap();
                prop_assert_eq!(&back, &next);
                at = next;
            }
        }
    }
}
