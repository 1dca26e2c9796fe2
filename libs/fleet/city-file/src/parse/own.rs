//! Parses our own format: a whole city as `GET /zones` returns it, or some of its fields.

use domain::city::Outline;
use domain::geo::{Bounds, Point};
use domain::no_fly::Period;
use domain::zones::ZonesConfig;

use super::geometry::{self, CornerBudget};
use super::json::{Node, Object};
use super::reader::Reader;
use super::times::PERIODS_MAX;
use crate::FEATURES_MAX;
use crate::error::{Error, Reason};
use crate::parsed::{Ceiling, Removal, Role, Settings, Surface};
use crate::place::Place;

#[rustfmt::skip]
pub(super) const FIELDS: [&str; 18] = [
    "name", "bounds", "bbox", "rows", "cols", "zones", "adjacency", "area", "chargers", "no_fly", "replace", "except",
    "ceiling_m", "stay_in_area", "add", "zone_name", "remove", "no_fly_known_within",
];
const CHARGER_FIELDS: [&str; 6] = ["name", "pos", "lat", "lon", "lng", "slots"];
const SURFACE_FIELDS: [&str; 7] = ["name", "vertices", "holes", "center", "radius_m", "valid", "set_by"];
const PERIOD_FIELDS: [&str; 3] = ["from", "until", "weekly"];

/// Maximum number of entries of `remove`. Each is compared with every zone.
const REMOVALS_MAX: usize = 256;

const CEILING: &str = "a height above the ground from 1 to 10000 metres, or \"none\"";
const POINT: &str = "a place such as {\"lat\": 46.95, \"lon\": 7.44}";
const BOUNDS: &str = "lat_min below lat_max and lon_min below lon_max, in degrees";
const SIDE: &str = "a whole number from 1 to 32";
const CELLS: &str = "the cells of the grid as `GET /zones` returns them; no-fly zones belong in no_fly";

pub(super) fn read(reader: &mut Reader, city: &Object<'_>, place: &Place) -> Result<(), Error> {
    let at = |reason: Reason| reason.at(place);
    for (got, _) in city.unknown(&FIELDS) {
        // The usual check of spelling misses `no_fly_zones`, and ignoring it would lose zones.
        if got.starts_with("no_fly") {
            return Err(at(Reason::Misspelt { got, meant: "no_fly" }));
        }
    }
    reader.check_members(city, &FIELDS, &FIELDS, place).map_err(at)?;
    if !FIELDS.iter().any(|field| city.has(field)) {
        return Err(at(Reason::Nothing));
    }
    for (field, role) in
        [("area", Role::Area), ("bounds", Role::Area), ("bbox", Role::Area), ("chargers", Role::Charger)]
    {
        if let Some(node) = city.get(field).filter(|_| !reader.may_hold(role)) {
            return Err(at(node.invalid("none in a file that is declared to hold something else")));
        }
    }
    read_settings(&mut reader.parsed.settings, city, place).map_err(at)?;
    read_flight_rules(&mut reader.parsed.settings, city).map_err(at)?;
    read_edit(&mut reader.parsed.settings, city).map_err(at)?;
    for (list, role) in [("area", Role::Area), ("chargers", Role::Charger), ("no_fly", Role::Zone)] {
        let entries = city.get(list).map(|node| node.one_or_more("features", FEATURES_MAX));
        for (index, entry) in entries.transpose().map_err(at)?.into_iter().flatten().enumerate() {
            let place = place.entry(list, index);
            let entry = entry.rooted().object().map_err(|reason| reason.at(&place))?;
            let place = reader.begin_feature(place, &entry)?;
            let read = match role {
                Role::Charger => read_charger(reader, &entry, &place),
                Role::Area | Role::Zone => read_surface(reader, &entry, role, &place),
            };
            read.map_err(|reason| reason.at(&place))?;
        }
    }
    Ok(())
}

