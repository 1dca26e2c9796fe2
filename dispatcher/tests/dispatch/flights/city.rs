//! Random cities, and what happens to their zones and chargers.

use std::f64::consts::{FRAC_PI_2, TAU};

use city_file::{Options, Source};
use domain::city::{Charger, City, Outline};
use domain::geo::{Bounds, Plane, Point};
use domain::no_fly::{LEAD_SEC, NoFly, NoFlyZone, Period, SetBy};
use domain::zones::ZonesConfig;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::mutants::Mutant;
use super::simulation::Simulation;

/// Beyond this many zones the oldest are lifted.
const ZONES_MAX: usize = 6;

/// An area that routes must stay in, as shares of the square around it.
const L_SHAPE: [(f64, f64); 6] = [(0.0, 0.0), (1.0, 0.0), (1.0, 0.6), (0.6, 0.6), (0.6, 1.0), (0.0, 1.0)];

/// A square or an L of 5 to 16 km, with the charge points of its grid or chargers of its own.
pub(super) fn draw(random: &mut StdRng) -> ZonesConfig {
    let corner = Point::new(random.random_range(-55.0..65.0), random.random_range(70.0..170.0));
    let side_km = random.random_range(5.0..16.0);
    let opposite = shifted(corner, 0.0, (side_km, side_km));
    let bounds = Bounds { lat_min: corner.lat, lat_max: opposite.lat, lon_min: corner.lon, lon_max: opposite.lon };
    if random.random_bool(0.2) {
        return ZonesConfig::build(bounds, 2, 2).unwrap();
    }
    let is_concave = random.random_bool(0.15);
    let outline = L_SHAPE.map(|(x, y)| shifted(corner, 0.0, (x * side_km, y * side_km)));
    let area = is_concave.then(|| Outline { vertices: outline.into(), holes: Vec::new() });
    let is_served = |at: &Point| !is_concave || at.lat < outline[3].lat || at.lon < outline[3].lon;
    let count = random.random_range(1..=5);
    let places = std::iter::repeat_with(|| place(&bounds, random)).filter(is_served).take(count);
    with_chargers(bounds, area, &places.collect::<Vec<_>>()).with_stay_in_area(is_concave)
}

pub(super) fn with_chargers(bounds: Bounds, area: Option<Outline>, places: &[Point]) -> ZonesConfig {
    let charger = |&pos: &Point| Charger { name: None, pos, slots: None };
    let city = City {
        name: None,
        bounds,
        area: area.into_iter().collect(),
        chargers: places.iter().map(charger).collect(),
        no_fly: NoFly::default(),
    };
    city.with_grid(1, 1).unwrap()
}

pub(super) fn place(bounds: &Bounds, random: &mut StdRng) -> Point {
    Point::new(random.random_range(bounds.lat_min..bounds.lat_max), random.random_range(bounds.lon_min..bounds.lon_max))
}

/// Adds or lifts zones, or opens and closes some of `chargers`.
pub(super) fn change(sim: &mut Simulation, chargers: &[Charger], random: &mut StdRng) {
    let all = sim.world.zones.no_fly.zones().iter().cloned();
    let (published, mut zones): (Vec<_>, Vec<_>) = all.partition(|zone| sim.judge.published.contains(zone));
    match random.random_range(0..10) {
        0..5 => {
            let valid = validity(sim.world.now(), random);
            let rings = shape(sensitive_place(sim, random), random).into_iter();
            zones.extend(rings.map(|ring| NoFlyZone { valid: valid.clone(), ..NoFlyZone::new(ring) }));
            zones.drain(..zones.len().saturating_sub(ZONES_MAX));
        }
        5..9 => zones.retain(|_| random.random_bool(0.3)),
        _ => {
            let open: Vec<_> = chargers.iter().filter(|_| random.random_bool(0.6)).cloned().collect();
            if let Some(first) = open.first() {
                sim.world.zones.zones[0].charge = first.pos;
                sim.world.zones.chargers = open;
            }
        }
    }
    set_zones(sim, [published, zones].concat());
}

/// Announces a zone over one charger or over each, which begins in `notice_sec`.
pub(super) fn close_chargers(sim: &mut Simulation, notice_sec: f64, random: &mut StdRng) {
    let (city, now) = (&sim.world.zones, sim.world.now());
    let period = Period {
        from: Some(now + notice_sec),
        until: Some(now + notice_sec + random.random_range(5.0..30.0)),
        weekly: Vec::new(),
    };
    let count = if random.random_bool(0.5) { 1 } else { usize::MAX };
    let closures = city
        .open_charge_points()
        .take(count)
        .map(|at| NoFlyZone { valid: vec![period.clone()], ..rectangle(at, 0.15, 0.15) });
    let current = city.no_fly.zones().iter().filter(|zone| zone.applies(now, now + 2.0 * LEAD_SEC));
    let zones = current.cloned().chain(closures).collect();
    set_zones(sim, zones);
}

