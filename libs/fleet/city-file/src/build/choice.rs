//! Which polygons are the area, if none says so. A wrong guess would replace a city by a no-fly zone, so doubt is an error.

use std::collections::{BTreeMap, BTreeSet};

use domain::geo::Point;
use domain::zones::ZonesConfig;

use super::{check_exchanged, districts};
use crate::error::{Error, Reason};
use crate::found::{Found, Role, Surface};
use crate::report::NoteKind;
use crate::shape::{Shape, km2_of};

/// A polygon inside a team's city with less than this share of its size is more likely a zone than a new area.
const SMALL_SHARE: f64 = 0.25;

/// How many of the largest polygons are tried.
const CANDIDATES_MAX: usize = 32;

/// Marks the polygons that are evidently the area, and reports why.
pub(super) fn mark_area(found: &mut Found, current: &ZonesConfig) -> Result<(), Error> {
    let is_stated = |surface: &Surface| surface.role == Some(Role::Area) && !surface.is_role_vague;
    if found.settings.bounds.is_some() || found.surfaces.iter().any(is_stated) {
        return Ok(());
    }
    mark_districts(found, current)?;
    let has_area = found.surfaces.iter().any(|surface| surface.role == Some(Role::Area));
    if has_area {
        return Ok(());
    }
    if let Some((index, why)) = Choice::new(found, current).decide()? {
        let area = &mut found.surfaces[index];
        area.role = Some(Role::Area);
        found
            .notes
            .add(NoteKind::AreaChosen, format_args!("{}: {why}", area.place));
    }
    Ok(())
}

/// Marks the districts of the files that are named after the area, or else those of the only file that could hold it.
fn mark_districts(found: &mut Found, current: &ZonesConfig) -> Result<(), Error> {
    let mut files: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (index, surface) in found.surfaces.iter().enumerate() {
        let document = &found.documents[surface.document];
        let may_be_district = surface.is_role_vague && (surface.role != Some(Role::Zone) || document.is_area);
        if may_be_district && !document.is_no_fly && document.role != Some(Role::Zone) {
            files.entry(surface.document).or_default().push(index);
        }
    }
    let is_named = files.keys().any(|document| found.documents[*document].is_area);
    files.retain(|document, _| found.documents[*document].is_area == is_named);
    let lone: BTreeSet<usize> = files
        .iter()
        .filter(|(_, indices)| indices.len() == 1)
        .map(|(document, _)| *document)
        .collect();
    let mut is_chosen = false;
    for (document, indices) in files.into_iter().filter(|(_, indices)| indices.len() > 1) {
        let members = districts::among(&found.surfaces, &indices, is_named);
        if members.is_empty() || !(is_named || are_the_city(found, current, &members, !lone.is_empty(), is_chosen)?) {
            continue;
        }
        is_chosen = true;
        let why = if is_named {
            "the name of the file says so"
        } else {
            "they lie side by side, like districts"
        };
        let (file, count) = (&found.surfaces[members[0]].place.file, members.len());
        found.notes.add(
            NoteKind::AreaChosen,
            format_args!("{file}, {count} of its polygons: {why}"),
        );
        for index in members {
            found.surfaces[index].role = Some(Role::Area);
        }
        for broken in found
            .broken
            .iter_mut()
            .filter(|broken| broken.extent.document == document)
        {
            broken.extent.role.get_or_insert(Role::Area);
        }
    }
    // The outline of the city may come with its districts.
    for surface in &mut found.surfaces {
        if is_chosen && lone.contains(&surface.document) && is_named && surface.role.is_none() {
            surface.role = Some(Role::Area);
            found.notes.add(
                NoteKind::AreaChosen,
                format_args!("{}: the name of its file says so", surface.place),
            );
        }
    }
    Ok(())
}

