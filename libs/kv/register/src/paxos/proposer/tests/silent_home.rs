//! Two coordinators change a key one after the other, beside a home that does not respond.

use super::*;
use crate::state::{Descent, Lineage};

fn silent(home: usize) -> Fates {
    Box::new(move |rank, _| if rank == home { Fate::Lost } else { Fate::Arrives })
}

#[test]
fn a_put_follows_that_of_another_coordinator_whenever_the_home_falls_silent() {
    for (home, from_put) in (0..HOMES).flat_map(|home| [1, 2, 3].map(|from_put| (home, from_put))) {
        let (mut cluster, mut both) = (Cluster::new(), [1, 2].map(coordinator));
        for number in 1..=4 {
            if number == from_put {
                cluster.fate = silent(home);
            }
            let value = number.to_string();
            answer(cluster.run(&mut both[number % 2], put(&value), never(number as u64)));
            assert_eq!((cluster.rounds, cluster.value(1 - home)), (1, Some(&*value)));
        }
    }
}

#[test]
fn a_stale_reservation_does_not_hide_the_outcome_of_other_changes() {
    let increment = Command::Increment { by: 1, ttl_ms: None, fence: None };
    for command in [put("2"), cas(1.into(), "2"), increment] {
        for is_suspected in [false, true] {
            let (mut cluster, mut one, mut other) = (Cluster::new(), coordinator(1), coordinator(2));
            (cluster.fate, cluster.suspected[1]) = (silent(1), is_suspected);
            answer(cluster.run(&mut one, put("1"), never(1)));
            answer(cluster.run(&mut other, put("1"), never(2)));
            let outcome = cluster.run(&mut one, command.clone(), Retry::First(RequestId(3)));
            assert!(answer(outcome).reports_change());
            assert_eq!(cluster.value(0), Some("2"));
        }
    }
}

#[test]
fn a_slow_home_is_not_awaited_until_the_deadline_while_a_healthy_node_is_suspected() {
    let cases = [(1, false), (1, true), (2, false), (2, true)];
    for ((suspected, has_reservation), write_ms) in cases.into_iter().flat_map(|case| [(case, 700), (case, 1_500)]) {
        let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
        (cluster.fate, cluster.suspected[0]) = (silent(0), true);
        let mut other = coordinator(2);
        let first = if has_reservation { &mut one } else { &mut other };
        answer(cluster.run(first, put("0"), never(1)));
        answer(cluster.run(&mut other, cas(0.into(), "1"), never(2)));
        // The slow home is one of the two nodes that are not suspected, so it sets the pace.
        cluster.suspected = [0, 1, 2].map(|rank| rank == suspected);
        cluster.write_ms = Some(write_ms);
        let outcome = cluster.run(&mut one, cas(1.into(), "2"), never(3));
        assert!(answer(outcome).reports_change());
        assert_eq!((cluster.value(1), cluster.value(2)), (Some("2"), Some("2")));
    }
}

#[test]
fn a_put_follows_that_of_a_coordinator_whose_clock_is_ahead() {
    let mut cluster = Cluster::new();
    (cluster.fate, cluster.suspected[1]) = (silent(1), true);
    answer(cluster.run(&mut coordinator(1), put("1"), never(1)));
    cluster.now_ms -= MAX_SKEW_MS / 2;
    answer(cluster.run(&mut coordinator(2), put("2"), never(2)));
    assert_eq!(cluster.value(0), Some("2"));
    assert_eq!(cluster.record(2).hint_for.as_deref(), Some("n1"));
}

#[test]
fn a_suspected_home_still_gets_each_change_and_costs_no_round() {
    for down in [None, Some(0), Some(2)] {
        let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
        cluster.suspected[1] = true;
        if let Some(node) = down {
            cluster.fate = silent(node);
        }
        answer(cluster.run(&mut one, put("1"), never(1)));
        answer(cluster.run(&mut one, cas(1.into(), "2"), never(2)));
        assert_eq!((cluster.rounds, cluster.value(1)), (1, Some("2")));
    }
}

#[test]
fn a_blind_write_lists_the_changes_that_it_knows_and_rules_out_no_other() {
    let (mut cluster, mut both) = (Cluster::new(), [1, 2].map(coordinator));
    let versions = [1, 2, 3].map(|number| {
        answer(cluster.run(&mut both[number % 2], put("1"), never(number as u64)));
        cluster.state(0).version
    });
    let lineage = Lineage::from_bytes(&cluster.state(0).lineage.to_bytes()).unwrap();
    assert_eq!(versions.map(|version| lineage.descent(version)), [Descent::Part, Descent::Unknown, Descent::Part]);
    assert_eq!(lineage.blind_root(), Some(versions[2]));
}

#[test]
fn a_prepare_is_repeated_once_for_each_floor_although_each_round_has_another_quorum() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    let floor = one.clock.ballot(cluster.now_ms);
    cluster.nodes.fill((None, floor));
    // Each round begins with a request to the first home. The homes miss the rounds in turn.
    let round = std::cell::Cell::new(0);
    cluster.fate = Box::new(move |rank, _| {
        round.update(|round| round + usize::from(rank == 0));
        assert!(round.get() <= 4, "three prepares and an accept suffice");
        if rank == round.get() % HOMES { Fate::Lost } else { Fate::Arrives }
    });
    let outcome = cluster.run(&mut one, cas(serde_json::Value::Null, "1"), never(1));
    assert!(answer(outcome).reports_change());
}