fn read_settings(settings: &mut Settings, city: &Object<'_>, place: &Place) -> Result<(), Reason> {
    if let Some(name) = city.get("name") {
        settings.name = Some(name.parse("a text")?);
    }
    for (field, side) in [("rows", &mut settings.rows), ("cols", &mut settings.cols)] {
        *side = city.get(field).map(|node| node.parse(SIDE)).transpose()?.or(*side);
    }
    if let Some(bounds) = bounds(city)?
        && settings.bounds.replace((place.clone(), bounds)).is_some()
    {
        return Err(Reason::Value {
            field: "bounds".to_owned(),
            got: "given in two files".to_owned(),
            expected: "one city",
        });
    }
    if let Some(cells) = city.get("zones") {
        settings.grid = Some(grid(settings, city, &cells)?);
        // With its grid it is a whole city, in which an absent list is an empty one.
        settings.replace = true;
        settings.saved = Some(place.clone());
    }
    if let Some(node) = city.get("no_fly_known_within") {
        let known: Bounds = node.parse(BOUNDS)?;
        if !known.is_sound() {
            return Err(node.invalid(BOUNDS));
        }
        settings.known = Some(known);
    }
    if let Some(replace) = city.get("replace") {
        settings.replace |= replace.parse::<bool>("true or false")?;
    }
    let except = city.get("except").map(|list| list.one_or_more("exceptions", FEATURES_MAX));
    for entry in except.transpose()?.unwrap_or_default() {
        let label = entry.text().ok_or_else(|| entry.invalid("the name, identifier or type of a zone"))?;
        settings.except.push(label);
    }
    settings.lists_chargers |= city.has("chargers");
    settings.lists_zones |= city.has("no_fly");
    Ok(())
}

fn read_flight_rules(settings: &mut Settings, city: &Object<'_>) -> Result<(), Reason> {
    if let Some(node) = city.get("ceiling_m") {
        let former = settings.ceiling;
        settings.ceiling = Some(match node.number(CEILING) {
            Ok(metres) if (1.0..=10_000.0).contains(&metres) => Ceiling::Metres(metres),
            _ if node.text().is_some_and(|word| word == "none") => Ceiling::Unlimited,
            _ => return Err(node.invalid(CEILING)),
        });
        if settings.grid.is_some() && former.is_some() && settings.ceiling > former {
            return Err(node.invalid(
                "at most the ceiling of the saved city, which lacks the zones above it: use the original files",
            ));
        }
    }
    if let Some(node) = city.get("stay_in_area") {
        settings.stay_in_area = Some(node.parse("true or false")?);
    }
    Ok(())
}

fn read_edit(settings: &mut Settings, city: &Object<'_>) -> Result<(), Reason> {
    if let Some(node) = city.get("add") {
        settings.add |= node.parse::<bool>("true or false")?;
    }
    if let Some(node) = city.get("zone_name") {
        let name = node.text().filter(|name| settings.add && !name.is_empty());
        settings.zone_name = Some(name.ok_or_else(|| node.invalid("a text, together with \"add\": true"))?);
    }
    let (what, max) = ("zones to remove", REMOVALS_MAX);
    for entry in city.get("remove").map(|list| list.one_or_more(what, max)).transpose()?.unwrap_or_default() {
        settings.remove.push(removal(&entry)?);
    }
    if settings.remove.len() > max {
        return Err(Reason::Limit { what, max });
    }
    Ok(())
}

fn removal(entry: &Node<'_>) -> Result<Removal, Reason> {
    if let Some(name) = entry.text() {
        return Ok(Removal { name: Some(name), at: None });
    }
    let object = entry.object().ok().filter(|object| object.unknown(&["name", "at"]).is_empty());
    let object = object.filter(|object| object.text("name").is_some() || object.has("at"));
    let object = object.ok_or_else(|| entry.invalid("the name of a zone, or an object with name, at or both"))?;
    Ok(Removal { name: object.text("name"), at: object.get("at").as_ref().map(point).transpose()? })
}

fn bounds(city: &Object<'_>) -> Result<Option<Bounds>, Reason> {
    let (node, bounds) = match (city.get("bounds"), city.get("bbox")) {
        (Some(node), _) => (node.clone(), node.parse(BOUNDS)?),
        (None, Some(node)) => {
            let [lon_min, lat_min, lon_max, lat_max] = node.parse("[west, south, east, north] in degrees")?;
            let bounds = Bounds { lat_min, lat_max, lon_min, lon_max };
            (node, bounds)
        }
        (None, None) => return Ok(None),
    };
    let is_on_globe =
        bounds.lat_min >= -90.0 && bounds.lat_max <= 90.0 && bounds.lon_min >= -360.0 && bounds.lon_max <= 360.0;
    if bounds.is_sound() && is_on_globe { Ok(Some(bounds)) } else { Err(node.invalid(BOUNDS)) }
}

