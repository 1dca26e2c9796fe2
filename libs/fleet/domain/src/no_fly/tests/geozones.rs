//! Zones as authorities publish them. Routes are checked against the rings as given, with independent geometry code.

use std::f64::consts::TAU;

use proptest::prelude::{ProptestConfig, Strategy, any, prop, prop_assert, prop_assert_eq, prop_assume, proptest};

use super::{at_180, cup, is_grown, place, square, stars, zone};
use crate::geo::{Point, lon_near};
use crate::no_fly::corner::Position;
use crate::no_fly::router::Method;
use crate::no_fly::search;
use crate::no_fly::{CLEARANCE_DETOUR_MAX_KM, CLEARANCE_KM, NoFly, NoFlyZone};
use crate::way::Way;

const KM_PER_DEG: f64 = 111.195;

/// The place so many metres east and north of the middle of Rome.
pub(super) fn at(east_m: f64, north_m: f64) -> Point {
    let deg = |metres: f64| metres / 1_000.0 / KM_PER_DEG;
    Point::new(41.89 + deg(north_m), 12.48 + deg(east_m) / 41.89_f64.to_radians().cos())
}

pub(super) fn block((west, south): (f64, f64), (east, north): (f64, f64)) -> NoFlyZone {
    NoFlyZone::new(vec![at(west, south), at(east, south), at(east, north), at(west, north)])
}

pub(super) fn ring(count: u32, (east_m, north_m): (f64, f64), radius_m: impl Fn(u32) -> f64) -> Vec<Point> {
    let corner = |corner: u32| {
        let (north, east) = (f64::from(corner) / f64::from(count) * TAU).sin_cos();
        at(east_m + radius_m(corner) * east, north_m + radius_m(corner) * north)
    };
    (0..count).map(corner).collect()
}

fn grown(zones: Vec<NoFlyZone>) -> NoFly {
    let zones = NoFly::new(zones).unwrap();
    assert!(is_grown(&zones));
    zones
}

/// The edges of a ring in km from `origin`.
fn edges(ring: &[Point], origin: Point) -> impl Iterator<Item = ([f64; 2], [f64; 2])> + '_ {
    let ends = ring.iter().cycle().skip(1);
    ring.iter().zip(ends).map(move |(a, b)| (km_from(origin, *a), km_from(origin, *b)))
}

fn km_from(origin: Point, p: Point) -> [f64; 2] {
    let east_deg = (lon_near(p.lon, origin.lon) - origin.lon) * origin.lat.to_radians().cos();
    [east_deg * KM_PER_DEG, (p.lat - origin.lat) * KM_PER_DEG]
}

fn rings(zones: &NoFly) -> impl Iterator<Item = &Vec<Point>> {
    zones.zones().iter().flat_map(|zone| zone.holes.iter().chain([&zone.vertices]))
}

/// By the sum of the angles under which the edges are seen.
fn is_inside(zones: &NoFly, p: Point) -> bool {
    let turns = |ring: &Vec<Point>| {
        let angle = |(a, b): ([f64; 2], [f64; 2])| (a[0] * b[1] - a[1] * b[0]).atan2(a[0] * b[0] + a[1] * b[1]);
        (edges(ring, p).map(angle).sum::<f64>() / TAU).abs()
    };
    let holds = |zone: &NoFlyZone| turns(&zone.vertices) > 0.5 && zone.holes.iter().all(|hole| turns(hole) < 0.5);
    zones.zones().iter().any(holds)
}

/// The least distance of a straight flight from the edges, km; 0 if it crosses one.
fn apart_km(zones: &NoFly, (from, to): (Point, Point)) -> f64 {
    let side = |a: [f64; 2], b: [f64; 2], p: [f64; 2]| (b[0] - a[0]) * (p[1] - a[1]) - (b[1] - a[1]) * (p[0] - a[0]);
    let km = |a: [f64; 2], b: [f64; 2], p: [f64; 2]| {
        let (x, y) = (b[0] - a[0], b[1] - a[1]);
        let share = (((p[0] - a[0]) * x + (p[1] - a[1]) * y) / (x * x + y * y).max(1e-30)).clamp(0.0, 1.0);
        (a[0] + share * x - p[0]).hypot(a[1] + share * y - p[1])
    };
    let (a, b) = ([0.0; 2], km_from(from, to));
    let apart = |(c, d)| {
        let is_crossed = side(a, b, c) * side(a, b, d) < 0.0 && side(c, d, a) * side(c, d, b) < 0.0;
        if is_crossed { 0.0 } else { km(a, b, c).min(km(c, d, a)).min(km(c, d, b)).min(km(a, b, d)) }
    };
    rings(zones).flat_map(|ring| edges(ring, from)).map(apart).fold(f64::INFINITY, f64::min)
}

