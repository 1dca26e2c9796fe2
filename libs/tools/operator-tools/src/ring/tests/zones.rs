//! Availability zones: the requests, the preview and the advice.

use serde_json::{Value, json};

use super::mock::{GET, Mock, PREVIEW, PUT, Step, fails, shows};
use super::{args, assert_fails, command};
use crate::ring::preview::text;
use crate::ring::report::{Outcome, Report};
use crate::ring::testing::{ring, with};
use crate::ring::tolerance::{self, Tolerance};

const SIX: &str = "east/a west/b north/c east/d west/e north/f";

fn preview(zones: &Value, shares: &[(&str, f64, f64)]) -> Step {
    let node =
        |(name, share, list_share): &(&str, f64, f64)| json!({"name": name, "share": share, "list_share": list_share});
    let nodes = Value::from_iter(shares.iter().map(node));
    (PREVIEW, 200, json!({"rf": 2, "zones": zones, "moved_share": 0.114, "nodes": nodes}))
}

fn warnings_in(text: &str) -> Vec<&str> {
    text.lines().filter(|line| line.starts_with("Warning")).collect()
}

#[tokio::test]
async fn each_command_names_the_zones_of_the_next_ring() {
    let new = |name: &str, replaces: &str| json!({"name": name, "url": "http://g:1", "replaces": replaces});
    for (before, words, nodes) in [
        ("a b c", "zones x/a y/http://b:9000,z/c", json!(["x/a", "y/b", "z/c"])),
        ("x/a y/b z/c", "zones w/c", json!(["x/a", "y/b", "w/c"])),
        ("x/a y/b z/c", "zones --no-zones", json!(["/a", "/b", "/c"])),
        ("x/a y/b z/c", "remove z/c --no-zones", json!(["/a", "/b"])),
        ("x/a y/b z/c", "replace c g=http://g:1", json!(["x/a", "y/b", new("z/g", "c")])),
        ("x/a y/b z/c", "replace c w/http://g:1", json!(["x/a", "y/b", new("w/", "c")])),
    ] {
        let steps = [shows(GET, &ring(4, before)), preview(&json!({}), &[]), fails(PUT, 409, "enough")];
        let mock = Mock::start(steps).await;
        assert_fails(&mock.url, words, 1, "enough").await;
        assert_eq!(mock.bodies(PUT)[0]["nodes"], nodes, "{words}");
        assert_eq!(mock.bodies(PREVIEW), mock.bodies(PUT));
    }
}