fn grid(settings: &Settings, city: &Object<'_>, cells: &Node<'_>) -> Result<ZonesConfig, Reason> {
    let zones = cells.parse(CELLS)?;
    let (_, bounds) = settings.bounds.as_ref().ok_or_else(|| city.missing("bounds", BOUNDS))?;
    let rows = settings.rows.ok_or_else(|| city.missing("rows", SIDE))?;
    let cols = settings.cols.ok_or_else(|| city.missing("cols", SIDE))?;
    let mut grid = ZonesConfig::build(*bounds, rows, cols).map_err(Reason::City)?;
    grid.zones = zones;
    if let Some(adjacency) = city.get("adjacency") {
        grid.adjacency = adjacency.parse("the names of the neighbours of each cell")?;
    }
    grid.check().map_err(Reason::City)?;
    Ok(grid)
}

fn read_charger(reader: &mut Reader, charger: &Object<'_>, place: &Place) -> Result<(), Reason> {
    reader.check_members(charger, &CHARGER_FIELDS, &CHARGER_FIELDS, place)?;
    let pos = match (charger.get("pos"), charger.get("lat")) {
        (Some(pos), _) => point(&pos)?,
        (None, Some(lat)) => geometry::on_globe(coordinates(charger)?, &lat)?,
        (None, None) => return Err(charger.missing("pos", POINT)),
    };
    reader.add_charger(place, pos, charger.get("slots").as_ref(), false)
}

fn read_surface(reader: &mut Reader, entry: &Object<'_>, role: Role, place: &Place) -> Result<(), Reason> {
    reader.check_members(entry, &SURFACE_FIELDS, &SURFACE_FIELDS, place)?;
    let surface = Surface {
        place: place.clone(),
        role: Some(role),
        outlines: vec![outline(entry, &mut reader.budget)?],
        valid: periods(reader, entry, place)?,
        set_by: entry.get("set_by").map(|node| node.parse("files, add or setting")).transpose()?,
        ..Surface::default()
    };
    reader.add_surface(surface);
    Ok(())
}

fn periods(reader: &mut Reader, zone: &Object<'_>, place: &Place) -> Result<Vec<Period>, Reason> {
    let Some(list) = zone.get("valid") else {
        return Ok(Vec::new());
    };
    let period = |node: &Node<'_>| {
        reader.check_members(&node.object()?, &PERIOD_FIELDS, &PERIOD_FIELDS, place)?;
        node.parse("a period with from and until in Unix seconds, and weekly windows")
    };
    list.one_or_more("periods of one zone", PERIODS_MAX)?.iter().map(period).collect()
}

fn outline(entry: &Object<'_>, budget: &mut CornerBudget) -> Result<Outline, Reason> {
    let mut outline = match entry.get("center").filter(|_| !entry.has("vertices")) {
        Some(center) => {
            let radius_m = geometry::radius_m(&entry.required("radius_m", "the radius in metres")?, 1.0)?;
            geometry::circle(point(&center)?, radius_m, budget)?
        }
        None => Outline {
            vertices: ring(&entry.required("vertices", "a list of corners, or center and radius_m")?, budget)?,
            holes: Vec::new(),
        },
    };
    if let Some(holes) = entry.get("holes") {
        outline.holes = holes.parts()?.map(|hole| ring(&hole, budget)).collect::<Result<_, _>>()?;
    }
    Ok(outline)
}

fn ring(list: &Node<'_>, budget: &mut CornerBudget) -> Result<Vec<Point>, Reason> {
    let corners = list.parts()?;
    budget.take(corners.size_hint().0)?;
    geometry::ring(corners.map(|corner| point(&corner)).collect::<Result<_, _>>()?, list)
}

fn point(node: &Node<'_>) -> Result<Point, Reason> {
    // A list is rejected, because it does not say which number is the latitude.
    if !node.is_object() {
        return Err(node.invalid(POINT));
    }
    let point = node.parse(POINT).or_else(|_| coordinates(&node.object()?))?;
    geometry::on_globe(point, node)
}

fn coordinates(object: &Object<'_>) -> Result<Point, Reason> {
    const DEGREES: &str = "a number of degrees";
    let lon = object.any(&["lon", "lng"]).ok_or_else(|| object.missing("lon", DEGREES))?;
    let lat = object.required("lat", DEGREES)?;
    Ok(Point::new(lat.number(DEGREES)?, lon.number(DEGREES)?))
}