/// Whether polygons that lie side by side are the area. Zones may do so too, such as the sectors around an airport.
/// Its rivals are a polygon that is alone in its file, a much larger one, and districts that are chosen already.
fn are_the_city(
    found: &Found,
    current: &ZonesConfig,
    members: &[usize],
    has_lone: bool,
    is_chosen: bool,
) -> Result<bool, Error> {
    let outlines: Vec<_> = members
        .iter()
        .flat_map(|index| found.surfaces[*index].outlines.clone())
        .collect();
    let (shape, current_area) = (Shape::new(&outlines), Shape::area_of(current));
    let document = found.surfaces[members[0]].document;
    let (km2, mut elsewhere) = (
        shape.km2(),
        found.surfaces.iter().filter(|other| other.document != document),
    );
    let is_larger =
        |other: &Surface| other.role.is_none() && may_be_area(found, other) && km2_of(&other.outlines) > 2.0 * km2;
    if !is_chosen && elsewhere.any(|other| other.role == Some(Role::Area)) {
        return Ok(false);
    }
    let is_outsized = found.surfaces.iter().any(is_larger);
    let has_rival = is_chosen || has_lone || is_outsized;
    let is_own = !found.settings.replace && current.bounds != domain::zones::ROME;
    let meets_current = !found.settings.replace && outlines.iter().any(|part| current_area.meets(part));
    let doubt = Err(Reason::Ambiguous.at(&found.surfaces[members[0]].place));
    if !found.chargers.is_empty() {
        let holds_chargers = is_most(found.chargers.iter().map(|station| station.charger.pos), |at| {
            shape.contains(at)
        });
        let is_small_part = is_own && meets_current && shape.km2() < SMALL_SHARE * current_area.km2();
        return if holds_chargers && (has_rival || is_small_part) {
            doubt
        } else {
            Ok(holds_chargers)
        };
    }
    if meets_current && is_most(current.charge_points(), |at| shape.contains(at)) {
        return doubt;
    }
    let qualifies = !meets_current && !is_own && !is_outsized;
    if qualifies && has_rival { doubt } else { Ok(qualifies) }
}

/// The index of a polygon, and why it is the area.
type Chosen = Option<(usize, &'static str)>;

struct Choice<'a> {
    found: &'a Found,
    /// Polygons without a role, the largest first.
    candidates: Vec<(usize, Shape)>,
    /// How many polygon features each document has.
    counts: BTreeMap<usize, usize>,
    current: &'a ZonesConfig,
    current_area: Shape,
}

impl<'a> Choice<'a> {
    fn new(found: &'a Found, current: &'a ZonesConfig) -> Self {
        let mut counts = BTreeMap::new();
        let mut sizes = Vec::new();
        for (index, surface) in found.surfaces.iter().enumerate() {
            *counts.entry(surface.document).or_default() += 1;
            if surface.role.is_none() && may_be_area(found, surface) {
                sizes.push((index, km2_of(&surface.outlines)));
            }
        }
        // A polygon that is alone in its file is tried even if a file of zones has many larger ones.
        let is_alone = |index: usize| counts[&found.surfaces[index].document] == 1;
        sizes.sort_by(|a, b| is_alone(b.0).cmp(&is_alone(a.0)).then(b.1.total_cmp(&a.1)));
        sizes.truncate(CANDIDATES_MAX);
        sizes.sort_by(|a, b| b.1.total_cmp(&a.1));
        let shape = |(index, _): (usize, f64)| (index, Shape::new(&found.surfaces[index].outlines));
        Self {
            found,
            candidates: sizes.into_iter().map(shape).collect(),
            counts,
            current,
            current_area: Shape::area_of(current),
        }
    }

