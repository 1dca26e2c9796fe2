//! What was read, and what was left out, assumed or widened.

use std::collections::BTreeMap;
use std::fmt;

use domain::geo::Bounds;
use domain::no_fly::NoFlyZone;
use domain::zones::ZonesConfig;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::shape::Shape;

/// Most items that one note lists.
const ITEMS_MAX: usize = 20;

/// A city in figures, and how its files were read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CityReport")]
pub struct Report {
    /// The name of the city; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// The rectangle around the area.
    pub bounds: Bounds,
    /// The size of the area, in square kilometres.
    pub area_km2: f64,
    /// How many places drones charge at.
    pub chargers: usize,
    /// How many no-fly zones there are. Each polygon of a feature counts.
    pub no_fly_zones: usize,
    /// Their corners.
    pub corners: usize,
    /// How much of the area they cover, whenever they apply; estimated from a grid of sample points.
    pub covered_percent: f64,
    /// What was left out, assumed or widened; one entry for each kind.
    pub notes: Vec<Note>,
}

/// All findings of one kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CityNote")]
pub struct Note {
    /// What it is about, for programs.
    pub kind: NoteKind,
    /// The same for people.
    pub message: String,
    /// How many findings there are.
    pub count: usize,
    /// The first 20 of them, usually as file, feature and name.
    pub items: Vec<String>,
}

/// What a note is about. Later versions may add kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CityNoteKind")]
#[expect(missing_docs, reason = "`message` describes each")]
pub enum NoteKind {
    AreaChosen,
    ZoneAssumed,
    Kept,
    Removed,
    NoChargers,
    ChargerOutside,
    ChargerClosed,
    NoZoneNear,
    OutsideArea,
    NearArea,
    Expired,
    Outdated,
    NoRestriction,
    Excepted,
    ExceptUnused,
    HeightsIgnored,
    ConditionsIgnored,
    TimesWidened,
    RadiusInMetres,
    NameShortened,
    UnknownKind,
    FeatureIgnored,
    Misspelt,
    PropertyIgnored,
}

impl NoteKind {
    fn message(self) -> &'static str {
        match self {
            Self::AreaChosen => "Taken as the area, as no polygon has the property \"kind\": \"area\"",
            Self::ZoneAssumed => "Taken as no-fly zones, as they have no known \"kind\"",
            Self::Kept => "Kept from the current city, as the files have none",
            Self::Removed => "Removed from the current city, or changed",
            Self::NoChargers => "No chargers are given, so drones charge at these points of the grid",
            Self::ChargerOutside => "Chargers outside the area, which are used all the same",
            Self::ChargerClosed => "Chargers that cannot be used while a zone over them applies",
            Self::NoZoneNear => {
                "No zone of the files is in or near the area; for another city, add a file with its area"
            }
            Self::OutsideArea => "Zones outside the area, left out",
            Self::NearArea => "Zones outside the area, kept because a route or a detour could reach them",
            Self::Expired => "Zones that have expired, left out",
            Self::Outdated => "Files past their own end of validity, which are used all the same",
            Self::NoRestriction => "Zones without a restriction, left out",
            Self::Excepted => "Zones listed under \"except\", left out",
            Self::ExceptUnused => "Entries of \"except\" that match no zone",
            Self::HeightsIgnored => "Heights are ignored, so these zones apply at every height",
            Self::ConditionsIgnored => {
                "Conditions and authorisations are ignored, so these zones are closed; list them under \"except\" if you may fly there"
            }
            Self::TimesWidened => "Times that cannot be represented exactly, so these zones apply for longer",
            Self::RadiusInMetres => "Circles with heights in feet, whose radius is read as metres",
            Self::NameShortened => "Names that were shortened",
            Self::UnknownKind => "Unknown kinds of features",
            Self::FeatureIgnored => "Features that are no area, charger or zone, left out",
            Self::Misspelt => "Properties that look misspelt, ignored",
            Self::PropertyIgnored => "Other properties, ignored",
        }
    }
}

/// Collects findings by kind.
#[derive(Debug, Default)]
pub(crate) struct Notes(BTreeMap<NoteKind, Note>);

impl Notes {
    pub(crate) fn add(&mut self, kind: NoteKind, item: impl fmt::Display) {
        let note = self.0.entry(kind).or_insert_with(|| Note {
            kind,
            message: kind.message().to_owned(),
            count: 0,
            items: Vec::new(),
        });
        note.count += 1;
        if note.items.len() < ITEMS_MAX {
            note.items.push(item.to_string());
        }
    }

    pub(crate) fn into_list(self) -> Vec<Note> {
        self.0.into_values().collect()
    }
}

impl Report {
    /// The figures of a city, without notes.
    #[must_use]
    pub fn of(city: &ZonesConfig) -> Self {
        let (area, zones) = (Shape::area_of(city), city.no_fly.zones());
        let corners = |zone: &NoFlyZone| zone.vertices.len() + zone.holes.iter().map(Vec::len).sum::<usize>();
        let samples = if zones.is_empty() { Vec::new() } else { area.samples() };
        let covered = samples.iter().filter(|at| city.no_fly.zone_of(**at).is_some()).count();
        Self {
            name: city.name.clone(),
            bounds: city.bounds,
            area_km2: (area.km2() * 100.0).round() / 100.0,
            chargers: city.charge_points().len(),
            no_fly_zones: zones.len(),
            corners: zones.iter().map(corners).sum(),
            covered_percent: (covered as f64 / samples.len().max(1) as f64 * 1_000.0).round() / 10.0,
            notes: Vec::new(),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_deref().map(crate::place::shown);
        let (middle, km2) = (self.bounds.center(), self.area_km2);
        writeln!(f, "city          {}", name.as_deref().unwrap_or("(no name)"))?;
        writeln!(
            f,
            "area          {km2} km² around lat {:.4}, lon {:.4}",
            middle.lat, middle.lon
        )?;
        writeln!(f, "chargers      {}", self.chargers)?;
        write!(f, "no-fly zones  {}", self.no_fly_zones)?;
        if self.no_fly_zones > 0 {
            let (corners, percent) = (self.corners, self.covered_percent);
            write!(f, " with {corners} corners, covering about {percent}% of the area")?;
        }
        writeln!(f)?;
        self.notes.iter().try_for_each(|note| write!(f, "\n{note}"))
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}:", self.message)?;
        self.items.iter().try_for_each(|item| writeln!(f, "  {item}"))?;
        match self.count.saturating_sub(self.items.len()) {
            0 => Ok(()),
            more => writeln!(f, "  and {more} more"),
        }
    }
}
