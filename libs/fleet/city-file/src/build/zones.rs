//! The no-fly zones of the city: those of the files that a drone could reach.

use std::collections::BTreeSet;

use domain::city::Outline;
use domain::geo::Point;
use domain::no_fly::{self, NO_FLY_MAX, NoFlyZone};
use domain::zones::ZonesConfig;
use geo::{Intersects as _, Rect};

use super::{check_exchanged, of_current};
use crate::error::{Error, Reason};
use crate::found::{Found, Role, Surface};
use crate::place::{Place, shown};
use crate::report::{NoteKind, Notes};
use crate::shape::{Shape, around, grown};

/// Routes keep a distance from zones, and real drones drift. A zone this near to where they may fly is kept.
const MARGIN_KM: f64 = 1.0;

/// How far beyond the area and its chargers a detour is followed. Going there and back takes most of a battery.
const DETOUR_MAX_KM: f64 = 20.0;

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
    let mut zones = std::mem::take(&mut found.surfaces);
    zones
        .iter()
        .try_for_each(|zone| check_exchanged(area, zone.first_corner(), &zone.place))?;

    let is_any_near = zones.iter().any(|zone| reaches(zone, area, grown(flown, MARGIN_KM)));
    if !is_any_near && !zones.is_empty() {
        let files: BTreeSet<&str> = zones.iter().map(|zone| &*zone.place.file).collect();
        files
            .iter()
            .for_each(|file| found.notes.add(NoteKind::NoZoneNear, file));
    }
    let given = zones.len();
    if !is_any_near && !found.settings.lists_zones && !found.settings.replace {
        zones.extend(current.no_fly.zones().iter().enumerate().map(surface_of));
    }

    let mut exceptions = Exceptions::new(&found.settings.except);
    let verdicts: Vec<_> = zones
        .iter()
        .map(|zone| why_inactive(zone, &mut exceptions, now))
        .collect();
    exceptions.note_unused(&mut found.notes);
    let active = zones.iter().zip(&verdicts).filter(|(_, verdict)| verdict.is_none());
    let region = region(
        flown,
        active
            .flat_map(|(zone, _)| &zone.outlines)
            .map(|part| area.frame.rect(part))
            .collect(),
    );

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
    if kept > 0 {
        let item = format_args!("no-fly zones: {kept}; if the area has grown, set their files again");
        found.notes.add(NoteKind::Kept, item);
    }
    Ok(selected.zones)
}

fn surface_of((index, zone): (usize, &NoFlyZone)) -> Surface {
    Surface {
        place: of_current("no_fly", index, zone.name.as_ref()),
        role: Some(Role::Zone),
        outlines: vec![Outline {
            vertices: zone.vertices.clone(),
            holes: zone.holes.clone(),
        }],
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
        self.corners += near
            .iter()
            .flat_map(|part| part.holes.iter().chain([&part.vertices]))
            .map(Vec::len)
            .sum::<usize>();
        self.check_limits(near.len()).map_err(|reason| reason.at(&place))?;
        let remarks = [
            zone.role.is_none().then_some(NoteKind::ZoneAssumed),
            (!near.iter().any(|part| area.meets(part))).then_some(NoteKind::NearArea),
        ];
        remarks
            .into_iter()
            .flatten()
            .chain(zone.remarks)
            .for_each(|kind| notes.add(kind, &place));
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
