//! No route crosses a published zone unless a warning said so.

use city_file::{Import, Note, NoteKind, Options};
use domain::geo::Point;
use domain::no_fly::{NO_FLY_MAX, NoFly};
use domain::zones::ZonesConfig;
use geo::{Intersects as _, Line, Rect};
use proptest::collection::vec;
use proptest::prelude::{Just, ProptestConfig, Strategy, any, prop_assert, prop_oneof, proptest};
use serde_json::{Value, json};

use crate::{rome, source, zone_names};

/// The town is on the equator and on longitude 180°. Places are in km east and north of its middle.
const KM_PER_DEG: f64 = 111.195;

fn at(east: f64, north: f64) -> Point {
    Point::new(north / KM_PER_DEG, domain::geo::lon_near(180.0 + east / KM_PER_DEG, 0.0))
}

fn km_of(point: Point) -> (f64, f64) {
    ((point.lon.rem_euclid(360.0) - 180.0) * KM_PER_DEG, point.lat * KM_PER_DEG)
}

fn block(east: f64, north: f64, half: f64) -> Rect {
    Rect::new((east - half, north - half), (east + half, north + half))
}

fn corners(rect: Rect) -> [Point; 4] {
    rect.to_lines().map(|edge| at(edge.start.x, edge.start.y))
}

fn zone(name: &str, rect: Rect) -> Value {
    json!({"name": name, "vertices": corners(rect)})
}

fn area(rect: Rect) -> Value {
    json!({"area": [{"vertices": corners(rect)}], "chargers": [{"pos": at(rect.center().x, rect.center().y)}]})
}

fn add(name: &str, rect: Rect) -> Value {
    json!({"add": true, "no_fly": [zone(name, rect)]})
}

fn charger(east: f64, north: f64) -> Value {
    json!({"chargers": [{"pos": at(east, north)}]})
}

fn try_apply(document: &Value, city: &ZonesConfig) -> Result<Import, city_file::Error> {
    let files = [source("f.json", document)];
    let import = city_file::read(&files, city, &Options::default(), 2.0)?;
    assert_eq!(import.report.to_string().matches("Warning: ").count(), import.warnings.len());
    Ok(import)
}

fn apply(document: &Value, city: &ZonesConfig) -> Import {
    try_apply(document, city).unwrap()
}

fn town(zones: &[Value]) -> Import {
    apply(&json!([area(block(0.0, 0.0, 5.0)), {"no_fly": zones}]), &rome())
}

fn national() -> [Value; 2] {
    [zone("Prison", block(3.0, -3.0, 0.5)), zone("Airport", block(0.0, 9.0, 2.0))]
}

fn fire() -> Value {
    add("Fire", block(0.0, 5.0, 2.5))
}

/// The town as release 81593f3e stored it: with the zones within 1 km of the area or of a detour, and no known region.
fn released_town(zones: &[Rect]) -> ZonesConfig {
    let is_near = |zone: &Rect, to: Rect| {
        zone.intersects(&Rect::new((to.min().x - 1.0, to.min().y - 1.0), (to.max().x + 1.0, to.max().y + 1.0)))
            && zone.intersects(&block(0.0, 0.0, 25.0))
    };
    let mut reached = block(0.0, 0.0, 5.0);
    for zone in zones.iter().cycle().take(zones.len().pow(2)) {
        if is_near(zone, reached) {
            let both = geo::MultiPolygon(vec![zone.to_polygon(), reached.to_polygon()]);
            reached = geo::BoundingRect::bounding_rect(&both).unwrap();
        }
    }
    let kept: Vec<_> = zones.iter().filter(|rect| is_near(rect, reached)).map(|rect| zone("Prison", *rect)).collect();
    town(&kept).city.with_no_fly_known_within(None)
}

fn warns(outcome: &Import, kind: NoteKind) -> bool {
    outcome.warnings.iter().any(|warning| warning.kind == kind)
}

#[test]
fn a_zone_outside_the_area_is_kept_for_later_changes() {
    let city = town(&national()).city;
    for change in [fire(), charger(0.0, 24.9), area(block(0.0, 0.0, 12.0))] {
        let import = apply(&change, &city);
        assert!(zone_names(&import.city).contains(&"Airport"));
        assert_eq!(import.warnings, []);
    }
    for elsewhere in [block(0.0, 0.0, 60.0), block(300.0, 0.0, 5.0)] {
        assert!(warns(&apply(&area(elsewhere), &city), NoteKind::OutsideArea));
    }
}

