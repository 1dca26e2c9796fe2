//! Validation errors of no-fly zones.

use super::limits::{CORNERS_MAX, CROSSINGS_MAX, NAME_MAX_CHARS, NO_FLY_MAX, PERIODS_MAX, SPAN_MAX_DEG, VERTICES_MAX};
use super::validity::PeriodError;
use crate::geo::{Bounds, Point};

/// Why zones cannot be used.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum NoFlyError {
    /// More than [`NO_FLY_MAX`] zones.
    #[error("no_fly has {0} zones; expected at most {NO_FLY_MAX}")]
    Count(usize),
    /// Too few or too many vertices.
    #[error("no_fly[{zone}].vertices has {len} entries; expected 3 to {VERTICES_MAX}")]
    Vertices {
        /// Index of the zone.
        zone: usize,
        /// Its vertices.
        len: usize,
    },
    /// More than [`CORNERS_MAX`] vertices in all.
    #[error("no_fly has {0} vertices in all; expected at most {CORNERS_MAX}")]
    Corners(usize),
    /// A vertex whose latitude or longitude is out of range.
    #[error(
        "no_fly[{zone}].vertices[{vertex}] is lat {}, lon {}; expected a latitude in [-90, 90] and a longitude in [-180, 180]",
        at.lat, at.lon
    )]
    Place {
        /// Index of the zone.
        zone: usize,
        /// Index of the vertex.
        vertex: usize,
        /// The given value.
        at: Point,
    },
    /// A ring that repeats one or two places.
    #[error("no_fly[{zone}].vertices has fewer than 3 different places; expected the corners of a polygon")]
    Repeated {
        /// Index of the zone.
        zone: usize,
    },
    /// A hole that is no polygon inside its zone.
    #[error(
        "no_fly[{zone}].holes[{hole}] is not a polygon inside the zone; expected at least 3 different places within its vertices"
    )]
    Hole {
        /// Index of the zone.
        zone: usize,
        /// Index of the hole.
        hole: usize,
    },
    /// A name that is too long.
    #[error("no_fly[{zone}].name has {chars} characters; expected at most {NAME_MAX_CHARS}")]
    Name {
        /// Index of the zone.
        zone: usize,
        /// Its length.
        chars: usize,
    },
    /// More than [`PERIODS_MAX`] periods and weekly windows in all.
    #[error("no_fly has {0} periods and weekly windows in all; expected at most {PERIODS_MAX}")]
    Periods(usize),
    /// An invalid period.
    #[error("no_fly[{zone}].valid[{period}].{error}")]
    Period {
        /// Index of the zone.
        zone: usize,
        /// Index of the period.
        period: usize,
        /// What is wrong with it.
        error: PeriodError,
    },
    /// Zones that no flat map can hold, such as one around a pole.
    #[error("no_fly spans {0:.0}° of longitude; expected at most {SPAN_MAX_DEG}°")]
    Span(f64),
    /// So many crossing edges that merging the zones would take minutes.
    #[error(
        "no_fly[{zone}] and the zones before it have too many edges that cross or run side by side; expected at most {CROSSINGS_MAX} \
         crossings, and the corners of each ring in order"
    )]
    Tangled {
        /// Index of the zone at which the limit was reached.
        zone: usize,
    },
    /// A vertex whose latitude and longitude are exchanged.
    #[error(
        "no_fly[{zone}].vertices[{vertex}] is lat {}, lon {}, far from the served area, and inside it with the two exchanged; expected the \
         latitude first, as in 41.89,12.48",
        at.lat, at.lon
    )]
    Exchanged {
        /// Index of the zone.
        zone: usize,
        /// Index of the vertex.
        vertex: usize,
        /// The given value.
        at: Point,
    },
    /// A zone entirely outside the served area.
    #[error(
        "no_fly[{zone}] lies outside the served area; expected corners lat,lon, the latitude first, of a zone that reaches into latitudes {} to {} \
         and longitudes {} to {}",
        area.lat_min, area.lat_max, area.lon_min, area.lon_max
    )]
    Outside {
        /// Index of the zone.
        zone: usize,
        /// The served area.
        area: Bounds,
    },
    /// Text that `NoFly::from_str` cannot parse.
    #[error(
        "no_fly[{zone}].vertices[{vertex}] is {got:?}; expected lat,lon in degrees, vertices separated by spaces and zones by semicolons"
    )]
    Text {
        /// Index of the zone.
        zone: usize,
        /// Index of the vertex.
        vertex: usize,
        /// The given value.
        got: String,
    },
}

impl NoFlyError {
    /// The index of the zone at fault; `None` if the error is about all zones together.
    #[must_use]
    pub fn zone(&self) -> Option<usize> {
        match self {
            Self::Count(_) | Self::Corners(_) | Self::Periods(_) | Self::Span(_) => None,
            Self::Vertices { zone, .. }
            | Self::Place { zone, .. }
            | Self::Repeated { zone }
            | Self::Hole { zone, .. }
            | Self::Name { zone, .. }
            | Self::Period { zone, .. }
            | Self::Tangled { zone }
            | Self::Exchanged { zone, .. }
            | Self::Outside { zone, .. }
            | Self::Text { zone, .. } => Some(*zone),
        }
    }
}
