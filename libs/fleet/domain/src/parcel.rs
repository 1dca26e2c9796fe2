//! What a drone has confirmed about the parcel of its delivery.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A step that a drone confirms. Later steps are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ParcelState {
    /// It is on board.
    Loaded,
    /// It was handed over at the destination.
    Unloaded,
}

impl ParcelState {
    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Loaded => "loaded",
            Self::Unloaded => "unloaded",
        }
    }
}

/// A drone's confirmation. It names the delivery, so it cannot apply to the next one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Confirmation {
    /// The id of the delivery.
    pub delivery_id: String,
    /// The last step that was confirmed.
    pub state: ParcelState,
}
