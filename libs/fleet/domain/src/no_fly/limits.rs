//! The limits of no-fly zones, and the margins that drones keep.

/// Maximum number of zones.
pub const NO_FLY_MAX: usize = 5_000;

/// Maximum number of corners of all zones together, those of holes included.
pub const CORNERS_MAX: usize = 200_000;

/// Maximum number of vertices of one zone.
pub(crate) const VERTICES_MAX: usize = CORNERS_MAX;

/// Maximum number of places where edges cross. Each becomes a corner when zones are merged.
pub(crate) const CROSSINGS_MAX: usize = 200_000;

/// Maximum number of periods and weekly windows of all zones together. All are evaluated to find the zones in force.
pub const PERIODS_MAX: usize = 20_000;

/// The zones' maximum span of longitude, so that one flat map holds them.
pub(crate) const SPAN_MAX_DEG: f64 = 180.0;

/// A metre, in km. Zones and edges that are nearer to one another count as touching: no route leads between them.
pub(crate) const APART_KM: f64 = 0.001;

/// A zone is avoided this many seconds before it applies, so that no flight is under way there when it begins.
pub const LEAD_SEC: f64 = 1_800.0;

/// Orders wait for a zone that ends within this many seconds: a day.
pub(super) const TEMPORARY_SEC: f64 = 86_400.0;

/// The distance from the zones that waypoints for real drones keep, km: twice the usual error of a satellite fix.
pub(crate) const CLEARANCE_KM: f64 = 0.010;

/// The maximum km that the clearance may add to a route. Batteries are budgeted for the shortest route, so this comes out of the safety margin.
pub const CLEARANCE_DETOUR_MAX_KM: f64 = 0.5;

/// Maximum characters in the name of a zone.
pub(super) const NAME_MAX_CHARS: usize = 200;
