//! The marks that an operator sets on a drone's record.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::note::Note;
use crate::geo::Point;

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
        Self {
            fleet: true,
            ..serde_json::from_value(value).unwrap_or_default()
        }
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
