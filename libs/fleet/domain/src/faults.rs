//! Faults that a drone's own reports reveal: it does not move, does not charge, or still carries the parcel of an earlier order.
//!
//! Each ends when later reports disprove it, or when an operator puts the drone back into service.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The faults of one drone.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DroneFaults")]
pub struct Faults {
    /// It kept reporting the same place although it had to fly, and has not moved since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_moving: bool,
    /// The percentage at which its battery stopped charging.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub battery_limit: Option<f64>,
    /// It has just reached `battery_limit`, and counts as charged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub charge_ended: bool,
    /// The delivery whose parcel it had on board when it was lost. It gets no order meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub old_parcel: Option<String>,
}

impl Faults {
    /// The faults that an operator must know of.
    pub fn list(&self) -> impl Iterator<Item = Fault<'_>> {
        let all = [
            self.old_parcel.as_deref().map(Fault::OldParcel),
            self.not_moving.then_some(Fault::NotMoving),
            self.battery_limit.map(Fault::NotCharging),
        ];
        all.into_iter().flatten()
    }
}

/// One entry of [`Faults`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Fault<'a> {
    /// See [`Faults::old_parcel`].
    OldParcel(&'a str),
    /// See [`Faults::not_moving`].
    NotMoving,
    /// See [`Faults::battery_limit`].
    NotCharging(f64),
}

impl Fault<'_> {
    /// The `detail` of its alert.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::OldParcel(_) => "old_parcel",
            Self::NotMoving => "not_moving",
            Self::NotCharging(_) => "not_charging",
        }
    }
}

/// A clause that follows the drone's name.
impl fmt::Display for Fault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OldParcel(id) => {
                write!(f, "still has the parcel of order {id} on board: unload it, and resume the drone")
            }
            Self::NotMoving => f.write_str("reports, but does not move"),
            Self::NotCharging(pct) => write!(f, "does not charge beyond {pct:.0}%"),
        }
    }
}
