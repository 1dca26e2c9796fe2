//! The parsed content of the files, independent of their format. `parse` produces it, and `build` turns it into a city.

use std::collections::BTreeSet;

use domain::city::{Charger, Outline};
use domain::geo::{Bounds, Point};
use domain::no_fly::{Period, SetBy};
use domain::zones::ZonesConfig;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Reason};
use crate::place::{Place, excerpt};
use crate::report::{NoteKind, Notes};
use crate::shape::box_around;

/// The purpose of a feature, or of a whole file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The area, or a part of it.
    #[serde(rename = "area")]
    Area,
    /// Chargers.
    #[serde(rename = "chargers")]
    Charger,
    /// No-fly zones.
    #[serde(rename = "zones")]
    Zone,
}

/// A feature with polygons: the area or a zone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Surface {
    pub(crate) place: Place,
    /// Its index in [`Parsed::documents`].
    pub(crate) document: usize,
    /// `None` if the feature does not say.
    pub(crate) role: Option<Role>,
    /// Its role follows from a word that a district may have too, such as `"type": "city"`.
    pub(crate) is_role_vague: bool,
    /// At least one, each with at least three corners.
    pub(crate) outlines: Vec<Outline>,
    /// For the outline of the same index, the height above the ground at which it begins, as far as that is known.
    pub(crate) floors_m: Vec<Option<f64>>,
    /// Thin polygons around its rings without a surface. They count for a zone, and not for the area.
    pub(crate) slivers: Vec<Outline>,
    pub(crate) valid: Vec<Period>,
    /// As a saved or the current city has recorded it.
    pub(crate) set_by: Option<SetBy>,
    /// Other names by which `except` can select it.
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

/// An invalid feature.
#[derive(Debug)]
pub(crate) struct Broken {
    /// A box around all that it may cover. A zone that may be anywhere has no outline.
    pub(crate) extent: Surface,
    pub(crate) error: Error,
    /// It has fewer than three different corners.
    pub(crate) is_flat: bool,
    /// The entry of `except` that selects it, and as few other zones as possible.
    pub(crate) label: String,
}

impl Broken {
    /// The radius that is assumed if a circle's own is missing or unreadable: twice a usual airport zone.
    pub(crate) const UNKNOWN_RADIUS_M: f64 = 10_000.0;

    pub(crate) fn new(mut extent: Surface, identifier: Option<String>, error: Error, is_flat: bool) -> Self {
        // Only a broken zone answers to its position, so that a file in another order cannot lose a sound one.
        let place = &extent.place;
        let position = if place.path.is_empty() { place.file.to_string() } else { place.path.clone() };
        let mut names = identifier.into_iter().chain(place.name.clone());
        let label = names.find(|name| excerpt(name) == *name).unwrap_or_else(|| position.clone());
        extent.labels.push(position);
        Self { extent, error, is_flat, label }
    }

    /// A point among zones, which may stand for a circle.
    pub(crate) fn of_point(point: ChargerCandidate) -> Self {
        let reason = Reason::Value {
            field: "properties.radius".to_owned(),
            got: "missing".to_owned(),
            expected: POINT_AMONG_ZONES,
        };
        let error = reason.at(&point.place);
        let extent = Surface {
            place: point.place,
            document: point.document,
            role: Some(Role::Zone),
            outlines: vec![box_around(&[point.charger.pos], Self::UNKNOWN_RADIUS_M / 1_000.0)],
            ..Surface::default()
        };
        Self::new(extent, None, error, false)
    }
}

/// What a point among zones needs.
pub(crate) const POINT_AMONG_ZONES: &str =
    "the radius of this zone in metres, such as \"radius\": 150, or chargers in a file given as --chargers";

/// A point that may become a charger.
#[derive(Debug)]
pub(crate) struct ChargerCandidate {
    pub(crate) place: Place,
    /// Its index in [`Parsed::documents`].
    pub(crate) document: usize,
    pub(crate) charger: Charger,
    /// No property marks it as a charger.
    pub(crate) is_assumed: bool,
}

