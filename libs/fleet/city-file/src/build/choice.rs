//! Infers which polygons are the area if none is labelled. A wrong guess would replace a city by a no-fly zone, so ambiguity is an error.

use std::collections::{BTreeMap, BTreeSet};

use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::{check_exchanged, districts};
use crate::error::{Error, Reason};
use crate::parsed::{Parsed, Role, Surface};
use crate::report::NoteKind;
use crate::shape::{Shape, km2_of};

/// A polygon inside a user-defined city with less than this share of its size is more likely a zone than a new area.
const SMALL_SHARE: f64 = 0.25;

/// How many of the largest polygons are tried.
const CANDIDATES_MAX: usize = 32;

/// Marks the polygons that are evidently the area, and reports why.
pub(super) fn mark_area(parsed: &mut Parsed, current: &ZonesConfig) -> Result<(), Error> {
    let is_stated = |surface: &Surface| surface.role == Some(Role::Area) && !surface.is_role_vague;
    if parsed.settings.bounds.is_some() || parsed.surfaces.iter().any(is_stated) {
        return Ok(());
    }
    mark_districts(parsed, current)?;
    let has_area = parsed.surfaces.iter().any(|surface| surface.role == Some(Role::Area));
    if has_area {
        return Ok(());
    }
    if let Some((index, why)) = AreaSearch::new(parsed, current).decide()? {
        let area = &mut parsed.surfaces[index];
        area.role = Some(Role::Area);
        parsed.notes.add(NoteKind::AreaChosen, format_args!("{}: {why}", area.place));
    }
    Ok(())
}

/// Marks the districts of the files that are named after the area, or else those of the only file that could hold it.
fn mark_districts(parsed: &mut Parsed, current: &ZonesConfig) -> Result<(), Error> {
    let mut files: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (index, surface) in parsed.surfaces.iter().enumerate() {
        let document = &parsed.documents[surface.document];
        let may_be_district = surface.is_role_vague && (surface.role != Some(Role::Zone) || document.is_area);
        if may_be_district && !document.is_no_fly && document.role != Some(Role::Zone) {
            files.entry(surface.document).or_default().push(index);
        }
    }
    let is_named = files.keys().any(|document| parsed.documents[*document].is_area);
    files.retain(|document, _| parsed.documents[*document].is_area == is_named);
    let lone: BTreeSet<usize> =
        files.iter().filter(|(_, indices)| indices.len() == 1).map(|(document, _)| *document).collect();
    let mut is_chosen = false;
    for (document, indices) in files.into_iter().filter(|(_, indices)| indices.len() > 1) {
        let members = districts::among(&parsed.surfaces, &indices, is_named);
        if members.is_empty() || !(is_named || are_the_city(parsed, current, &members, !lone.is_empty(), is_chosen)?) {
            continue;
        }
        is_chosen = true;
        let why = if is_named { "the name of the file says so" } else { "they lie side by side, like districts" };
        let (file, count) = (&parsed.surfaces[members[0]].place.file, members.len());
        parsed.notes.add(NoteKind::AreaChosen, format_args!("{file}, {count} of its polygons: {why}"));
        for index in members {
            parsed.surfaces[index].role = Some(Role::Area);
        }
        for broken in parsed.broken.iter_mut().filter(|broken| broken.extent.document == document) {
            broken.extent.role.get_or_insert(Role::Area);
        }
    }
    // The outline of the city may come with its districts.
    for surface in &mut parsed.surfaces {
        if is_chosen && lone.contains(&surface.document) && is_named && surface.role.is_none() {
            surface.role = Some(Role::Area);
            parsed.notes.add(NoteKind::AreaChosen, format_args!("{}: the name of its file says so", surface.place));
        }
    }
    Ok(())
}

