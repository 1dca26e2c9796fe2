//! What the files contain, whatever their format.

use std::collections::BTreeSet;

use domain::city::{Charger, Outline};
use domain::geo::{Bounds, Point};
use domain::no_fly::Period;
use domain::zones::ZonesConfig;

use crate::place::Place;
use crate::report::{NoteKind, Notes};

/// What a feature is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Area,
    Charger,
    Zone,
}

/// A feature with polygons: the area or a zone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Surface {
    pub(crate) place: Place,
    /// Its index in [`Found::documents`].
    pub(crate) document: usize,
    /// `None` if the feature does not say.
    pub(crate) role: Option<Role>,
    /// At least one, each with at least three corners.
    pub(crate) outlines: Vec<Outline>,
    pub(crate) valid: Vec<Period>,
    /// What `except` may call it, besides its name.
    pub(crate) labels: Vec<String>,
    /// A geozone that restricts nobody.
    pub(crate) is_open: bool,
    /// Reported only if it becomes a zone of the city, so that a national file does not bury what matters.
    pub(crate) remarks: BTreeSet<NoteKind>,
}

impl Surface {
    pub(crate) fn corners(&self) -> impl Iterator<Item = Point> + '_ {
        self.outlines.iter().flat_map(|outline| &outline.vertices).copied()
    }

    pub(crate) fn first_corner(&self) -> Point {
        self.outlines[0].vertices[0]
    }
}

/// What a document says of itself.
#[derive(Debug, Clone, Default)]
pub(crate) struct Document {
    /// The name of its collection, unless that only repeats the file's name or a role.
    pub(crate) title: Option<String>,
    /// What the name of its file or collection suggests.
    pub(crate) role: Option<Role>,
    /// That name leaves no doubt, as `no-fly.geojson` does. A `zones.geojson` may be a whole city.
    pub(crate) is_no_fly: bool,
}

/// What only our own format can say.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) name: Option<String>,
    pub(crate) bounds: Option<(Place, Bounds)>,
    pub(crate) rows: Option<u32>,
    pub(crate) cols: Option<u32>,
    /// Cells with their charge points.
    pub(crate) grid: Option<ZonesConfig>,
    pub(crate) replace: bool,
    pub(crate) except: Vec<String>,
    /// There is a list of chargers, even if it is empty.
    pub(crate) lists_chargers: bool,
    /// There is a list of zones, even if it is empty.
    pub(crate) lists_zones: bool,
}

/// The content of all files.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) documents: Vec<Document>,
    pub(crate) surfaces: Vec<Surface>,
    pub(crate) chargers: Vec<(Place, Charger)>,
    pub(crate) settings: Settings,
    /// Files with an end of validity, and that time in Unix seconds.
    pub(crate) ends: Vec<(Place, f64)>,
    pub(crate) notes: Notes,
}