fn clearance_km(zones: &NoFly, way: &Way) -> f64 {
    way.pieces().map(|piece| apart_km(zones, piece)).fold(f64::INFINITY, f64::min)
}

/// Flies as the simulator does, routing again after each step. No step may touch an edge or fail to shorten the rest.
fn fly(zones: &NoFly, (from, to): (Point, Point), step_km: f64) {
    let mut way = zones.way(from, to);
    assert!(way.exists() && clearance_km(zones, &way) > 0.0, "{way:?}");
    loop {
        let (here, flown_km) = way.after(step_km);
        if here == to {
            return;
        }
        let rest = zones.way(here, to);
        assert!(rest.km() < way.km() - 0.9 * flown_km, "{way:?}, then {rest:?}");
        assert!(apart_km(zones, rest.pieces().next().unwrap()) > 0.0, "{rest:?}");
        way = rest;
    }
}

/// The number of steps that a flight takes whose ends may be in zones.
fn steps(zones: &NoFly, (mut here, to): (Point, Point), step_km: f64) -> usize {
    let is_there = |_: &usize| {
        here = zones.way(here, to).after(step_km).0;
        here == to
    };
    (1..3_000).find(is_there).expect("the drone arrives")
}

/// Up to a dozen zones anywhere in the city: closed rings with repeated corners, stars with holes, and rings that cross themselves.
fn irregular_zones() -> impl Strategy<Value = NoFly> {
    let middle = (-7_000.0..7_000.0_f64, -7_000.0..7_000.0_f64);
    let star = (middle, prop::collection::vec(0.3..1.0_f64, 4..30), 100.0..4_000.0_f64, any::<bool>());
    let star = star.prop_map(|(middle, radii, size_m, has_hole)| {
        let count = u32::try_from(radii.len()).unwrap();
        let mut vertices = ring(count, middle, |corner| size_m * radii[corner as usize]);
        vertices.insert(1, Point::new(vertices[0].lat + 1e-9, vertices[0].lon));
        vertices.extend([vertices[0]; 2]);
        let holes = Vec::from_iter(has_hole.then(|| ring(5, middle, |_| size_m * 0.2)));
        NoFlyZone { holes, ..NoFlyZone::new(vertices) }
    });
    let tangle = prop::option::weighted(0.3, prop::collection::vec(place(), 4..7).prop_map(NoFlyZone::new));
    (prop::collection::vec(star, 1..12), tangle)
        .prop_map(|(stars, tangle)| grown(stars.into_iter().chain(tangle).collect()))
}

#[test]
fn a_closed_ring_gives_the_routes_of_the_open_one() {
    let closed: NoFly = "41.88,12.47 41.88,12.49 41.88,12.49 41.90,12.49 41.90,12.47 41.88,12.47".parse().unwrap();
    let (a, b) = (Point::new(41.89, 12.45), Point::new(41.895, 12.51));
    assert_eq!(closed.way(a, b), square().way(a, b));
    assert_eq!(closed.zones()[0].vertices.len(), 6);
}

#[test]
fn no_route_leads_between_touching_zones() {
    for gap_m in [-5.0, 0.0, 0.01, 0.9] {
        let zones = grown(vec![block((-500.0, 0.0), (0.0, 100.0)), block((gap_m, 0.0), (500.0, 100.0))]);
        let ends = (at(-20.0, -50.0), at(20.0, 150.0));
        assert!(zones.way_km(ends.0, ends.1) > 1.0, "{gap_m} m");
        fly(&zones, ends, 0.01);
        assert!(steps(&zones, (at(0.0, 30.0), at(-300.0, -300.0)), 0.01) < 50, "from the seam");
    }
}

#[test]
fn a_street_of_four_metres_stays_open() {
    let (west, east) = (block((-500.0, 0.0), (0.0, 100.0)), block((4.0, 0.0), (500.0, 100.0)));
    let zones = grown(vec![west.clone(), west, east]);
    let (from, to) = (at(-20.0, -50.0), at(20.0, 150.0));
    assert!(zones.way_km(from, to) < 0.22);
    fly(&zones, (from, to), 0.002);
    assert_eq!(zones.way_with_clearance(from, to), zones.way(from, to), "the detour is too long");
}

