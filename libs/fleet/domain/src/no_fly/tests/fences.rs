//! Routes of a city with `stay_in_area`, checked with `ZonesConfig::serves`.

use proptest::prelude::{ProptestConfig, prop_assume, proptest};
use serde_json::json;

use super::at_180;
use super::geozones::{at, block, ring};
use crate::city::{Outline, bounds_of};
use crate::geo::Point;
use crate::no_fly::{NoFly, NoFlyZone};
use crate::way::Way;
use crate::zones::ZonesConfig;

fn city(parts: Vec<NoFlyZone>, zones: Vec<NoFlyZone>) -> ZonesConfig {
    let outline = |NoFlyZone { vertices, holes, .. }| Outline { vertices, holes };
    let area: Vec<Outline> = parts.into_iter().map(outline).collect();
    let grid = ZonesConfig::build(bounds_of(&area).unwrap(), 1, 1).unwrap();
    let no_fly = NoFly::new(zones).unwrap();
    let city = ZonesConfig { area, no_fly, ..grid }.with_stay_in_area(true);
    city.check().unwrap();
    city
}

/// A U of 5 km that is open to the north. One arm touches the base, and the other overlaps it.
fn horseshoe() -> Vec<NoFlyZone> {
    vec![
        block((0.0, 0.0), (5_000.0, 1_000.0)),
        block((0.0, 1_000.0), (1_000.0, 5_000.0)),
        block((4_000.0, 500.0), (5_000.0, 5_000.0)),
    ]
}

/// Flies with and without clearance, and routes again after each step. Returns the most km flown outside the area.
fn km_outside(city: &ZonesConfig, from: Point, to: Point) -> f64 {
    let fly = |route: fn(&NoFly, Point, Point) -> Way| {
        let (mut here, mut outside_km) = (from, 0.0);
        for _ in 0..1_000 {
            let (next, km) = route(&city.no_fly, here, to).after(0.1);
            assert!(city.no_fly.zone_of(next).is_none() || city.no_fly.zone_of(here).is_some());
            if next == to {
                return outside_km;
            }
            outside_km += if city.serves(next) { 0.0 } else { km };
            here = next;
        }
        panic!("stuck at {here:?}");
    };
    f64::max(fly(NoFly::way), fly(NoFly::way_with_clearance))
}

#[test]
fn a_concave_area_is_left_only_without_the_option() {
    let (west, east) = (at(500.0, 4_500.0), at(4_500.0, 4_500.0));
    let fenced = city(horseshoe(), vec![]);
    assert!(km_outside(&fenced, west, east) <= 0.0);
    assert!(km_outside(&fenced, at(0.0, 5_000.0), at(4_000.0, 5_000.0)) <= 0.0);
    assert!((fenced.way_km(west, east) - 10.07).abs() < 0.02);
    assert!(km_outside(&fenced.with_stay_in_area(false), west, east) > 2.8);
    let moved = |part: NoFlyZone| NoFlyZone::new(part.vertices.into_iter().map(at_180).collect());
    let pacific = city(horseshoe().into_iter().map(moved).collect(), vec![]);
    assert!(km_outside(&pacific, at_180(west), at_180(east)) <= 0.0);
}

#[test]
fn a_seam_between_districts_is_crossed_but_not_a_strait_or_a_hole() {
    let (from, to) = (at(100.0, 500.0), at(1_900.0, 500.0));
    let districts = |gap_m: f64| vec![block((0.0, 0.0), (1e3, 1e3)), block((1e3 + gap_m, 0.0), (2e3, 1e3))];
    assert_eq!(city(districts(4.0), vec![]).way(from, to), Way::straight(from, to));
    assert_eq!(city(districts(50.0), vec![]).way(from, to), Way::none(from, from));
    let holed =
        NoFlyZone { holes: vec![block((500.0, 200.0), (1_500.0, 800.0)).vertices], ..block((0.0, 0.0), (2e3, 1e3)) };
    assert!(km_outside(&city(vec![holed], vec![]), from, to) <= 0.0);
}

#[test]
fn a_drone_outside_returns_around_the_zones() {
    let zones = vec![block((-600.0, 2e3), (-300.0, 3e3)), block((2e3, -100.0), (3e3, 900.0))];
    let (city, goal) = (city(horseshoe(), zones), at(4_500.0, 4_500.0));
    assert!(km_outside(&city, at(-1e3, 2_400.0), goal) < 1.4);
    assert!(km_outside(&city, at(-20e3, 2_400.0), goal) < 20.4);
    assert!(city.way_km(at(-1e3, 2_400.0), at(500.0, 2_400.0)) < 2.0);
    let in_zone = at(2_500.0, 50.0);
    assert!(city.no_fly.zone_of(city.way(in_zone, goal).after(0.16).0).is_none());
    assert!(km_outside(&city, in_zone, goal) < 0.9);
}

