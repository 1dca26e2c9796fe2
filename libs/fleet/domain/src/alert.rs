//! Alerts: problems that need an operator's attention now.
//!
//! An alert about drones, a parcel or an order is a record in the KV. While it lasts, its key is [`keys::open_alert`] of its subject, so a subject
//! has one alert however many programs notice it. It ends by a compare-and-swap that sets `ended_at`, and then moves to
//! [`keys::ended_alert`]. The other kinds are computed on request and never stored, because the KV itself may be what fails.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::delivery::{Delivery, DeliveryStatus, REASON_DRONE_LOST};
use crate::geo::Point;
use crate::keys;
use crate::priority::Priority;

/// How long an ended alert stays in the KV.
pub const KEEP_ENDED: Duration = Duration::from_hours(30 * 24);

/// What an alert is about, the gravest first. Later releases may add kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AlertKind {
    /// The KV does not respond or has no quorum, so orders are rejected.
    KvUnavailable,
    /// No dispatcher runs, so orders wait.
    NoDispatcher,
    /// No drone reports, although some should.
    FleetSilent,
    /// A drone's position lies in a no-fly zone that applies now.
    DroneInNoFlyZone,
    /// A drone was lost with a parcel on board. It lasts until somebody acknowledges it.
    ParcelLost,
    /// A drone has the status `lost`.
    DroneLost,
    /// A drone's battery reaches no charger.
    DroneStranded,
    /// A critical order is estimated to arrive after its deadline, or is still open then. It lasts until the order ends.
    OrderLate,
    /// A drone's position lies outside the area of a city with `stay_in_area`.
    DroneOutsideArea,
    /// A drone holds, charges first, returns its parcel or stays on the ground, because it cannot go on safely; or it has `faults`.
    MissionInterrupted,
    /// An operator has taken the whole fleet out of service.
    FleetStopped,
    /// The stored city cannot be used, so the last good one applies.
    CityUnusable,
    /// A service level objective for orders is not met.
    PromiseBroken,
}

impl AlertKind {
    /// All kinds, the most severe first.
    pub const ALL: [Self; 13] = [
        Self::KvUnavailable,
        Self::NoDispatcher,
        Self::FleetSilent,
        Self::DroneInNoFlyZone,
        Self::ParcelLost,
        Self::DroneLost,
        Self::DroneStranded,
        Self::OrderLate,
        Self::DroneOutsideArea,
        Self::MissionInterrupted,
        Self::FleetStopped,
        Self::CityUnusable,
        Self::PromiseBroken,
    ];

    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::KvUnavailable => "kv_unavailable",
            Self::NoDispatcher => "no_dispatcher",
            Self::FleetSilent => "fleet_silent",
            Self::DroneInNoFlyZone => "drone_in_no_fly_zone",
            Self::ParcelLost => "parcel_lost",
            Self::DroneLost => "drone_lost",
            Self::DroneStranded => "drone_stranded",
            Self::OrderLate => "order_late",
            Self::DroneOutsideArea => "drone_outside_area",
            Self::MissionInterrupted => "mission_interrupted",
            Self::FleetStopped => "fleet_stopped",
            Self::CityUnusable => "city_unusable",
            Self::PromiseBroken => "promise_broken",
        }
    }

    /// How urgent alerts of this kind are.
    #[must_use]
    pub const fn severity(self) -> Severity {
        match self {
            Self::KvUnavailable
            | Self::NoDispatcher
            | Self::FleetSilent
            | Self::DroneInNoFlyZone
            | Self::ParcelLost
            | Self::DroneLost
            | Self::DroneStranded
            | Self::OrderLate => Severity::Critical,
            Self::DroneOutsideArea
            | Self::MissionInterrupted
            | Self::FleetStopped
            | Self::CityUnusable
            | Self::PromiseBroken => Severity::Warning,
        }
    }
}

/// How urgent an alert is, the gravest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "AlertSeverity")]
pub enum Severity {
    /// Somebody must act now.
    Critical,
    /// The system copes, but somebody should look.
    Warning,
}

impl Severity {
    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
        }
    }
}

// An alert's kind in JSON. The severity follows from the kind, so alerts that were stored without one have it too.
#[derive(Serialize, JsonSchema)]
struct KindFields {
    /// What it is about.
    kind: AlertKind,
    /// How urgent it is.
    severity: Severity,
}

