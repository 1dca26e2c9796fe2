//! Builds the new city from the parsed files and the current city.

mod area;
mod capacity;
mod chargers;
mod choice;
mod districts;
mod edit;
mod known;
mod region;
mod union;
mod zones;

use domain::city::{City, CityError};
use domain::geo::Point;
use domain::no_fly::NoFly;
use domain::zones::{ZonesConfig, ZonesError};

use self::known::Coverage;
pub(crate) use self::known::completes;
pub(crate) use self::region::Detour;
use crate::error::{Error, Reason};
use crate::parsed::Parsed;
use crate::place::{Place, excerpt};
use crate::report::{NoteKind, Report};
use crate::shape::Shape;
use crate::{Import, Options};

/// Beyond this distance from the area, a place that fits with latitude and longitude exchanged is a mistake. Nearer ones may be real:
/// Alexandria is about where Cairo would be.
const EXCHANGED_MIN_KM: f64 = 300.0;

/// Maximum number of removed zones that the warning names.
const NAMED_MAX: usize = 3;

/// Where the chargers and zones of the city came from, by their index in it.
struct Origins {
    chargers: Vec<Place>,
    zones: Vec<Place>,
}

pub(crate) fn city(
    mut parsed: Parsed,
    current: &ZonesConfig,
    options: &Options,
    detour: Detour,
) -> Result<Import, Error> {
    let make = if parsed.settings.is_edit() { edited } else { described };
    let (mut city, origins, coverage) = make(&mut parsed, current, options, detour)?;
    let name = options.name.clone().or(city.name);
    city.name = name.map(|name| name.trim().to_owned()).filter(|name| !name.is_empty());
    let city = city
        .with_ceiling_m(parsed.settings.ceiling_m(current))
        .with_stay_in_area(parsed.settings.stays_in_area(current));
    city.check().map_err(|error| origins.locate(error))?;

    let city = known::record(city, current, coverage, (&origins.chargers, &origins.zones), detour, &mut parsed);
    chargers::note_closed(&city, &origins.chargers, &mut parsed.notes);
    note_removed(&mut parsed, current, &city);
    for (place, _) in parsed.ends.iter().filter(|(_, end)| *end < options.now) {
        parsed.notes.add(NoteKind::Outdated, place);
    }
    let warnings = parsed.notes.warnings();
    let report = Report { notes: parsed.notes.into_list(), ..Report::of(&city) };
    Ok(Import { city, report, warnings })
}

/// The current city with single zones added or removed.
fn edited(
    parsed: &mut Parsed,
    current: &ZonesConfig,
    options: &Options,
    detour: Detour,
) -> Result<(ZonesConfig, Origins, Coverage), Error> {
    chargers::drop_among_zones(parsed);
    let selection = edit::zones(parsed, current, options, detour)?;
    let (places, zones) = selection.zones.into_iter().unzip();
    let chargers = current.chargers.iter().enumerate();
    let origins = Origins {
        chargers: chargers.map(|(index, charger)| of_current("chargers", index, charger.name.as_ref())).collect(),
        zones: places,
    };
    let mut city = current.clone();
    city.no_fly = NoFly::new(zones).map_err(|error| origins.locate(error.into()))?;
    city.name = parsed.settings.name.take().or(city.name);
    Ok((city, origins, selection.coverage))
}

/// The city of the files, completed by the current one.
fn described(
    parsed: &mut Parsed,
    current: &ZonesConfig,
    options: &Options,
    detour: Detour,
) -> Result<(ZonesConfig, Origins, Coverage), Error> {
    chargers::drop_from_zone_files(parsed);
    choice::mark_area(parsed, current)?;
    chargers::drop_among_zones(parsed);
    let site = area::site(parsed, current)?;
    let shape = Shape::area_of(&site.grid);
    let (charger_places, chargers): (Vec<_>, Vec<_>) =
        chargers::select(parsed, current, &site, &shape)?.into_iter().unzip();
    let stops: Vec<Point> = chargers.iter().map(|charger| charger.pos).collect();
    let selection = zones::select(parsed, current, &shape, &stops, options, detour)?;
    let (zone_places, zones): (Vec<_>, Vec<_>) = selection.zones.into_iter().unzip();
    let origins = Origins { chargers: charger_places, zones: zone_places };
    let no_fly = NoFly::new(zones).map_err(|error| origins.locate(error.into()))?;

    let mut city = site.grid;
    if !chargers.is_empty() {
        let described = City { name: None, bounds: city.bounds, area: city.area, chargers, no_fly: NoFly::default() };
        city = described.with_grid(city.rows, city.cols).map_err(|error| origins.locate(error))?;
    }
    city.no_fly = no_fly;
    city.name = site.name;
    if city.chargers.is_empty() && site.is_grid_new {
        chargers::spread(&mut city, &shape, &mut parsed.notes);
    }
    Ok((city, origins, selection.coverage))
}

