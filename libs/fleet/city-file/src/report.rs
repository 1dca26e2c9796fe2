//! The import report: statistics of the city, and notes on what was left out, assumed or widened.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use domain::geo::Bounds;
use domain::no_fly::NoFlyZone;
use domain::zones::ZonesConfig;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::shape::Shape;

/// Maximum number of items that one note lists.
const ITEMS_MAX: usize = 20;

/// Marks a warning for people.
const WARNING_PREFIX: &str = "Warning: ";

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

/// A finding that an operator should act on. Its note has the details, and comes before the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The kind of its note.
    pub kind: NoteKind,
    /// The finding, for people.
    pub message: String,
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
    AllChargersClosed,
    AreaMerged,
    Added,
    AlreadyPresent,
    AboveCeiling,
    HeightUnknown,
    BrokenSkipped,
    Repaired,
    NoGeometry,
    FarCharger,
    RemoveUnused,
}

impl NoteKind {
    /// Whether every note of this kind is a [`Warning`].
    #[must_use]
    pub(crate) fn is_warning(self) -> bool {
        matches!(self, Self::AllChargersClosed | Self::ChargerClosed | Self::NoGeometry | Self::RemoveUnused)
    }

    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::AreaChosen => "Taken as the area, as no polygon has the property \"kind\": \"area\"",
            Self::ZoneAssumed => "Taken as no-fly zones, as they have no known \"kind\"",
            Self::Kept => "Kept from the current city",
            Self::Removed => "Removed from the current city, or changed",
            Self::NoChargers => "No chargers are given, so drones charge at these points of the grid",
            Self::ChargerOutside => "Chargers outside the area, which are still used",
            Self::ChargerClosed => "Chargers that are closed while a zone over them applies, or by stay_in_area",
            Self::NoZoneNear => {
                "No zone of the files is in or near the area; for another city, add a file with its area"
            }
            Self::OutsideArea => "Zones far outside the area, left out",
            Self::NearArea => "Zones outside the area, kept because a route or a detour could reach them",
            Self::Expired => "Zones that have expired, left out",
            Self::Outdated => "Files past their own end of validity, which are still used",
            Self::NoRestriction => "Zones without a restriction, left out",
            Self::Excepted => "Zones listed under \"except\", left out",
            Self::ExceptUnused => "Entries of \"except\" that match no zone",
            Self::HeightsIgnored => "Heights are ignored, so these zones apply at every height",
            Self::ConditionsIgnored => {
                "Conditions and authorisations are ignored, so these zones are closed; list them under \"except\" if you may fly there"
            }
            Self::TimesWidened => "Times that cannot be represented exactly, so these zones apply for longer",
            Self::RadiusInMetres => "Circles with heights in feet, whose radius is read as metres, the larger reading",
            Self::NameShortened => "Names that were shortened",
            Self::UnknownKind => "Unknown kinds of features",
            Self::FeatureIgnored => "Features that are not an area, charger or zone, left out",
            Self::Misspelt => "Properties that look misspelt, ignored",
            Self::PropertyIgnored => "Other properties, ignored",
            Self::AllChargersClosed => "No charger is open while all zones apply, so no order is flown then",
            Self::AreaMerged => "The area is the union of its polygons",
            Self::RemoveUnused => "Zones to remove that the city does not have, or no longer",
            Self::Added => "Zones added",
            Self::AlreadyPresent => "Zones that the city already has",
            Self::AboveCeiling => "Zones that begin at or above the ceiling, left out",
            Self::HeightUnknown => "Zones whose lower limit cannot be compared with the ceiling, so they are closed",
            Self::BrokenSkipped => "Features that cannot be read and do not affect the area, left out",
            Self::Repaired => "Zones with an irregular geometry, read in the way that closes more",
            Self::NoGeometry => "Features without coordinates, left out",
            Self::FarCharger => "Chargers far outside the area, left out",
        }
    }
}

/// Collects findings by kind.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    by_kind: BTreeMap<NoteKind, Note>,
    /// Kinds that are warnings in this report only. Such warnings have no kinds of their own, because released clients reject new ones.
    escalated: BTreeSet<NoteKind>,
}

impl Notes {
    fn of_kind(&mut self, kind: NoteKind) -> &mut Note {
        self.by_kind.entry(kind).or_insert_with(|| Note {
            kind,
            message: kind.message().to_owned(),
            count: 0,
            items: Vec::new(),
        })
    }

