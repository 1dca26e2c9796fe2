//! The places in the examples of `/docs`, which follow the city.

use domain::geo::{Plane, Point};
use domain::zones::ZonesConfig;

/// The pick-up and the destination that the examples are written with. They lie in the demo's city.
const WRITTEN: [Point; 2] = [Point::new(41.89, 12.49), Point::new(41.91, 12.46)];
/// Other places are looked for at these distances from a charger, so that any drone has the range.
const RADII_KM: [f64; 5] = [0.5, 0.1, 1.5, 4.0, 10.0];
const DIRECTIONS: u8 = 12;
/// Most chargers around which places are looked for.
const CHARGERS_MAX: usize = 16;
/// Coordinates are shown with four decimals: about ten metres.
const ROUNDING: f64 = 1e4;

/// The pick-up and the destination of the examples.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Places {
    Known([Point; 2]),
    /// The reader has to fill them in.
    Placeholders,
}

impl Places {
    /// Two places at which `city` accepts an order. A closed installation does not tell the public where it flies.
    pub(super) fn of(city: &ZonesConfig, is_closed: bool) -> Self {
        let is_open = |place: &Point| city.serves(*place) && city.no_fly.zone_of(*place).is_none();
        if WRITTEN.iter().all(is_open) {
            return Self::Known(WRITTEN);
        }
        if is_closed {
            return Self::Placeholders;
        }
        let near = city.charge_points().take(CHARGERS_MAX).flat_map(around);
        let mut open = near.filter(is_open);
        match (open.next(), open.next()) {
            (Some(origin), Some(destination)) => Self::Known([origin, destination]),
            _ => Self::Placeholders,
        }
    }

    /// `html` with these places instead of the written ones.
    pub(super) fn fill(self, html: &str) -> String {
        let texts = |[a, b]: [Point; 2]| [a.lat, a.lon, b.lat, b.lon].map(|degrees| degrees.to_string());
        let wanted = match self {
            Self::Known(places) => texts(places),
            Self::Placeholders => ["LAT", "LON", "LAT", "LON"].map(str::to_owned),
        };
        let written = texts(WRITTEN);
        let is_digit = |letter: char| letter.is_ascii_digit() || letter == '.';
        let mut out = String::with_capacity(html.len());
        for piece in html.split_inclusive(|letter| !is_digit(letter)) {
            let (number, rest) = piece.split_at(piece.find(|letter| !is_digit(letter)).unwrap_or(piece.len()));
            let found = written.iter().position(|text| text == number);
            out.extend([found.map_or(number, |index| &wanted[index]), rest]);
        }
        out
    }
}

fn around(charger: Point) -> impl Iterator<Item = Point> {
    let round = |degrees: f64| (degrees * ROUNDING).round() / ROUNDING;
    let plane = Plane::around(charger);
    let (x, y) = plane.km(charger);
    RADII_KM.into_iter().flat_map(move |km| {
        (0..DIRECTIONS).map(move |direction| {
            let (north, east) = (std::f64::consts::TAU * f64::from(direction) / f64::from(DIRECTIONS)).sin_cos();
            let place = plane.point((x + east * km, y + north * km));
            Point::new(round(place.lat), round(place.lon))
        })
    })
}

#[cfg(test)]
mod tests {
    use domain::geo::Bounds;

    use super::*;

    #[test]
    fn examples_use_places_in_the_city_unless_the_installation_is_closed() {
        let html = "{\"lat\":41.89,\"lon\":12.49} é 141.89 41.891";
        let rome = ZonesConfig::rome(2, 2).unwrap();
        assert_eq!(Places::of(&rome, true).fill(html), html);
        let bounds = Bounds { lat_min: -34.0, lat_max: -33.9, lon_min: 18.4, lon_max: 18.5 };
        let city = ZonesConfig::build(bounds, 1, 1).unwrap();
        assert_eq!(Places::of(&city, false).fill(html), "{\"lat\":-33.95,\"lon\":18.4554} é 141.89 41.891");
        assert_eq!(Places::of(&city, true).fill(html), "{\"lat\":LAT,\"lon\":LON} é 141.89 41.891");
    }
}
