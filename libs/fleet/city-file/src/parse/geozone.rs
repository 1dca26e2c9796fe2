//! Parses geozones (official drone zones) in EUROCAE ED-269 and ED-318. Every zone that restricts anybody becomes a no-fly zone.

use super::geometry::Shapes;
use super::json::{Object, normalise};
use super::reader::Reader;
use super::{geojson, heights, times};
use crate::FEATURES_MAX;
use crate::error::Reason;
use crate::parsed::{Role, Surface};
use crate::place::{Place, excerpt};
use crate::report::NoteKind;

#[rustfmt::skip]
const KNOWN: [&str; 23] = [
    "identifier", "country", "name", "title", "type", "variant", "restriction", "restrictionConditions", "region", "reason",
    "otherReasonInfo", "regulationExemption", "uSpaceClass", "message", "applicability", "limitedApplicability", "zoneAuthority",
    "dataSource", "extendedProperties", "geometry", "lowerLimit", "lowerVerticalReference", "uomDimensions",
];

/// The restriction on flights in a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Restriction {
    Prohibited,
    /// Flights need an authorisation, or must meet conditions.
    Conditional,
    Unrestricted,
}

impl Restriction {
    fn of(word: &str) -> Option<Self> {
        match normalise(word).as_str() {
            "prohibited" => Some(Self::Prohibited),
            "reqauthorisation" | "reqauthorization" | "conditional" | "uspace" => Some(Self::Conditional),
            "norestriction" => Some(Self::Unrestricted),
            _ => None,
        }
    }
}

/// ED-269 calls it `restriction`, and has another meaning for `type`.
fn restriction_word(zone: &Object<'_>) -> Option<String> {
    zone.text("restriction").or_else(|| zone.text("type"))
}

/// Other names by which `except` can select a zone.
pub(super) fn labels(zone: &Object<'_>) -> Vec<String> {
    zone.text("identifier").into_iter().chain(restriction_word(zone)).collect()
}

/// Whether a zone restricts nobody.
pub(super) fn is_open(zone: &Object<'_>) -> bool {
    restriction_word(zone).as_deref().and_then(Restriction::of) == Some(Restriction::Unrestricted)
}

/// Whether this is a zone of ED-269, whose `geometry` is a list of volumes.
pub(super) fn is_ed269(zone: &Object<'_>) -> bool {
    let has_volumes = zone.get("geometry").is_some_and(|geometry| geometry.is_list());
    !zone.has("properties") && (has_volumes || zone.has("restriction"))
}

/// Whether these are the properties of a geozone.
pub(super) fn is_ed318(properties: &Object<'_>) -> bool {
    let is_restriction = restriction_word(properties).is_some_and(|word| Restriction::of(&word).is_some());
    is_restriction || properties.has("zoneAuthority") || properties.has("limitedApplicability")
}

pub(super) fn read_ed269(reader: &mut Reader, zone: &Object<'_>, place: &Place) -> Result<(), Reason> {
    let mut shapes = Shapes::default();
    let volumes = zone.required("geometry", "a list of volumes")?;
    for volume in volumes.one_or_more("volumes", FEATURES_MAX)? {
        let volume = volume.object()?;
        shapes.has_heights |= volume.has("lowerLimit") || volume.has("upperLimit");
        let projection = volume.required("horizontalProjection", "a Circle or a Polygon")?.object()?;
        if projection.text("type").is_some_and(|kind| normalise(&kind) == "circle") {
            shapes.has_circle_in_feet |= is_in_feet(&volume)?;
        }
        shapes.floor_m = heights::floor_m(&volume);
        shapes.add(&projection, &mut reader.budget, 0)?;
    }
    add(reader, shapes, zone, place)
}

/// Publishers differ on whether `FT` covers the radius, so a radius is always read as metres.
fn is_in_feet(volume: &Object<'_>) -> Result<bool, Reason> {
    let Some(unit) = volume.get("uomDimensions") else {
        return Ok(false);
    };
    match normalise(&unit.text().unwrap_or_default()).as_str() {
        "m" => Ok(false),
        "ft" => Ok(true),
        _ => Err(unit.invalid("M or FT")),
    }
}

pub(super) fn read_ed318(
    reader: &mut Reader,
    feature: &Object<'_>,
    properties: &Object<'_>,
    place: &Place,
) -> Result<(), Reason> {
    let mut shapes = Shapes::of(feature, properties, &mut reader.budget)?;
    geojson::points_to_circles(reader, &mut shapes, properties, Some(Role::Zone))?;
    add(reader, shapes, properties, place)
}

fn add(reader: &mut Reader, shapes: Shapes, zone: &Object<'_>, place: &Place) -> Result<(), Reason> {
    geojson::check_role(&shapes, Some(Role::Zone))?;
    reader.check_members(zone, &heights::known_with(&KNOWN, zone), &[], place)?;
    let word = restriction_word(zone);
    let restriction = word.as_deref().and_then(Restriction::of);
    if restriction.is_none() {
        let got = excerpt(word.as_deref().unwrap_or_default());
        let detail = format_args!("the restriction \"{got}\", taken as PROHIBITED");
        reader.note(NoteKind::UnknownKind, place, detail);
    }
    let mut surface = Surface {
        place: place.clone(),
        role: Some(Role::Zone),
        labels: labels(zone),
        is_open: is_open(zone),
        ..shapes.into_surface()
    };
    if restriction == Some(Restriction::Conditional) {
        surface.remarks.insert(NoteKind::ConditionsIgnored);
    }
    times::read_applicability(&mut surface, zone)?;
    reader.add_surface(surface);
    Ok(())
}
