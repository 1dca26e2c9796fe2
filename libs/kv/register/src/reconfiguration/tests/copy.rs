//! The copy of one key, and its refill, while the list 0, 1, 2 is copied to 3, 2, 4. So nodes 2 and 3 are future homes.

use super::{Node, accept, ballot, list};
use crate::membership::Standing;
use crate::paxos::message::Request;
use crate::paxos::quorum::Lists;
use crate::reconfiguration::{CopyKey, Stage};
use crate::repair::maintenance::{self, Ended, Maintenance};
use crate::repair::refill::Refill;

fn lists() -> Lists {
    let (lists, nodes) = Lists::copying(list(&[0, 1, 2]), list(&[3, 2, 4]));
    assert_eq!(nodes, [0, 1, 2, 3, 4], "ranks are the numbers of the nodes");
    lists
}

/// Nodes that have accepted the ballots of these times; 0 for none.
fn holding(times: [u64; 5]) -> [Node; 5] {
    times.map(|time| {
        let mut node = Node::new(Stage::Copying);
        if time > 0 {
            node.serve(&accept(time));
        }
        node
    })
}

/// How the job ends, and what the nodes hold then. A node does not get the requests for which `is_lost` holds.
fn run(job: impl Maintenance, mut nodes: [Node; 5], is_lost: impl Fn(usize, &Request) -> bool) -> (Ended, [u64; 5]) {
    let ended = maintenance::run(job, |rank, request| {
        assert_ne!(rank, 4, "a future spare has nothing to do with a copy");
        (!is_lost(rank, request)).then(|| nodes[rank].serve(request))
    });
    (ended, nodes.map(|node| node.accepted()))
}

fn copied(times: [u64; 5], dead: &[usize]) -> (Ended, [u64; 5]) {
    run(CopyKey::new(lists()), holding(times), |rank, _| dead.contains(&rank))
}

#[test]
fn a_chosen_state_reaches_the_homes_of_both_lists() {
    let done = (Ended::Done(true), [9, 9, 9, 9, 0]);
    for times in [[9, 9, 0, 0, 0], [9, 5, 9, 5, 0], [9, 9, 9, 9, 0]] {
        assert_eq!(copied(times, &[]), done, "{times:?}");
    }
    assert_eq!(copied([0; 5], &[]), (Ended::Done(true), [0; 5]));
}

#[test]
fn the_floor_of_a_future_home_does_not_stop_it() {
    let mut nodes = holding([9, 9, 0, 0, 0]);
    nodes[3].floor = ballot(20);
    let copied = run(CopyKey::new(lists()), nodes, |_, _| false);
    assert_eq!(copied, (Ended::Done(true), [9, 9, 9, 9, 0]));
}

#[test]
fn a_newest_state_that_no_quorum_holds_is_not_copied() {
    // Node 3 has no vote, and may hold a leftover of a joint phase.
    for times in [[9, 5, 0, 0, 0], [9, 0, 0, 9, 0], [5, 5, 0, 9, 0]] {
        assert_eq!(copied(times, &[]), (Ended::Settle, times));
    }
}

#[test]
fn it_needs_an_old_quorum_and_is_done_only_when_every_future_home_has_the_state() {
    assert_eq!(copied([0, 9, 9, 0, 0], &[0]), (Ended::Done(true), [0, 9, 9, 9, 0]));
    assert_eq!(copied([9, 9, 0, 0, 0], &[0, 1]), (Ended::Done(false), [9, 9, 0, 0, 0]));
    for times in [[9, 9, 0, 0, 0], [9, 9, 9, 0, 0]] {
        assert_eq!(copied(times, &[3]), (Ended::Done(false), [9, 9, 9, 0, 0]));
    }
    let loses_the_copy = |rank, request: &Request| rank == 3 && !request.is_read();
    let copied = run(CopyKey::new(lists()), holding([9, 9, 0, 0, 0]), loses_the_copy);
    assert_eq!(copied, (Ended::Done(false), [9, 9, 9, 0, 0]));
}

/// Refills node `target` above ballot 10.
fn refilled(lists: Lists, target: usize, times: [u64; 5], dead: &[usize]) -> (Ended, u64) {
    let mut nodes = holding(times);
    nodes[target].standing = Standing::Filling { above: ballot(10) };
    let ended = maintenance::run(Refill::new(ballot(10), lists, target), |rank, request| {
        (!dead.contains(&rank)).then(|| nodes[rank].serve(request))
    });
    (ended, nodes[target].accepted())
}

#[test]
fn a_refill_gives_the_key_to_a_future_home_but_not_to_a_future_spare() {
    for (target, accepted) in [(2, 11), (3, 11), (4, 0)] {
        let refilled = refilled(lists(), target, [11, 11, 0, 0, 0], &[]);
        assert_eq!(refilled, (Ended::Done(true), accepted), "node {target}");
    }
}

#[test]
fn a_refill_rests_on_the_old_list_alone() {
    assert_eq!(refilled(lists(), 3, [11, 11, 0, 0, 0], &[2, 4]), (Ended::Done(true), 11));
    assert_eq!(refilled(lists(), 3, [11, 11, 0, 0, 11], &[1, 2]), (Ended::Done(false), 0));
    assert_eq!(refilled(lists(), 0, [0, 11, 0, 11, 11], &[]), (Ended::Settle, 0));
}

#[test]
fn a_future_spare_may_have_voted_while_joint_so_its_keys_are_settled_too() {
    assert_eq!(refilled(lists(), 4, [9, 9, 0, 9, 0], &[]), (Ended::Settle, 0));
}