/// Loads an airport east of the area, and then adds a fire whose shortest detour leads over it.
pub(super) fn publish_airport(sim: &mut Simulation) {
    let bounds = sim.world.zones.bounds;
    let edge = Point::new(bounds.center().lat, bounds.lon_max);
    let airport = rectangle(shifted(edge, 0.0, (1.7, 0.0)), 1.0, 0.5);
    let fire = rectangle(shifted(edge, 0.0, (-1.5, 0.0)), 2.5, 0.1);
    if sim.mutant != Some(Mutant::ForgetsOuterZones) {
        // As zones of files, the present ones make way for the airport.
        let of_files = sim.world.zones.no_fly.set_by(SetBy::Files);
        sim.world.zones = sim.world.zones.clone().with_airspace(of_files);
        load(sim, &json!({"no_fly": [airport]}));
    }
    load(sim, &json!({"add": true, "no_fly": [fire]}));
    sim.judge.published.push(airport);
}

fn load(sim: &mut Simulation, document: &Value) {
    let source = Source { name: "zones.json".to_owned(), text: document.to_string() };
    let options = Options { now: sim.world.now(), ..Options::default() };
    sim.world.zones = city_file::read(&[source], &sim.world.zones, &options, 2.0).unwrap().city;
    sim.store_city();
}

/// A zone that reaches so many km to either side of `middle`.
pub(super) fn rectangle(middle: Point, east_km: f64, north_km: f64) -> NoFlyZone {
    let corners = [(-1.0, -1.0), (1.0, -1.0), (1.0, 1.0), (-1.0, 1.0)];
    NoFlyZone::new(corners.map(|(x, y)| shifted(middle, 0.0, (x * east_km, y * north_km))).into())
}

pub(super) fn set_zones(sim: &mut Simulation, zones: Vec<NoFlyZone>) {
    let city = ZonesConfig { no_fly: NoFly::new(zones).unwrap(), ..sim.world.zones.clone() };
    sim.world.zones = city.with_stay_in_area(sim.world.zones.stays_in_area());
    sim.store_city();
}

/// A place where a zone is in the way: at a drone, ahead of it, at an end of an order, or at a charger.
fn sensitive_place(sim: &Simulation, random: &mut StdRng) -> Point {
    let (craft, city) = (sim.crafts.choose(random).unwrap(), &sim.world.zones);
    let order = craft.response.delivery_id.as_ref().and_then(|id| sim.world.kv.delivery(id));
    let found = match random.random_range(0..6) {
        0 => Some(craft.pos),
        1 => craft.response.waypoints.last().map(|to| craft.pos.move_fraction(*to, 0.5)),
        2 => order.map(|order| order.origin),
        3 | 4 => order.map(|order| order.destination),
        _ => city.charge_point(random.random_range(0..city.charge_points().len())),
    };
    found.unwrap_or_else(|| place(&city.bounds, random))
}

/// Without an end, with one, about to come into force, or about to apply.
fn validity(now: f64, random: &mut StdRng) -> Vec<Period> {
    let (soon, lasts_sec) = (now + random.random_range(1.0..15.0), random.random_range(5.0..90.0));
    let from = match random.random_range(0..6) {
        0 | 1 => return Vec::new(),
        2 | 3 => now,
        4 => soon + LEAD_SEC,
        _ => soon,
    };
    vec![Period { from: Some(from), until: Some(from + lasts_sec), weekly: Vec::new() }]
}

/// Convex rings near `at`: a polygon, a long wall, or four walls that enclose it.
fn shape(at: Point, random: &mut StdRng) -> Vec<Vec<Point>> {
    let (angle, km) = (random.random_range(0.0..TAU), random.random_range(0.2..1.8));
    let at = shifted(at, random.random_range(0.0..TAU), (random.random_range(0.0..km * 0.6), 0.0));
    let wall = |angle, near: f64, half: f64| {
        let corners = [(near, -half), (near + 0.2, -half), (near + 0.2, half), (near, half)];
        corners.map(|corner| shifted(at, angle, corner)).to_vec()
    };
    match random.random_range(0..10) {
        0 => (0..4).map(|side| wall(angle + f64::from(side) * FRAC_PI_2, km, km + 0.3)).collect(),
        1..4 => vec![wall(angle, 0.0, km * 4.0)],
        _ => {
            let count = random.random_range(3..=6);
            let corner = |corner| shifted(at, angle + TAU * f64::from(corner) / f64::from(count), (km, 0.0));
            vec![(0..count).map(corner).collect()]
        }
    }
}

/// `from`, moved by kilometres along axes that are turned by `angle`.
pub(super) fn shifted(from: Point, angle: f64, (x, y): (f64, f64)) -> Point {
    let plane = Plane::around(from);
    let ((east, north), (sin, cos)) = (plane.km(from), angle.sin_cos());
    plane.point((east + x * cos - y * sin, north + x * sin + y * cos))
}
