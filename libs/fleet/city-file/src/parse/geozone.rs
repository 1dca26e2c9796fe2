//! Geozones in EUROCAE ED-269 and ED-318. Every zone that restricts anybody becomes a no-fly zone at all heights.

use super::geometry::{FOOT_M, Shapes};
use super::json::{Object, normal};
use super::reader::Reader;
use super::{geojson, times};
use crate::FEATURES_MAX;
use crate::error::Reason;
use crate::found::{Role, Surface};
use crate::place::{Place, shown};
use crate::report::NoteKind;

#[rustfmt::skip]
const KNOWN: [&str; 20] = [
    "identifier", "country", "name", "title", "type", "variant", "restriction", "restrictionConditions", "region", "reason",
    "otherReasonInfo", "regulationExemption", "uSpaceClass", "message", "applicability", "limitedApplicability", "zoneAuthority",
    "dataSource", "extendedProperties", "geometry",
];

/// Who may fly in a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Restriction {
    Nobody,
    /// Those with an authorisation, or who meet conditions.
    Some,
    Everybody,
}

impl Restriction {
    fn of(word: &str) -> Option<Self> {
        match normal(word).as_str() {
            "prohibited" => Some(Self::Nobody),
            "reqauthorisation" | "reqauthorization" | "conditional" | "uspace" => Some(Self::Some),
            "norestriction" => Some(Self::Everybody),
            _ => None,
        }
    }
}

/// ED-269 calls it `restriction`, and has another meaning for `type`.
fn restriction_word(zone: &Object<'_>) -> Option<String> {
    zone.text("restriction").or_else(|| zone.text("type"))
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
        let projection = volume
            .required("horizontalProjection", "a Circle or a Polygon")?
            .object()?;
        if projection.text("type").is_some_and(|kind| normal(&kind) == "circle") {
            shapes.add_point(&projection, unit_m(&volume)?, &mut reader.budget)?;
        } else {
            shapes.add(&projection, &mut reader.budget, 0)?;
        }
    }
    add(reader, shapes, zone, place)
}

fn unit_m(volume: &Object<'_>) -> Result<f64, Reason> {
    const EXPECTED: &str = "M or FT, the unit of the radius";
    let unit = volume.required("uomDimensions", EXPECTED)?;
    match normal(&unit.text().unwrap_or_default()).as_str() {
        "m" => Ok(1.0),
        "ft" => Ok(FOOT_M),
        _ => Err(unit.wrong(EXPECTED)),
    }
}

pub(super) fn read_ed318(
    reader: &mut Reader,
    feature: &Object<'_>,
    properties: &Object<'_>,
    place: &Place,
) -> Result<(), Reason> {
    let mut shapes = Shapes::of(feature, &mut reader.budget)?;
    geojson::points_to_circles(reader, &mut shapes, properties, Some(Role::Zone))?;
    add(reader, shapes, properties, place)
}

fn add(reader: &mut Reader, shapes: Shapes, zone: &Object<'_>, place: &Place) -> Result<(), Reason> {
    geojson::check_role(&shapes, Some(Role::Zone))?;
    reader.check_members(zone, &KNOWN, &[], place)?;
    let word = restriction_word(zone);
    let restriction = word.as_deref().and_then(Restriction::of);
    if restriction.is_none() {
        let got = shown(word.as_deref().unwrap_or_default());
        let detail = format_args!("the restriction \"{got}\", taken as PROHIBITED");
        reader.note(NoteKind::UnknownKind, place, detail);
    }
    let remarks = [
        (shapes.has_heights, NoteKind::HeightsIgnored),
        (shapes.has_circle_in_feet, NoteKind::RadiusInMetres),
        (restriction == Some(Restriction::Some), NoteKind::ConditionsIgnored),
    ];
    let mut surface = Surface {
        place: place.clone(),
        role: Some(Role::Zone),
        outlines: [shapes.polygons, shapes.circles, shapes.loops]
            .into_iter()
            .flatten()
            .collect(),
        labels: zone.text("identifier").into_iter().chain(word).collect(),
        is_open: restriction == Some(Restriction::Everybody),
        remarks: remarks
            .into_iter()
            .filter_map(|(is, kind)| is.then_some(kind))
            .collect(),
        ..Surface::default()
    };
    times::read_applicability(&mut surface, zone)?;
    reader.add_surface(surface);
    Ok(())
}