fn write_kind<S: Serializer>(&kind: &AlertKind, serializer: S) -> Result<S::Ok, S::Error> {
    let severity = kind.severity();
    KindFields { kind, severity }.serialize(serializer)
}

fn read_kind<'de, D: Deserializer<'de>>(deserializer: D) -> Result<AlertKind, D::Error> {
    #[derive(Deserialize)]
    struct Stored {
        kind: AlertKind,
    }
    Ok(Stored::deserialize(deserializer)?.kind)
}

/// Identifies one occurrence of an alert.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline)]
pub struct AlertId(#[schemars(length(max = 200))] pub String);

impl fmt::Display for AlertId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// Something that an operator must know of.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Alert {
    /// For a lost parcel the order's id, for other alerts about drones or orders a UUID, and otherwise the kind.
    pub id: AlertId,
    /// What it is about.
    #[serde(flatten, serialize_with = "write_kind", deserialize_with = "read_kind")]
    #[schemars(with = "KindFields")]
    pub kind: AlertKind,
    /// What is wrong, as an English sentence.
    pub message: String,
    /// When it began, Unix seconds; absent if that is not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub since: Option<f64>,
    /// When it ended or was acknowledged, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub ended_at: Option<f64>,
    /// Who acknowledged it, and when.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Acknowledgement")]
    pub acknowledged: Option<Acknowledgement>,
    /// The drone concerned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub drone_id: Option<String>,
    /// The order that is late, whose parcel is lost, or whose mission is interrupted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub delivery_id: Option<String>,
    /// That order's `reference`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reference: Option<String>,
    /// The deadline of a late order, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub deadline: Option<f64>,
    /// The drone's last known position when the alert began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Point")]
    pub position: Option<Point>,
    /// When the drone, or any drone of a silent fleet, had last reported, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub reported_at: Option<f64>,
    /// The name of the no-fly zone, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub no_fly_zone: Option<String>,
    /// The cause: a drone's invalid telemetry, its fault or the `reason` of its `trouble`, the operator's reason, the city's problem, or the names of objectives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub detail: Option<String>,
}

/// An operator's confirmation that a lost parcel is being dealt with.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Acknowledgement {
    /// The name of the operator's key; `default` without `SECURE=1`.
    pub by: String,
    /// When, Unix seconds.
    pub at: f64,
}

impl Alert {
    /// An alert without further fields, whose id is its kind.
    #[must_use]
    pub fn new(kind: AlertKind, message: impl Into<String>) -> Self {
        Self {
            id: AlertId(kind.name().to_owned()),
            kind,
            message: message.into(),
            since: None,
            ended_at: None,
            acknowledged: None,
            drone_id: None,
            delivery_id: None,
            reference: None,
            deadline: None,
            position: None,
            reported_at: None,
            no_fly_zone: None,
            detail: None,
        }
    }

    /// The alert for an order that failed because its drone was lost, last seen at `position`. `None` for any other order.
    #[must_use]
    pub fn of_lost_parcel(order: &Delivery, position: Option<Point>) -> Option<Self> {
        if order.status != DeliveryStatus::Failed || order.reason.as_deref() != Some(REASON_DRONE_LOST) {
            return None;
        }
        let drone = order.drone_id.as_deref().unwrap_or("its drone");
        let place = position.map(|at| format!(", last seen at {:.5}, {:.5}", at.lat, at.lon));
        let (id, place) = (&order.id, place.unwrap_or_default());
        Some(Self {
            id: AlertId(id.clone()),
            since: order.failed_at,
            drone_id: order.drone_id.clone(),
            delivery_id: Some(id.clone()),
            reference: order.reference.get().cloned(),
            position,
            ..Self::new(AlertKind::ParcelLost, format!("The parcel of order {id} was lost with {drone}{place}."))
        })
    }

    /// The alert for an order that is [late](late_after) at `now` (Unix seconds). It has no id yet. `None` for any other order.
    #[must_use]
    pub fn of_late_order(order: &Delivery, now: f64) -> Option<Self> {
        late_after(order).is_some_and(|at| now > at).then(|| Self {
            drone_id: order.drone_id.clone(),
            delivery_id: Some(order.id.clone()),
            reference: order.reference.get().cloned(),
            deadline: order.deadline,
            ..Self::new(AlertKind::OrderLate, format!("The critical order {} misses its deadline.", order.id))
        })
    }

