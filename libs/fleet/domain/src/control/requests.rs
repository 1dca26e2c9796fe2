//! The bodies of an operator's requests, shared by the gateway and the command line.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::marks::OutOfService;
pub use super::note::{NOTE_MAX_CHARS, Note, NoteError};
use crate::geo::Point;
use crate::zones::ZonesConfig;

/// Maximum number of chargers that an error lists.
const LISTED_MAX: usize = 10;

/// Takes a drone or the fleet out of service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutOfServiceRequest {
    /// Why, for other operators. Without it, an earlier reason is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Note>,
}

/// Whether the whole fleet is out of service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FleetService {
    /// Null while it is in service.
    pub out_of_service: Option<OutOfService>,
}

/// The stops that hold one drone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DroneStops {
    /// Its own stop, which a resume lifts; null without one.
    pub out_of_service: Option<OutOfService>,
    /// The stop of the whole fleet; null without one. A recall lifts both.
    pub fleet_out_of_service: Option<OutOfService>,
}

/// Calls a drone back to a charger. Unknown fields are rejected, because the drone would fly elsewhere than intended.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecallRequest {
    /// The charger; by default the nearest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub charger: Option<ChargerChoice>,
    /// What happens to a parcel on board. Required if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parcel: Option<ParcelChoice>,
    /// With `"parcel":"return"`: the order's `operator_note`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Note>,
}

/// What a recalled drone does with its parcel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ParcelChoice {
    /// It delivers the parcel first.
    Deliver,
    /// It brings the parcel to the charger. The order fails, and the drone is out of service until an operator puts it back.
    Return,
}

/// A charger, by its name or its position.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a charger's name, or its position with lat and lon")]
pub enum ChargerChoice {
    /// Its name, in any case. In a city without `chargers`, the name of a zone.
    Name(String),
    /// Its position.
    Position(Point),
}

/// Why a [`ChargerChoice`] names no charger.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChargerError {
    /// No charger matches.
    #[error("got {given}; expected one of {known}")]
    Unknown {
        /// The choice.
        given: String,
        /// Some of the city's chargers.
        known: String,
    },
    /// Several have that name.
    #[error("{count} chargers are named {given}; expected the position of one")]
    Ambiguous {
        /// The choice.
        given: String,
        /// The number of matches.
        count: usize,
    },
}

impl ChargerChoice {
    /// The position of this charger in `zones`.
    ///
    /// # Errors
    /// [`ChargerError`] unless exactly one charger matches.
    pub fn find(&self, zones: &ZonesConfig) -> Result<Point, ChargerError> {
        let chargers = named_chargers(zones);
        let fits = |(name, at): &&(Option<&str>, Point)| match self {
            Self::Name(given) => name.is_some_and(|name| name.to_lowercase() == given.trim().to_lowercase()),
            Self::Position(given) => given.is_at_charge(*at),
        };
        let found: Vec<Point> = chargers.iter().filter(fits).map(|(_, at)| *at).collect();
        let given = self.to_string();
        match (found.as_slice(), self) {
            ([], _) => Err(ChargerError::Unknown { given, known: listed(&chargers) }),
            ([at], _) => Ok(*at),
            (_, Self::Position(near)) => {
                let closer = |a: &Point, b: &Point| near.distance_km(*a).total_cmp(&near.distance_km(*b));
                Ok(found.iter().copied().min_by(closer).unwrap_or(*near))
            }
            (_, Self::Name(_)) => Err(ChargerError::Ambiguous { given, count: found.len() }),
        }
    }

    /// How people refer to the charger at `at`: by its name if it has one.
    #[must_use]
    pub fn of(at: Point, zones: &ZonesConfig) -> Self {
        let found = named_chargers(zones).into_iter().find(|(_, place)| *place == at);
        Self::new(found.and_then(|(name, _)| name), at)
    }

    fn new(name: Option<&str>, at: Point) -> Self {
        name.map_or(Self::Position(at), |name| Self::Name(name.to_owned()))
    }
}

impl fmt::Display for ChargerChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(f, "\"{}\"", name.escape_debug()),
            Self::Position(at) => write!(f, "{},{}", at.lat, at.lon),
        }
    }
}

fn named_chargers(zones: &ZonesConfig) -> Vec<(Option<&str>, Point)> {
    if zones.chargers.is_empty() {
        let cells = zones.zones.iter();
        return cells.map(|zone| (Some(zone.name.as_str()), zone.charge)).collect();
    }
    let chargers = zones.chargers.iter();
    chargers.map(|charger| (charger.name.as_deref(), charger.pos)).collect()
}

fn listed(chargers: &[(Option<&str>, Point)]) -> String {
    let shown = chargers.iter().take(LISTED_MAX);
    let mut names: Vec<String> = shown.map(|(name, at)| ChargerChoice::new(*name, *at).to_string()).collect();
    if chargers.len() > LISTED_MAX {
        names.push(format!("or {} more", chargers.len() - LISTED_MAX));
    }
    names.join(", ")
}

/// Ends a delivery. Unknown fields are rejected, because this cannot be undone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EndRequest {
    /// The status that it ends with.
    #[serde(default)]
    pub status: Ending,
    /// Why. It becomes the record's `operator_note`, which the customer can read.
    pub reason: Note,
}

/// How an operator ends a delivery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// The parcel is on board, and does not arrive.
    #[default]
    Failed,
    /// The parcel has arrived in another way, or since the backup that was restored.
    Delivered,
}