    fn surface(&self, index: usize) -> &'a Surface {
        &self.found.surfaces[index]
    }

    fn is_alone(&self, index: usize) -> bool {
        self.counts[&self.surface(index).document] == 1
    }

    fn decide(&self) -> Result<Chosen, Error> {
        let is_named = |index: usize| self.found.documents[self.surface(index).document].role == Some(Role::Area);
        if let Some((index, _)) = self
            .candidates
            .iter()
            .find(|(index, _)| self.is_alone(*index) && is_named(*index))
        {
            return Ok(Some((*index, "the name of its file says so")));
        }
        if self.found.chargers.is_empty() {
            self.by_other_polygons()
        } else {
            self.by_chargers()
        }
    }

    /// A zone rarely contains chargers, so the polygon around most of them is the area.
    fn by_chargers(&self) -> Result<Chosen, Error> {
        let chargers = self.found.chargers.iter().map(|station| station.charger.pos);
        // Exchanged ones count, so that the error is about them.
        let holds = |shape: &Shape| {
            is_most(chargers.clone(), |at| {
                shape.contains(at) || shape.contains_exchanged(at)
            })
        };
        let Some((index, shape)) = self.candidates.iter().find(|(_, shape)| holds(shape)) else {
            return Ok(None);
        };
        if self.is_small_part(*index, shape) || self.has_peers(*index, shape) {
            return Err(self.doubt(*index));
        }
        Ok(Some((*index, "it contains the chargers")))
    }

    fn by_other_polygons(&self) -> Result<Chosen, Error> {
        let mut leaders = self
            .candidates
            .iter()
            .filter(|(index, shape)| self.leads_its_file(*index, shape));
        let Some((index, shape)) = leaders.next() else {
            return Ok(None);
        };
        let (index, surface) = (*index, self.surface(*index));
        let why = if self.is_alone(index) {
            "it is the only polygon of its file"
        } else {
            "it contains the other polygons"
        };
        if !self.found.settings.replace {
            check_exchanged(&self.current_area, surface.first_corner(), &surface.place)?;
            if self.meets_current(index) {
                // Otherwise it is a zone of the current city.
                if !is_most(self.current.charge_points(), |at| shape.contains(at)) || self.is_small_part(index, shape) {
                    return Ok(None);
                }
            } else if self.is_current_own() && !self.holds_another(index, shape) {
                return Err(self.doubt(index));
            }
        }
        if leaders.any(|(other, _)| !self.surface(*other).corners().all(|at| shape.contains(at))) {
            return Err(self.doubt(index));
        }
        Ok(Some((index, why)))
    }

    /// Whether each other polygon of its file reaches into it.
    fn leads_its_file(&self, index: usize, shape: &Shape) -> bool {
        let mut neighbours = self
            .others(index)
            .filter(|other| other.document == self.surface(index).document);
        let is_smaller = |other: &Surface| km2_of(&other.outlines) < shape.km2() / 2.0;
        neighbours.all(|other| other.corners().any(|at| shape.contains(at)) && is_smaller(other))
    }

    /// Whether its file looks like districts that water separates: several polygons of its size, and nothing inside it.
    fn has_peers(&self, index: usize, shape: &Shape) -> bool {
        let (document, km2) = (self.surface(index).document, shape.km2());
        let siblings = || self.others(index).filter(move |other| other.document == document);
        let peers = siblings().filter(|other| other.role.is_none() && km2_of(&other.outlines) > SMALL_SHARE * km2);
        peers.count() > 1
            && self.found.chargers.iter().all(|station| station.document != document)
            && !siblings().any(|other| other.corners().all(|at| shape.contains(at)))
    }

    fn holds_another(&self, index: usize, shape: &Shape) -> bool {
        self.others(index)
            .any(|other| other.corners().any(|at| shape.contains(at)))
    }

    fn others(&self, index: usize) -> impl Iterator<Item = &'a Surface> {
        let surfaces = self.found.surfaces.iter().enumerate();
        surfaces.filter_map(move |(other, surface)| (other != index).then_some(surface))
    }

    fn meets_current(&self, index: usize) -> bool {
        self.surface(index)
            .outlines
            .iter()
            .any(|outline| self.current_area.meets(outline))
    }

    /// Whether somebody has set the current city up. The default one is no loss.
    fn is_current_own(&self) -> bool {
        self.current.bounds != domain::zones::ROME
    }

    fn is_small_part(&self, index: usize, shape: &Shape) -> bool {
        let is_small = shape.km2() < SMALL_SHARE * self.current_area.km2();
        !self.found.settings.replace && self.is_current_own() && is_small && self.meets_current(index)
    }

    fn doubt(&self, index: usize) -> Error {
        Reason::Ambiguous.at(&self.surface(index).place)
    }
}

/// In a file that is named after zones, only chargers in the same file make a polygon the area.
fn may_be_area(found: &Found, surface: &Surface) -> bool {
    let document = &found.documents[surface.document];
    let has_chargers = || {
        found
            .chargers
            .first()
            .is_some_and(|station| station.place.file == surface.place.file)
    };
    !document.is_no_fly && (document.role != Some(Role::Zone) || has_chargers())
}

fn is_most(points: impl ExactSizeIterator<Item = Point>, test: impl Fn(Point) -> bool) -> bool {
    let all = points.len();
    2 * points.filter(|at| test(*at)).count() > all
}