#[test]
fn a_released_city_warns_until_its_zones_are_set_again() {
    let old = released_town(&[block(3.0, -3.0, 0.5), block(0.0, 9.0, 2.0)]);
    assert_eq!(zone_names(&old), ["Prison"]);
    let is_unsafe = |change: &Value, city: &ZonesConfig| warns(&apply(change, city), NoteKind::OutsideArea);
    let inside = add("Fair", block(2.0, 2.0, 1.0));
    assert!(!is_unsafe(&inside, &old) && !is_unsafe(&json!(old), &old));
    let mut by_hand = json!(old);
    by_hand["chargers"][0]["pos"] = json!(at(0.0, 14.0));
    for change in [fire(), charger(0.0, 14.0), area(block(0.0, 0.0, 8.0)), by_hand] {
        assert!(is_unsafe(&change, &old), "{change}");
        let changed = apply(&change, &old).city;
        assert!(is_unsafe(&inside, &changed) && is_unsafe(&json!(changed), &rome()));
        assert!(!is_unsafe(&fire(), &apply(&json!({"no_fly": national()}), &changed).city));
    }
    assert!(is_unsafe(&json!([old, charger(0.0, 14.0)]), &rome()));

    let fenced = apply(&fire(), &old.with_stay_in_area(true));
    assert!(!warns(&fenced, NoteKind::OutsideArea));
    assert!(is_unsafe(&json!({"stay_in_area": false}), &fenced.city));
}

#[test]
fn the_same_files_complete_a_released_city_but_not_an_edited_one() {
    let (old, new) = (released_town(&[block(3.0, -3.0, 0.5)]), town(&national()));
    assert!(new.completes(&old) && new.completes(&new.city));
    for edit in [fire(), charger(1.0, 1.0), json!({"remove": "Prison"})] {
        assert!(!new.completes(&apply(&edit, &old).city));
    }
    assert!(!new.completes(&apply(&json!({"remove": "Airport"}), &new.city).city));
}

#[test]
fn the_file_of_a_neighbouring_town_is_added_once() {
    let Point { lat, lon } = at(20.0, 0.0);
    let file = crate::feature(crate::point(lon, lat), json!({"name": "Mast", "radius": 100}));
    let city = apply(&file, &town(&national()).city).city;
    assert_eq!(zone_names(&city), ["Mast", "Prison", "Airport"]);
    assert_eq!(apply(&file, &city).city, city);
}

#[test]
fn a_longer_range_keeps_zones_farther_out() {
    let files = [source("f.json", json!({"no_fly": [zone("Far", block(100.0, 0.0, 1.0))]}))];
    for (battery_per_km, kept) in [(2.0, 0), (0.5, 1), (0.0, 1)] {
        let import = city_file::read(&files, &town(&[]).city, &Options::default(), battery_per_km).unwrap();
        assert_eq!(import.report.no_fly_zones, kept);
        assert_eq!(apply(&charger(1.0, 1.0), &import.city).report.no_fly_zones, kept);
    }
}

#[test]
fn too_many_distant_zones_reduce_the_region() {
    let masts = (0..=NO_FLY_MAX).map(|n| block(20.0 + (n / 100) as f64 / 100.0, (n % 100) as f64 / 10.0, 0.002));
    let zones: Vec<_> = masts.map(|rect| zone("Mast", rect)).chain(national()).collect();
    let import = town(&zones);
    assert_eq!(zone_names(&import.city), ["Prison", "Airport"]);
    assert!(!warns(&import, NoteKind::OutsideArea) && !warns(&apply(&fire(), &import.city), NoteKind::OutsideArea));
    assert!(warns(&apply(&charger(22.0, 3.0), &import.city), NoteKind::OutsideArea));
}

#[test]
fn the_default_city_gets_no_warning_of_missing_zones() {
    let at_the_border =
        json!({"add": true, "no_fly": [{"name": "Fire", "center": {"lat": 41.98, "lon": 12.5}, "radius_m": 3000}]});
    let added = apply(&at_the_border, &rome());
    assert!(!warns(&added, NoteKind::OutsideArea));
    assert_eq!(apply(&json!({"remove": "Fire"}), &added.city).city.no_fly, NoFly::default());
}

