//! Selects the new city's chargers from the points in the files, and checks them against its area and zones.

use std::collections::BTreeSet;

use domain::city::{CHARGERS_MAX, Charger};
use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::area::Site;
use super::region::CHARGER_OUTSIDE_MAX_KM;
use super::{check_exchanged, of_current};
use crate::error::{Error, Reason};
use crate::parsed::{Broken, ChargerCandidate, Parsed, Role};
use crate::place::{Place, excerpt};
use crate::report::{NoteKind, Notes};
use crate::shape::Shape;

/// Runs before the area is chosen. A file that is named after zones is a whole city only if no other file describes the city.
pub(super) fn drop_from_zone_files(parsed: &mut Parsed) {
    let is_of_zones = |document: &usize| parsed.documents[*document].role == Some(Role::Zone);
    let polygons = parsed.surfaces.iter().filter(|part| part.role != Some(Role::Zone)).map(|part| part.document);
    if polygons
        .chain(parsed.chargers.iter().map(|candidate| candidate.document))
        .any(|document| !is_of_zones(&document))
    {
        let documents = of_zones(parsed, BTreeSet::new());
        drop_assumed(parsed, &documents);
    }
}

/// Runs after the area is chosen. A point or a line among zones marks a helipad or a power line, so it is a zone that lacks its extent.
pub(super) fn drop_among_zones(parsed: &mut Parsed) {
    let documents = of_zones(parsed, parsed.surfaces.iter().map(|part| part.document).collect());
    drop_assumed(parsed, &documents);
    let strays = parsed.strays.extract_if(.., |stray| documents.contains(&stray.extent.document));
    parsed.broken.extend(strays);
}

/// `documents` and those named after zones, without those that hold the area.
fn of_zones(parsed: &Parsed, mut documents: BTreeSet<usize>) -> BTreeSet<usize> {
    documents
        .extend((0..parsed.documents.len()).filter(|document| parsed.documents[*document].role == Some(Role::Zone)));
    for part in parsed.surfaces.iter().filter(|part| part.role == Some(Role::Area)) {
        documents.remove(&part.document);
    }
    documents
}

/// Turns the unlabelled points of `documents` into broken zones.
fn drop_assumed(parsed: &mut Parsed, documents: &BTreeSet<usize>) {
    let points = parsed.chargers.extract_if(.., |point| point.is_assumed && documents.contains(&point.document));
    parsed.broken.extend(points.map(Broken::of_point));
}

/// A file that is declared to hold chargers may hold those of other cities too.
fn drop_far(parsed: &mut Parsed, area: &Shape) {
    let is_far = |candidate: &ChargerCandidate| {
        area.km_from(candidate.charger.pos) > CHARGER_OUTSIDE_MAX_KM && !area.contains_exchanged(candidate.charger.pos)
    };
    if parsed.chargers.iter().all(is_far) {
        return;
    }
    for candidate in parsed
        .chargers
        .extract_if(.., |candidate| parsed.documents[candidate.document].declared.is_some() && is_far(candidate))
    {
        parsed.notes.add(NoteKind::FarCharger, candidate.place);
    }
}

/// The chargers of the files, or without any those of the current city that lie in the area.
pub(super) fn select(
    parsed: &mut Parsed,
    current: &ZonesConfig,
    site: &Site,
    area: &Shape,
) -> Result<Vec<(Place, Charger)>, Error> {
    if parsed.chargers.is_empty() && !parsed.settings.lists_chargers && !parsed.settings.replace {
        let chargers = current.chargers.iter().enumerate();
        let kept: Vec<_> = chargers
            .filter(|(_, charger)| !site.is_area_new || area.contains(charger.pos))
            .map(|(index, charger)| (of_current("chargers", index, charger.name.as_ref()), charger.clone()))
            .collect();
        if !kept.is_empty() {
            parsed.notes.add(NoteKind::Kept, format_args!("chargers: {}", kept.len()));
        }
        return Ok(kept);
    }
    drop_far(parsed, area);
    if let Some(ChargerCandidate { place, .. }) = parsed.chargers.get(CHARGERS_MAX) {
        let (what, max) = ("chargers", CHARGERS_MAX);
        return Err(Reason::Limit { what, max }.at(place));
    }
    for ChargerCandidate { place, charger, .. } in &parsed.chargers {
        check_near(site, area, charger.pos, place)?;
        if !area.contains(charger.pos) && !parsed.settings.stays_in_area(current) {
            parsed.notes.add(NoteKind::ChargerOutside, place);
        }
    }
    if let Some((file, _)) = parsed.settings.bounds.as_ref().filter(|_| parsed.chargers.is_empty()) {
        let mut cells = site.grid.zones.iter().enumerate();
        cells.try_for_each(|(index, cell)| check_near(site, area, cell.charge, &file.entry("zones", index)))?;
    }
    Ok(parsed.chargers.drain(..).map(|candidate| (candidate.place, candidate.charger)).collect())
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
            cell.charge = places.min_by(|a, b| a.0.total_cmp(&b.0)).map_or(cell.charge, |(_, at)| at);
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
            None => notes
                .add(NoteKind::ChargerClosed, format_args!("the grid's charge point at lat {lat:.5}, lon {lon:.5}")),
        }
    }
    if closed == city.charge_points().len() {
        let zones: BTreeSet<usize> = city.charge_points().filter_map(|at| city.no_fly.zone_near_charge(at)).collect();
        let names: BTreeSet<_> = zones.iter().filter_map(|zone| city.no_fly.zones()[*zone].name.as_deref()).collect();
        let mut advise = |advice: &str| notes.add(NoteKind::AllChargersClosed, advice);
        advise(if city.ceiling_m().is_some() {
            "move a charger, or leave out with --except the zones that you may fly in or below"
        } else {
            "if that is not intended, move a charger, or see --except, --ceiling-m and --area"
        });
        for name in names {
            advise(&format!("if you may fly there: --except \"{}\"", excerpt(name)));
        }
    }
}
