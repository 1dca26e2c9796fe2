//! Polygon and rectangle operations for importing a city, also across longitude 180°.

use domain::city::Outline;
use domain::geo::{Bounds, EARTH_RADIUS_KM, Point, lon_near};
use domain::no_fly::NoFlyZone;
use domain::zones::ZonesConfig;
use geo::indexed::IntervalTreeMultiPolygon;
use geo::orient::Direction;
use geo::{
    Area as _, BoundingRect as _, Contains as _, Coord, Intersects as _, LineString, LinesIter as _, MultiPolygon,
    Orient as _, Polygon, Rect,
};

pub(crate) const KM_PER_DEGREE: f64 = EARTH_RADIUS_KM * std::f64::consts::PI / 180.0;

/// About how many points are spread over a shape's rectangles to sample it.
const SAMPLES: f64 = 10_000.0;

/// Maximum number of samples along one side of a polygon, so that a thin one takes no longer.
const SIDE_SAMPLES_MAX: u16 = 1_000;

/// Degrees as a plane, with the longitudes nearest to one meridian.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Frame(f64);

impl Frame {
    pub(crate) fn coord(self, point: Point) -> Coord {
        Coord { x: lon_near(point.lon, self.0), y: point.lat }
    }

    /// The ring stays in one piece even on the far side of the globe.
    fn ring(self, corners: &[Point]) -> LineString {
        let frame = corners.first().map_or(self, |first| Self(self.coord(*first).x));
        corners.iter().map(|corner| frame.coord(*corner)).collect()
    }

    pub(crate) fn polygon(self, outline: &Outline) -> Polygon {
        let holes = outline.holes.iter().map(|hole| self.ring(hole));
        Polygon::new(self.ring(&outline.vertices), holes.collect())
    }

    pub(crate) fn rect(self, outline: &Outline) -> Rect {
        let rect = self.ring(&outline.vertices).bounding_rect();
        rect.expect("an outline has corners")
    }

    pub(crate) fn rects<'a>(self, zones: impl IntoIterator<Item = &'a NoFlyZone>) -> Vec<Rect> {
        zones.into_iter().map(|zone| self.rect(&outline_of(zone))).collect()
    }

    pub(crate) fn rect_of(self, bounds: Bounds) -> Rect {
        let turn = ((self.0 - f64::midpoint(bounds.lon_min, bounds.lon_max)) / 360.0).round() * 360.0;
        Rect::new((bounds.lon_min + turn, bounds.lat_min), (bounds.lon_max + turn, bounds.lat_max))
    }
}

/// One or more polygons, indexed for many tests.
pub(crate) struct Shape {
    pub(crate) frame: Frame,
    pub(crate) rect: Rect,
    polygons: MultiPolygon,
    index: IntervalTreeMultiPolygon<f64>,
}

impl Shape {
    /// `outlines` must not be empty.
    pub(crate) fn new(outlines: &[Outline]) -> Self {
        let frame = Frame(outlines[0].vertices[0].lon);
        Self::of(frame, outlines.iter().map(|outline| frame.polygon(outline)).collect())
    }

    /// The served area of a city.
    pub(crate) fn area_of(city: &ZonesConfig) -> Self {
        if !city.area.is_empty() {
            return Self::new(&city.area);
        }
        let Bounds { lat_min, lat_max, lon_min, lon_max } = city.bounds;
        let rect = Rect::new((lon_min, lat_min), (lon_max, lat_max));
        Self::of(Frame(rect.center().x), MultiPolygon(vec![rect.to_polygon()]))
    }

    fn of(frame: Frame, polygons: MultiPolygon) -> Self {
        // The index counts windings, so holes must run against their outline.
        let polygons = MultiPolygon(polygons.into_iter().map(|part| part.orient(Direction::Default)).collect());
        Self {
            frame,
            rect: polygons.bounding_rect().expect("a shape has corners"),
            index: IntervalTreeMultiPolygon::new(&polygons),
            polygons,
        }
    }

    pub(crate) fn contains(&self, point: Point) -> bool {
        self.index.contains(&self.frame.coord(point))
    }

    /// Whether it has a point in common with `outline`.
    pub(crate) fn intersects(&self, outline: &Outline) -> bool {
        let rect = self.frame.rect(outline);
        if !rect.intersects(&self.rect) {
            return false;
        }
        if outline.vertices.iter().any(|corner| self.contains(*corner)) {
            return true;
        }
        let other = self.frame.polygon(outline);
        let mut edges = self.polygons.lines_iter();
        edges.any(|edge| edge.bounding_rect().intersects(&rect) && other.intersects(&edge))
    }

    /// How far `point` is from the rectangle around it.
    pub(crate) fn km_from(&self, point: Point) -> f64 {
        let (at, min, max) = (self.frame.coord(point), self.rect.min(), self.rect.max());
        point.distance_km(Point::new(at.y.clamp(min.y, max.y), at.x.clamp(min.x, max.x)))
    }

