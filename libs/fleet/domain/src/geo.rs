//! Points on the globe, distances and straight movement.
//!
//! Guarantees: distances are great-circle kilometres, symmetric and never negative; movement never overshoots its target and always ends on
//! it when the remaining distance is at most the step. Meant for a city: movement interpolates latitude and longitude linearly, which over
//! some tens of kilometres is indistinguishable from the great circle.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::lenient::Readable;

/// Mean radius of the Earth in kilometres, as every script around the system uses it.
pub const EARTH_RADIUS_KM: f64 = 6371.0;

/// Half the side, in degrees, of the square around a charge point inside which a drone counts as being there.
pub(crate) const AT_CHARGE_DEG: f64 = 0.0005;

/// Shifts `lon` by 360° if that brings it closer to `near`: near 179°, -179° becomes 181°. The two must be at most a full turn apart. With
/// `near` = 0 the result is within ±180°.
#[must_use]
pub fn lon_near(lon: f64, near: f64) -> f64 {
    let east = lon - near;
    if east > 180.0 {
        lon - 360.0
    } else if east < -180.0 {
        lon + 360.0
    } else {
        lon
    }
}

/// A place, in degrees (WGS 84).
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(example = Point::new(41.89, 12.49))]
pub struct Point {
    /// Latitude in degrees, north positive.
    #[schemars(range(min = -90, max = 90))]
    pub lat: f64,
    /// Longitude in degrees, east positive.
    #[schemars(range(min = -180, max = 180))]
    pub lon: f64,
}

impl Readable for Point {}

impl Point {
    /// A point from degrees. Ranges are not checked here; orders are checked by [`crate::order`].
    #[must_use]
    pub const fn new(lat: f64, lon: f64) -> Self {
        Self { lat, lon }
    }

    /// Great-circle distance to `other` in kilometres (haversine, radius [`EARTH_RADIUS_KM`]).
    #[must_use]
    pub fn distance_km(self, other: Self) -> f64 {
        let (lat_a, lat_b) = (self.lat.to_radians(), other.lat.to_radians());
        let half_dlat = (lat_b - lat_a) / 2.0;
        let half_dlon = (other.lon - self.lon).to_radians() / 2.0;
        let h = half_dlat.sin().powi(2) + lat_a.cos() * lat_b.cos() * half_dlon.sin().powi(2);
        // Rounding may lift `h` slightly above 1 for antipodes, where asin would return NaN.
        2.0 * EARTH_RADIUS_KM * h.clamp(0.0, 1.0).sqrt().asin()
    }

    /// The point reached after flying at most `step_km` from here straight towards `target`. Returns `target` itself when it is within the
    /// step, and stays when `step_km` is not positive.
    #[must_use]
    pub fn move_towards(self, target: Self, step_km: f64) -> Self {
        let way_km = self.distance_km(target);
        if way_km <= step_km {
            return target;
        }
        self.move_fraction(target, step_km / way_km)
    }

    /// The point after covering `fraction` (clamped to [0, 1]) of the way to `target`.
    #[must_use]
    pub fn move_fraction(self, target: Self, fraction: f64) -> Self {
        // A NaN fraction (0 km of 0 km) moves nothing.
        if fraction.is_nan() || fraction <= 0.0 {
            return self;
        }
        if fraction >= 1.0 {
            return target;
        }
        let target_lon = lon_near(target.lon, self.lon);
        Self {
            lat: self.lat + (target.lat - self.lat) * fraction,
            lon: lon_near(self.lon + (target_lon - self.lon) * fraction, 0.0),
        }
    }

    /// Whether both coordinates are within `tolerance_deg` degrees of `other`'s.
    #[must_use]
    pub(crate) fn within_deg(self, other: Self, tolerance_deg: f64) -> bool {
        let lon = lon_near(other.lon, self.lon);
        (self.lat - other.lat).abs() <= tolerance_deg && (self.lon - lon).abs() <= tolerance_deg
    }

    /// Whether a drone at this point counts as being at the charge point `charge` ([`AT_CHARGE_DEG`]).
    #[must_use]
    pub fn is_at_charge(self, charge: Self) -> bool {
        self.within_deg(charge, AT_CHARGE_DEG)
    }

