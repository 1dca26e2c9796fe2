//! Converts between latitude and longitude and the kilometres of `dispatch-policies`.

use dispatch_policies::Point;
use domain::geo::{self, Bounds};

/// The flat map of the city, in the policy's terms.
pub(crate) struct Plane(geo::Plane);

impl Plane {
    pub(crate) fn new(bounds: &Bounds) -> Self {
        Self(geo::Plane::around(bounds.center()))
    }

    pub(crate) fn point(&self, place: geo::Point) -> Point {
        let (east_km, north_km) = self.0.km(place);
        Point::new(east_km, north_km)
    }

    pub(crate) fn place(&self, point: Point) -> geo::Point {
        self.0.point((point.x, point.y))
    }
}