#[test]
fn a_hole_is_reached_only_from_inside() {
    let holes = vec![block((-500.0, -500.0), (500.0, 500.0)).vertices];
    let wall = NoFlyZone { holes, ..block((-1_000.0, -1_000.0), (1_000.0, 1_000.0)) };
    let zones = grown(vec![wall, block((-100.0, -100.0), (100.0, 100.0))]);
    let (west, east, outside) = (at(-499.8, 0.0), at(300.0, 10.0), at(2_000.0, 0.0));
    assert_eq!((zones.zone_of(west), zones.zone_of(at(0.0, 0.0))), (None, Some(1)));
    assert_eq!(zones.zone_near_charge(east), None);
    fly(&zones, (west, east), 0.02);
    for (from, to) in [(west, outside), (outside, east)] {
        let way = zones.way_with_clearance(from, to);
        assert!(!way.exists() && way.km().is_infinite() && zones.way_km(from, to).is_infinite());
        assert_eq!((way.after(5.0), way.after(way.km()), way.waypoints()), ((from, 0.0), (from, 0.0), vec![]));
    }
    // The hole is nearer, but no route leads on from there.
    let covered = at(600.0, 0.0);
    assert!((zones.way_km(covered, outside) - 1.4).abs() < 0.01);
    assert!(steps(&zones, (covered, outside), 0.1) <= 15);
}

#[test]
fn the_way_out_of_a_zone_does_not_cross_a_hole() {
    let zones = grown(vec![NoFlyZone {
        holes: vec![block((700.0, -100.0), (800.0, 100.0)).vertices],
        ..block((-1_000.0, -1_000.0), (1_000.0, 1_000.0))
    }]);
    let outside = at(2_000.0, 0.0);
    assert!(!zones.way(at(600.0, 0.0), outside).exists());
    assert!(zones.way(at(600.0, 200.0), outside).exists());
}

#[test]
fn the_way_out_of_a_zone_does_not_cross_a_street_within_the_clearance() {
    let zones = NoFly::new(vec![block((-1_000.0, -30.0), (0.0, 30.0)), block((6.0, -30.0), (10.0, 30.0))]).unwrap();
    let way = zones.way_with_clearance(at(-2.0, 0.0), at(500.0, 0.0));
    let beyond_the_street = NoFly::new(zones.zones()[1..].to_vec()).unwrap();
    assert!(way.exists());
    for metres in 0..100 {
        let (here, _) = way.after(f64::from(metres) / 1_000.0);
        assert_eq!(beyond_the_street.zone_of(here), None, "{way:?}");
    }
}

#[test]
fn a_drone_without_a_route_still_leaves_the_zone_that_it_is_in() {
    let mut zones = vec![block((5_000.0, 0.0), (6_000.0, 1_000.0))];
    for side in [-500.0, 400.0] {
        zones.extend([block((side, -500.0), (side + 100.0, 500.0)), block((-500.0, side), (500.0, side + 100.0))]);
    }
    let zones = grown(zones);
    let way = zones.way(at(5_100.0, 500.0), at(0.0, 0.0));
    let (hold, km) = way.after(1.0);
    assert!(!way.exists() && (km - 0.101).abs() < 0.001 && zones.zone_of(hold).is_none(), "{way:?}");
    assert_eq!((way.waypoints(), zones.nearest_outside(at(5_100.0, 500.0))), (vec![hold], hold));
    assert_eq!(zones.way(hold, at(0.0, 0.0)).waypoints(), []);
}

#[test]
fn ends_on_edges_and_corners_are_flown_around() {
    let one = block((0.0, 0.0), (1_000.0, 1_000.0));
    let zones = grown(vec![one.clone(), one]);
    for (from, to) in [(at(0.0, 0.0), at(1_000.0, 1_000.0)), (at(0.0, 500.0), at(1_000.0, 500.0))] {
        assert!((zones.way_km(from, to) - 2.0).abs() < 0.02, "{:?}", zones.way(from, to));
        assert!(steps(&zones, (from, to), 0.05) <= 41);
    }
}

