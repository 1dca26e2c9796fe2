//! Random origins and destinations that the city serves.

use domain::energy::mission_km;
use domain::geo::{Bounds, Plane, Point, lon_near};
use domain::no_fly::NoFly;
use domain::zones::{ROME, ZonesConfig};
use rand::RngExt;
use rand::rngs::StdRng;

/// Most attempts to draw a place that is served.
const DRAWS_MAX: u32 = 10_000;

/// Most attempts to draw two places within range of each other.
const TRIPS_MAX: u32 = 100;

/// Longest flight from a charger over both places to a charger. With the default settings a battery lasts 47.5 km.
const MISSION_MAX_KM: f64 = 45.0;

/// In an area whose diagonal is longer, places are drawn around a charger, because few pairs of all would be within range.
const DIAGONAL_MAX_KM: f64 = 40.0;

/// How far from that charger, on each axis.
const AROUND_KM: f64 = 8.0;

/// Where orders may begin and end.
pub(crate) struct Places<'a> {
    /// The city with the no-fly zones in force.
    pub(crate) city: &'a ZonesConfig,
    /// Further zones to keep out of.
    pub(crate) no_fly: &'a NoFly,
}

impl Places<'_> {
    /// An origin and a destination. If the city leaves almost no room, they are a pair that the gateway will most likely reject.
    pub(crate) fn trip(&self, rng: &mut StdRng) -> (Point, Point) {
        let middle = self.city.bounds.center();
        let mut trip = (middle, middle);
        for _ in 0..TRIPS_MAX {
            let window = self.window(rng);
            let (Some(origin), Some(destination)) = (self.place(&window, rng), self.place(&window, rng)) else {
                if window == self.city.bounds {
                    break;
                }
                continue;
            };
            trip = (origin, destination);
            if self.is_within_range(origin, destination) {
                break;
            }
        }
        trip
    }

    fn is_within_range(&self, origin: Point, destination: Point) -> bool {
        // The default city takes every pair, so that a seed gives the same orders in every release.
        let is_default = self.city.bounds == ROME && self.city.chargers.is_empty() && self.city.area.is_empty();
        let km = |(charge, _)| mission_km(charge, origin, destination, self.city);
        is_default || self.city.nearest_charge(origin).map(km).is_some_and(|km| km <= MISSION_MAX_KM)
    }

    /// The rectangle that both places are drawn from.
    fn window(&self, rng: &mut StdRng) -> Bounds {
        let bounds = self.city.bounds;
        let diagonal_km =
            Point::new(bounds.lat_min, bounds.lon_min).distance_km(Point::new(bounds.lat_max, bounds.lon_max));
        if diagonal_km <= DIAGONAL_MAX_KM {
            return bounds;
        }
        let index = rng.random_range(0..self.city.charge_points().len().max(1));
        let charge = self.city.charge_point(index).unwrap_or(bounds.center());
        let plane = Plane::around(charge);
        let (east_km, north_km) = plane.km(charge);
        let corner = plane.point((east_km + AROUND_KM, north_km + AROUND_KM));
        let (lat, lon) = ((corner.lat - charge.lat).abs(), (lon_near(corner.lon, charge.lon) - charge.lon).abs());
        Bounds {
            lat_min: charge.lat - lat,
            lat_max: charge.lat + lat,
            lon_min: charge.lon - lon,
            lon_max: charge.lon + lon,
        }
    }

    fn place(&self, window: &Bounds, rng: &mut StdRng) -> Option<Point> {
        let draw = |_| {
            let lat = rng.random_range(window.lat_min..=window.lat_max);
            Point::new(lat, lon_near(rng.random_range(window.lon_min..=window.lon_max), 0.0))
        };
        let is_open = |at: &Point| self.no_fly.zone_of(*at).or(self.city.no_fly.zone_of(*at)).is_none();
        (0..DRAWS_MAX).map(draw).find(|at| is_open(at) && self.city.serves(*at))
    }
}

#[cfg(test)]
mod tests {
    use domain::city::{Charger, City, Outline, bounds_of};
    use rand::SeedableRng;

    use super::*;

    fn trips(corners: &[(f64, f64)], chargers: &[(f64, f64)], no_fly: &str) -> (ZonesConfig, Vec<(Point, Point)>) {
        let point = |(lat, lon): &(f64, f64)| Point::new(*lat, *lon);
        let area = vec![Outline { vertices: corners.iter().map(point).collect(), holes: vec![] }];
        let charger = |at| Charger { name: None, pos: point(at), slots: None };
        let city = City {
            name: None,
            bounds: bounds_of(&area).unwrap(),
            area,
            chargers: chargers.iter().map(charger).collect(),
            no_fly: no_fly.parse().unwrap(),
        };
        let city = city.with_grid(2, 2).unwrap();
        let places = Places { city: &city, no_fly: &NoFly::default() };
        let mut rng = StdRng::seed_from_u64(1);
        let trips = (0..300).map(|_| places.trip(&mut rng)).collect();
        (city, trips)
    }

    #[test]
    fn places_lie_in_the_outline_and_outside_its_zones() {
        let zone = "46.93,7.43 46.93,7.47 46.97,7.45";
        let (city, trips) = trips(&[(46.9, 7.35), (46.9, 7.55), (47.0, 7.45)], &[(46.91, 7.4)], zone);
        let is_open = |at: Point| city.serves(at) && city.no_fly.zone_of(at).is_none();
        assert!(trips.into_iter().all(|(from, to)| is_open(from) && is_open(to)));
    }

    #[test]
    fn in_a_whole_country_trips_stay_within_range_of_each_charger() {
        let country = [(45.8, 6.0), (45.8, 10.5), (47.8, 10.5), (47.8, 6.0)];
        let (city, trips) = trips(&country, &[(46.2, 6.15), (47.4, 8.5)], "");
        let mut used = [0, 0];
        for (from, to) in trips {
            let (index, _) = city.nearest_zone(from).unwrap();
            used[index] += 1;
            assert!(mission_km(city.chargers[index].pos, from, to, &city) <= MISSION_MAX_KM);
        }
        assert!(used.iter().all(|count| *count > 100), "{used:?}");
    }
}
