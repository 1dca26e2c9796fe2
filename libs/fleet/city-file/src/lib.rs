//! Reads a city from files: our own format, plain GeoJSON, and geozones in ED-269 and ED-318.
//!
//! - What cannot be represented errs on the safe side: a zone only grows, in space and in time.
//! - Whatever is left out, assumed or widened is in the [`Report`]. An [`Error`] names file, feature and reason.
//! - Zones are kept as far out as a route can go. A change that removes zones, or lets routes go farther, gets a warning.
//! - A zone that cannot be read rejects its file if it may concern the area, unless `except` names it.
//! - New zones replace only those that came from files.
//! - The work is bounded by [`BYTES_MAX`], [`FEATURES_MAX`] and [`CORNERS_MAX`]. There is no I/O and no clock.
//!
//! `parse` turns documents into the features of `parsed`. `build` decides what the area is, and makes the city.

mod build;
mod error;
mod parse;
mod parsed;
mod place;
mod reach;
mod report;
mod shape;
mod source;

use domain::no_fly::NoFlyZone;
use domain::zones::ZonesConfig;

use crate::build::Detour;

pub use error::{Error, Reason};
pub use parsed::Role;
pub use place::Place;
pub use reach::Reach;
pub use report::{Note, NoteKind, Report, Warning};
pub use source::{Choices, Source, bundle};

/// The name of a [`Source`] that is the body of a request, which may have fewer unknown fields than a file.
pub const REQUEST_BODY: &str = "body";

/// Maximum bytes in all files together, as UTF-8.
pub const BYTES_MAX: usize = 32 << 20;

/// Maximum number of features of all files together, including those outside the area.
pub const FEATURES_MAX: usize = 20_000;

/// Maximum number of corners of all files together, including those outside the area. A circle counts with its polygon.
pub(crate) const CORNERS_MAX: usize = 1_000_000;

/// The inputs of [`read`] besides the files.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Options {
    /// The name of the city. It takes precedence over any name in the files.
    pub name: Option<String>,
    /// The present time, Unix seconds. Zones that ended earlier are left out.
    pub now: f64,
    /// For files with `replace`, which take nothing from the current city: the zones of an earlier one. Those that came from no files stay.
    pub earlier_zones: Vec<NoFlyZone>,
}

/// A checked city, and how it was read.
#[derive(Debug, Clone, PartialEq)]
pub struct Import {
    /// The city.
    pub city: ZonesConfig,
    /// Its statistics, and what was left out or assumed.
    pub report: Report,
    /// The warnings among the notes of the report.
    pub warnings: Vec<Warning>,
}

impl Import {
    /// Whether its city is `stored`, apart from zones that `stored` has left out for their distance.
    #[must_use]
    pub fn completes(&self, stored: &ZonesConfig) -> bool {
        build::completes(&self.city, stored)
    }
}

/// Reads a city from `files`. The area, chargers or zones that they lack are those of `current`, as far as they lie in the new area.
///
/// The drones spend `battery_per_km` percent on a kilometre. Below 2, zones are kept farther out.
///
/// # Errors
/// The first invalid file or feature.
pub fn read(files: &[Source], current: &ZonesConfig, options: &Options, battery_per_km: f64) -> Result<Import, Error> {
    build::city(parse::files(files)?, current, options, Detour::of_consumption(battery_per_km))
}