/// The height that drones stay below.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Ceiling {
    Metres(f64),
    Unlimited,
}

/// Selects the zones with this name, or without any, that contain a place if one is given.
#[derive(Debug)]
pub(crate) struct Removal {
    pub(crate) name: Option<String>,
    pub(crate) at: Option<Point>,
}

/// A document's name, and the role that is declared or inferred for it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Document {
    pub(crate) place: Place,
    /// The name of its collection, unless that only repeats the file's name or a role.
    pub(crate) title: Option<String>,
    /// The role that the name of its file or collection suggests.
    pub(crate) role: Option<Role>,
    /// That name leaves no doubt, as `no-fly.geojson` does. A `zones.geojson` may be a whole city.
    pub(crate) is_no_fly: bool,
    /// That name says that it holds only the area, as `area.geojson` does and `city.geojson` does not.
    pub(crate) is_area: bool,
    /// The role that the user has declared for it.
    pub(crate) declared: Option<Role>,
}

/// The settings that only our own format has.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) name: Option<String>,
    pub(crate) bounds: Option<(Place, Bounds)>,
    pub(crate) rows: Option<u32>,
    pub(crate) cols: Option<u32>,
    /// Cells with their charge points.
    pub(crate) grid: Option<ZonesConfig>,
    /// The document with those cells, which is a whole city as `GET /zones` returns it.
    pub(crate) saved: Option<Place>,
    /// The rectangle beyond which a saved city lacks zones.
    pub(crate) known: Option<Bounds>,
    pub(crate) replace: bool,
    pub(crate) except: Vec<String>,
    /// There is a list of chargers, even if it is empty.
    pub(crate) lists_chargers: bool,
    /// There is a list of zones, even if it is empty.
    pub(crate) lists_zones: bool,
    pub(crate) ceiling: Option<Ceiling>,
    pub(crate) stay_in_area: Option<bool>,
    /// The zones join those of the current city.
    pub(crate) add: bool,
    /// The name of the zones that are added.
    pub(crate) zone_name: Option<String>,
    pub(crate) remove: Vec<Removal>,
}

impl Settings {
    /// Whether single zones are added or removed.
    pub(crate) fn is_edit(&self) -> bool {
        self.add || !self.remove.is_empty()
    }

    /// Whether the feature at `place` belongs to a saved city.
    pub(crate) fn is_saved(&self, place: &Place) -> bool {
        self.saved.as_ref().is_some_and(|saved| saved.file == place.file)
    }

    /// The ceiling of the new city.
    pub(crate) fn ceiling_m(&self, current: &ZonesConfig) -> Option<f64> {
        match self.ceiling {
            Some(Ceiling::Metres(metres)) => Some(metres),
            Some(Ceiling::Unlimited) => None,
            None => current.ceiling_m().filter(|_| !self.replace),
        }
    }

    /// Whether the routes of the new city stay in its area.
    pub(crate) fn stays_in_area(&self, current: &ZonesConfig) -> bool {
        self.stay_in_area.unwrap_or(current.stays_in_area() && !self.replace)
    }
}

/// The content of all files.
#[derive(Debug, Default)]
pub(crate) struct Parsed {
    pub(crate) documents: Vec<Document>,
    pub(crate) surfaces: Vec<Surface>,
    pub(crate) broken: Vec<Broken>,
    pub(crate) chargers: Vec<ChargerCandidate>,
    /// Features without a role or a usable shape, such as lines. In a file of zones they are broken zones, and elsewhere nothing.
    pub(crate) strays: Vec<Broken>,
    pub(crate) settings: Settings,
    /// Files with an end of validity, and that time in Unix seconds.
    pub(crate) ends: Vec<(Place, f64)>,
    pub(crate) notes: Notes,
}
