//! *Marks*: the fields `out_of_service` (a *stop*) and `recall`, which an operator sets on a drone's record.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::note::Note;
use crate::geo::Point;

/// The minimum by which a stop is dated after the recall that it overrides, seconds. The clocks of two gateways may disagree.
const AFTER_RECALL_SEC: f64 = 0.001;

/// Since when and why a drone or the fleet gets no orders.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OutOfService {
    /// Unix seconds.
    #[serde(default)]
    pub since: f64,
    /// The operator's words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = "rotor check")]
    pub reason: Option<String>,
    /// Whether this is the stop of the whole fleet. A drone that was taken out by itself does not have it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fleet: bool,
}

impl OutOfService {
    /// Reads the value of [`crate::keys::FLEET_OUT_OF_SERVICE`]. Any value counts as a stop, because flying on is the greater risk.
    #[must_use]
    pub fn of_fleet(value: Value) -> Self {
        Self { fleet: true, ..serde_json::from_value(value).unwrap_or_default() }
    }

    /// Reads the field of a drone's record. `false` and `null` are no stop, and any other value is one, with its readable members.
    pub(crate) fn of_record(value: &Value) -> Option<Self> {
        (!matches!(value, Value::Null | Value::Bool(false))).then(|| Self {
            since: value["since"].as_f64().unwrap_or_default(),
            reason: value["reason"].as_str().map(str::to_owned),
            fleet: value["fleet"] == true,
        })
    }

    /// [`Self::of_record`] for serde.
    pub(crate) fn deserialize_field<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Self>, D::Error> {
        Ok(Self::of_record(&Value::deserialize(field)?))
    }

    /// The mark after another request to stop. A repeated request keeps the time, and the reason unless it gives a new one.
    #[must_use]
    pub fn renewed(earlier: Option<&Self>, reason: Option<&Note>, fleet: bool, now: f64) -> Self {
        let earlier = earlier.filter(|earlier| earlier.fleet == fleet);
        Self {
            since: earlier.map_or(now, |earlier| earlier.since),
            reason: reason.map(Note::to_string).or_else(|| earlier?.reason.clone()),
            fleet,
        }
    }

    /// This mark for a request at `now`, which overrides the drone's `recall` even if it repeats an earlier stop.
    #[must_use]
    pub fn after(self, recall: Option<Recall>, now: f64) -> Self {
        let since = recall.filter(|_| !self.overrides(recall));
        let since = since.map_or(self.since, |recall| now.max(recall.since + AFTER_RECALL_SEC));
        Self { since, ..self }
    }

    /// Whether the stop is the operator's latest request.
    pub(crate) fn overrides(&self, recall: Option<Recall>) -> bool {
        self.is_undated() || recall.is_none_or(|recall| recall.since < self.since)
    }

    /// Whether nothing tells when it was set, as with an unreadable mark. For the fleet's stop, the key's version does.
    pub(super) fn is_undated(&self) -> bool {
        !self.fleet && self.since == 0.0
    }
}

/// An operator's call back to a charger. It is removed when the drone arrives.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Recall {
    /// Unix seconds.
    pub since: f64,
    /// The charger that the operator chose; absent for the nearest one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Point")]
    pub charger: Option<Point>,
}

// All releases compare the two times, so the order of the requests is stored in them. The recall's time gives way, because the fleet's
// mark must equal its key.
impl Recall {
    /// This recall, overridden by `stop`.
    pub(super) fn before(self, stop: &OutOfService) -> Self {
        if stop.overrides(Some(self)) {
            return self;
        }
        let since = (stop.since - AFTER_RECALL_SEC).min(stop.since.next_down());
        Self { since, ..self }
    }

    /// This recall, which lifts `stop`.
    pub(super) const fn after(self, stop: &OutOfService) -> Self {
        let since = self.since.max(stop.since);
        Self { since, ..self }
    }
}
