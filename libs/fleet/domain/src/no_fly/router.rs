//! Routes around one set of zones, by the method that suits them.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use super::error::NoFlyError;
use super::exact::ExactZones;
use super::few::FewZones;
use super::field::ObstacleField;
use super::gates;
use super::geometry::Xy;
use super::lengths::LengthCache;
use super::limits::{APART_KM, CLEARANCE_DETOUR_MAX_KM, CLEARANCE_KM};
use super::outline::Margin;
use super::zone::NoFlyZone;
use crate::geo::Point;
use crate::way::Way;

/// The margin of shortest routes. It closes the slivers that rounded coordinates leave between touching zones.
const TIGHT: Margin = Margin { clearance_km: APART_KM / 2.0, tolerance_km: 0.000_5, slack_km: 0.000_1 };

/// The margins of routes for real drones, the preferred one first.
const CLEAR: [Margin; 2] = [
    Margin { clearance_km: CLEARANCE_KM, tolerance_km: 0.001, slack_km: 0.004 },
    Margin { clearance_km: 0.003, tolerance_km: 0.000_5, slack_km: 0.001 },
];

#[derive(Debug)]
pub(super) enum Method {
    FewZones(FewZones),
    ManyZones(ObstacleField),
}

#[derive(Debug)]
pub(super) struct Router {
    pub(super) exact: Arc<ExactZones>,
    pub(super) method: Method,
    /// One field for each of [`CLEAR`].
    clear: [OnceLock<ObstacleField>; 2],
    lengths: LengthCache,
}

impl Router {
    pub(super) fn new(zones: &[NoFlyZone]) -> Self {
        let exact = Arc::new(ExactZones::new(zones));
        Self {
            method: FewZones::new(zones)
                .map_or_else(|| Method::ManyZones(ObstacleField::new(Arc::clone(&exact), TIGHT)), Method::FewZones),
            exact,
            clear: Default::default(),
            lengths: LengthCache::default(),
        }
    }

    pub(super) fn check(&self) -> Result<(), NoFlyError> {
        match self.method {
            Method::FewZones(_) => Ok(()),
            Method::ManyZones(_) => self.exact.check(),
        }
    }

    pub(super) fn prepare(&self) {
        match &self.method {
            Method::FewZones(few) => _ = few.graph(),
            Method::ManyZones(field) => field.prepare(),
        }
    }

    pub(super) fn zone_of(&self, point: Point) -> Option<usize> {
        match &self.method {
            Method::FewZones(few) => few.zone_of(point),
            Method::ManyZones(_) => self.exact.zones_at(point).min(),
        }
    }

    pub(super) fn nearest_outside(&self, point: Point) -> Point {
        match &self.method {
            Method::FewZones(few) => few.nearest_outside(point),
            Method::ManyZones(field) => gates::nearest_outside(field, point),
        }
    }

    /// Near places at the edges of the holes in the zones that hold `point`.
    pub(super) fn hole_edges(&self, point: Point) -> Vec<Point> {
        match &self.method {
            Method::FewZones(_) => Vec::new(),
            Method::ManyZones(field) => gates::hole_edges(field, point),
        }
    }

    pub(super) fn way(&self, from: Point, to: Point) -> Way {
        let field = match &self.method {
            Method::FewZones(few) => return few.way(from, to),
            Method::ManyZones(field) => field,
        };
        let on_map = |point| Xy::of(&self.exact.plane, point);
        if self.exact.is_off_map(from, to) || self.exact.is_free(on_map(from), on_map(to)) {
            return Way::straight(from, to);
        }
        gates::way(field, from, to).unwrap_or_else(|| Way::none(from, gates::nearest_outside(field, from)))
    }

    pub(super) fn way_km(&self, from: Point, to: Point) -> f64 {
        self.lengths.get_or(from, to, || match &self.method {
            Method::FewZones(few) => few.way_km(from, to),
            Method::ManyZones(_) => self.way(from, to).km(),
        })
    }

    pub(super) fn way_with_clearance(&self, from: Point, to: Point) -> Way {
        let shortest = self.way(from, to);
        if !shortest.exists() || self.exact.is_off_map(from, to) {
            return shortest;
        }
        let mut ways = self.clear.iter().zip(CLEAR).filter_map(|(field, margin)| {
            gates::way(field.get_or_init(|| ObstacleField::new(Arc::clone(&self.exact), margin)), from, to)
        });
        // The detour cannot grow while a drone follows the route. A limit on it therefore never makes the drone turn back.
        let is_affordable = |way: &Way| way.km() <= shortest.km() + CLEARANCE_DETOUR_MAX_KM;
        let crosses_no_more = |way: &Way| self.zones_on_exit(way).is_subset(&self.zones_on_exit(&shortest));
        let chosen = ways.find(|way| is_affordable(way) && crosses_no_more(way));
        chosen.unwrap_or(shortest)
    }

    /// The further zones that `way` crosses to leave those in which it begins.
    fn zones_on_exit(&self, way: &Way) -> BTreeSet<usize> {
        let on_map = |point| Xy::of(&self.exact.plane, point);
        let exit = way.pieces().take(1).filter(|(from, _)| self.exact.is_inside(*from));
        exit.flat_map(|(from, to)| self.exact.zones_entered(on_map(from), on_map(to))).collect()
    }
}
