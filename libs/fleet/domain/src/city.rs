//! A user-defined city: its area, its chargers and its no-fly zones, from which the grid of [`ZonesConfig`] follows.

pub(crate) mod parts;

use self::parts::MAX_CHARGER_SLOTS;
pub use self::parts::{AREA_CORNERS_MAX, CHARGERS_MAX, Charger, CityError, NAME_MAX_CHARS, Outline};
use crate::class::DroneType;
use crate::geo::{Bounds, Point, lon_near};
use crate::no_fly::NoFly;
use crate::zones::{ZonesConfig, ZonesError};

/// A city as its operator defines it.
#[derive(Debug, Clone, PartialEq)]
pub struct City {
    /// Its display name.
    pub name: Option<String>,
    /// The rectangle around the area: see [`bounds_of`].
    pub bounds: Bounds,
    /// The served area; empty if that is the whole rectangle.
    pub area: Vec<Outline>,
    /// Its chargers; empty for one in the middle of each cell of the grid.
    pub chargers: Vec<Charger>,
    /// Its no-fly zones.
    pub no_fly: NoFly,
}

impl City {
    /// The city with a grid of `rows` × `cols` cells over it. The `charge` of each cell is the charger nearest to its middle, so that a drone
    /// which knows only the grid finds real chargers.
    ///
    /// # Errors
    /// [`ZonesError`] for the first invalid value.
    pub fn with_grid(self, rows: u32, cols: u32) -> Result<ZonesConfig, ZonesError> {
        let mut grid = ZonesConfig::build(self.bounds, rows, cols)?;
        for zone in &mut grid.zones {
            let places = self.chargers.iter().map(|charger| charger.pos);
            let km = |place: &Point| place.distance_km(zone.charge);
            zone.charge = places.min_by(|a, b| km(a).total_cmp(&km(b))).unwrap_or(zone.charge);
        }
        let city =
            ZonesConfig { name: self.name, area: self.area, chargers: self.chargers, no_fly: self.no_fly, ..grid };
        // Zones that come from another city bring its fence along.
        let stays = city.stays_in_area();
        let city = city.with_stay_in_area(stays);
        city.check()?;
        Ok(city)
    }
}

/// The smallest rectangle around `area`, also across longitude 180°; `None` if it has no corners.
#[must_use]
pub fn bounds_of(area: &[Outline]) -> Option<Bounds> {
    let mut corners = area.iter().flat_map(|outline| &outline.vertices);
    let first = corners.next()?;
    let mut bounds = Bounds { lat_min: first.lat, lat_max: first.lat, lon_min: first.lon, lon_max: first.lon };
    for corner in corners {
        let lon = lon_near(corner.lon, first.lon);
        bounds.lat_min = bounds.lat_min.min(corner.lat);
        bounds.lat_max = bounds.lat_max.max(corner.lat);
        bounds.lon_min = bounds.lon_min.min(lon);
        bounds.lon_max = bounds.lon_max.max(lon);
    }
    Some(bounds)
}

impl ZonesConfig {
    /// Whether `point` is in the served area. No-fly zones are not considered.
    #[must_use]
    pub fn serves(&self, point: Point) -> bool {
        self.bounds.contains(point) && (self.area.is_empty() || self.area.iter().any(|outline| outline.contains(point)))
    }

    /// The rectangle in which the city has all no-fly zones of its files; `None` if that was not recorded. Routing ignores it.
    #[must_use]
    pub fn no_fly_known_within(&self) -> Option<Bounds> {
        self.no_fly.known
    }

    /// The same city with this [rectangle](Self::no_fly_known_within).
    #[must_use]
    pub fn with_no_fly_known_within(mut self, known: Option<Bounds>) -> Self {
        self.no_fly.known = known;
        self
    }