#[test]
fn the_way_back_passes_a_part_that_is_cut_off() {
    let (area, goal) = (block((0.0, 0.0), (5e3, 5e3)), at(2e3, 2e3));
    let island = city(vec![area.clone(), block((-2e3, 0.0), (-1e3, 1e3))], vec![]);
    assert!(km_outside(&island, at(-3e3, 500.0), goal) < 5.0);
    let wall = [(1e3, -500.0), (5_500.0, 1e3), (5_500.0, 1_200.0), (1e3, -300.0)];
    let corner = city(vec![area], vec![NoFlyZone::new(wall.map(|(x, y)| at(x, y)).into())]);
    for east_m in [2e3, 3e3, 4e3, 5e3] {
        assert!(km_outside(&corner, at(east_m, -400.0), goal) < 6.0, "{east_m}");
    }
}

#[test]
fn a_place_outside_has_no_route_and_is_no_zone() {
    let city = city(horseshoe(), vec![]);
    for outside in [at(2_500.0, 2_500.0), at(90e3, 0.0)] {
        assert!(city.no_fly.is_outside_area(outside) && city.no_fly.zone_of(outside).is_none());
        assert!(city.way_km(at(500.0, 500.0), outside).is_infinite());
    }
    assert_eq!(city.closed_charge_points().count(), 1);
}

#[test]
fn fence_and_ceiling_survive_json_and_zone_changes() {
    let barrier = NoFlyZone {
        valid: serde_json::from_value(json!([{"until": 100}])).unwrap(),
        ..block((2e3, -100.0), (3e3, 1_100.0))
    };
    let plain = city(horseshoe(), vec![]).with_ceiling_m(Some(120.0));
    assert!(json!(plain).get("no_fly").is_none());
    let stored = plain.with_no_fly(NoFly::new(vec![barrier]).unwrap()).unwrap();
    let read: ZonesConfig = serde_json::from_value(json!(stored)).unwrap();
    assert!(read == stored && read != stored.with_stay_in_area(false));
    let km = |now| read.in_force(now).way_km(at(500.0, 4_500.0), at(4_500.0, 4_500.0));
    assert!(km(0.0).is_infinite() && (km(200.0) - 10.07).abs() < 0.02);
    assert_eq!(read.in_force(200.0).ceiling_m(), Some(120.0));
}

#[test]
fn without_an_area_the_bounds_are_the_fence() {
    let wall = "41.79,12.48 41.79,12.49 41.96,12.49 41.96,12.48".parse().unwrap();
    let rome = ZonesConfig::rome(2, 2).unwrap().with_no_fly(wall).unwrap();
    let (from, to) = (Point::new(41.81, 12.47), Point::new(41.81, 12.50));
    assert!(km_outside(&rome, from, to) > 1.0);
    assert!(km_outside(&rome.with_stay_in_area(true), from, to) <= 0.0);
}

#[test]
fn a_waypoint_that_was_reached_is_not_given_again() {
    let (city, goal) = (city(horseshoe(), vec![]), at(4_500.0, 4_500.0));
    let next = |here| city.no_fly.way_with_clearance(here, goal).waypoints()[0];
    let corner = next(at(500.0, 4_500.0));
    for deg in [0.0, 1e-14, -1e-14, 5e-8, -5e-8] {
        for here in [Point::new(corner.lat + deg, corner.lon), Point::new(corner.lat, corner.lon + deg)] {
            assert!(here.distance_km(next(here)) > 0.001, "{deg}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn routes_keep_inside_a_jagged_area(
        radii in proptest::collection::vec(900.0..4e3_f64, 40),
        ends in proptest::array::uniform4(-3e3..3e3_f64),
    ) {
        let star = NoFlyZone::new(ring(40, (0.0, 0.0), |corner| radii[corner as usize]));
        let city = city(vec![star], vec![block((-400.0, -400.0), (400.0, 400.0))]);
        let (from, to) = (at(ends[0], ends[1]), at(ends[2], ends[3]));
        prop_assume!(city.serves(to) && city.no_fly.zone_of(to).is_none());
        assert!(km_outside(&city, from, to) <= 0.0 || !city.serves(from));
    }
}