#[derive(Debug, Clone)]
enum Change {
    Load(Vec<Rect>),
    Add(Rect),
    RemoveAdded,
    Charger(f64, f64),
    Area(Rect),
    StayInArea(bool),
    SaveAndRestore,
}

fn blocks(within: f64, half_max: f64) -> impl Strategy<Value = Rect> {
    (-within..within, -within..within, 0.5..half_max).prop_map(|(east, north, half)| block(east, north, half))
}

fn files() -> impl Strategy<Value = Vec<Rect>> {
    vec(prop_oneof![blocks(18.0, 3.0), blocks(70.0, 9.0)], 0..16)
}

fn changes() -> impl Strategy<Value = Change> {
    prop_oneof![
        1 => files().prop_map(Change::Load),
        3 => blocks(8.0, 5.0).prop_map(Change::Add),
        1 => Just(Change::RemoveAdded),
        3 => (-19.0..19.0, -19.0..19.0).prop_map(|(east, north)| Change::Charger(east, north)),
        2 => blocks(35.0, 15.0).prop_map(Change::Area),
        1 => any::<bool>().prop_map(Change::StayInArea),
        1 => Just(Change::SaveAndRestore),
    ]
}

/// A zone that a route within the default range crosses, between the chargers and the corners of `served`.
fn crossed(city: &ZonesConfig, served: Rect, published: &[Rect]) -> Option<Rect> {
    let inset = |rect: Rect| block(rect.center().x, rect.center().y, rect.width() / 2.0 - 0.05);
    let ends = corners(inset(served)).into_iter().chain(city.open_charge_points());
    let ends: Vec<_> = ends.filter(|end| city.no_fly.zone_of(*end).is_none()).collect();
    let pairs = (0..ends.len()).flat_map(|to| (0..to).map(move |from| (from, to)));
    let ways = pairs.map(|(from, to)| city.way(ends[from], ends[to]));
    ways.filter(|way| way.km() <= 50.0).find_map(|way| {
        let meets =
            |zone: &Rect| way.pieces().any(|(from, to)| Line::new(km_of(from), km_of(to)).intersects(&inset(*zone)));
        published.iter().copied().find(meets)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 8, ..ProptestConfig::default() })]

    #[test]
    fn no_route_crosses_a_published_zone_without_a_warning(first in files(), is_released: bool, steps in vec(changes(), 1..6)) {
        let named = |rects: &[Rect]| rects.iter().map(|rect| zone("Published", *rect)).collect::<Vec<_>>();
        let mut city = if is_released { released_town(&first) } else { town(&named(&first)).city };
        let (mut served, mut loaded, mut added) = (block(0.0, 0.0, 5.0), first, Vec::new());
        let mut is_complete = !is_released;
        for step in steps {
            let middle = served.center();
            let local = |rect: &Rect| Rect::new(rect.min() + middle, rect.max() + middle);
            let document = match &step {
                Change::Load(rects) => json!({"no_fly": named(rects)}),
                Change::Add(rect) => add("Added", local(rect)),
                Change::RemoveAdded => json!({"remove": "Added"}),
                Change::Charger(east, north) => charger(middle.x + east, middle.y + north),
                Change::Area(rect) => area(*rect),
                Change::StayInArea(stays) => json!({"stay_in_area": stays}),
                Change::SaveAndRestore => json!(city),
            };
            let import = match try_apply(&document, &city) {
                // More than 20 km outside.
                Err(_) if matches!(step, Change::Charger(..)) => continue,
                result => result.unwrap(),
            };
            match step {
                Change::Load(rects) => (loaded, added, is_complete) = (rects, Vec::new(), true),
                Change::Add(rect) => added.push(local(&rect)),
                Change::RemoveAdded => added.clear(),
                Change::Area(rect) => (served, is_complete) = (rect, false),
                _ => {}
            }
            prop_assert!(warns(&import, NoteKind::Removed) == Note::of_lost_zones(&city, &import.city).is_some());
            if warns(&import, NoteKind::OutsideArea) {
                prop_assert!(!is_complete, "a needless warning: {}", import.report);
            } else {
                let zone = crossed(&import.city, served, &[&loaded[..], &added[..]].concat());
                prop_assert!(zone.is_none(), "{zone:?} is crossed: {}", import.report);
            }
            city = serde_json::from_value(json!(import.city)).unwrap();
        }
    }
}
