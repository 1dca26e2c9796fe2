//! The known region of a city: the rectangle in which no zone of its files was left out for its distance.
//!
//! Only a new set of zones widens it. Every change after which routes can leave it gets a warning.

use domain::geo::Point;
use domain::no_fly::{NoFly, NoFlyZone};
use domain::zones::{ROME, ZonesConfig};
use geo::{Intersects as _, Rect};

use super::region::{self, Detour};
use crate::parsed::{Parsed, Settings};
use crate::place::Place;
use crate::report::NoteKind;
use crate::shape::{Shape, bounds_of_rect, covers, grown, outline_of, overlap};

/// The region in which the zones of a new city are complete.
#[derive(Debug, Clone, Copy)]
pub(super) enum Coverage {
    /// They come from the files, which were read within this region.
    Fresh(Rect),
    /// They include those of the current city, so its known region limits them too.
    Inherited(Rect),
}

/// Records the known region in `city`, and warns if routes can leave it. `origins` are the places of its chargers and of its zones.
pub(super) fn record(
    city: ZonesConfig,
    current: &ZonesConfig,
    coverage: Coverage,
    origins: (&[Place], &[Place]),
    detour: Detour,
    parsed: &mut Parsed,
) -> ZonesConfig {
    let (area, settings) = (Shape::area_of(&city), &parsed.settings);
    let (Coverage::Fresh(read) | Coverage::Inherited(read)) = coverage;
    let is_unrecorded = current.no_fly_known_within().is_none() && !is_default_city(current);
    let is_unrecorded_copy = settings.saved.is_some() && settings.known.is_none();
    // Such a copy may be the current city with changes made by hand.
    let is_inherited = matches!(coverage, Coverage::Inherited(_))
        || (is_unrecorded_copy && is_unrecorded && city.bounds == current.bounds);
    let limits = [
        settings.known.map(|bounds| area.frame.rect_of(bounds)),
        is_unrecorded_copy.then(|| core_of_saved(&city, &area, origins, settings)),
        (is_inherited && !is_default_city(current)).then(|| area.frame.rect_of(bounds_of_rect(known_region(current)))),
    ];
    let known = limits.into_iter().flatten().try_fold(read, overlap);

    if !known.is_some_and(|known| covers(known, routes(&city, &area, detour))) {
        let (warning, advice) = (
            "Routes can leave the region whose no-fly zones the city knows, and cross zones that were left out",
            if is_inherited || settings.saved.is_some() {
                r#"set all files of the zones again with `city set`, or {"no_fly": []} if there are none"#
            } else {
                "more zones do not fit into the city; see --except, --ceiling-m and --stay-in-area"
            },
        );
        parsed.notes.warn(NoteKind::OutsideArea, warning, advice);
    }

    // After a move to another place nothing is known. A tiny rectangle stands for that, as bounds cannot be empty.
    let known = known.unwrap_or_else(|| grown(Rect::new(area.rect.center(), area.rect.center()), 1e-4));
    let city = city.with_no_fly_known_within(None);
    // The field stays absent while the implied region is correct, so that a change and its reversal restore the same city.
    let is_implied = if is_unrecorded_copy || (is_inherited && is_unrecorded) {
        covers(known, known_region(&city))
    } else {
        is_default_city(&city) && covers(known, grown(area.rect, detour.horizon_km()))
    };
    city.with_no_fly_known_within((!is_implied).then(|| bounds_of_rect(known)))
}

/// Whether `city` is `stored` with at most some zones more, all outside the region that `stored` knows.
pub(crate) fn completes(city: &ZonesConfig, stored: &ZonesConfig) -> bool {
    let (frame, known) = (Shape::area_of(stored).frame, known_region(stored));
    let (zones, present) = (city.no_fly.zones(), stored.no_fly.zones());
    let is_expected = |zone: &&NoFlyZone| frame.rect(&outline_of(zone)).intersects(&known) || stored.no_fly.has(zone);
    let rest = |city: &ZonesConfig| city.clone().with_airspace(NoFly::default()).with_no_fly_known_within(None);
    let expected: Vec<_> = zones.iter().filter(is_expected).collect();
    let has_same_zones = expected.len() == present.len() && expected.iter().zip(present).all(|(a, b)| a.is_same(b));
    has_same_zones && rest(city) == rest(stored)
}

/// The known region of `city`, in the frame of its area.
fn known_region(city: &ZonesConfig) -> Rect {
    let area = Shape::area_of(city);
    match city.no_fly_known_within() {
        Some(bounds) => area.frame.rect_of(bounds),
        None => core(&area, city.chargers.iter().map(|charger| charger.pos), city.no_fly.zones()),
    }
}

/// The default city comes from no file, so it lacks nothing.
fn is_default_city(city: &ZonesConfig) -> bool {
    city.bounds == ROME
        && city.area.is_empty()
        && city.chargers.is_empty()
        && city.no_fly.zones().is_empty()
        && city.no_fly_known_within().is_none()
}

/// The [core region](region::core) of the saved city, without what other files add to it.
fn core_of_saved(city: &ZonesConfig, area: &Shape, origins: (&[Place], &[Place]), settings: &Settings) -> Rect {
    let chargers = city.chargers.iter().zip(origins.0);
    let zones = city.no_fly.zones().iter().zip(origins.1);
    core(
        area,
        chargers.filter_map(|(charger, place)| settings.is_saved(place).then_some(charger.pos)),
        zones.filter_map(|(zone, place)| settings.is_saved(place).then_some(zone)),
    )
}

fn core<'a>(
    area: &Shape,
    chargers: impl Iterator<Item = Point>,
    zones: impl IntoIterator<Item = &'a NoFlyZone>,
) -> Rect {
    region::core(region::flown(area, chargers), area.frame.rects(zones))
}

fn routes(city: &ZonesConfig, area: &Shape, detour: Detour) -> Rect {
    if city.stays_in_area() {
        return area.rect;
    }
    detour.routes(region::flown(area, city.charge_points()), area.frame.rects(city.no_fly.zones()))
}
