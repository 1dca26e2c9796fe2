//! The chargers of the city.

use domain::city::{CHARGERS_MAX, Charger};
use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::area::Site;
use super::{check_exchanged, of_current};
use crate::error::{Error, Reason};
use crate::found::Found;
use crate::place::Place;
use crate::report::{NoteKind, Notes};
use crate::shape::Shape;

/// A depot may lie this far outside the area. A charger farther away belongs to another city.
const OUTSIDE_MAX_KM: f64 = 20.0;

/// The chargers of the files, or without any those of the current city that lie in the area.
pub(super) fn select(
    found: &mut Found,
    current: &ZonesConfig,
    site: &Site,
    area: &Shape,
) -> Result<Vec<(Place, Charger)>, Error> {
    if found.chargers.is_empty() && !found.settings.lists_chargers && !found.settings.replace {
        let chargers = current.chargers.iter().enumerate();
        let kept: Vec<_> = chargers
            .filter(|(_, charger)| !site.is_area_new || area.contains(charger.pos))
            .map(|(index, charger)| (of_current("chargers", index, charger.name.as_ref()), charger.clone()))
            .collect();
        if !kept.is_empty() {
            found
                .notes
                .add(NoteKind::Kept, format_args!("chargers: {}", kept.len()));
        }
        return Ok(kept);
    }
    if let Some((place, _)) = found.chargers.get(CHARGERS_MAX) {
        let (what, max) = ("chargers", CHARGERS_MAX);
        return Err(Reason::Limit { what, max }.at(place));
    }
    for (place, charger) in &found.chargers {
        check_near(site, area, charger.pos, place)?;
        if !area.contains(charger.pos) {
            found.notes.add(NoteKind::ChargerOutside, place);
        }
    }
    if let Some((file, _)) = found.settings.bounds.as_ref().filter(|_| found.chargers.is_empty()) {
        let mut cells = site.grid.zones.iter().enumerate();
        cells.try_for_each(|(index, cell)| check_near(site, area, cell.charge, &file.entry("zones", index)))?;
    }
    Ok(std::mem::take(&mut found.chargers))
}

fn check_near(site: &Site, area: &Shape, at: Point, place: &Place) -> Result<(), Error> {
    check_exchanged(area, at, place)?;
    let km = area.km_from(at);
    if km > OUTSIDE_MAX_KM {
        let area = site.grid.bounds;
        return Err(Reason::FarCharger { at, km, area }.at(place));
    }
    Ok(())
}

/// For a city without chargers: moves the charge point of each cell to the nearest place that is served and outside the zones.
pub(super) fn spread(city: &mut ZonesConfig, area: &Shape, notes: &mut Notes) {
    let is_free = |at: &Point| city.no_fly.zone_of(*at).is_none() && city.no_fly.zone_near_charge(*at).is_none();
    let mut free: Option<Vec<Point>> = None;
    for cell in &mut city.zones {
        if !(area.contains(cell.charge) && is_free(&cell.charge)) {
            let free = free.get_or_insert_with(|| area.samples().into_iter().filter(is_free).collect());
            let places = free.iter().map(|at| (at.distance_km(cell.charge), *at));
            cell.charge = places
                .min_by(|a, b| a.0.total_cmp(&b.0))
                .map_or(cell.charge, |(_, at)| at);
        }
        let Point { lat, lon } = cell.charge;
        notes.add(NoteKind::NoChargers, format_args!("lat {lat:.5}, lon {lon:.5}"));
    }
}