    /// Whether `point` is outside the rectangle around it, and inside with latitude and longitude exchanged.
    pub(crate) fn contains_exchanged(&self, point: Point) -> bool {
        let is_inside = |at: Point| self.rect.intersects(&self.frame.coord(at));
        !is_inside(point) && is_inside(Point::new(point.lon, point.lat))
    }

    pub(crate) fn km2(&self) -> f64 {
        km2(&self.polygons)
    }

    /// Points inside it, evenly spread.
    pub(crate) fn samples(&self) -> Vec<Point> {
        let rects: Vec<Rect> = self.polygons.iter().filter_map(Polygon::bounding_rect).collect();
        let step = (rects.iter().map(Rect::unsigned_area).sum::<f64>() / SAMPLES).sqrt();
        let along = move |min: f64, max: f64| {
            let step = step.max((max - min) / f64::from(SIDE_SAMPLES_MAX));
            let places = (0..SIDE_SAMPLES_MAX).map(move |index| min + (f64::from(index) + 0.5) * step);
            places.take_while(move |place| *place < max)
        };
        let grid = rects.iter().flat_map(|rect| {
            let row = move |y| along(rect.min().x, rect.max().x).map(move |x| Coord { x, y });
            along(rect.min().y, rect.max().y).flat_map(row)
        });
        let inside = grid.filter(|at| self.index.contains(at));
        inside.map(|at| Point::new(at.y, lon_near(at.x, 0.0))).collect()
    }
}

/// The size of some polygons, in square kilometres.
pub(crate) fn km2_of(outlines: &[Outline]) -> f64 {
    km2(&outlines.iter().map(|outline| Frame(0.0).polygon(outline)).collect())
}

fn km2(polygons: &MultiPolygon) -> f64 {
    let lat = polygons.bounding_rect().map_or(0.0, |rect| rect.center().y);
    polygons.unsigned_area() * KM_PER_DEGREE.powi(2) * lat.to_radians().cos()
}

/// `rect` with at least `km` more on each side.
pub(crate) fn grown(rect: Rect, km: f64) -> Rect {
    let y = km / KM_PER_DEGREE;
    let poleward = (rect.min().y.abs().max(rect.max().y.abs()) + y).min(89.0);
    let margin = Coord { x: y / poleward.to_radians().cos(), y };
    Rect::new(rect.min() - margin, rect.max() + margin)
}

/// The smallest rectangle around both.
pub(crate) fn around(a: Rect, b: Rect) -> Rect {
    Rect::new(
        (a.min().x.min(b.min().x), a.min().y.min(b.min().y)),
        (a.max().x.max(b.max().x), a.max().y.max(b.max().y)),
    )
}

/// The surface that both have in common, if any.
pub(crate) fn overlap(a: Rect, b: Rect) -> Option<Rect> {
    let min = (a.min().x.max(b.min().x), a.min().y.max(b.min().y));
    let max = (a.max().x.min(b.max().x), a.max().y.min(b.max().y));
    (min.0 < max.0 && min.1 < max.1).then(|| Rect::new(min, max))
}

/// Whether `inner` lies in `outer`, but for a millimetre of rounding.
pub(crate) fn covers(outer: Rect, inner: Rect) -> bool {
    grown(outer, 1e-6).contains(&inner)
}

pub(crate) fn bounds_of_rect(rect: Rect) -> Bounds {
    Bounds { lat_min: rect.min().y, lat_max: rect.max().y, lon_min: rect.min().x, lon_max: rect.max().x }
}

/// The rectangle around `points`, which must not be empty, with at least `km` more on each side.
pub(crate) fn box_around(points: &[Point], km: f64) -> Outline {
    let rect = Frame(0.0).ring(points).bounding_rect().expect("there are points");
    let (middle, rect) = (rect.center().x, grown(rect, km));
    // An edge takes the short way round the globe.
    let [west, east] = [rect.min().x, rect.max().x].map(|lon| lon_near(lon.clamp(middle - 89.0, middle + 89.0), 0.0));
    let (south, north) = (rect.min().y.max(-90.0), rect.max().y.min(90.0));
    let corners = [(south, west), (south, east), (north, east), (north, west)];
    Outline { vertices: corners.map(|(lat, lon)| Point::new(lat, lon)).to_vec(), holes: Vec::new() }
}

pub(crate) fn outline_of(zone: &NoFlyZone) -> Outline {
    Outline { vertices: zone.vertices.clone(), holes: zone.holes.clone() }
}

/// The corners of some polygons, including those of their holes.
pub(crate) fn corner_count(outlines: &[Outline]) -> usize {
    let rings = outlines.iter().flat_map(|part| part.holes.iter().chain([&part.vertices]));
    rings.map(Vec::len).sum()
}
