//! A city's chargers and outlines, with their limits and errors.

use geo::coordinate_position::{CoordPos, coord_pos_relative_to_ring};
use geo::{Coord, LineString};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::geo::{Point, lon_near};

/// Maximum number of chargers of a city: the nearest one is searched for often.
pub const CHARGERS_MAX: usize = 1_024;

/// Maximum number of slots per charge point that can be set: more than any fleet has drones.
pub const MAX_CHARGER_SLOTS: u32 = 10_000;

/// Maximum number of corners of a city's area: each order is tested against all of them.
pub const AREA_CORNERS_MAX: usize = 100_000;

/// Longest name of a city or a charger, in characters.
pub const NAME_MAX_CHARS: usize = 200;

/// A place where drones charge.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Charger {
    /// Its name, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", length(max = NAME_MAX_CHARS))]
    pub name: Option<String>,
    /// Where it is.
    pub pos: Point,
    /// How many drones charge at a time; 0 means any number, and absent means `CHARGER_SLOTS`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32", range(max = MAX_CHARGER_SLOTS))]
    pub slots: Option<u32>,
}

/// One connected part of a city's area.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Outline {
    /// Its corners in order, in either direction.
    pub vertices: Vec<Point>,
    /// Places inside it that are not served.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holes: Vec<Vec<Point>>,
}

impl Outline {
    pub(super) fn rings(&self) -> impl Iterator<Item = &[Point]> {
        std::iter::once(self.vertices.as_slice()).chain(self.holes.iter().map(Vec::as_slice))
    }

    /// Whether `point` is inside it, or on its edge.
    pub(super) fn contains(&self, point: Point) -> bool {
        let Some(first) = self.vertices.first() else {
            return false;
        };
        let coord = |at: &Point| Coord { x: lon_near(at.lon, first.lon), y: at.lat };
        let position = |ring: &[Point]| {
            let mut line: LineString = ring.iter().map(coord).collect();
            line.close();
            coord_pos_relative_to_ring(coord(&point), &line)
        };
        position(&self.vertices) != CoordPos::Outside
            && self.holes.iter().all(|hole| position(hole) != CoordPos::Inside)
    }
}

/// Why the name, the area or the chargers of a city cannot be used.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum CityError {
    /// A name above [`NAME_MAX_CHARS`].
    #[error("{field} has {chars} characters; expected at most {NAME_MAX_CHARS}")]
    Name {
        /// Its path.
        field: String,
        /// Its length.
        chars: usize,
    },
    /// More than [`CHARGERS_MAX`] chargers.
    #[error("chargers has {0} entries; expected at most {CHARGERS_MAX}")]
    Chargers(usize),
    /// More than [`AREA_CORNERS_MAX`] corners.
    #[error("area has {0} corners; expected at most {AREA_CORNERS_MAX}")]
    Corners(usize),
    /// A ring that is no valid polygon, or has too many crossing edges to keep routes inside.
    #[error(
        "area[{0}] has a ring of fewer than 3 corners, a corner that is not on the globe, or too many crossing edges; expected polygons in degrees"
    )]
    Ring(usize),
    /// A charger that is not on the globe, or whose latitude and longitude are exchanged.
    #[error(
        "chargers[{charger}].pos is lat {}, lon {}; expected the latitude as lat, in [-90, 90], and the longitude as lon, in [-180, 180]",
        at.lat, at.lon
    )]
    Place {
        /// Index of the charger.
        charger: usize,
        /// The given value.
        at: Point,
    },
    /// Too many slots.
    #[error("chargers[{charger}].slots is {slots}; expected 0 to {MAX_CHARGER_SLOTS}")]
    Slots {
        /// Index of the charger.
        charger: usize,
        /// The given value.
        slots: u32,
    },
    /// Two chargers at one place.
    #[error("chargers[{charger}] is at the place of chargers[{other}]; expected one charger with the slots of both")]
    Twice {
        /// Index of one charger.
        charger: usize,
        /// Index of the other one.
        other: usize,
    },
}