    /// Whether both coordinates are finite and within the globe's ranges.
    #[must_use]
    pub fn is_on_globe(self) -> bool {
        (-90.0..=90.0).contains(&self.lat) && (-180.0..=180.0).contains(&self.lon)
    }
}

/// A flat map of a city: km east and north of where latitude and longitude are 0, true to scale at one latitude. Straight lines stay straight;
/// lengths are off by less than a thousandth over some tens of km. A city may lie on both sides of longitude 180°.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Plane {
    km_per_lat: f64,
    km_per_lon: f64,
    /// Longitudes are those nearest to this one: see [`lon_near`].
    lon: f64,
}

impl Plane {
    /// The map of the places around `middle`.
    #[must_use]
    pub fn around(middle: Point) -> Self {
        let km_per_lat = EARTH_RADIUS_KM.to_radians();
        Self { km_per_lat, km_per_lon: km_per_lat * middle.lat.to_radians().cos(), lon: middle.lon }
    }

    /// Where `point` is on the map: km east, km north.
    #[must_use]
    pub fn km(&self, point: Point) -> (f64, f64) {
        (lon_near(point.lon, self.lon) * self.km_per_lon, point.lat * self.km_per_lat)
    }

    /// The point at these map coordinates.
    #[must_use]
    pub fn point(&self, (east_km, north_km): (f64, f64)) -> Point {
        Point::new(north_km / self.km_per_lat, lon_near(east_km / self.km_per_lon, 0.0))
    }
}

/// A rectangle of latitudes and longitudes, edges included. One that reaches across longitude 180° has an edge beyond ±180°.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Bounds {
    /// Southern edge, degrees.
    pub lat_min: f64,
    /// Northern edge, degrees.
    pub lat_max: f64,
    /// Western edge, degrees.
    pub lon_min: f64,
    /// Eastern edge, degrees.
    pub lon_max: f64,
}

impl Bounds {
    /// Whether `point` lies inside or on an edge.
    #[must_use]
    pub fn contains(&self, point: Point) -> bool {
        point.is_on_globe()
            && (self.lat_min..=self.lat_max).contains(&point.lat)
            && (self.lon_min..=self.lon_max).contains(&self.lon_of(point))
    }

    /// The longitude of `point` on the scale of the edges, which may be beyond ±180°.
    pub(crate) fn lon_of(&self, point: Point) -> f64 {
        lon_near(point.lon, f64::midpoint(self.lon_min, self.lon_max))
    }

    /// Whether `point` lies outside, and would lie inside with latitude and longitude exchanged: somebody mixed them up.
    #[must_use]
    pub fn contains_exchanged(&self, point: Point) -> bool {
        !self.contains(point) && self.contains(Point::new(point.lon, point.lat))
    }

    /// The centre.
    #[must_use]
    pub fn center(&self) -> Point {
        Point::new(f64::midpoint(self.lat_min, self.lat_max), lon_near(f64::midpoint(self.lon_min, self.lon_max), 0.0))
    }

    /// Whether all edges are finite and the rectangle has an area.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        [self.lat_min, self.lat_max, self.lon_min, self.lon_max].iter().all(|edge| edge.is_finite())
            && self.lat_min < self.lat_max
            && self.lon_min < self.lon_max
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{Strategy, prop_assert, proptest};

    use super::{Bounds, Plane, Point};

    fn in_rome() -> impl Strategy<Value = Point> {
        (41.80..41.98_f64, 12.37..12.60_f64).prop_map(|(lat, lon)| Point::new(lat, lon))
    }

    fn on_globe() -> impl Strategy<Value = Point> {
        (-90.0..=90.0_f64, -180.0..=180.0_f64).prop_map(|(lat, lon)| Point::new(lat, lon))
    }

    #[test]
    fn known_distances() {
        // One degree of latitude is R·π/180.
        assert!((Point::new(41.0, 12.0).distance_km(Point::new(42.0, 12.0)) - 111.194_926).abs() < 1e-5);
        // Rome – Paris, about 1,105 km.
        let km = Point::new(41.9028, 12.4964).distance_km(Point::new(48.8566, 2.3522));
        assert!((1_100.0..1_112.0).contains(&km), "{km}");
        // Antipodes: half the circumference, not NaN.
        let half = Point::new(0.0, 0.0).distance_km(Point::new(0.0, 180.0));
        assert!((half - 20_015.087).abs() < 0.01, "{half}");
    }

