//! The no-fly zones of the city: those of the files that a drone could reach.

use std::collections::BTreeSet;

use domain::city::Outline;
use domain::geo::Point;
use domain::no_fly::{self, NO_FLY_MAX, NoFlyZone};
use domain::zones::ZonesConfig;
use geo::{Intersects as _, Rect};

use super::{check_exchanged, of_current};
use crate::error::{Error, Reason};
use crate::found::{Broken, Found, Role, Surface};
use crate::place::{Place, shown};
use crate::report::{NoteKind, Notes};
use crate::shape::{Shape, around, box_around, corner_count, grown, outline_of};

/// Routes keep a distance from zones, and real drones drift. A zone this near to where they may fly is kept.
const MARGIN_KM: f64 = 1.0;

/// How far beyond the area and its chargers a detour is followed. Going there and back takes most of a battery.
const DETOUR_MAX_KM: f64 = 20.0;

/// A broken zone may have lost corners, so one this near to the area may have been meant to reach into it.
const BROKEN_MARGIN_KM: f64 = 3.0;

/// The zones of the files, or without any near the area those of the current city.
pub(super) fn select(
    found: &mut Found,
    current: &ZonesConfig,
    area: &Shape,
    chargers: &[Point],
    now: f64,
) -> Result<Vec<(Place, NoFlyZone)>, Error> {
    let stops = chargers.iter().map(|at| area.frame.coord(*at));
    let flown = stops.map(|at| Rect::new(at, at)).fold(area.rect, around);
    note_markers(found, area, grown(flown, BROKEN_MARGIN_KM));
    let mut zones = std::mem::take(&mut found.surfaces);
    zones
        .iter_mut()
        .for_each(|zone| zone.outlines.append(&mut zone.slivers));
    zones
        .iter()
        .chain(found.broken.iter().map(|broken| &broken.extent))
        .try_for_each(|zone| check_exchanged(area, zone.first_corner(), &zone.place))?;

    let is_any_near = zones.iter().any(|zone| reaches(zone, area, grown(flown, MARGIN_KM)));
    if !is_any_near && !found.settings.add {
        let files: BTreeSet<&str> = zones.iter().map(|zone| &*zone.place.file).collect();
        files
            .iter()
            .for_each(|file| found.notes.add(NoteKind::NoZoneNear, file));
    }
    let given = zones.len();
    let ceiling_m = found.settings.ceiling_m(current);
    if !is_any_near && !found.settings.lists_zones && !found.settings.replace && !found.settings.add {
        check_ceiling(ceiling_m, current, area, &mut found.notes)?;
        zones.extend(current.no_fly.zones().iter().enumerate().map(surface_of));
    }

    let mut exceptions = Exceptions::new(&found.settings.except);
    let mut verdicts = Vec::new();
    for zone in &mut zones {
        verdicts.push(why_inactive(zone, &mut exceptions, now).or_else(|| cut_at(ceiling_m?, zone)));
    }
    let mut broken = std::mem::take(&mut found.broken);
    for inactive in broken.extract_if(.., |broken| {
        why_inactive(&broken.extent, &mut exceptions, now).is_some()
    }) {
        found.notes.add(NoteKind::BrokenSkipped, inactive.error);
    }
    exceptions.note_unused(&mut found.notes);
    let active = zones.iter().zip(&verdicts).filter(|(_, verdict)| verdict.is_none());
    let active = active
        .map(|(zone, _)| zone)
        .chain(broken.iter().map(|broken| &broken.extent));
    let mut obstacles: Vec<Rect> = active
        .flat_map(|zone| &zone.outlines)
        .map(|part| area.frame.rect(part))
        .collect();
    if found.settings.add {
        obstacles.extend(
            current
                .no_fly
                .zones()
                .iter()
                .map(|zone| area.frame.rect(&outline_of(zone))),
        );
    }
    let region = region(flown, obstacles);

    let (mut selected, mut kept) = (Selected::default(), 0);
    for (index, (zone, verdict)) in zones.into_iter().zip(verdicts).enumerate() {
        let is_near = reaches(&zone, area, region);
        match verdict {
            None if is_near => {
                kept += usize::from(index >= given);
                selected.add(zone, area, region, &mut found.notes)?;
            }
            // It is reported as removed.
            _ if index >= given => {}
            Some(kind) if is_near => found.notes.add(kind, &zone.place),
            _ => note_outside(&zone, area, &mut found.notes),
        }
    }
    broken
        .into_iter()
        .try_for_each(|broken| selected.add_broken(broken, area, region, &mut found.notes))?;
    if kept > 0 {
        let item = format_args!("no-fly zones: {kept}; if the area has grown, set their files again");
        found.notes.add(NoteKind::Kept, item);
    }
    Ok(selected.zones)
}

