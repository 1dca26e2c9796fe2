//! Adds and removes single zones. Everything else stays exactly as it is.

use std::collections::BTreeSet;

use domain::geo::Point;
use domain::no_fly::{NoFlyZone, SetBy};
use domain::zones::ZonesConfig;

use super::known::Coverage;
use super::of_current;
use super::region::Detour;
use super::zones::{self, Selection};
use crate::Options;
use crate::error::{Error, Reason};
use crate::parsed::{Parsed, Removal, Role};
use crate::place::{Place, excerpt};
use crate::report::NoteKind;
use crate::shape::{Shape, grown, outline_of};

/// Maximum number of zones that a message suggests.
const SUGGESTED_MAX: usize = 10;

/// The zones of the city after the edit.
pub(super) fn zones(
    parsed: &mut Parsed,
    current: &ZonesConfig,
    options: &Options,
    detour: Detour,
) -> Result<Selection, Error> {
    check_only_zones(parsed)?;
    let (present, removals) = (current.no_fly.zones(), &parsed.settings.remove);
    // Not an error: a request may be repeated after it has taken effect.
    for unused in removals.iter().filter(|removal| !present.iter().any(|zone| selects(removal, zone))) {
        parsed.notes.add(NoteKind::RemoveUnused, describe(unused, present));
    }
    let mut all: Vec<_> = (present.iter().enumerate())
        .filter(|(_, zone)| !removals.iter().any(|removal| selects(removal, zone)))
        .map(|(index, zone)| (of_current("no_fly", index, zone.name.as_ref()), zone.clone()))
        .collect();
    let area = Shape::area_of(current);
    if !parsed.settings.add {
        let coverage = Coverage::Inherited(grown(area.rect, detour.horizon_km()));
        return Ok(Selection { zones: all, coverage });
    }
    for zone in &mut parsed.surfaces {
        zone.place.name = parsed.settings.zone_name.clone().or(zone.place.name.take());
    }
    let stops: Vec<Point> = current.charge_points().collect();
    let Selection { zones: added, coverage } = zones::select(parsed, current, &area, &stops, options, detour)?;
    if added.is_empty() {
        // A success would suggest that the airspace is now closed.
        let got = format!("without effect ({})", parsed.notes.omissions());
        return Err(invalid("add", got, "a zone in or near the area that applies now or later"));
    }
    for (place, zone) in added {
        if let Some((_, present)) = all.iter_mut().find(|(_, other)| other.is_same(&zone)) {
            // From now on it stays when its file drops it.
            present.set_by = Some(SetBy::Add);
            parsed.notes.add(NoteKind::AlreadyPresent, &place);
        } else {
            parsed.notes.add(NoteKind::Added, &place);
            all.push((place, zone));
        }
    }
    Ok(Selection { zones: all, coverage })
}

fn check_only_zones(parsed: &Parsed) -> Result<(), Error> {
    let settings = &parsed.settings;
    let others = [
        ("an area", settings.bounds.is_some() || parsed.surfaces.iter().any(|part| part.role == Some(Role::Area))),
        ("chargers", settings.lists_chargers || !parsed.chargers.is_empty()),
        (
            "zones, but without add",
            !settings.add && (settings.lists_zones || !parsed.surfaces.is_empty() || !parsed.broken.is_empty()),
        ),
        ("replace", settings.replace),
        ("a grid", settings.rows.or(settings.cols).is_some()),
        ("ceiling_m", settings.ceiling.is_some()),
        ("stay_in_area", settings.stay_in_area.is_some()),
    ];
    others.into_iter().find(|(_, is_given)| *is_given).map_or(Ok(()), |(what, _)| {
        let field = if settings.add { "add" } else { "remove" };
        Err(invalid(field, format!("given with {what}"), "only the zones to add or remove"))
    })
}

fn selects(removal: &Removal, zone: &NoFlyZone) -> bool {
    let lower = |name: Option<&str>| name.map(|name| name.trim().to_lowercase());
    lower(removal.name.as_deref()) == lower(zone.name.as_deref()) && removal.at.is_none_or(|at| contains(zone, at))
}

fn contains(zone: &NoFlyZone, at: Point) -> bool {
    Shape::new(&[outline_of(zone)]).contains(at)
}

/// Describes a removal, with the `present` zones at its position.
fn describe(removal: &Removal, present: &[NoFlyZone]) -> String {
    let label = |name: Option<&str>| {
        name.map_or_else(|| "a zone without a name".to_owned(), |name| format!("\"{}\"", excerpt(name)))
    };
    let name = label(removal.name.as_deref());
    let Some(at) = removal.at else {
        return name;
    };
    let there = present.iter().filter(|zone| contains(zone, at));
    let there: BTreeSet<_> = there.map(|zone| label(zone.name.as_deref())).take(SUGGESTED_MAX).collect();
    let there = there.into_iter().reduce(|all, next| format!("{all}, {next}"));
    format!("{name} at lat {}, lon {} (zones there: {})", at.lat, at.lon, there.as_deref().unwrap_or("none"))
}

fn invalid(field: &str, got: String, expected: &'static str) -> Error {
    let field = field.to_owned();
    Reason::Value { field, got, expected }.at(&Place::file("the request"))
}