    pub(crate) fn add(&mut self, kind: NoteKind, item: impl fmt::Display) {
        let note = self.of_kind(kind);
        note.count += 1;
        if note.items.len() < ITEMS_MAX {
            note.items.push(item.to_string());
        }
    }

    /// Makes the note of this kind a warning with its own message.
    pub(crate) fn escalate(&mut self, kind: NoteKind, warning: impl fmt::Display) {
        self.of_kind(kind).message = warning.to_string();
        self.escalated.insert(kind);
    }

    /// Like [`Self::escalate`], with `advice` as the first item.
    pub(crate) fn warn(&mut self, kind: NoteKind, warning: &str, advice: &str) {
        self.escalate(kind, warning);
        let note = self.of_kind(kind);
        note.count += 1;
        note.items.insert(0, advice.to_owned());
        note.items.truncate(ITEMS_MAX);
    }

    /// Adds the findings of `later` behind these.
    pub(crate) fn append(&mut self, later: Self) {
        for (kind, other) in later.by_kind {
            let note = self.of_kind(kind);
            note.count += other.count;
            note.items.extend(other.items);
            note.items.truncate(ITEMS_MAX);
        }
    }

    pub(crate) fn warnings(&self) -> Vec<Warning> {
        let notes = self.by_kind.values();
        notes
            .filter(|note| note.kind.is_warning() || self.escalated.contains(&note.kind))
            .map(|note| Warning { kind: note.kind, message: note.message.clone() })
            .collect()
    }

    pub(crate) fn into_list(self) -> Vec<Note> {
        let mut notes: Vec<Note> = self.by_kind.into_values().collect();
        let is_escalated = |note: &Note| self.escalated.contains(&note.kind);
        notes
            .sort_by_key(|note| (!note.kind.is_warning(), !is_escalated(note), note.kind == NoteKind::PropertyIgnored));
        // Clients mark only the kinds that are always warnings.
        for note in notes.iter_mut().filter(|note| is_escalated(note)) {
            note.message.insert_str(0, WARNING_PREFIX);
        }
        notes
    }

    /// Why zones were left out, on one line.
    pub(crate) fn omissions(&self) -> String {
        use NoteKind::{
            AboveCeiling, BrokenSkipped, Excepted, Expired, FeatureIgnored, NoGeometry, NoRestriction, OutsideArea,
        };
        let kinds =
            [OutsideArea, Expired, NoRestriction, Excepted, AboveCeiling, BrokenSkipped, NoGeometry, FeatureIgnored];
        let notes = kinds.iter().filter_map(|kind| self.by_kind.get(kind));
        let lines = notes.map(|note| format!("{}: {}", note.message, note.items[0]));
        lines.reduce(|all, line| format!("{all}. {line}")).unwrap_or_else(|| "no zone is given".to_owned())
    }
}

impl Note {
    /// The zones of `old` that `new` lacks, if any. The last come first, as those may have been added singly and be in no file.
    #[must_use]
    pub fn of_lost_zones(old: &ZonesConfig, new: &ZonesConfig) -> Option<Self> {
        let mut notes = Notes::default();
        for zone in old.no_fly.zones().iter().rev().filter(|zone| !new.no_fly.has(zone)) {
            let name = crate::place::excerpt(zone.name.as_deref().unwrap_or("(no name)"));
            notes.add(NoteKind::Removed, format_args!("the no-fly zone \"{name}\""));
        }
        notes.into_list().pop()
    }
}

impl Report {
    /// The statistics of a city, without notes.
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
        let name = self.name.as_deref().map(crate::place::excerpt);
        let (middle, km2) = (self.bounds.center(), self.area_km2);
        writeln!(f, "city          {}", name.as_deref().unwrap_or("(no name)"))?;
        writeln!(f, "area          {km2} km² around lat {:.4}, lon {:.4}", middle.lat, middle.lon)?;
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
        let level = if self.kind.is_warning() { WARNING_PREFIX } else { "" };
        writeln!(f, "{level}{}:", self.message)?;
        self.items.iter().try_for_each(|item| writeln!(f, "  {item}"))?;
        match self.count.saturating_sub(self.items.len()) {
            0 => Ok(()),
            more => writeln!(f, "  and {more} more"),
        }
    }
}
