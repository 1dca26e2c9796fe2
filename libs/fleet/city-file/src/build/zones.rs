//! Selects the no-fly zones of the city: those of the files that a drone could reach, now or after a later change.

use std::collections::BTreeSet;

use domain::geo::Point;
use domain::no_fly::{self, NO_FLY_MAX, NoFlyZone};
use domain::zones::ZonesConfig;
use geo::{Intersects as _, Rect};

use super::capacity::{self, ADD_PERCENT, SET_PERCENT};
use super::known::Coverage;
use super::region::{self, Detour, MARGIN_KM};
use super::{check_exchanged, of_current};
use crate::error::{Error, Reason};
use crate::parsed::{Broken, Parsed, Role, Surface};
use crate::place::{Place, excerpt};
use crate::report::{NoteKind, Notes};
use crate::shape::{Shape, around, box_around, corner_count, grown, outline_of};

/// A broken zone may have lost corners, so one this near to the area may have been meant to reach into it.
const BROKEN_MARGIN_KM: f64 = 3.0;

/// The zones of a new city.
pub(super) struct Selection {
    pub(super) zones: Vec<(Place, NoFlyZone)>,
    pub(super) coverage: Coverage,
}

/// The zones of the files, and without any near the area those of the current city too.
pub(super) fn select(
    parsed: &mut Parsed,
    current: &ZonesConfig,
    area: &Shape,
    chargers: &[Point],
    now: f64,
    detour: Detour,
) -> Result<Selection, Error> {
    let flown = region::flown(area, chargers.iter().copied());
    let horizon = grown(area.rect, detour.horizon_km());
    note_markers(parsed, area, grown(flown, BROKEN_MARGIN_KM));
    let mut zones = std::mem::take(&mut parsed.surfaces);
    zones.iter_mut().for_each(|zone| zone.outlines.append(&mut zone.slivers));
    zones
        .iter()
        .chain(parsed.broken.iter().map(|broken| &broken.extent))
        .try_for_each(|zone| check_exchanged(area, zone.first_corner(), &zone.place))?;

    let given = zones.len();
    let ceiling_m = parsed.settings.ceiling_m(current);
    let is_inherited =
        parsed.settings.add || keeps_current(parsed, &zones, current, area, grown(flown, MARGIN_KM), horizon);
    if is_inherited && !parsed.settings.add {
        check_ceiling(ceiling_m, current, area, &mut parsed.notes)?;
        let repeated: Vec<_> = zones.iter().filter(|zone| reaches(zone, area, horizon)).flat_map(polygons).collect();
        let present = current.no_fly.zones().iter().enumerate();
        zones.extend(present.filter(|(_, zone)| !repeated.contains(zone)).map(surface_of));
    }

    let mut exceptions = Exceptions::new(&parsed.settings.except);
    let mut skip_reasons = Vec::new();
    for zone in &mut zones {
        skip_reasons.push(why_inactive(zone, &mut exceptions, now).or_else(|| cut_at(ceiling_m?, zone)));
    }
    let mut broken = std::mem::take(&mut parsed.broken);
    for inactive in broken.extract_if(.., |broken| why_inactive(&broken.extent, &mut exceptions, now).is_some()) {
        parsed.notes.add(NoteKind::BrokenSkipped, inactive.error);
    }
    exceptions.note_unused(&mut parsed.notes);

    // A zone that a city has already is not dropped to make room.
    let is_pinned = |index: usize, zone: &Surface| index >= given || parsed.settings.is_saved(&zone.place);
    let mut present = if parsed.settings.add { current.no_fly.zones().to_vec() } else { Vec::new() };
    let mut new: Vec<_> = broken.iter().flat_map(|broken| polygons(&broken.extent)).collect();
    for (index, zone) in zones.iter().enumerate().filter(|(index, _)| skip_reasons[*index].is_none()) {
        let list = if is_pinned(index, zone) { &mut present } else { &mut new };
        list.extend(polygons(zone));
    }
    let core = region::core(flown, area.frame.rects(present.iter().chain(&new)));
    let widest = around(core, horizon);
    let candidates: Vec<_> = (area.frame.rects(&new).into_iter().zip(new))
        .filter(|(rect, zone)| rect.intersects(&widest) && !present.contains(zone))
        .collect();
    let percent = if parsed.settings.add { ADD_PERCENT } else { SET_PERCENT };
    let region = capacity::widest_region((area.rect, core), detour.horizon_km(), &present, &candidates, percent);
    // It may have been loaded for drones with a longer range.
    let is_same_area = parsed.settings.saved.is_some() || area.rect == Shape::area_of(current).rect;
    let pinned_region = if is_same_area { grown(flown, Detour::LONGEST.horizon_km()) } else { widest };

    // Notes on distant zones come last, so that a national file does not bury what matters.
    let (mut selected, mut kept, mut distant) = (Selected::default(), 0, Notes::default());
    for (index, (zone, skip_reason)) in zones.into_iter().zip(skip_reasons).enumerate() {
        let region = if is_pinned(index, &zone) { pinned_region } else { region };
        let is_near = reaches(&zone, area, region);
        let notes = if reaches(&zone, area, core) { &mut parsed.notes } else { &mut distant };
        match skip_reason {
            None if is_near => {
                kept += usize::from(index >= given);
                selected.add(zone, area, region, notes)?;
            }
            // It is reported as removed.
            _ if index >= given => {}
            Some(kind) if is_near => notes.add(kind, &zone.place),
            _ => note_outside(&zone, area, notes),
        }
    }
    broken.into_iter().try_for_each(|broken| selected.add_broken(broken, area, region, &mut parsed.notes))?;
    parsed.notes.append(distant);
    if kept > 0 {
        parsed.notes.add(NoteKind::Kept, format_args!("no-fly zones: {kept}"));
    }
    let coverage = if is_inherited { Coverage::Inherited } else { Coverage::Fresh };
    Ok(Selection { zones: selected.zones, coverage: coverage(region) })
}