    /// Where drones charge: at the `chargers`, or without any at the `charge` of each cell. A charge point is known by its index here.
    pub fn charge_points(&self) -> impl ExactSizeIterator<Item = Point> + Clone + '_ {
        let count = if self.chargers.is_empty() { self.zones.len() } else { self.chargers.len() };
        (0..count).map(|index| self.chargers.get(index).map_or_else(|| self.zones[index].charge, |charger| charger.pos))
    }

    /// The charge point `index` of [`charge_points`](Self::charge_points).
    #[must_use]
    pub fn charge_point(&self, index: usize) -> Option<Point> {
        if self.chargers.is_empty() {
            return self.zones.get(index).map(|zone| zone.charge);
        }
        self.chargers.get(index).map(|charger| charger.pos)
    }

    /// The charge points that a no-fly zone reaches or that lie outside the fence, with their indices. Ask the city
    /// [`in_force`](Self::in_force) for those that are closed at one time.
    pub fn closed_charge_points(&self) -> impl Iterator<Item = (usize, Point)> + '_ {
        self.charge_points().enumerate().filter(|(_, charge)| self.no_fly.closes(*charge))
    }

    /// The charge points that are not [closed](Self::closed_charge_points).
    pub fn open_charge_points(&self) -> impl Iterator<Item = Point> + '_ {
        self.charge_points().filter(|charge| !self.no_fly.closes(*charge))
    }

    /// Where drone `index` of a new fleet begins, counted from 0: at the open charge points in turn.
    pub(crate) fn home_of(&self, index: usize) -> Option<Point> {
        let classes = DroneType::ALL.len();
        // A city's chargers may be out of each other's reach, so each class is spread over all of them.
        let turn = if self.chargers.is_empty() { index } else { index / classes + index % classes };
        let all = self.charge_points();
        let mut in_turn = all.clone().cycle().skip(turn.checked_rem(all.len())?).take(all.len());
        let first = in_turn.clone().next();
        in_turn.find(|charge| !self.no_fly.closes(*charge)).or(first)
    }

    /// The length of the way from `from` to the charge point `charge`, kilometres. It is infinite if there is none, or while a no-fly zone
    /// covers that point.
    #[must_use]
    pub fn km_to_charge(&self, from: Point, charge: Point) -> f64 {
        if self.no_fly.closes(charge) {
            return f64::INFINITY;
        }
        self.way_km(from, charge)
    }

    /// The slots of the charge point `index`, where the setting `CHARGER_SLOTS` is `default`. 0 means any number.
    #[must_use]
    pub fn slots_at(&self, index: usize, default: u32) -> u32 {
        self.chargers.get(index).and_then(|charger| charger.slots).unwrap_or(default)
    }

    /// Whether drones may have to queue anywhere, where the setting `CHARGER_SLOTS` is `default`.
    #[must_use]
    pub fn has_queues(&self, default: u32) -> bool {
        (0..self.charge_points().len()).any(|index| self.slots_at(index, default) > 0)
    }

    pub(crate) fn check_city(&self) -> Result<(), CityError> {
        check_name(self.name.as_deref(), || "name".to_owned())?;
        let corners = self.area.iter().flat_map(Outline::rings).map(<[Point]>::len).sum();
        if corners > AREA_CORNERS_MAX {
            return Err(CityError::Corners(corners));
        }
        let is_ring = |ring: &[Point]| ring.len() >= 3 && ring.iter().all(|at| at.is_on_globe());
        if let Some(index) = self.area.iter().position(|outline| !outline.rings().all(is_ring)) {
            return Err(CityError::Ring(index));
        }
        if self.chargers.len() > CHARGERS_MAX {
            return Err(CityError::Chargers(self.chargers.len()));
        }
        (0..self.chargers.len()).try_for_each(|index| self.check_charger(index))
    }

    fn check_charger(&self, charger: usize) -> Result<(), CityError> {
        let Charger { name, pos: at, slots } = &self.chargers[charger];
        let at = *at;
        check_name(name.as_deref(), || format!("chargers[{charger}].name"))?;
        if !at.is_on_globe() || self.bounds.contains_exchanged(at) {
            return Err(CityError::Place { charger, at });
        }
        if let Some(slots) = slots.filter(|slots| *slots > MAX_CHARGER_SLOTS) {
            return Err(CityError::Slots { charger, slots });
        }
        if let Some(other) = self.chargers[..charger].iter().position(|other| other.pos == at) {
            return Err(CityError::Twice { charger, other });
        }
        Ok(())
    }
}

