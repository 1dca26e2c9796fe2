//! Warnings, advice, and a repeated command.

use kv_api::{NodeStanding, NodesByZone, RingStatus};

use super::mock::{DELETE, GET, Mock, PUT, fails, shows};
use super::{abandoned, assert_fails, command};
use crate::ring::report::{Outcome, Report};
use crate::ring::testing::{ring, waiting, with};
use crate::ring::tolerance::{self, Tolerance};

#[test]
fn a_member_that_does_not_vote_is_shown_and_warned_about() {
    let text = |status: &RingStatus| Report::after(Outcome::Completed, status, status.clone()).text();
    let mut status = ring(4, "a b c d e");
    assert!(!text(&status).contains("Warning"));
    status.nodes[0].standing = Some(NodeStanding::Filling);
    assert!(text(&status).contains("member  filling"));
    assert!(text(&status).contains("a does not vote yet (filling). Until all nodes vote, no further node may fail"));
    status.nodes[0].up = false;
    status.rf = 3;
    assert!(text(&status).contains("a is down. Until all nodes vote, only 1 further"));
    status.rf = 1;
    assert!(text(&status).contains("some keys may be unavailable"));
}

#[test]
fn only_a_change_that_lowers_the_tolerance_is_warned_about() {
    let with_rf = |rf, nodes| with(ring(1, nodes), |status| status.rf = rf);
    for (before, nodes, rf, warns) in [
        (with_rf(2, "a b c"), 2, 2, true),
        (with_rf(2, "a b c"), 3, 1, true),
        (with_rf(3, "a b c d e"), 4, 3, true),
        (with_rf(2, "a b c d"), 3, 2, false),
        (with_rf(1, "a b"), 1, 1, false),
    ] {
        let then = Tolerance::new(vec!["a"; nodes], &NodesByZone::new(), rf);
        assert_eq!(tolerance::lowered(&before, &then).is_some(), warns, "{nodes} nodes, RF {rf}");
    }
}

#[tokio::test]
async fn too_many_dead_nodes_are_a_rejection_with_advice() {
    for (rf, code, part) in [(1, 1, "restore a backup, or start that node empty"), (2, 4, "the reason")] {
        let mut status = with(ring(1, "a b c"), |status| status.rf = rf);
        status.nodes[2].up = false;
        let mock = Mock::start([shows(GET, &status), fails(PUT, 503, "the reason"), shows(GET, &status)]).await;
        assert_fails(&mock.url, "remove c", code, part).await;
    }
}

#[tokio::test]
async fn a_repeated_command_follows_its_change() {
    for (words, during, end) in [("add d=http://d:9000", "a b c +d", "a b c d"), ("remove c", "a b -c", "a b")] {
        let mock = Mock::start([shows(GET, &ring(2, during)), shows(GET, &ring(4, end))]).await;
        assert_eq!(command(&mock.url, words).await.unwrap().outcome, Some(Outcome::Completed));
    }
    let busy = Mock::start([shows(GET, &ring(2, "a b c +d"))]).await;
    for words in ["add d=http://other:9000", "add e=http://d:9000", "add d=http://d:9000 --rf 3", "rf 2"] {
        assert_fails(&busy.url, words, 1, "another change is under way").await;
    }
}

#[tokio::test]
async fn nobody_is_told_to_switch_off_a_node_that_never_joined() {
    let mock = Mock::start([shows(GET, &ring(2, "a b c +d")), shows(DELETE, &abandoned(3, "a b c"))]).await;
    let text = command(&mock.url, "abandon").await.unwrap().text();
    assert!(text.contains("No longer part of this ring: d.") && !text.contains("switch off"), "{text}");
}

#[tokio::test]
async fn old_nodes_are_needed_until_the_settled_ring_is_stored() {
    let (before, end) = (ring(2, "a b c -d"), ring(4, "a b c"));
    let unstored = waiting(end.clone(), "the nodes have yet to store the ring");
    let report = Report::after(Outcome::Completed, &before, unstored.clone());
    assert!(report.switch_off.is_empty() && report.text().contains("d. Stop none of them"));
    let mock = Mock::start([shows(GET, &before), shows(GET, &unstored), shows(GET, &end)]).await;
    assert_eq!(command(&mock.url, "status --watch").await.unwrap().switch_off, ["d"]);
}