#[test]
fn a_spike_without_width_is_flown_around() {
    let corners = [(0.0, 0.0), (100.0, 0.0), (100.0, 50.0), (900.0, 50.0), (100.0, 50.0), (100.0, 100.0), (0.0, 100.0)];
    let speck = NoFlyZone::new(ring(3, (2_000.0, 0.0), |_| 0.1));
    let zones = grown(vec![NoFlyZone::new(corners.map(|(east, north)| at(east, north)).to_vec()), speck]);
    for ends in [(at(800.0, 0.0), at(800.0, 100.0)), (at(1_900.0, 0.0), at(2_100.0, 0.0))] {
        assert!(clearance_km(&zones, &zones.way(ends.0, ends.1)) > 0.000_5);
        fly(&zones, ends, 0.01);
    }
}

#[test]
fn thousands_of_corners_give_few_bends() {
    let round = grown(vec![NoFlyZone::new(ring(5_000, (0.0, 0.0), |_| 1_000.0))]);
    let way = round.way(at(-2_000.0, 0.0), at(2_000.0, 1.0));
    // Two tangents and a sixth of the circle.
    assert!((way.km() - (2.0 * 3.0_f64.sqrt() + TAU / 6.0)).abs() < 0.005 && way.bends().len() < 40, "{way:?}");
    let shore = |corner: u32| 2_000.0 + 900.0 * (f64::from(corner) * TAU / 400.0).sin() + f64::from(corner % 3) * 4.0;
    let lake = grown(vec![NoFlyZone::new(ring(2_000, (0.0, 0.0), shore))]);
    let bays = ring(2_000, (0.0, 0.0), |corner| shore(corner) + 0.3);
    fly(&lake, (bays[300], bays[1_101]), 1.0);
}

#[test]
fn the_margin_holds_across_longitude_180_and_far_north() {
    let moves: [fn(Point) -> Point; 3] =
        [at_180, |p| Point::new(p.lat + 36.0, p.lon), |p| Point::new(p.lat - 120.0, -p.lon)];
    for moved in moves {
        let cup = NoFlyZone::new(cup().zones()[0].vertices.iter().copied().map(moved).collect());
        let zones = grown(vec![cup.clone(), cup]);
        let ends = (moved(Point::new(41.88, 12.485)), moved(Point::new(41.85, 12.47)));
        fly(&zones, ends, 0.5);
        let way = zones.way_with_clearance(ends.0, ends.1);
        assert!(clearance_km(&zones, &way) > CLEARANCE_KM && way.bends().iter().all(|bend| bend.is_on_globe()));
    }
    let rome = grown(vec![square().zones()[0].clone(); 2]);
    let behind = rome.way(Point::new(41.89, -167.4), Point::new(41.89, -167.6));
    assert!(behind.bends().is_empty(), "the map is cut there");
}

#[test]
fn routes_cross_a_country() {
    // Norway's extent. Neighbours overlap here and there.
    let part = |number: u32, step: f64| (f64::from(number) * step).fract();
    let spot =
        |number: u32| Point::new(58.0 + 13.0 * part(number, 0.754_877_666), 5.0 + 25.0 * part(number, 0.569_840_291));
    let diamond = |number: u32| {
        let (Point { lat, lon }, deg) = (spot(number), 0.05 + 0.4 * part(number, 0.414_213_562));
        zone(&[(lat - deg, lon), (lat, lon + 2.0 * deg), (lat + deg, lon), (lat, lon - 2.0 * deg)])
    };
    let zones = grown((0..300).map(diamond).collect());
    let outside: Vec<Point> = (1_000..1_012).map(spot).filter(|p| !is_inside(&zones, *p)).collect();
    assert!(outside.len() > 4);
    for ends in outside.windows(2) {
        fly(&zones, (ends[0], ends[1]), 200.0);
    }
}

/// The search reaches the wide zone's southern corner around the west of the small zone, before it knows of the spike. The shortest route
/// comes to that corner from the spike's tip.
#[test]
fn a_zone_that_is_found_late_can_shorten_the_route_to_a_corner() {
    let wide =
        zone(&[(41.9003, 12.4349), (41.9271, 12.4687), (41.9533, 12.3861), (41.9463, 12.3686), (41.9294, 12.3642)]);
    let small = zone(&[(41.8865, 12.4224), (41.8995, 12.4119), (41.8970, 12.4070)]);
    let spike = zone(&[(41.8947, 12.4273), (41.8968, 12.4558), (41.8832, 12.4558)]);
    let exact = NoFly::new(vec![wide.clone(), small.clone(), spike.clone()]).unwrap();
    assert!(!is_grown(&exact));
    let zones = grown(vec![wide, small, spike.clone(), spike]);
    let (from, to) = (Point::new(41.8681, 12.4013), Point::new(41.9554, 12.4220));
    let (way, shortest) = (zones.way(from, to), exact.way(from, to));
    assert!(way.km() < shortest.km() + 0.02, "{way:?} instead of {shortest:?}");
}

