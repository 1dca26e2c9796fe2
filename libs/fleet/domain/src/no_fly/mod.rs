//! No-fly zones, and the shortest routes ([`Way`]) around them.
//!
//! - A route between two places outside the zones never crosses the inside of one. It is never shorter than the straight line, and is the straight
//!   line where nothing blocks it. Where zones enclose one of its ends, there is no route: see [`Way::exists`].
//! - A drone inside a zone, because the zone was drawn over it, leaves by the nearest edge first, or by a slightly farther one to avoid a further
//!   zone. A route that ends inside enters likewise.
//! - Zones may overlap, touch, cross themselves and have holes. All that a ring winds around belongs to the zone.
//! - With a fence, a route also keeps inside the city's area. A drone outside returns first, and there is no route to a place outside.
//! - Without zones or a fence nothing is computed.
//!
//! Straight lines are those between latitudes and longitudes, as drones fly them. An edge takes the short way round the globe, also across longitude 180°.
//!
//! | module | job |
//! |---|---|
//! | `check`, `limits` | what is rejected |
//! | `exact` | the zones exactly as given: what is inside, and what blocks a straight line |
//! | `few`, `visibility` | routes along the edges of a few simple zones, from a table of all routes between their corners |
//! | `outline`, `obstacle`, `field`, `search`, `gates` | routes around any other zones, which are merged and grown by about a metre; routes with a clearance |
//! | `router` | chooses between the two, and caches lengths |
//! | `fence` | routes that also keep inside an area |
//! | `announced` | routes out of zones that do not apply yet, around those that do |
//! | `validity`, `in_force` | which zones apply when |

mod announced;
mod area;
#[cfg(feature = "args")]
mod args;
mod check;
mod corner;
mod error;
mod exact;
mod fence;
mod few;
mod field;
mod gates;
mod geometry;
mod in_force;
mod index;
mod lengths;
mod limits;
mod obstacle;
mod outline;
mod router;
mod search;
mod validity;
mod visibility;
mod zone;

use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::geo::{Bounds, Point, lon_near};
use crate::way::Way;
#[cfg(feature = "args")]
pub use args::NoFlyArgs;
pub use error::NoFlyError;
use fence::{Fence, FencedRouter, Routing};
use in_force::SubsetCache;
pub(crate) use limits::CLEARANCE_KM;
pub use limits::{CLEARANCE_DETOUR_MAX_KM, CORNERS_MAX, LEAD_SEC, NO_FLY_MAX, PERIODS_MAX};
use router::Router;
pub use validity::{Period, PeriodError, Weekday, WeeklyWindow};
pub use zone::{NoFlyZone, SetBy};

/// Checked zones, with the city's fence and ceiling if it has them. Cheap to clone, and clones share what has been computed. Its JSON is
/// the list of zones.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(try_from = "Vec<NoFlyZone>", into = "Vec<NoFlyZone>")]
pub struct NoFly {
    checked: Option<Arc<Checked>>,
    /// In the result of [`in_force`](Self::in_force): the zones that apply already, if others do not yet.
    applying: Option<Arc<Checked>>,
    /// The region in which all zones are known. It is not part of `checked`, so that setting it builds no router.
    pub(crate) known: Option<Bounds>,
}

struct Checked {
    zones: Vec<NoFlyZone>,
    /// For each zone, its index among all zones of the city.
    city_indices: Vec<usize>,
    /// Around the zones alone; `None` without any.
    router: Option<Router>,
    fenced: Option<FencedRouter>,
    ceiling_m: Option<f64>,
    in_force: SubsetCache<NoFly>,
}

/// The limits on flights besides the zones.
#[derive(Clone, Default, PartialEq)]
struct FlightLimits {
    fence: Option<Arc<Fence>>,
    ceiling_m: Option<f64>,
}

impl NoFly {
    /// Checks zones.
    ///
    /// # Errors
    /// [`NoFlyError`] for the first invalid value.
    pub fn new(zones: Vec<NoFlyZone>) -> Result<Self, NoFlyError> {
        check::zones(&zones)?;
        let city_indices = (0..zones.len()).collect();
        let no_fly = Self::of_checked(zones, city_indices, FlightLimits::default());
        no_fly.router().map_or(Ok(()), Router::check)?;
        Ok(no_fly)
    }