/// Whether polygons that lie side by side are the area. Zones may do so too, such as the sectors around an airport. The competing
/// candidates are a polygon that is alone in its file, a much larger one, and districts that are chosen already.
fn are_the_city(
    parsed: &Parsed,
    current: &ZonesConfig,
    members: &[usize],
    has_lone: bool,
    is_chosen: bool,
) -> Result<bool, Error> {
    let outlines: Vec<_> = members.iter().flat_map(|index| parsed.surfaces[*index].outlines.clone()).collect();
    let (shape, current_area) = (Shape::new(&outlines), Shape::area_of(current));
    let document = parsed.surfaces[members[0]].document;
    let (km2, mut elsewhere) = (shape.km2(), parsed.surfaces.iter().filter(|other| other.document != document));
    let is_larger =
        |other: &Surface| other.role.is_none() && may_be_area(parsed, other) && km2_of(&other.outlines) > 2.0 * km2;
    if !is_chosen && elsewhere.any(|other| other.role == Some(Role::Area)) {
        return Ok(false);
    }
    let has_larger = parsed.surfaces.iter().any(is_larger);
    let has_rival = is_chosen || has_lone || has_larger;
    let is_custom = !parsed.settings.replace && current.bounds != domain::zones::ROME;
    let intersects_current = !parsed.settings.replace && outlines.iter().any(|part| current_area.intersects(part));
    let ambiguity = Err(Reason::Ambiguous.at(&parsed.surfaces[members[0]].place));
    if !parsed.chargers.is_empty() {
        let holds_chargers =
            is_majority(parsed.chargers.iter().map(|candidate| candidate.charger.pos), |at| shape.contains(at));
        let is_small_part = is_custom && intersects_current && shape.km2() < SMALL_SHARE * current_area.km2();
        return if holds_chargers && (has_rival || is_small_part) { ambiguity } else { Ok(holds_chargers) };
    }
    if intersects_current && is_majority(current.charge_points(), |at| shape.contains(at)) {
        return ambiguity;
    }
    let qualifies = !intersects_current && !is_custom && !has_larger;
    if qualifies && has_rival { ambiguity } else { Ok(qualifies) }
}

/// The index of a polygon, and why it is the area.
type Chosen = Option<(usize, &'static str)>;

struct AreaSearch<'a> {
    parsed: &'a Parsed,
    /// Polygons without a role, the largest first.
    candidates: Vec<(usize, Shape)>,
    /// How many polygon features each document has.
    counts: BTreeMap<usize, usize>,
    current: &'a ZonesConfig,
    current_area: Shape,
}

impl<'a> AreaSearch<'a> {
    fn new(parsed: &'a Parsed, current: &'a ZonesConfig) -> Self {
        let mut counts = BTreeMap::new();
        let mut sizes = Vec::new();
        for (index, surface) in parsed.surfaces.iter().enumerate() {
            *counts.entry(surface.document).or_default() += 1;
            if surface.role.is_none() && may_be_area(parsed, surface) {
                sizes.push((index, km2_of(&surface.outlines)));
            }
        }
        // A polygon that is alone in its file is tried even if a file of zones has many larger ones.
        let is_alone = |index: usize| counts[&parsed.surfaces[index].document] == 1;
        sizes.sort_by(|a, b| is_alone(b.0).cmp(&is_alone(a.0)).then(b.1.total_cmp(&a.1)));
        sizes.truncate(CANDIDATES_MAX);
        sizes.sort_by(|a, b| b.1.total_cmp(&a.1));
        let shape = |(index, _): (usize, f64)| (index, Shape::new(&parsed.surfaces[index].outlines));
        Self {
            parsed,
            candidates: sizes.into_iter().map(shape).collect(),
            counts,
            current,
            current_area: Shape::area_of(current),
        }
    }