    #[test]
    fn movement_crosses_the_date_line() {
        let (west, east) = (Point::new(-16.8, 179.9), Point::new(-16.8, -179.9));
        let km = west.distance_km(east);
        assert!((21.0..22.0).contains(&km), "{km}");
        for (from, to) in [(west, east), (east, west)] {
            let middle = from.move_fraction(to, 0.5);
            assert!((middle.lon.abs() - 180.0).abs() < 1e-9, "{middle:?}");
            let near = from.move_towards(to, km - 1.0);
            assert!((near.distance_km(to) - 1.0).abs() < 0.01 && near.is_on_globe(), "{near:?}");
        }
        assert!(Point::new(0.0, 179.9999).is_at_charge(Point::new(0.0, -179.9999)));
    }

    #[test]
    fn a_city_may_lie_on_both_sides_of_longitude_180() {
        let (west, east) = (Point::new(-16.8, 179.9), Point::new(-16.7, -179.9));
        for middle in [west, east] {
            let plane = Plane::around(middle);
            let ((ax, ay), (bx, by)) = (plane.km(west), plane.km(east));
            let km = (bx - ax).hypot(by - ay);
            assert!((km / west.distance_km(east) - 1.0).abs() < 1e-3, "{km} km");
            for place in [west, east] {
                assert!(plane.point(plane.km(place)).distance_km(place) < 1e-6);
            }
        }
        let city = Bounds { lat_min: -17.0, lat_max: -16.5, lon_min: 179.8, lon_max: 180.3 };
        assert!(city.contains(west) && city.contains(east) && city.center().is_on_globe());
        assert!(!city.contains(Point::new(-16.8, 179.7)) && !city.contains(Point::new(-16.8, -179.6)));
        assert!(!city.contains(Point::new(-16.8, 540.0)));
    }

    #[test]
    fn a_step_that_is_not_positive_does_not_move() {
        let here = Point::new(41.9, 12.5);
        assert_eq!(here.move_towards(Point::new(41.95, 12.5), 0.0), here);
        assert_eq!(here.move_towards(Point::new(41.95, 12.5), f64::NAN), here);
        assert_eq!(here.move_towards(here, 0.0), here);
        assert_eq!(here.move_fraction(Point::new(41.95, 12.5), -0.5), here);
    }

    proptest! {
        #[test]
        fn distance_is_a_metric(a in on_globe(), b in on_globe(), c in on_globe()) {
            let ab = a.distance_km(b);
            prop_assert!(ab >= 0.0 && ab.is_finite());
            prop_assert!((ab - b.distance_km(a)).abs() < 1e-6);
            prop_assert!(a.distance_km(a) < 1e-9);
            prop_assert!(ab <= a.distance_km(c) + c.distance_km(b) + 1e-6);
        }

        #[test]
        fn movement_approaches_and_never_overshoots(a in in_rome(), b in in_rome(), step_km in 0.0..30.0_f64) {
            let way_km = a.distance_km(b);
            let reached = a.move_towards(b, step_km);
            let left_km = reached.distance_km(b);
            prop_assert!((left_km - (way_km - step_km).max(0.0)).abs() < 0.02, "{way_km} - {step_km} left {left_km}");
            prop_assert!(a.distance_km(reached) <= step_km.min(way_km) * 1.001 + 1e-9);
        }

        #[test]
        fn enough_steps_arrive_exactly(a in in_rome(), b in in_rome(), step_km in 0.5..5.0_f64) {
            let mut at = a;
            for _ in 0..200 { at = at.move_towards(b, step_km); }
            prop_assert!(at == b);
        }

        #[test]
        fn fractions_stay_between(a in in_rome(), b in in_rome(), fraction in -1.0..2.0_f64) {
            let at = a.move_fraction(b, fraction);
            prop_assert!((a.lat.min(b.lat)..=a.lat.max(b.lat)).contains(&at.lat));
            prop_assert!((a.lon.min(b.lon)..=a.lon.max(b.lon)).contains(&at.lon));
        }
    }
}