/// Whether the current zones stay beside the `given` ones. The file of a neighbouring town must not remove those `near` the area.
fn keeps_current(
    parsed: &mut Parsed,
    given: &[Surface],
    current: &ZonesConfig,
    area: &Shape,
    near: Rect,
    horizon: Rect,
) -> bool {
    let has_any_in = |region: Rect| given.iter().any(|zone| reaches(zone, area, region));
    if has_any_in(near) {
        return false;
    }
    let is_elsewhere = !has_any_in(horizon);
    let files: BTreeSet<&str> = given.iter().map(|zone| &*zone.place.file).collect();
    for file in files {
        parsed.notes.add(NoteKind::NoZoneNear, file);
    }
    if is_elsewhere && !given.is_empty() {
        parsed.notes.escalate(NoteKind::NoZoneNear, NoteKind::NoZoneNear.message());
    }
    let present = area.frame.rects(current.no_fly.zones());
    !parsed.settings.lists_zones
        && !parsed.settings.replace
        && (is_elsewhere || present.iter().any(|zone| zone.intersects(&near)))
}

fn polygons(zone: &Surface) -> impl Iterator<Item = NoFlyZone> {
    zone.outlines.iter().map(|outline| NoFlyZone {
        name: zone.place.name.clone(),
        vertices: outline.vertices.clone(),
        holes: outline.holes.clone(),
        valid: zone.valid.clone(),
    })
}

/// A point among zones may stand for a circle, so one that is `near` gets a warning.
fn note_markers(parsed: &mut Parsed, area: &Shape, near: Rect) {
    let advice = "give it a property such as \"radius\": 150, in metres, or give chargers as --chargers";
    for (place, points) in &parsed.markers {
        let is_near = points.iter().any(|at| near.intersects(&area.frame.coord(*at)));
        let (kind, detail) =
            if is_near { (NoteKind::NoGeometry, advice) } else { (NoteKind::FeatureIgnored, "it is outside the area") };
        parsed.notes.add(kind, format_args!("{place}: a point among zones; {detail}"));
    }
}

/// A city keeps neither the heights of its zones nor those above its ceiling, so a new ceiling needs their files.
fn check_ceiling(ceiling_m: Option<f64>, current: &ZonesConfig, area: &Shape, notes: &mut Notes) -> Result<(), Error> {
    let [new_m, old_m] = [ceiling_m, current.ceiling_m()].map(|metres| metres.unwrap_or(f64::INFINITY));
    if new_m > old_m && area.rect.intersects(&Shape::area_of(current).rect) {
        let reason = Reason::Value {
            field: "ceiling_m".to_owned(),
            got: format!("raised from {old_m} m without any zones"),
            expected: "the files of the zones as well, because those above the present ceiling were left out",
        };
        return Err(reason.at(&Place::default()));
    }
    if new_m < old_m && !current.no_fly.zones().is_empty() {
        notes.add(
            NoteKind::HeightUnknown,
            "all zones of the current city; set their files again to apply the new ceiling",
        );
    }
    Ok(())
}

/// Removes the parts of a zone that begin at or above the ceiling. If all do, leaves it whole and returns the reason to skip it.
fn cut_at(ceiling_m: f64, zone: &mut Surface) -> Option<NoteKind> {
    zone.floors_m.resize(zone.outlines.len(), None);
    let is_above = |floor_m: &Option<f64>| floor_m.is_some_and(|floor_m| floor_m >= ceiling_m);
    if zone.floors_m.iter().all(is_above) {
        return Some(NoteKind::AboveCeiling);
    }
    if zone.remarks.remove(&NoteKind::HeightsIgnored) && zone.floors_m.contains(&None) {
        zone.remarks.insert(NoteKind::HeightUnknown);
    }
    if zone.floors_m.iter().any(is_above) {
        zone.remarks.insert(NoteKind::AboveCeiling);
    }
    let parts = zone.outlines.drain(..).zip(zone.floors_m.drain(..));
    (zone.outlines, zone.floors_m) = parts.filter(|(_, floor_m)| !is_above(floor_m)).unzip();
    None
}