#[test]
fn a_drifting_drone_that_cuts_corners_keeps_out() {
    let zones = cup();
    let (mut here, to) = (Point::new(41.915, 12.508), Point::new(41.915, 12.520_05));
    for step in 0..400 {
        // It takes a waypoint as reached within 3 m, and its position is off by 3 m.
        let waypoints = zones.way_with_clearance(here, to).waypoints();
        let Some(next) = waypoints.into_iter().find(|next| here.distance_km(*next) > 0.003) else {
            return;
        };
        let (flown, (north, east)) = (here.move_towards(next, 0.012), (f64::from(step) * 2.4).sin_cos());
        let there = Point::new(flown.lat + 2.6e-5 * north, flown.lon + 3.5e-5 * east);
        assert!(apart_km(&zones, (here, there)) > 0.0, "{here:?} to {there:?}");
        here = there;
    }
    panic!("still at {here:?}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn flights_keep_out_of_the_zones_as_given(zones in irregular_zones(), places in prop::collection::vec(place(), 6), step_km in 0.3..3.0_f64) {
        for p in &places {
            prop_assert_eq!(zones.zone_of(*p).is_some(), is_inside(&zones, *p));
        }
        let outside: Vec<Point> = places.into_iter().filter(|p| !is_inside(&zones, *p)).collect();
        for ends in outside.windows(2) {
            let (way, back_km) = (zones.way(ends[0], ends[1]), zones.way_km(ends[1], ends[0]));
            prop_assert_eq!(way.exists(), back_km.is_finite());
            if way.exists() {
                prop_assert!((way.km() - back_km).abs() < 0.001 && way.km() >= ends[0].distance_km(ends[1]) - 1e-9);
                fly(&zones, (ends[0], ends[1]), step_km);
            }
        }
    }

    #[test]
    fn places_just_outside_an_edge_are_reached(zones in irregular_zones(), edge in 2..4_usize, part in 0.1..0.9_f64, off_m in 0.01..3.0_f64) {
        // One star, so that nothing is enclosed. Its corners run counter-clockwise.
        let zones = grown(zones.zones()[..1].to_vec());
        let (a, b) = (zones.zones()[0].vertices[edge], zones.zones()[0].vertices[edge + 1]);
        let (on, [east, north]) = (a.move_fraction(b, part), km_from(a, b));
        let deg = off_m / 1_000.0 / KM_PER_DEG / east.hypot(north);
        let near = Point::new(on.lat - east * deg, on.lon + north * deg / on.lat.to_radians().cos());
        prop_assume!(!is_inside(&zones, near));
        for far in [at(-12_000.0, 0.0), at(12_000.0, 500.0)] {
            fly(&zones, (near, far), 2.0);
            fly(&zones, (far, near), 2.0);
            prop_assert!(clearance_km(&zones, &zones.way_with_clearance(far, near)) > 0.0);
            let last_metres = zones.way(near, far).after(0.01).0;
            fly(&zones, (last_metres, near), 0.000_5);
        }
    }

    #[test]
    fn grown_zones_add_only_metres_to_the_shortest_route(exact in stars(), a in place(), b in place()) {
        prop_assume!(!exact.is_empty() && !is_inside(&exact, a) && !is_inside(&exact, b));
        let zones = grown(exact.zones().iter().chain(&exact.zones()[..1]).cloned().collect());
        let (way, km) = (exact.way(a, b), zones.way_km(a, b));
        let bends = f64::from(u32::try_from(way.bends().len()).unwrap());
        prop_assert!((way.km() - 1e-6..=way.km() + 1e-6 + 0.006 * bends).contains(&km), "{km} km instead of {way:?}");
    }

    #[test]
    fn the_fallback_search_finds_a_route_of_bounded_length(zones in irregular_zones(), a in place(), b in place()) {
        prop_assume!([a, b].iter().all(|p| !is_inside(&zones, *p) && apart_km(&zones, (*p, *p)) > 0.01));
        let Method::ManyZones(field) = &zones.router().unwrap().method else { unreachable!("a jumble is grown") };
        let on_map = |p| Position::of(&field.exact.plane, p);
        let bends = search::weighted(field, on_map(a), on_map(b), search::FALLBACK_WEIGHT).unwrap();
        prop_assert_eq!(bends.is_some(), zones.way(a, b).exists());
        if let Some(way) = bends.map(|bends| Way::through(a, bends, b)) {
            prop_assert!(clearance_km(&zones, &way) > 0.0 && way.km() <= search::FALLBACK_WEIGHT * zones.way_km(a, b));
        }
    }

    #[test]
    fn waypoints_keep_their_clearance(zones in stars(), a in place(), b in place()) {
        prop_assume!([a, b].iter().all(|p| !is_inside(&zones, *p) && apart_km(&zones, (*p, *p)) > 0.1));
        let way = zones.way_with_clearance(a, b);
        prop_assert!(clearance_km(&zones, &way) >= CLEARANCE_KM, "{way:?}");
        prop_assert!(way.km() <= zones.way_km(a, b) + CLEARANCE_DETOUR_MAX_KM + 1e-9);
    }

    #[test]
    fn flights_from_and_into_zones_end(zones in irregular_zones(), a in place(), b in place(), step_km in 0.2..2.0_f64) {
        let (mut here, mut left_km) = (a, zones.way(a, b).flown_km() * 2.0 + 10.0);
        while left_km > 0.0 {
            let way = zones.way(here, b);
            if here == b || way.waypoints().is_empty() {
                prop_assert!(here == b || !is_inside(&zones, here));
                return Ok(());
            }
            here = way.after(step_km).0;
            left_km -= step_km;
        }
        prop_assert!(false, "still at {here:?}");
    }
}

