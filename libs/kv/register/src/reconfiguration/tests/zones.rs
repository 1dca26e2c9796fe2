//! The weight of nodes, and the stored form of a ring with zones.

use super::{ORIGIN, layout, seen, voting};
use crate::reconfiguration::{Document, Layout, Member, Obstacle, Phase};
use crate::reconfiguration::{Zones, split_zone};

/// Each word is a zone, named by its first letter. Each letter is a node.
fn zoned(zones: &str, rf: usize) -> Layout {
    let mut nodes: Vec<Member> = Vec::new();
    for zone in zones.split(' ') {
        nodes.extend(
            layout(zone)
                .nodes
                .into_iter()
                .map(|node| Member { seat: format!("{}/{}", &zone[..1], node.seat).into(), ..node }),
        );
    }
    nodes.sort();
    Layout { nodes, rf }
}

const NAMES: [&str; 9] = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];

fn among(names: &str) -> impl Fn(usize) -> bool {
    move |node| names.contains(NAMES[node])
}

#[test]
fn a_url_has_no_zone() {
    for text in ["a", "a~2", "http://a:1", "http://a:1~2", "a=http://a:1/"] {
        assert_eq!(split_zone(text), (None, text));
    }
    assert_eq!(split_zone("east/http://a:1"), (Some("east"), "http://a:1"));
}

#[test]
fn a_zone_weighs_as_much_as_one_list_can_have_of_it() {
    for (ring, missing, weight, is_tolerated) in [
        (layout("abcdef"), "ab", 2, false),
        (zoned("ab cd ef", 2), "ab", 1, true),
        (zoned("ab cd ef", 2), "ac", 2, false),
        (zoned("ab cd ef", 2), "abg", 2, false),
        (zoned("ab cd ef", 1), "ab", 1, false),
        (zoned("abc def ghi", 3), "abc", 2, true),
        (zoned("abc def ghi", 3), "ad", 2, true),
        (zoned("abc def ghi", 3), "abd", 3, false),
        (zoned("abc def g h i", 3), "abcg", 2, true),
        // They are a majority of the nodes, which choose the next document.
        (zoned("abc def g h i", 3), "abcdef", 2, false),
    ] {
        let zones = Zones::of_ring(&ring, NAMES);
        let found = (zones.weight(among(missing)), zones.tolerates(among(missing)));
        assert_eq!(found, (weight, is_tolerated), "{missing} of {ring:?}");
    }
}

#[test]
fn the_largest_outage_is_one_that_any_zones_of_that_number_may_have() {
    for (zones, rf, count) in [("ab cd e", 1, 0), ("ab cd e", 2, 1), ("ab cd ef gh i", 3, 2), ("abc def g h i", 3, 1)] {
        let zones = Zones::of_ring(&zoned(zones, rf), NAMES);
        assert_eq!(zones.largest_outage().len(), count, "{zones:?}");
    }
}

#[test]
fn a_newcomer_fails_with_its_zone_even_if_that_is_renamed() {
    for next in ["abg cd ef", "gab cd ef"] {
        let document =
            Document { phase: Phase::Copying(zoned(next, 2)), ..Document::first(zoned("ab cd ef", 2), ORIGIN) };
        let zones = Zones::of_document(&document, NAMES);
        assert!(zones.are_in_one_zone(0, 6) && !zones.are_in_one_zone(2, 6));
        assert!(zones.is_refill_source(6, 0) && !zones.is_refill_source(1, 0));
    }
}

#[test]
fn a_change_begins_without_a_zone_that_both_rings_can_spare() {
    let document = Document::first(zoned("ab cd ef", 2), ORIGIN);
    let begin = |present: &str, next: Layout| {
        let nodes = Vec::from_iter(present.chars().map(|name| seen(name, voting(name))));
        document.begin_change(next, &nodes, 0)
    };
    assert!(begin("cdef", layout("cdef")).is_ok());
    assert!(begin("cdef", zoned("ab cd ef", 3)).is_ok());
    for (present, next) in [("cdef", layout("abcdef")), ("bdef", layout("bdef"))] {
        assert!(matches!(begin(present, next), Err(Obstacle::TooManyAway { .. })));
    }
}

#[test]
fn a_ring_with_zones_is_stored_with_a_mark() {
    let ring = zoned("ab cd ef", 2);
    let stored = serde_json::json!({"nodes": ring.nodes, "rf": 1_002});
    assert_eq!(serde_json::to_value(&ring).unwrap(), stored);
    assert_eq!(serde_json::from_value::<Layout>(stored).unwrap(), ring);
    let unmarked = serde_json::json!({"nodes": zoned("a b c", 2).nodes, "rf": 2});
    assert!(serde_json::from_value::<Layout>(unmarked).is_err());
}

#[test]
fn a_ring_without_zones_is_stored_as_ever() {
    let stored = r#"{"nodes":[{"name":"a","url":"http://a","seat":"a"}],"rf":2}"#;
    assert_eq!(serde_json::to_string(&layout("a")).unwrap(), stored);
}