fn surface_of((index, zone): (usize, &NoFlyZone)) -> Surface {
    Surface {
        place: of_current("no_fly", index, zone.name.as_ref()),
        role: Some(Role::Zone),
        outlines: vec![outline_of(zone)],
        valid: zone.valid.clone(),
        ..Surface::default()
    }
}

fn reaches(zone: &Surface, area: &Shape, region: Rect) -> bool {
    zone.outlines.iter().any(|part| area.frame.rect(part).intersects(&region))
}

fn why_inactive(zone: &Surface, exceptions: &mut Exceptions<'_>, now: f64) -> Option<NoteKind> {
    let mut ends = zone.valid.iter().map(|period| period.until);
    if exceptions.lists(zone) {
        Some(NoteKind::Excepted)
    } else if zone.is_open {
        Some(NoteKind::NoRestriction)
    } else {
        (!zone.valid.is_empty() && ends.all(|end| end.is_some_and(|end| end < now))).then_some(NoteKind::Expired)
    }
}

fn note_outside(zone: &Surface, area: &Shape, notes: &mut Notes) {
    let hint = if area.contains_exchanged(zone.first_corner()) {
        ": inside with latitude and longitude exchanged"
    } else {
        ""
    };
    notes.add(NoteKind::OutsideArea, format_args!("{}{hint}", zone.place));
}

/// The entries of `except`, compared without case.
struct Exceptions<'a> {
    entries: &'a [String],
    listed: BTreeSet<String>,
    used: BTreeSet<String>,
}

impl<'a> Exceptions<'a> {
    fn new(entries: &'a [String]) -> Self {
        Self { entries, listed: entries.iter().map(|entry| entry.to_lowercase()).collect(), used: BTreeSet::new() }
    }

    fn lists(&mut self, zone: &Surface) -> bool {
        let labels = zone.labels.iter().chain(&zone.place.name).map(|label| label.to_lowercase());
        let matching: Vec<_> = labels.filter(|label| self.listed.contains(label)).collect();
        let is_listed = !matching.is_empty();
        self.used.extend(matching);
        is_listed
    }

    fn note_unused(&self, notes: &mut Notes) {
        let unused = self.entries.iter().filter(|entry| !self.used.contains(&entry.to_lowercase()));
        unused.for_each(|entry| notes.add(NoteKind::ExceptUnused, excerpt(entry)));
    }
}

/// The zones of the city so far.
#[derive(Default)]
struct Selected {
    zones: Vec<(Place, NoFlyZone)>,
    corners: usize,
}

impl Selected {
    fn add(&mut self, mut zone: Surface, area: &Shape, region: Rect, notes: &mut Notes) -> Result<(), Error> {
        let place = zone.place.clone();
        let (near, far): (Vec<_>, Vec<_>) =
            std::mem::take(&mut zone.outlines).into_iter().partition(|part| area.frame.rect(part).intersects(&region));
        if !far.is_empty() {
            notes.add(NoteKind::OutsideArea, format_args!("{place}: {} of its polygons", far.len()));
        }
        self.corners += corner_count(&near);
        self.check_limits(near.len()).map_err(|reason| reason.at(&place))?;
        let remarks = [
            zone.role.is_none().then_some(NoteKind::ZoneAssumed),
            (!near.iter().any(|part| area.intersects(part))).then_some(NoteKind::NearArea),
        ];
        remarks.into_iter().flatten().chain(zone.remarks.iter().copied()).for_each(|kind| match kind {
            NoteKind::AboveCeiling => notes.add(kind, format_args!("{place}: only its upper volumes")),
            _ => notes.add(kind, &place),
        });
        zone.outlines = near;
        self.zones.extend(polygons(&zone).map(|polygon| (place.clone(), polygon)));
        Ok(())
    }

    /// Rejects a broken zone in the area, closes the box around one that a detour could reach, and skips any other.
    fn add_broken(&mut self, broken: Broken, area: &Shape, region: Rect, notes: &mut Notes) -> Result<(), Error> {
        let Broken { extent, error, .. } = broken;
        if area.intersects(&box_around(&extent.outlines[0].vertices, BROKEN_MARGIN_KM)) {
            return Err(error);
        }
        if !reaches(&extent, area, region) {
            notes.add(NoteKind::BrokenSkipped, error);
            return Ok(());
        }
        notes.add(NoteKind::Repaired, format_args!("{error}. The box around it is closed"));
        self.add(extent, area, region, notes)
    }

    fn check_limits(&self, more: usize) -> Result<(), Reason> {
        let (what, max) = if self.zones.len() + more > NO_FLY_MAX {
            ("no-fly zones in and near the area", NO_FLY_MAX)
        } else if self.corners > no_fly::CORNERS_MAX {
            ("corners of no-fly zones in and near the area", no_fly::CORNERS_MAX)
        } else {
            return Ok(());
        };
        Err(Reason::Limit { what, max })
    }
}