#[tokio::test]
async fn a_dry_run_shows_the_costs_and_sends_no_change() {
    let shares = [("a", 0.15, 0.5), ("b", 0.15, 0.5), ("c", 0.4, 1.0), ("d", 0.15, 0.5), ("e", 0.15, 0.5)];
    let zones = json!({"x": ["a", "d"], "y": ["b", "e"], "z": ["c"]});
    let mock = Mock::start([shows(GET, &ring(1, "a b c d e")), preview(&zones, &shares)]).await;
    let report = command(&mock.url, "zones x/a x/d y/b y/e z/c --dry-run").await.unwrap();
    let (text, json) = (report.text(), json!(report));
    assert_eq!(report.exit_code(), 0);
    assert_eq!(json["preview"]["moved_share"], 0.114);
    assert_eq!(json["warnings"], json!(warnings_in(&text)));
    for part in [
        "zones x (a, d), y (b, e), z (c)",
        "11 % of its copies move",
        "c, with 40 % of the copies: 2.00 times the mean",
        "it tolerates 1 failed availability zone(s).",
        "Warning: c needs far more",
        "Warning: c may have to hold every key",
        "Nothing has changed",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(mock.bodies(PUT).is_empty());
}

#[tokio::test]
async fn zones_that_are_in_place_or_under_way_are_no_error() {
    let mock = Mock::start([shows(GET, &ring(4, SIX))]).await;
    let report = command(&mock.url, "zones east/a west/b").await.unwrap();
    assert_eq!((report.outcome, report.exit_code()), (Some(Outcome::Unchanged), 0));

    let mock = Mock::start([shows(GET, &ring(5, &format!("{SIX} +east/g")))]).await;
    let report = command(&mock.url, "add east/g=http://g:9000 --no-wait").await.unwrap();
    assert_eq!(report.outcome, Some(Outcome::Running));
    assert_fails(&mock.url, "add west/g=http://g:9000", 1, "another change is under way").await;
}

#[tokio::test]
async fn mistakes_are_named() {
    let mock = Mock::start([shows(GET, &ring(4, SIX))]).await;
    assert_fails(&mock.url, "zones x/a y/a", 2, "a is named twice").await;
    assert_fails(&mock.url, "zones a/east", 2, "first, as in east/a").await;
    assert_fails(&mock.url, "add g/east=http://g:1", 2, "first, as in east/g").await;
    assert_fails(&mock.url, "remove east", 1, "is an availability zone").await;
    assert_fails(&mock.url, "remove west/a", 1, "\"west/a\" is not in the ring").await;
    for words in ["zones", "zones a", "zones /a", "zones x/", "zones x/a --no-zones"] {
        assert!(args("http://x:1", words).is_err(), "{words}");
    }
}

#[test]
fn a_zone_is_one_fault() {
    let without = |down: &str| {
        with(ring(4, SIX), |status| {
            status.nodes.iter_mut().for_each(|node| node.up = !down.contains(&node.name));
        })
    };
    for (down, part) in [
        ("a", "a is down. Until all nodes vote, no node of another availability zone may fail"),
        ("ad", "the availability zone east (a, d) is down. Until all nodes vote, no further node may fail"),
        ("ab", "some keys may be unavailable"),
    ] {
        let text = Report::of(without(down)).text();
        assert!(text.contains(part) && text.contains("north"), "{text}");
        assert_eq!(tolerance::exceeded(&without(down)).is_some(), down == "ab");
    }
    for (down, advice) in [("abd", "The zone may stay down"), ("abde", "Start the nodes that are down")] {
        assert!(tolerance::exceeded(&without(down)).unwrap().contains(advice), "{down}");
    }
    let warning = tolerance::lowered(&ring(4, SIX), &Tolerance::of(&ring(4, "a b c d e f"))).unwrap();
    assert!(warning.contains("1 failed availability zone(s) now, and 1 failed node(s) after"), "{warning}");
}

#[test]
fn a_preview_warns_of_a_possible_typo_and_of_a_node_that_is_down() {
    let next = |nodes: &str| {
        let ring = ring(4, nodes);
        let shares = Vec::from_iter(ring.nodes.iter().map(|node| (node.name.as_str(), 0.1, 0.5)));
        serde_json::from_value(preview(&json!(ring.zones), &shares).2).unwrap()
    };
    for (before, after, suspects) in [
        ("a b c d e f", "x/a y/b z/c w/d y/e z/f", Some("zone(s) w, x.")),
        ("x/a y/b z/c", "x/a y/b z/c w/d y/e z/f", Some("zone(s) w.")),
        ("a b c d e", "x/a y/b z/c x/d y/e", None),
        ("x/a y/b z/c", "w/a y/b z/c", None),
    ] {
        let text = text(&ring(4, before), &next(after));
        assert_eq!(text.contains("spelling"), suspects.is_some(), "{text}");
        assert!(text.contains(suspects.unwrap_or_default()), "{text}");
    }
    let before = with(ring(4, SIX), |status| status.nodes[3].up = false);
    assert!(text(&before, &next(SIX)).contains("d stays in the ring, but is down"));
}

#[test]
fn a_change_of_zones_alone_needs_no_new_settings() {
    let text = |before, after| Report::after(Outcome::Completed, &ring(1, before), ring(4, after)).text();
    assert!(!text("a b c", "x/a y/b z/c").contains("BACKENDS"));
    assert!(text("x/a y/b z/c", "a b").contains("BACKENDS"));
}

#[tokio::test]
async fn a_dry_run_warns_of_less_tolerance_and_of_too_many_dead_nodes() {
    let before = with(ring(4, SIX), |status| status.nodes[..2].iter_mut().for_each(|node| node.up = false));
    let mock = Mock::start([shows(GET, &before), preview(&json!({}), &[])]).await;
    let report = command(&mock.url, "remove a b --no-zones --dry-run").await.unwrap();
    let text = report.text();
    assert_eq!(report.exit_code(), 1);
    assert_eq!(json!(report)["warnings"], json!(warnings_in(&text)));
    assert!(text.contains("1 failed availability zone(s) now, and 1 failed node(s) after"), "{text}");
    assert!(text.contains("no change can begin now: a is down, b is down"), "{text}");
}
