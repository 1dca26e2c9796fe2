//! Ways round one set of zones, by the method that suits them.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use super::error::NoFlyError;
use super::few::Few;
use super::field::Field;
use super::gates;
use super::geometry::Xy;
use super::lengths::Lengths;
use super::limits::{APART_KM, CLEARANCE_DETOUR_MAX_KM, CLEARANCE_KM};
use super::outline::Margin;
use super::walls::Walls;
use super::zone::NoFlyZone;
use crate::geo::Point;
use crate::way::Way;

/// The margin of shortest ways. It closes the slivers that rounded coordinates leave between touching zones.
const TIGHT: Margin = Margin {
    clearance_km: APART_KM / 2.0,
    tolerance_km: 0.000_5,
    slack_km: 0.000_1,
};

/// The margins of ways for real drones, the preferred one first.
const CLEAR: [Margin; 2] = [
    Margin {
        clearance_km: CLEARANCE_KM,
        tolerance_km: 0.001,
        slack_km: 0.004,
    },
    Margin {
        clearance_km: 0.003,
        tolerance_km: 0.000_5,
        slack_km: 0.001,
    },
];

#[derive(Debug)]
pub(super) enum Method {
    Few(Few),
    Many(Field),
}

#[derive(Debug)]
pub(super) struct Router {
    pub(super) walls: Arc<Walls>,
    pub(super) method: Method,
    /// One field for each of [`CLEAR`].
    clear: [OnceLock<Field>; 2],
    lengths: Lengths,
}

impl Router {
    pub(super) fn new(zones: &[NoFlyZone]) -> Self {
        let walls = Arc::new(Walls::new(zones));
        Self {
            method: Few::new(zones).map_or_else(|| Method::Many(Field::new(Arc::clone(&walls), TIGHT)), Method::Few),
            walls,
            clear: Default::default(),
            lengths: Lengths::default(),
        }
    }

    pub(super) fn check(&self) -> Result<(), NoFlyError> {
        match self.method {
            Method::Few(_) => Ok(()),
            Method::Many(_) => self.walls.check(),
        }
    }

    pub(super) fn prepare(&self) {
        match &self.method {
            Method::Few(few) => _ = few.graph(),
            Method::Many(field) => field.prepare(),
        }
    }

    pub(super) fn zone_of(&self, point: Point) -> Option<usize> {
        match &self.method {
            Method::Few(few) => few.zone_of(point),
            Method::Many(_) => self.walls.zones_at(point).min(),
        }
    }

    pub(super) fn nearest_outside(&self, point: Point) -> Point {
        match &self.method {
            Method::Few(few) => few.nearest_outside(point),
            Method::Many(field) => gates::nearest_outside(field, point),
        }
    }

    /// Near places at the edges of the holes in the zones that hold `point`.
    pub(super) fn hole_edges(&self, point: Point) -> Vec<Point> {
        match &self.method {
            Method::Few(_) => Vec::new(),
            Method::Many(field) => gates::hole_edges(field, point),
        }
    }

    pub(super) fn way(&self, from: Point, to: Point) -> Way {
        let field = match &self.method {
            Method::Few(few) => return few.way(from, to),
            Method::Many(field) => field,
        };
        let on_map = |point| Xy::of(&self.walls.plane, point);
        if self.walls.is_off_map(from, to) || self.walls.is_free(on_map(from), on_map(to)) {
            return Way::straight(from, to);
        }
        gates::way(field, from, to).unwrap_or_else(|| Way::none(from, gates::nearest_outside(field, from)))
    }

    pub(super) fn way_km(&self, from: Point, to: Point) -> f64 {
        self.lengths.get_or(from, to, || match &self.method {
            Method::Few(few) => few.way_km(from, to),
            Method::Many(_) => self.way(from, to).km(),
        })
    }

    pub(super) fn way_with_clearance(&self, from: Point, to: Point) -> Way {
        let shortest = self.way(from, to);
        if !shortest.exists() || self.walls.is_off_map(from, to) {
            return shortest;
        }
        let mut ways = self.clear.iter().zip(CLEAR).filter_map(|(field, margin)| {
            gates::way(
                field.get_or_init(|| Field::new(Arc::clone(&self.walls), margin)),
                from,
                to,
            )
        });
        // The detour cannot grow while a drone follows the way. A limit on it therefore never makes the drone turn back.
        let is_affordable = |way: &Way| way.km() <= shortest.km() + CLEARANCE_DETOUR_MAX_KM;
        let crosses_no_more = |way: &Way| self.zones_on_exit(way).is_subset(&self.zones_on_exit(&shortest));
        let chosen = ways.find(|way| is_affordable(way) && crosses_no_more(way));
        chosen.unwrap_or(shortest)
    }

    /// The further zones that `way` crosses to leave those in which it begins.
    fn zones_on_exit(&self, way: &Way) -> BTreeSet<usize> {
        let on_map = |point| Xy::of(&self.walls.plane, point);
        let exit = way.pieces().take(1).filter(|(from, _)| self.walls.is_inside(*from));
        exit.flat_map(|(from, to)| self.walls.zones_entered(on_map(from), on_map(to)))
            .collect()
    }
}
