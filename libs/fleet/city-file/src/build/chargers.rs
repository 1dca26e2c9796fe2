//! The chargers of the city.

use std::collections::BTreeSet;

use domain::city::{CHARGERS_MAX, Charger};
use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::area::Site;
use super::region::CHARGER_OUTSIDE_MAX_KM;
use super::{check_exchanged, of_current};
use crate::error::{Error, Reason};
use crate::found::{Found, Role, Station};
use crate::place::{Place, shown};
use crate::report::{NoteKind, Notes};
use crate::shape::Shape;

/// Before the area is chosen: a file that is named after zones is a whole city only if no other file describes the city.
pub(super) fn drop_from_zone_files(found: &mut Found) {
    let is_of_zones = |document: &usize| found.documents[*document].role == Some(Role::Zone);
    let polygons = found
        .surfaces
        .iter()
        .filter(|part| part.role != Some(Role::Zone))
        .map(|part| part.document);
    if polygons
        .chain(found.chargers.iter().map(|station| station.document))
        .any(|document| !is_of_zones(&document))
    {
        drop_assumed(found, BTreeSet::new());
    }
}

/// Once the area is chosen: a point among zones marks a helipad or a mast, where no drone may be sent.
pub(super) fn drop_among_zones(found: &mut Found) {
    let with_polygons = found.surfaces.iter().map(|part| part.document).collect();
    drop_assumed(found, with_polygons);
}

/// Drops the unlabelled points of `documents` and of those named after zones, unless they also hold the area.
fn drop_assumed(found: &mut Found, mut documents: BTreeSet<usize>) {
    documents.extend((0..found.documents.len()).filter(|document| found.documents[*document].role == Some(Role::Zone)));
    for part in found.surfaces.iter().filter(|part| part.role == Some(Role::Area)) {
        documents.remove(&part.document);
    }
    for station in found.chargers.extract_if(.., |station| {
        station.is_assumed && documents.contains(&station.document)
    }) {
        found.markers.push((station.place, vec![station.charger.pos]));
    }
}

/// A file that is declared to hold chargers may hold those of other cities too.
fn drop_far(found: &mut Found, area: &Shape) {
    let is_far = |station: &Station| {
        area.km_from(station.charger.pos) > CHARGER_OUTSIDE_MAX_KM && !area.contains_exchanged(station.charger.pos)
    };
    if found.chargers.iter().all(is_far) {
        return;
    }
    for station in found.chargers.extract_if(.., |station| {
        found.documents[station.document].declared.is_some() && is_far(station)
    }) {
        found.notes.add(NoteKind::FarCharger, station.place);
    }
}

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
    drop_far(found, area);
    if let Some(Station { place, .. }) = found.chargers.get(CHARGERS_MAX) {
        let (what, max) = ("chargers", CHARGERS_MAX);
        return Err(Reason::Limit { what, max }.at(place));
    }
    for Station { place, charger, .. } in &found.chargers {
        check_near(site, area, charger.pos, place)?;
        if !area.contains(charger.pos) && !found.settings.stays_in_area(current) {
            found.notes.add(NoteKind::ChargerOutside, place);
        }
    }
    if let Some((file, _)) = found.settings.bounds.as_ref().filter(|_| found.chargers.is_empty()) {
        let mut cells = site.grid.zones.iter().enumerate();
        cells.try_for_each(|(index, cell)| check_near(site, area, cell.charge, &file.entry("zones", index)))?;
    }
    Ok(found
        .chargers
        .drain(..)
        .map(|station| (station.place, station.charger))
        .collect())
}

fn check_near(site: &Site, area: &Shape, at: Point, place: &Place) -> Result<(), Error> {
    check_exchanged(area, at, place)?;
    let km = area.km_from(at);
    if km > CHARGER_OUTSIDE_MAX_KM {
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

/// Warns of the charge points that zones close. `places` are those of the city's chargers.
pub(super) fn note_closed(city: &ZonesConfig, places: &[Place], notes: &mut Notes) {
    let mut closed = 0;
    for (index, Point { lat, lon }) in city.closed_charge_points() {
        closed += 1;
        match places.get(index) {
            Some(place) => notes.add(NoteKind::ChargerClosed, place),
            None => notes.add(
                NoteKind::ChargerClosed,
                format_args!("the grid's charge point at lat {lat:.5}, lon {lon:.5}"),
            ),
        }
    }
    if closed == city.charge_points().len() {
        let zones: BTreeSet<usize> = city
            .charge_points()
            .filter_map(|at| city.no_fly.zone_near_charge(at))
            .collect();
        let names: BTreeSet<_> = zones
            .iter()
            .filter_map(|zone| city.no_fly.zones()[*zone].name.as_deref())
            .collect();
        let mut advise = |advice: &str| notes.add(NoteKind::AllChargersClosed, advice);
        advise(if city.ceiling_m().is_some() {
            "move a charger, or leave out with --except the zones that you may fly in or below"
        } else {
            "if that is not intended, move a charger, or see --except, --ceiling-m and --area"
        });
        for name in names {
            advise(&format!("if you may fly there: --except \"{}\"", shown(name)));
        }
    }
}