    fn of_checked(zones: Vec<NoFlyZone>, city_indices: Vec<usize>, flight_limits: FlightLimits) -> Self {
        let checked = (!zones.is_empty() || flight_limits != FlightLimits::default()).then(|| {
            Arc::new(Checked {
                router: (!zones.is_empty()).then(|| Router::new(&zones)),
                fenced: flight_limits.fence.map(FencedRouter::new),
                ceiling_m: flight_limits.ceiling_m,
                in_force: SubsetCache::new(&zones),
                zones,
                city_indices,
            })
        });
        Self { checked, applying: None, known: None }
    }

    /// The same zones, all marked with `set_by`.
    #[must_use]
    pub fn set_by(&self, set_by: SetBy) -> Self {
        let zones = self.zones().iter().map(|zone| NoFlyZone { set_by: Some(set_by), ..zone.clone() });
        let city_indices = (0..self.zones().len()).map(|zone| self.city_index(zone));
        Self { known: self.known, ..Self::of_checked(zones.collect(), city_indices.collect(), self.flight_limits()) }
    }

    /// Whether it has `zone`, however that came into the city.
    #[must_use]
    pub fn has(&self, zone: &NoFlyZone) -> bool {
        self.zones().iter().any(|own| own.is_same(zone))
    }

    fn router(&self) -> Option<&Router> {
        self.checked.as_deref()?.router.as_ref()
    }

    fn fenced(&self) -> Option<&FencedRouter> {
        self.checked.as_deref()?.fenced.as_ref()
    }

    fn flight_limits(&self) -> FlightLimits {
        FlightLimits { fence: self.fenced().map(|fenced| Arc::clone(&fenced.fence)), ceiling_m: self.ceiling_m() }
    }

    fn with_flight_limits(&self, flight_limits: FlightLimits) -> Self {
        if flight_limits == self.flight_limits() {
            return self.clone();
        }
        let city_indices = (0..self.zones().len()).map(|zone| self.city_index(zone));
        Self { known: self.known, ..Self::of_checked(self.zones().to_vec(), city_indices.collect(), flight_limits) }
    }

    /// The same zones, fenced in by the polygons of `area`, or by `bounds` if it has none. `None` removes the fence.
    pub(crate) fn with_fence(&self, area: Option<Vec<NoFlyZone>>, bounds: Bounds) -> Self {
        let fence = area.map(|parts| Arc::new(Fence::new(parts, bounds)));
        self.with_flight_limits(FlightLimits { fence, ..self.flight_limits() })
    }

    pub(crate) fn has_fence(&self) -> bool {
        self.fenced().is_some()
    }

    /// Checks that routes can be computed within the fence. An index in the error is that of one of its polygons.
    pub(crate) fn check_fence(&self) -> Result<(), NoFlyError> {
        self.fenced().map_or(Ok(()), |fenced| fenced.fence.check())
    }

    pub(crate) fn with_ceiling_m(&self, ceiling_m: Option<f64>) -> Self {
        self.with_flight_limits(FlightLimits { ceiling_m, ..self.flight_limits() })
    }

    pub(crate) fn ceiling_m(&self) -> Option<f64> {
        self.checked.as_deref()?.ceiling_m
    }

    /// Checks that latitude and longitude are not exchanged, for zones over the places in `area`.
    ///
    /// # Errors
    /// [`NoFlyError::Exchanged`], the first such vertex.
    pub fn check_exchanged(&self, area: &Bounds) -> Result<(), NoFlyError> {
        for (zone, NoFlyZone { vertices, .. }) in self.zones().iter().enumerate() {
            if let Some(vertex) = vertices.iter().position(|at| area.contains_exchanged(*at)) {
                let at = vertices[vertex];
                return Err(NoFlyError::Exchanged { zone, vertex, at });
            }
        }
        Ok(())
    }

    /// Checks that each zone reaches into `area`, the served one. Only new zones are checked; stored ones are used as they are.
    ///
    /// # Errors
    /// [`NoFlyError::Exchanged`] or [`NoFlyError::Outside`].
    pub fn check_area(&self, area: &Bounds) -> Result<(), NoFlyError> {
        self.check_exchanged(area)?;
        let is_outside = |zone: &NoFlyZone| {
            let first_lon = area.lon_of(zone.vertices[0]);
            let all = |is_beyond: &dyn Fn(f64, f64) -> bool| {
                let mut vertices = zone.vertices.iter();
                vertices.all(|at| is_beyond(at.lat, lon_near(at.lon, first_lon)))
            };
            all(&|lat, _| lat < area.lat_min)
                || all(&|lat, _| lat > area.lat_max)
                || all(&|_, lon| lon < area.lon_min)
                || all(&|_, lon| lon > area.lon_max)
        };
        match self.zones().iter().position(is_outside) {
            Some(zone) => Err(NoFlyError::Outside { zone, area: *area }),
            None => Ok(()),
        }
    }

