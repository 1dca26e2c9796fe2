//! A *trouble*: the action that interrupts a drone's mission and its reason, as stored in the drone's record.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a drone does instead of going on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "TroubleAction")]
pub enum Action {
    /// It stays in place, after leaving any no-fly zone.
    Hold,
    /// It flies to a charger. With a parcel on board it resumes from there.
    ChargeFirst,
    /// It brings its parcel to a charger, where the order fails.
    ReturnParcel,
    /// It must not take off.
    StayOnGround,
}

impl Action {
    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Hold => "hold",
            Self::ChargeFirst => "charge_first",
            Self::ReturnParcel => "return_parcel",
            Self::StayOnGround => "stay_on_ground",
        }
    }
}

/// Why a drone must not fly to its goal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "HoldReason")]
pub enum Reason {
    /// The drone, its goal, its charger or its order's destination lies in a no-fly zone that is in force.
    NoFlyZone,
    /// No-fly zones enclose the drone or its goal, or lengthen the route beyond its range for a while.
    NoRoute,
    /// Its battery is too low. With `hold` it reaches no charger, and should land.
    LowBattery,
    /// No full battery takes the parcel to its destination.
    OutOfRange,
    /// It is stopped. A goal has this reason only after a restore, until an operator has checked the orders.
    OutOfService,
}

impl Reason {
    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoFlyZone => "no_fly_zone",
            Self::NoRoute => "no_route",
            Self::LowBattery => "low_battery",
            Self::OutOfRange => "out_of_range",
            Self::OutOfService => "out_of_service",
        }
    }
}

/// What a drone does instead of going on, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trouble {
    /// What it does.
    pub action: Action,
    /// Why.
    pub reason: Reason,
    /// The delivery whose parcel is on board.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub delivery_id: Option<String>,
}

impl Trouble {
    /// The trouble of a drone without a parcel.
    #[must_use]
    pub const fn new(action: Action, reason: Reason) -> Self {
        Self { action, reason, delivery_id: None }
    }
}

/// A clause that follows the drone's name.
impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = match (self.action, self.reason) {
            (Action::Hold, _) => "holds",
            (Action::ChargeFirst, Reason::LowBattery) => "charges first",
            (Action::ChargeFirst, _) => "diverts to a charger",
            (Action::ReturnParcel, _) => "returns the parcel",
            (Action::StayOnGround, _) => "stays on the ground",
        };
        let reason = match (self.action, self.reason) {
            (Action::ChargeFirst, Reason::LowBattery) => "its battery is too low",
            (_, Reason::LowBattery) => "its battery reaches no open charger",
            (Action::StayOnGround, Reason::NoFlyZone) => "it is in a no-fly zone",
            (Action::ChargeFirst, Reason::NoFlyZone) => "a no-fly zone closes its goal or its way to a charger",
            (_, Reason::NoFlyZone) => "a no-fly zone covers it or its goal",
            (_, Reason::NoRoute) => "there is no way around the no-fly zones",
            (_, Reason::OutOfRange) => "no full battery reaches the destination",
            (_, Reason::OutOfService) => "it is out of service",
        };
        write!(f, "{action}: {reason}")
    }
}