/// Rejects a place whose latitude and longitude are surely exchanged.
fn check_exchanged(area: &Shape, point: Point, place: &Place) -> Result<(), Error> {
    if area.contains_exchanged(point) && area.km_from(point) > EXCHANGED_MIN_KM {
        return Err(Reason::Exchanged(point).at(place));
    }
    Ok(())
}

/// A charger or zone of the current city.
fn of_current(list: &str, index: usize, name: Option<&String>) -> Place {
    Place::file("the current city").entry(list, index).named(name.cloned())
}

fn note_removed(parsed: &mut Parsed, current: &ZonesConfig, city: &ZonesConfig) {
    let notes = &mut parsed.notes;
    if current.stays_in_area() && !city.stays_in_area() {
        notes.add(NoteKind::Removed, "stay_in_area");
    }
    if let Some(metres) = current.ceiling_m().filter(|_| current.ceiling_m() != city.ceiling_m()) {
        notes.add(NoteKind::Removed, format_args!("the ceiling of {metres} m"));
    }
    for (index, charger) in current.chargers.iter().enumerate() {
        if !city.chargers.contains(charger) {
            notes.add(NoteKind::Removed, of_current("chargers", index, charger.name.as_ref()));
        }
    }
    let mut names = Vec::new();
    for (index, zone) in current.no_fly.zones().iter().enumerate() {
        if !city.no_fly.has(zone) {
            notes.add(NoteKind::Removed, of_current("no_fly", index, zone.name.as_ref()));
            names.push(zone.name.as_deref());
        }
    }
    if !names.is_empty() {
        notes.escalate(NoteKind::Removed, removal_warning(&names, parsed.settings.is_edit()));
    }
}

/// Names the last zones, as those may have been added singly and be in no file.
fn removal_warning(names: &[Option<&str>], is_edit: bool) -> String {
    let quoted = |name: &Option<&str>| {
        name.map_or_else(|| "one without a name".to_owned(), |name| format!("\"{}\"", excerpt(name)))
    };
    let mut list: Vec<String> = names.iter().rev().take(NAMED_MAX).map(quoted).collect();
    if names.len() > NAMED_MAX {
        list.push(format!("and {} more", names.len() - NAMED_MAX));
    }
    let list = list.join(", ");
    if is_edit {
        format!("No-fly zones are removed ({list})")
    } else {
        format!(
            r#"No-fly zones are removed or changed ({list}); `city add`, or the body [{{"add": true}}, ZONES], keeps the present ones"#
        )
    }
}

impl Origins {
    /// Turns the indices of an error into the features that users know.
    fn locate(&self, error: ZonesError) -> Error {
        let charger_at = |index: usize| self.chargers.get(index).cloned().unwrap_or_default();
        let zone_at = |index: usize| self.zones.get(index).cloned().unwrap_or_default();
        match error {
            ZonesError::City(CityError::Twice { charger, other }) => {
                Reason::ChargerTwice(charger_at(other)).at(&charger_at(charger))
            }
            ZonesError::City(CityError::Place { charger, at }) => Reason::Exchanged(at).at(&charger_at(charger)),
            ZonesError::NoFly(error) => {
                let place = error.zone().map(zone_at).unwrap_or_default();
                Reason::City(error.into()).at(&place)
            }
            other => Reason::City(other).at(&Place::default()),
        }
    }
}