    /// The zones that drones must avoid at `now`, Unix seconds: those that apply then, or within [`LEAD_SEC`]. While the same zones apply,
    /// the result is a clone of the former one.
    #[must_use]
    pub fn in_force(&self, now: f64) -> Self {
        self.applying_within(now, LEAD_SEC)
    }

    /// As [`in_force`](Self::in_force), with another lead time.
    pub(crate) fn applying_within(&self, now: f64, lead_sec: f64) -> Self {
        let in_force = self.subset(|zone| zone.applies(now, now + lead_sec));
        let applying = self.subset(|zone| zone.applies(now, now));
        let is_mixed = (1..in_force.zones().len()).contains(&applying.zones().len());
        Self { applying: applying.checked.filter(|_| is_mixed), ..in_force }
    }

    /// The zones that stay in force for over a day from `now`.
    pub(crate) fn lasting(&self, now: f64) -> Self {
        self.subset(|zone| zone.is_lasting(now))
    }

    fn subset(&self, is_included: impl Fn(&NoFlyZone) -> bool) -> Self {
        let subset = self.checked.as_deref().and_then(|checked| {
            checked.in_force.subset(&checked.zones, is_included, |indices| {
                let zones = indices.iter().map(|index| checked.zones[*index].clone());
                let city_indices = indices.iter().map(|index| checked.city_indices[*index]);
                Self::of_checked(zones.collect(), city_indices.collect(), self.flight_limits())
            })
        });
        subset.unwrap_or_else(|| self.clone())
    }

    /// Does the slow part of routing ahead of time: it merges large groups of zones, which can take a second.
    pub fn prepare(&self) {
        if let Some(router) = self.router() {
            router.prepare();
        }
        if let Some(fenced) = self.fenced() {
            fenced.inside(self.zones()).prepare();
        }
    }