fn check_name(name: Option<&str>, field: impl FnOnce() -> String) -> Result<(), CityError> {
    match name.map(|name| name.chars().count()) {
        Some(chars) if chars > NAME_MAX_CHARS => Err(CityError::Name { field: field(), chars }),
        _ => Ok(()),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn ring(corners: &[(f64, f64)]) -> Vec<Point> {
        corners.iter().map(|(lat, lon)| Point::new(*lat, *lon)).collect()
    }

    pub(crate) fn charger(lat: f64, lon: f64, slots: Option<u32>) -> Charger {
        Charger { name: None, pos: Point::new(lat, lon), slots }
    }

    fn over(area: Vec<Outline>, chargers: Vec<Charger>) -> Result<ZonesConfig, ZonesError> {
        let city = City {
            name: Some("Bern".to_owned()),
            bounds: bounds_of(&area).unwrap(),
            area,
            chargers,
            no_fly: NoFly::default(),
        };
        city.with_grid(2, 2)
    }

    /// A triangle with its tip in the north, and a hole.
    pub(crate) fn bern(chargers: Vec<Charger>) -> Result<ZonesConfig, ZonesError> {
        let outline = Outline {
            vertices: ring(&[(46.9, 7.35), (46.9, 7.55), (47.0, 7.45)]),
            holes: vec![ring(&[(46.91, 7.44), (46.91, 7.46), (46.93, 7.45)])],
        };
        over(vec![outline], chargers)
    }

    #[test]
    fn the_area_is_served_but_not_its_holes_nor_the_rest_of_its_bounds() {
        let city = bern(vec![]).unwrap();
        let served = [(46.95, 7.45), (46.9, 7.4), (46.915, 7.45), (46.99, 7.36), (41.9, 12.5)];
        let served = served.map(|(lat, lon)| city.serves(Point::new(lat, lon)));
        assert_eq!(served, [true, true, false, false, false]);
    }

    #[test]
    fn an_area_may_cross_longitude_180() {
        let outline = Outline {
            vertices: ring(&[(-16.9, 179.9), (-16.9, -179.9), (-16.7, -179.9), (-16.7, 179.9)]),
            holes: vec![],
        };
        let city = over(vec![outline], vec![]).unwrap();
        let served = [179.95, -179.95, 0.0, -179.8].map(|lon| city.serves(Point::new(-16.8, lon)));
        assert_eq!(served, [true, true, false, false]);
    }

    #[test]
    fn the_grid_names_real_chargers_and_each_has_its_slots() {
        let chargers = vec![charger(46.92, 7.40, Some(2)), charger(46.92, 7.50, None), charger(46.901, 7.45, Some(0))];
        let city = bern(chargers.clone()).unwrap();
        let of_cells: Vec<Point> = city.zones.iter().map(|zone| zone.charge).collect();
        assert_eq!(of_cells, [0, 1, 0, 1].map(|index| chargers[index].pos));
        assert_eq!(city.nearest_charge(Point::new(46.9, 7.45)).unwrap().0, chargers[2].pos);
        assert_eq!([0, 1, 2].map(|index| city.slots_at(index, 5)), [2, 5, 0]);
        assert!(city.has_queues(0) && !bern(vec![]).unwrap().has_queues(0));
    }

    #[test]
    fn each_charger_gets_drones_of_each_class() {
        let city = bern([7.40, 7.42, 7.50].map(|lon| charger(46.92, lon, None)).into()).unwrap();
        let fleet = (1..=9).map(|number| crate::drone::Drone::new(number, &city));
        let pairs: std::collections::BTreeSet<_> = fleet.map(|drone| (drone.kind, drone.pos.lon.to_bits())).collect();
        assert_eq!(pairs.len(), 9);
    }

    #[test]
    fn a_bad_charger_is_named() {
        let error = |bad: Charger| bern(vec![charger(46.92, 7.4, None), bad]).unwrap_err().to_string();
        assert!(
            error(charger(7.45, 46.95, None))
                .starts_with("chargers[1].pos is lat 7.45, lon 46.95; expected the latitude")
        );
        assert!(error(charger(46.95, 7.45, Some(10_001))).starts_with("chargers[1].slots is 10001"));
        assert!(error(charger(46.92, 7.4, None)).starts_with("chargers[1] is at the place of chargers[0]"));
    }
}