    fn surface(&self, index: usize) -> &'a Surface {
        &self.parsed.surfaces[index]
    }

    fn is_alone(&self, index: usize) -> bool {
        self.counts[&self.surface(index).document] == 1
    }

    fn decide(&self) -> Result<Chosen, Error> {
        let is_named = |index: usize| self.parsed.documents[self.surface(index).document].role == Some(Role::Area);
        if let Some((index, _)) = self.candidates.iter().find(|(index, _)| self.is_alone(*index) && is_named(*index)) {
            return Ok(Some((*index, "the name of its file says so")));
        }
        if self.parsed.chargers.is_empty() { self.by_other_polygons() } else { self.by_chargers() }
    }

    /// A zone rarely contains chargers, so the polygon around most of them is the area.
    fn by_chargers(&self) -> Result<Chosen, Error> {
        let chargers = self.parsed.chargers.iter().map(|candidate| candidate.charger.pos);
        // Chargers with exchanged coordinates count, so that the error names them.
        let holds =
            |shape: &Shape| is_majority(chargers.clone(), |at| shape.contains(at) || shape.contains_exchanged(at));
        let Some((index, shape)) = self.candidates.iter().find(|(_, shape)| holds(shape)) else {
            return Ok(None);
        };
        if self.is_small_part(*index, shape) || self.has_peers(*index, shape) {
            return Err(self.ambiguity(*index));
        }
        Ok(Some((*index, "it contains the chargers")))
    }

    fn by_other_polygons(&self) -> Result<Chosen, Error> {
        let mut dominant = self.candidates.iter().filter(|(index, shape)| self.dominates_its_file(*index, shape));
        let Some((index, shape)) = dominant.next() else {
            return Ok(None);
        };
        let (index, surface) = (*index, self.surface(*index));
        let why =
            if self.is_alone(index) { "it is the only polygon of its file" } else { "it contains the other polygons" };
        if !self.parsed.settings.replace {
            check_exchanged(&self.current_area, surface.first_corner(), &surface.place)?;
            if self.intersects_current(index) {
                // Otherwise it is a zone of the current city.
                if !is_majority(self.current.charge_points(), |at| shape.contains(at))
                    || self.is_small_part(index, shape)
                {
                    return Ok(None);
                }
            } else if self.is_current_custom() && !self.holds_another(index, shape) {
                return Err(self.ambiguity(index));
            }
        }
        if dominant.any(|(other, _)| !self.surface(*other).corners().all(|at| shape.contains(at))) {
            return Err(self.ambiguity(index));
        }
        Ok(Some((index, why)))
    }

    /// Whether each other polygon of its file is much smaller, and reaches into it.
    fn dominates_its_file(&self, index: usize, shape: &Shape) -> bool {
        let mut neighbours = self.others(index).filter(|other| other.document == self.surface(index).document);
        let is_smaller = |other: &Surface| km2_of(&other.outlines) < shape.km2() / 2.0;
        neighbours.all(|other| other.corners().any(|at| shape.contains(at)) && is_smaller(other))
    }

    /// Whether its file looks like districts that water separates: several polygons of its size, and nothing inside it.
    fn has_peers(&self, index: usize, shape: &Shape) -> bool {
        let (document, km2) = (self.surface(index).document, shape.km2());
        let siblings = || self.others(index).filter(move |other| other.document == document);
        let peers = siblings().filter(|other| other.role.is_none() && km2_of(&other.outlines) > SMALL_SHARE * km2);
        peers.count() > 1
            && self.parsed.chargers.iter().all(|candidate| candidate.document != document)
            && !siblings().any(|other| other.corners().all(|at| shape.contains(at)))
    }

    fn holds_another(&self, index: usize, shape: &Shape) -> bool {
        self.others(index).any(|other| other.corners().any(|at| shape.contains(at)))
    }

    fn others(&self, index: usize) -> impl Iterator<Item = &'a Surface> {
        let surfaces = self.parsed.surfaces.iter().enumerate();
        surfaces.filter_map(move |(other, surface)| (other != index).then_some(surface))
    }

    fn intersects_current(&self, index: usize) -> bool {
        self.surface(index).outlines.iter().any(|outline| self.current_area.intersects(outline))
    }

    /// Whether the current city is user-defined. Replacing the default one loses nothing.
    fn is_current_custom(&self) -> bool {
        self.current.bounds != domain::zones::ROME
    }

    fn is_small_part(&self, index: usize, shape: &Shape) -> bool {
        let is_small = shape.km2() < SMALL_SHARE * self.current_area.km2();
        !self.parsed.settings.replace && self.is_current_custom() && is_small && self.intersects_current(index)
    }

    fn ambiguity(&self, index: usize) -> Error {
        Reason::Ambiguous.at(&self.surface(index).place)
    }
}

/// In a file that is named after zones, only chargers in the same file make a polygon the area.
fn may_be_area(parsed: &Parsed, surface: &Surface) -> bool {
    let document = &parsed.documents[surface.document];
    let has_chargers = || parsed.chargers.first().is_some_and(|candidate| candidate.place.file == surface.place.file);
    !document.is_no_fly && (document.role != Some(Role::Zone) || has_chargers())
}

fn is_majority(points: impl ExactSizeIterator<Item = Point>, test: impl Fn(Point) -> bool) -> bool {
    let all = points.len();
    2 * points.filter(|at| test(*at)).count() > all
}