    /// Whether there are no zones and no fence, so that every route is straight.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.router().is_none() && !self.has_fence()
    }

    /// Whether drones must stay in the city's area, and `point` is outside it.
    #[must_use]
    pub fn is_outside_area(&self, point: Point) -> bool {
        self.fenced().is_some_and(|fenced| !fenced.fence.contains(point))
    }

    /// The zones as they were given.
    #[must_use]
    pub fn zones(&self) -> &[NoFlyZone] {
        self.checked.as_deref().map_or(&[], |checked| &checked.zones)
    }

    /// The index among all zones of the city of the one at `zone` here. The two differ in the result of [`in_force`](Self::in_force).
    #[must_use]
    pub(crate) fn city_index(&self, zone: usize) -> usize {
        let index = self.checked.as_deref().and_then(|checked| checked.city_indices.get(zone));
        index.copied().unwrap_or(zone)
    }

    /// The index of the first zone that `point` is inside of, if there is one. On its edge, or less than a millimetre behind it, is not inside.
    #[must_use]
    pub fn zone_of(&self, point: Point) -> Option<usize> {
        self.router()?.zone_of(point)
    }

    /// The first zone that `point` is inside of and that applies at `now`, Unix seconds. [`LEAD_SEC`] does not count here.
    #[must_use]
    pub fn applying_at(&self, point: Point, now: f64) -> Option<&NoFlyZone> {
        let (zones, containing) = (self.zones(), self.router()?.exact.zones_at(point));
        zones.get(containing.filter(|zone| zones[*zone].applies(now, now)).min()?)
    }

    /// The index of the first zone that `point` is inside of and that is [in force](Self::in_force) at `at`, Unix seconds. It builds no
    /// set of zones, so it is cheap for any time.
    #[must_use]
    pub fn zone_in_force_at(&self, point: Point, at: f64) -> Option<usize> {
        let (zones, containing) = (self.zones(), self.router()?.exact.zones_at(point));
        containing.filter(|zone| zones[*zone].applies(at, at + LEAD_SEC)).min()
    }

    /// The place nearest to `point` outside all zones: itself, or one at the edge of the zones that it is in. A place behind a further zone is
    /// chosen only if all others are much farther.
    #[must_use]
    pub fn nearest_outside(&self, point: Point) -> Point {
        self.router().map_or(point, |router| router.nearest_outside(point))
    }

    /// The index of the first [permanent](NoFlyZone::is_permanent) zone that reaches into the square of [`AT_CHARGE_DEG`](crate::geo::AT_CHARGE_DEG)
    /// around `charge`, where drones stand that charge there. Any other zone only [`closes`](Self::closes) the charge point for a while.
    #[must_use]
    pub fn zone_near_charge(&self, charge: Point) -> Option<usize> {
        let near = self.router()?.exact.zones_near_charge(charge);
        near.filter(|zone| self.zones()[*zone].is_permanent()).min()
    }

    /// Whether any of these zones reaches the square around `charge`, or it is outside the fence. Ask the zones
    /// [`in_force`](Self::in_force).
    #[must_use]
    pub fn closes(&self, charge: Point) -> bool {
        (self.router()).is_some_and(|router| router.exact.zones_near_charge(charge).next().is_some())
            || self.is_outside_area(charge)
    }

    /// Whether `charge` is [closed](Self::closes) by the fence, or by a zone that applies at `now` and does not end within a day.
    pub(crate) fn closes_for_long(&self, charge: Point, now: f64) -> bool {
        let is_included = |zone: usize| self.zones()[zone].applies(now, now) && self.zones()[zone].is_lasting(now);
        (self.router()).is_some_and(|router| router.exact.zones_near_charge(charge).any(is_included))
            || self.is_outside_area(charge)
    }

    /// The shortest route from `from` to `to` around the zones.
    #[must_use]
    pub fn way(&self, from: Point, to: Point) -> Way {
        self.route(Router::way, from, to)
    }

    /// The length of that route, kilometres; infinite if there is none.
    #[must_use]
    pub(crate) fn way_km(&self, from: Point, to: Point) -> f64 {
        // Cached lengths do not depend on which zones apply already.
        if self.applying_around(from).is_some() {
            return self.way(from, to).km();
        }
        if let Some(fenced) = self.fenced() {
            return fenced.lengths.get_or(from, to, || self.way(from, to).km());
        }
        (self.router()).map_or_else(|| from.distance_km(to), |router| router.way_km(from, to))
    }

    /// The route for a drone with position error: it keeps [`CLEARANCE_KM`] from the zones, except to leave or reach an end that is nearer. Where
    /// that would add more than [`CLEARANCE_DETOUR_MAX_KM`], it keeps 3 m, or else is the shortest route. It exists if that one does.
    #[must_use]
    pub fn way_with_clearance(&self, from: Point, to: Point) -> Way {
        let way = self.route(Router::way_with_clearance, from, to);
        // From outside a fence or inside an announced zone, the two routes can lead into different parts of the free space.
        if !way.exists() && (self.has_fence() || self.applying.is_some()) { self.way(from, to) } else { way }
    }

    fn route(&self, routing: Routing, from: Point, to: Point) -> Way {
        let way = match (self.fenced(), self.router()) {
            (Some(fenced), unfenced) => fenced.way(self.zones(), unfenced, routing, (from, to)),
            (None, Some(router)) => routing(router, from, to),
            (None, None) => Way::straight(from, to),
        };
        self.around_applying(routing, &way, to).unwrap_or(way)
    }
}

impl PartialEq for NoFly {
    fn eq(&self, other: &Self) -> bool {
        (std::ptr::eq(self.zones(), other.zones()) || self.zones() == other.zones())
            && self.flight_limits() == other.flight_limits()
            && self.known == other.known
    }
}

impl std::fmt::Debug for NoFly {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.zones().fmt(f)
    }
}

impl TryFrom<Vec<NoFlyZone>> for NoFly {
    type Error = NoFlyError;

    fn try_from(zones: Vec<NoFlyZone>) -> Result<Self, NoFlyError> {
        Self::new(zones)
    }
}

impl From<NoFly> for Vec<NoFlyZone> {
    fn from(no_fly: NoFly) -> Self {
        no_fly.zones().to_vec()
    }
}

impl FromStr for NoFly {
    type Err = NoFlyError;

    /// `lat,lon lat,lon lat,lon; lat,lon …`: vertices separated by spaces, zones by semicolons, as in the settings. Empty text means no
    /// zones.
    fn from_str(text: &str) -> Result<Self, NoFlyError> {
        let texts = text.split(';').map(str::trim).filter(|text| !text.is_empty());
        let zones = texts.enumerate().map(|(zone, text)| {
            let vertices = text.split_whitespace().enumerate().map(|(vertex, text)| {
                let place =
                    text.split_once(',').and_then(|(lat, lon)| Some(Point::new(lat.parse().ok()?, lon.parse().ok()?)));
                place.ok_or_else(|| NoFlyError::Text { zone, vertex, got: text.chars().take(40).collect() })
            });
            Ok(NoFlyZone::new(vertices.collect::<Result<_, _>>()?))
        });
        Self::new(zones.collect::<Result<_, _>>()?)
    }
}

#[cfg(test)]
mod tests;
