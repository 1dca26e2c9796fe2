//! Selects the no-fly zones of the city: those of the files that a drone could reach, now or after a later change.

use std::collections::BTreeSet;

use domain::city::Outline;
use domain::geo::Point;
use domain::no_fly::{self, NO_FLY_MAX, NoFlyZone, SetBy};
use domain::zones::ZonesConfig;
use geo::{Intersects as _, Rect};

use super::capacity::{self, ADD_PERCENT, SET_PERCENT};
use super::known::Coverage;
use super::region::{self, Detour, MARGIN_KM};
use super::{check_exchanged, of_current};
use crate::Options;
use crate::error::{Error, Reason};
use crate::parsed::{Broken, Parsed, Role, Settings, Surface};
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

/// The zones of the files, and the current ones that they do not replace.
///
/// Files replace the zones that came from files, and even those only if they have any near the area.
pub(super) fn select(
    parsed: &mut Parsed,
    current: &ZonesConfig,
    area: &Shape,
    chargers: &[Point],
    options: &Options,
    detour: Detour,
) -> Result<Selection, Error> {
    let now = options.now;
    let flown = region::flown(area, chargers.iter().copied());
    let horizon = grown(area.rect, detour.horizon_km());
    let mut zones = std::mem::take(&mut parsed.surfaces);
    zones.iter_mut().for_each(|zone| zone.outlines.append(&mut zone.slivers));
    zones
        .iter()
        .chain(parsed.broken.iter().map(|broken| &broken.extent))
        .filter(|zone| !zone.outlines.is_empty())
        .try_for_each(|zone| check_exchanged(area, zone.first_corner(), &zone.place))?;

    for zone in zones.iter_mut().chain(parsed.broken.iter_mut().map(|broken| &mut broken.extent)) {
        zone.set_by = set_by(zone, &parsed.settings);
    }

    let given = zones.len();
    let ceiling_m = parsed.settings.ceiling_m(current);
    let is_inherited =
        parsed.settings.add || keeps_current(parsed, &zones, current, area, grown(flown, MARGIN_KM), horizon);
    if is_inherited && !parsed.settings.add {
        check_ceiling(ceiling_m, current, area, &mut parsed.notes)?;
    }
    if !parsed.settings.add {
        let earlier = if parsed.settings.replace { &options.earlier_zones[..] } else { current.no_fly.zones() };
        let repeated: Vec<_> = zones.iter().filter(|zone| reaches(zone, area, horizon)).flat_map(polygons).collect();
        let is_repeated = |zone: &NoFlyZone| repeated.iter().any(|other| other.is_same(zone));
        let stays = |zone: &NoFlyZone| match zone.set_by {
            Some(SetBy::Add | SetBy::Setting) => true,
            Some(SetBy::Files) => is_inherited && !is_repeated(zone),
            // It may have been added by hand.
            None => !is_repeated(zone),
        };
        zones.extend(earlier.iter().enumerate().filter(|(_, zone)| stays(zone)).map(surface_of));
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
    let mut selected = Selected::default();
    let mut distant = Notes::default();
    let mut kept = Vec::new();
    for (index, (zone, skip_reason)) in zones.into_iter().zip(skip_reasons).enumerate() {
        let region = if is_pinned(index, &zone) { pinned_region } else { region };
        let is_near = reaches(&zone, area, region);
        let notes = if reaches(&zone, area, core) { &mut parsed.notes } else { &mut distant };
        match skip_reason {
            None if is_near => {
                if index >= given {
                    kept.push((zone.place.clone(), zone.set_by));
                    selected.drop_copies_of(&zone);
                }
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
    if !is_inherited {
        note_kept(&kept, &mut parsed.notes);
    } else if !kept.is_empty() {
        parsed.notes.add(NoteKind::Kept, format_args!("no-fly zones: {}", kept.len()));
    }
    let coverage = if is_inherited { Coverage::Inherited } else { Coverage::Fresh };
    Ok(Selection { zones: selected.zones, coverage: coverage(region) })
}

/// How a zone of the files comes into the city. Those of a saved city stay what they were.
fn set_by(zone: &Surface, settings: &Settings) -> Option<SetBy> {
    if settings.add {
        Some(SetBy::Add)
    } else if settings.is_saved(&zone.place) {
        zone.set_by
    } else {
        zone.set_by.or(Some(SetBy::Files))
    }
}

/// Names the zones that stay beside a new set.
fn note_kept(kept: &[(Place, Option<SetBy>)], notes: &mut Notes) {
    for (place, set_by) in kept {
        let why = match set_by {
            Some(SetBy::Add) => "it was added",
            Some(SetBy::Setting) => "it is from NO_FLY_ZONES",
            Some(SetBy::Files) | None => "it may have been added",
        };
        notes.add(NoteKind::Kept, format_args!("{place}: {why}"));
    }
    if kept.iter().any(|(_, set_by)| set_by.is_none()) {
        let warning = "No-fly zones that the files lack are kept, as the city has no record of whether they were added; \
            `city remove` deletes one, and `city set --replace` all";
        notes.escalate(NoteKind::Kept, warning);
    }
}

/// Whether the current zones of files stay beside the `given` ones. The file of a neighbouring town must not remove those `near` the area.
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
    let of_files = current.no_fly.zones().iter().filter(|zone| matches!(zone.set_by, Some(SetBy::Files) | None));
    let present = area.frame.rects(of_files);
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
        set_by: zone.set_by,
    })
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
        set_by: zone.set_by,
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

    /// Removes the copies that the files have of a zone that is `kept`. One of `NO_FLY_ZONES` may go before its copy does, so both stay.
    fn drop_copies_of(&mut self, kept: &Surface) {
        for kept in polygons(kept) {
            let is_copy = |zone: &NoFlyZone| {
                zone.is_same(&kept) && (kept.set_by == Some(SetBy::Add) || kept.set_by == zone.set_by)
            };
            self.zones.retain(|(_, zone)| !is_copy(zone));
        }
    }

    /// Rejects a broken zone that may be in or near the area, closes the box around one that a detour could reach, and skips any other.
    fn add_broken(&mut self, broken: Broken, area: &Shape, region: Rect, notes: &mut Notes) -> Result<(), Error> {
        let Broken { extent, error, label, .. } = broken;
        let is_near = |outline: &Outline| area.intersects(&box_around(&outline.vertices, BROKEN_MARGIN_KM));
        if extent.outlines.first().is_none_or(is_near) {
            return Err(Reason::UnreadableZone { cause: error.reason, label }.at(&error.place));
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