#[test]
fn a_route_keeps_off_the_edge_of_a_zone_with_a_name() {
    let named = NoFlyZone { name: Some("Airport".to_owned()), ..block((-100.0, -100.0), (100.0, 100.0)) };
    let way = NoFly::new(vec![named]).unwrap().way(at(-500.0, 10.0), at(500.0, 10.0));
    assert!(!way.bends().is_empty());
    assert!(way.bends().iter().all(|bend| bend.lat > at(0.0, 100.4).lat), "{way:?}");
}

#[test]
fn the_way_out_avoids_a_further_zone_if_that_is_a_short_detour() {
    for (north_m, exit) in [(1_400.0, at(0.0, 1_400.0)), (1_600.0, at(-1e3, 0.0))] {
        let zones = grown(vec![block((-600.0, -100.0), (-400.0, 100.0)), block((-1e3, -4e3), (6e3, north_m))]);
        for route in [NoFly::way, NoFly::way_with_clearance] {
            let way = route(&zones, at(0.0, 0.0), at(-5e3, 0.0));
            assert!(way.bends()[0].distance_km(exit) < 0.02, "{north_m}: {way:?}");
        }
    }
}

#[test]
fn an_announced_zone_is_left_around_those_that_apply() {
    let maze = vec![
        block((-600.0, -600.0), (-400.0, 600.0)),
        block((-600.0, 400.0), (600.0, 600.0)),
        block((-600.0, -600.0), (600.0, -400.0)),
        block((800.0, -1e3), (1e3, 1e3)),
    ];
    let applying = NoFly::new(maze.clone()).unwrap();
    let mut announced = NoFlyZone::new(ring(32, (0.0, 0.0), |_| 1_500.0));
    announced.valid = serde_json::from_str(r#"[{"from": 900}]"#).unwrap();
    let all = grown([maze, vec![announced]].concat());
    let (zones, start, goal) = (all.in_force(0.0), at(0.0, 0.0), at(-2_500.0, 0.0));
    for route in [NoFly::way, NoFly::way_with_clearance] {
        let mut here = start;
        for _ in 0..200 {
            here = route(&zones, here, goal).after(0.05).0;
            assert!(!is_inside(&applying, here), "{here:?}");
        }
        assert_eq!(here, goal);
    }
    assert!(zones.way_km(start, goal) >= applying.way_km(start, goal) - 0.001);
    assert!(zones.routes_like(&all.in_force(899.0)) && !zones.routes_like(&all.in_force(901.0)));
}
