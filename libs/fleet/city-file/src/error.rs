//! Errors that reject city files.

use domain::geo::{Bounds, Point};
use domain::zones::ZonesError;

use crate::place::Place;

/// A [`Reason`], and the file and feature that it concerns.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{place}: {reason}")]
pub struct Error {
    /// The file and feature.
    pub place: Place,
    /// The cause.
    pub reason: Box<Reason>,
}

/// The cause of an [`Error`].
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum Reason {
    /// Bytes that are not text.
    #[error(transparent)]
    Text(text::TextError),
    /// No content.
    #[error("the file is empty; expected GeoJSON, ED-269, ED-318 or a city as `GET /zones` returns it")]
    Empty,
    /// Text that is not JSON.
    #[error("not valid JSON: {0}")]
    Syntax(String),
    /// A known format that is not supported.
    #[error("this is {what}; expected GeoJSON, ED-269 or ED-318: {fix}")]
    Format {
        /// The format's name.
        what: &'static str,
        /// How to convert it.
        fix: &'static str,
    },
    /// JSON that describes no part of a city.
    #[error(
        "no area, charger or no-fly zone found; expected GeoJSON, ED-269, ED-318 or a city as `GET /zones` returns it"
    )]
    Nothing,
    /// A limit is exceeded.
    #[error("more than {max} {what}; expected at most that many")]
    Limit {
        /// What is counted.
        what: &'static str,
        /// The limit.
        max: usize,
    },
    /// A missing or unusable value.
    #[error("{field} is {got}; expected {expected}")]
    Value {
        /// Its path within the feature.
        field: String,
        /// The given value.
        got: String,
        /// The expected value.
        expected: &'static str,
    },
    /// A name that would lose a zone or a charger if it were ignored.
    #[error("\"{got}\" is unknown; did you mean \"{meant}\"?")]
    Misspelt {
        /// The given value.
        got: String,
        /// The nearest known name.
        meant: &'static str,
    },
    /// A place far from the area, which is inside it with latitude and longitude exchanged.
    #[error(
        "lat {}, lon {} is far from the area, but inside it with the two exchanged; expected [longitude, latitude] in GeoJSON and \
         geozones, here and in the area",
        .0.lat, .0.lon
    )]
    Exchanged(Point),
    /// The files must have an area, and have none.
    #[error(
        "no area found; expected a polygon with the property \"kind\": \"area\", one around the chargers, or a file given as --area"
    )]
    NoArea,
    /// A polygon that may be the area or a zone.
    #[error(
        "this polygon may be the area or a no-fly zone; expected the property \"kind\": \"area\" or \"kind\": \"no_fly\", or its \
         file given as --area or --zones"
    )]
    Ambiguous,
    /// A charger that belongs to another city.
    #[error(
        "the charger at lat {}, lon {} is {km:.0} km outside the area (lat {} to {}, lon {} to {}); expected chargers in or near the \
         area, or a file with their area as well",
        at.lat, at.lon, area.lat_min, area.lat_max, area.lon_min, area.lon_max
    )]
    FarCharger {
        /// Its position.
        at: Point,
        /// Its distance from the rectangle around the area.
        km: f64,
        /// That rectangle.
        area: Bounds,
    },
    /// Two chargers at one place.
    #[error("this charger is at the same place as {0}; expected one charger with the slots of both")]
    ChargerTwice(Place),
    /// A zone that cannot be read, and may concern the area.
    #[error(
        "{cause}. This zone may be in or near the area: correct it, or if you may fly there, leave it out with --except {label:?} or \
         the document {{\"except\": [{label:?}]}}"
    )]
    UnreadableZone {
        /// Why it cannot be read.
        cause: Box<Self>,
        /// The entry of `except` that selects it.
        label: String,
    },
    /// Any other rule of a city.
    #[error(transparent)]
    City(ZonesError),
}

impl Reason {
    pub(crate) fn at(self, place: &Place) -> Error {
        Error { place: place.clone(), reason: Box::new(self) }
    }

    fn cause(&self) -> &Self {
        if let Self::UnreadableZone { cause, .. } = self { cause } else { self }
    }
}

impl Error {
    /// Whether a limit on size is exceeded.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        matches!(self.reason.cause(), Reason::Limit { .. })
    }

    /// Whether a file is not JSON at all.
    #[must_use]
    pub fn is_syntax(&self) -> bool {
        matches!(*self.reason, Reason::Text(_) | Reason::Empty | Reason::Syntax(_))
    }

    /// The path of the feature or value at fault within its file, such as `features[3].properties.slots`.
    #[must_use]
    pub fn field(&self) -> Option<String> {
        let within = match self.reason.cause() {
            Reason::Value { field, .. } => field.as_str(),
            _ => "",
        };
        let path = format!("{}.{within}", self.place.path);
        Some(path.trim_matches('.').to_owned()).filter(|path| !path.is_empty())
    }
}