    /// The alert after it has ended at `now` (Unix seconds).
    #[must_use]
    pub fn ended(self, now: f64) -> Self {
        // Clocks of machines differ, and receivers order events by their times.
        let ended_at = Some(self.since.map_or(now, |since| since.max(now)));
        Self { ended_at, ..self }
    }

    /// The alert after the operator `by` has acknowledged it at `now` (Unix seconds).
    #[must_use]
    pub fn acknowledged_by(self, by: &str, now: f64) -> Self {
        let by = by.to_owned();
        Self { acknowledged: Some(Acknowledgement { by, at: now }), ..self.ended(now) }
    }
}

/// The time after which an open, critical order counts as late, Unix seconds: its deadline, or any time once its estimate misses that.
/// `None` for an order that cannot raise this alert.
#[must_use]
pub fn late_after(order: &Delivery) -> Option<f64> {
    let deadline = order.deadline.filter(|_| order.status.is_open() && order.priority == Some(Priority::Critical))?;
    Some(if misses_deadline(order, order.delivery_eta) { f64::NEG_INFINITY } else { deadline })
}

/// Whether an arrival at `eta`, Unix seconds, is after the deadline of `order`.
#[must_use]
pub fn misses_deadline(order: &Delivery, eta: Option<f64>) -> bool {
    order.deadline.zip(eta).is_some_and(|(deadline, eta)| eta > deadline)
}

/// The key of a lost parcel's alert until it is acknowledged.
#[must_use]
pub fn lost_parcel_key(id: &AlertId) -> String {
    keys::open_alert(AlertKind::ParcelLost.name(), &id.0)
}

/// Alerts: the gravest kind first, and the newest first within a kind.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AlertList {
    /// The number of alerts, including those that `items` leaves out.
    pub count: usize,
    /// That number by kind; kinds without an alert are absent.
    #[schemars(with = "BTreeMap<String, usize>")]
    pub counts: BTreeMap<AlertKind, usize>,
    /// Up to `limit` alerts of each kind.
    pub items: Vec<Alert>,
    /// Present if there are more alerts than were read, so that the counts are too low.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub truncated: bool,
}

impl AlertList {
    /// Counts `alerts`, and keeps the newest `limit` of each kind.
    #[must_use]
    pub fn new<'a>(alerts: impl IntoIterator<Item = &'a Alert>, limit: usize, truncated: bool) -> Self {
        let mut alerts: Vec<&Alert> = alerts.into_iter().collect();
        alerts.sort_by(|a, b| {
            let newer_first = b.since.unwrap_or(0.0).total_cmp(&a.since.unwrap_or(0.0));
            a.kind.cmp(&b.kind).then(newer_first).then_with(|| a.id.cmp(&b.id))
        });
        let of_kinds = alerts.chunk_by(|a, b| a.kind == b.kind);
        let shown = of_kinds.clone().flat_map(|same| same.iter().take(limit));
        Self {
            count: alerts.len(),
            counts: of_kinds.map(|same| (same[0].kind, same.len())).collect(),
            items: shown.map(|alert| (*alert).clone()).collect(),
            truncated,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_names_match_json() {
        assert!(AlertKind::ALL.is_sorted());
        for kind in AlertKind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
        }
    }

    #[test]
    fn an_alert_that_was_stored_without_a_severity_gets_one() {
        assert!(AlertKind::ALL.map(AlertKind::severity).is_sorted());
        let alert: Alert = serde_json::from_str(r#"{"id":"1","kind":"drone_lost","message":"","since":1.5}"#).unwrap();
        let written = serde_json::to_value(&alert).unwrap();
        assert_eq!(written["severity"], "critical");
        assert_eq!(serde_json::from_value::<Alert>(written).unwrap(), alert);
    }

    #[test]
    fn the_list_limit_applies_per_kind() {
        let at = |kind, since: u32| Alert { since: Some(since.into()), ..Alert::new(kind, "") };
        let mut alerts: Vec<_> = (0..1_000).map(|since| at(AlertKind::DroneLost, since)).collect();
        alerts.extend([at(AlertKind::CityUnusable, 5), at(AlertKind::FleetSilent, 1)]);
        let list = AlertList::new(&alerts, 2, false);
        let shown: Vec<_> = list.items.iter().map(|alert| alert.since.unwrap()).collect();
        assert_eq!(shown, [1.0, 999.0, 998.0, 5.0]);
        assert_eq!((list.count, list.counts[&AlertKind::DroneLost]), (1_002, 1_000));
    }
}