/// A point among zones may stand for a circle, so one that is `near` gets a warning.
fn note_markers(found: &mut Found, area: &Shape, near: Rect) {
    let advice = "give it a property such as \"radius\": 150, in metres, or give chargers as --chargers";
    for (place, points) in &found.markers {
        let is_near = points.iter().any(|at| near.intersects(&area.frame.coord(*at)));
        let (kind, detail) = if is_near {
            (NoteKind::NoGeometry, advice)
        } else {
            (NoteKind::FeatureIgnored, "it is outside the area")
        };
        found
            .notes
            .add(kind, format_args!("{place}: a point among zones; {detail}"));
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

/// Removes the parts of a zone that begin at or above the ceiling. If all do, the zone stays whole and gets a verdict.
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
    zone.outlines
        .iter()
        .any(|part| area.frame.rect(part).intersects(&region))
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

/// Where drones may fly: `flown`, and around each zone in their way, which may lead them to further zones.
fn region(flown: Rect, mut zones: Vec<Rect>) -> Rect {
    let limit = grown(flown, DETOUR_MAX_KM);
    zones.retain(|zone| zone.intersects(&limit));
    let mut reached = flown;
    loop {
        let region = grown(reached, MARGIN_KM);
        let Some(met) = zones.extract_if(.., |zone| zone.intersects(&region)).reduce(around) else {
            let (min, max) = (region.min(), region.max());
            return Rect::new(
                (min.x.max(limit.min().x), min.y.max(limit.min().y)),
                (max.x.min(limit.max().x), max.y.min(limit.max().y)),
            );
        };
        reached = around(reached, met);
    }
}

/// The entries of `except`, compared without case.
struct Exceptions<'a> {
    entries: &'a [String],
    listed: BTreeSet<String>,
    used: BTreeSet<String>,
}

impl<'a> Exceptions<'a> {
    fn new(entries: &'a [String]) -> Self {
        Self {
            entries,
            listed: entries.iter().map(|entry| entry.to_lowercase()).collect(),
            used: BTreeSet::new(),
        }
    }

    fn lists(&mut self, zone: &Surface) -> bool {
        let labels = zone
            .labels
            .iter()
            .chain(&zone.place.name)
            .map(|label| label.to_lowercase());
        let matching: Vec<_> = labels.filter(|label| self.listed.contains(label)).collect();
        let is_listed = !matching.is_empty();
        self.used.extend(matching);
        is_listed
    }

    fn note_unused(&self, notes: &mut Notes) {
        let unused = self
            .entries
            .iter()
            .filter(|entry| !self.used.contains(&entry.to_lowercase()));
        unused.for_each(|entry| notes.add(NoteKind::ExceptUnused, shown(entry)));
    }
}

/// The zones of the city so far.
#[derive(Default)]
struct Selected {
    zones: Vec<(Place, NoFlyZone)>,
    corners: usize,
}

impl Selected {
    fn add(&mut self, zone: Surface, area: &Shape, region: Rect, notes: &mut Notes) -> Result<(), Error> {
        let place = zone.place;
        let (near, far): (Vec<_>, Vec<_>) = zone
            .outlines
            .into_iter()
            .partition(|part| area.frame.rect(part).intersects(&region));
        if !far.is_empty() {
            notes.add(
                NoteKind::OutsideArea,
                format_args!("{place}: {} of its polygons", far.len()),
            );
        }
        self.corners += corner_count(&near);
        self.check_limits(near.len()).map_err(|reason| reason.at(&place))?;
        let remarks = [
            zone.role.is_none().then_some(NoteKind::ZoneAssumed),
            (!near.iter().any(|part| area.meets(part))).then_some(NoteKind::NearArea),
        ];
        remarks
            .into_iter()
            .flatten()
            .chain(zone.remarks)
            .for_each(|kind| match kind {
                NoteKind::AboveCeiling => notes.add(kind, format_args!("{place}: only its upper volumes")),
                _ => notes.add(kind, &place),
            });
        self.zones.extend(near.into_iter().map(|Outline { vertices, holes }| {
            let (name, valid) = (place.name.clone(), zone.valid.clone());
            (
                place.clone(),
                NoFlyZone {
                    name,
                    vertices,
                    holes,
                    valid,
                },
            )
        }));
        Ok(())
    }

    /// Rejects a broken zone in the area, closes the box around one that a detour could reach, and skips any other.
    fn add_broken(&mut self, broken: Broken, area: &Shape, region: Rect, notes: &mut Notes) -> Result<(), Error> {
        let Broken { extent, error, .. } = broken;
        if area.meets(&box_around(&extent.outlines[0].vertices, BROKEN_MARGIN_KM)) {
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
