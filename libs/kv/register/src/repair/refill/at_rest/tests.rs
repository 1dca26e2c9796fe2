//! One scripted history for each rule. It is safe as the rules stand, and loses or revives a value without that rule.

use super::*;
use crate::membership::{self, Epoch, NodeRequest};
use crate::mutants::inject_scripted;
use crate::paxos::ballot::HlcTime;
use crate::paxos::message::{Reply, Request};
use crate::state::Lineage;

/// The ranks of a key's list. `LOST` loses its disk, and `THIRD` is a spare unless there are three homes.
const LOST: usize = 0;
const HOME: usize = 1;
const THIRD: usize = 2;

fn ballot(time: u64) -> Ballot {
    Ballot { time: HlcTime::from_unix_ms(time), incarnation: 1 }
}

fn state(time: u64, value: Option<&str>) -> State {
    State {
        value: value.map(Into::into),
        version: ballot(time),
        fence: 0,
        expires_at_ms: None,
        lineage: Lineage::default(),
    }
}

#[derive(Clone, Default)]
struct Node {
    status: NodeStatus,
    bar: Ballot,
    record: Option<Record>,
    is_damaged: bool,
}

/// A copy on its way: the refill's incarnation, and the home's record.
type Sent = (u64, Option<Record>);

struct Cluster {
    nodes: [Node; 3],
    homes: usize,
    /// The floor of the last refill.
    floor: u64,
}

impl Cluster {
    /// The homes hold "old".
    fn new(homes: usize) -> Self {
        let mut cluster = Self { nodes: Default::default(), homes, floor: 0 };
        for node in &mut cluster.nodes {
            node.status.standing = Standing::Voting;
        }
        cluster.write(&[LOST, HOME, THIRD][..homes], 1, Some("old"));
        cluster
    }

    fn apply(&mut self, rank: usize, change: Change) {
        let node = &mut self.nodes[rank];
        match change {
            Change::Nothing => {}
            Change::Put(record) => node.record = Some(record),
            Change::Remove { floor } => (node.record, node.status.floor) = (None, floor),
        }
    }

    fn send(&mut self, rank: usize, request: &Request) -> Reply {
        let Node { status, bar, record, .. } = &self.nodes[rank];
        let decision =
            with_bar(RingRules::default(), *bar).decide(status.standing, record.as_ref(), status.floor, request);
        self.apply(rank, decision.change);
        decision.reply
    }

    fn accepts(&mut self, rank: usize, time: u64, value: Option<&str>) -> bool {
        let accept = Request::Accept {
            ballot: ballot(time),
            state: state(time, value),
            blind: false,
            reserve: None,
            hint_for: None,
        };
        matches!(self.send(rank, &accept), Reply::Accepted { .. })
    }

    fn write(&mut self, ranks: &[usize], time: u64, value: Option<&str>) {
        assert!(ranks.iter().all(|rank| self.accepts(*rank, time, value)));
    }

    fn delete_and_collect(&mut self, time: u64) {
        self.write(&[LOST, HOME], time, None);
        let ballot = ballot(time);
        for request in [Request::Retire { ballot }, Request::Collect { ballot }] {
            for rank in [LOST, HOME, THIRD] {
                assert!(matches!(self.send(rank, &request), Reply::Retired(_) | Reply::Forgotten));
            }
        }
    }

    fn tell(&mut self, rank: usize, request: &NodeRequest) {
        let node = &mut self.nodes[rank];
        let decision = membership::decide(&node.status, request, self.floor, Epoch(0));
        assert!(decision.done);
        node.status = decision.status.unwrap_or_else(|| node.status.clone());
        node.record.take_if(|record| decision.drop.drops(record.accepted, record.promised));
    }

    /// Starts a refill, with the next hundred as its floor and its incarnation.
    fn replace_disk(&mut self, disk: Node) {
        self.floor += 100;
        let (incarnation, generation, above) = (disk.status.incarnation, self.floor, ballot(self.floor));
        self.nodes[LOST] = disk;
        self.tell(LOST, &NodeRequest::Refill { incarnation, if_commit_below: None, generation, above });
        for rank in [HOME, THIRD] {
            self.tell(rank, &NodeRequest::Raise { floor: above });
            self.nodes[rank].bar = above;
        }
    }

    /// Reads the others, and runs `between` after the first role. `None` unless the key is at rest.
    fn read(&mut self, between: impl Fn(&mut Self)) -> Option<Sent> {
        let (mut found, mut copy) = (Vec::new(), None);
        for role in read_order() {
            if !found.is_empty() {
                between(self);
            }
            for rank in [HOME, THIRD].into_iter().filter(|rank| (*rank < self.homes) == (role == Role::Home)) {
                let Node { record, is_damaged, .. } = self.nodes[rank].clone();
                let holding = record.as_ref().and_then(Record::digest).map_or(Holding::Nothing, Holding::State);
                found.push((role, if is_damaged { Holding::Damaged } else { holding }));
                copy = copy.or(record.filter(|_| rank == HOME && !is_damaged));
            }
        }
        if was_never_chosen(found.iter().copied()) {
            return Some((self.floor, None));
        }
        is_at_rest(found.into_iter()).then_some((self.floor, copy))
    }

    /// False if the node rejects it.
    fn deliver(&mut self, (incarnation, copy): Sent) -> bool {
        let Some(copy) = copy else { return true };
        let Node { status, record, .. } = &self.nodes[LOST];
        let change = decide_copy(status, record.as_ref(), incarnation, copy.accepted, &copy.state.unwrap());
        change.map(|change| self.apply(LOST, change)).is_some()
    }

    /// Delivers the copy, or else commits the key again. Then the node votes.
    fn finish(&mut self, copy: Option<Sent>) {
        if !copy.is_some_and(|copy| self.deliver(copy))
            && let Some(value) = self.value([HOME, THIRD])
        {
            self.write(&[LOST, HOME], self.floor + 50, Some(&value));
        }
        self.tell(LOST, &NodeRequest::Vote { incarnation: self.floor, above: ballot(self.floor) });
    }

    fn refill(&mut self, disk: Node) {
        self.replace_disk(disk);
        let copy = self.read(|_| {});
        self.finish(copy);
    }

    fn value(&self, quorum: [usize; 2]) -> Option<String> {
        let records = quorum.iter().filter_map(|rank| self.nodes[*rank].record.as_ref());
        let newest = records.max_by_key(|record| record.accepted)?;
        newest.state.as_ref()?.value.as_deref().map(str::to_owned)
    }

    fn every_quorum_has(&self, value: Option<&str>) -> bool {
        let quorums = [[LOST, HOME], [LOST, THIRD], [HOME, THIRD]];
        quorums.into_iter().all(|quorum| self.value(quorum).as_deref() == value)
    }
}

/// `history` returns the value that clients were last told.
fn assert_exposes(mutant: ScriptedMutant, homes: usize, history: fn(&mut Cluster) -> Option<&'static str>) {
    for injected in [Some(mutant), None] {
        inject_scripted(injected);
        let mut cluster = Cluster::new(homes);
        let acknowledged = history(&mut cluster);
        assert_eq!(cluster.every_quorum_has(acknowledged), injected.is_none(), "{injected:?}");
    }
}

#[test]
fn a_copy_keeps_its_ballot_and_the_lost_promises_and_is_served_only_after_the_vote() {
    let mut cluster = Cluster::new(2);
    cluster.replace_disk(Node::default());
    let copy = cluster.read(|_| {}).unwrap();
    assert!(cluster.deliver(copy.clone()));
    assert!(matches!(cluster.send(LOST, &Request::Read), Reply::Failed { .. }));
    cluster.finish(Some(copy.clone()));
    assert!(matches!(cluster.send(LOST, &Request::Read), Reply::Holds(held) if held.accepted == ballot(1)));
    assert!(!cluster.accepts(LOST, 99, Some("late")) && !cluster.deliver(copy));
}

#[test]
fn a_late_accept_forms_no_quorum_with_the_lost_disk() {
    assert_exposes(ScriptedMutant::BarIgnored, 2, |cluster| {
        cluster.write(&[LOST], 5, Some("new"));
        cluster.refill(Node::default());
        Some(if cluster.accepts(HOME, 5, Some("new")) { "new" } else { "old" })
    });
}

#[test]
fn a_write_that_one_home_missed_survives() {
    for (mutant, homes) in [(ScriptedMutant::SparesIgnored, 2), (ScriptedMutant::FirstHomeTrusted, 3)] {
        assert_exposes(mutant, homes, |cluster| {
            cluster.write(&[LOST, THIRD], 5, Some("new"));
            cluster.refill(Node::default());
            Some("new")
        });
    }
}

#[test]
fn a_write_that_one_other_node_has_survives() {
    assert_exposes(ScriptedMutant::LostVoteNotCounted, 2, |cluster| {
        cluster.refill(Node::default());
        Some("old")
    });
}

/// Whatever the nodes hold, a refill that commits nothing gives a home the newest state that may have been chosen with its lost disk.
#[test]
fn no_chosen_state_is_skipped_with_two_or_three_copies() {
    let is_right = |rf: usize, digits: u64| {
        // Zero is nothing, and a higher number a newer state.
        let times: Vec<u64> = (0..2 * u32::try_from(rf).unwrap() - 2).map(|at| digits / 3_u64.pow(at) % 3).collect();
        let others = times.iter().enumerate().map(|(at, &time)| {
            let role = if at + 1 < rf { Role::Home } else { Role::Spare };
            (role, if time == 0 { Holding::Nothing } else { Holding::State(time) })
        });
        let may_be_chosen = |time: &u64| times.iter().filter(|held| *held >= time).count() + 1 >= rf;
        let newest = (1..3).rfind(may_be_chosen).unwrap_or(0);
        if was_never_chosen(others.clone()) {
            return newest == 0;
        }
        !is_at_rest(others) || times[0] == newest
    };
    use ScriptedMutant::{LostVoteNotCounted, SparesIgnored};
    for rf in [2, 3] {
        for injected in [Some(SparesIgnored), Some(LostVoteNotCounted), None] {
            inject_scripted(injected);
            let is_safe = (0..81).all(|digits| is_right(rf, digits));
            assert_eq!(is_safe, injected.is_none(), "RF={rf}, {injected:?}");
        }
    }
}

#[test]
fn a_copy_that_a_read_has_left_on_the_spare_needs_no_commit() {
    let mut cluster = Cluster::new(2);
    cluster.write(&[THIRD], 1, Some("old"));
    cluster.replace_disk(Node::default());
    let copy = cluster.read(|_| {}).unwrap();
    assert!(cluster.deliver(copy));
    // A read during the refill gives the node a state that is too new for a copy.
    cluster.write(&[LOST, HOME, THIRD], 105, Some("old"));
    let copy = cluster.read(|_| {}).unwrap();
    assert!(cluster.deliver(copy));
}

#[test]
fn a_handoff_between_the_reads_hides_no_write() {
    assert_exposes(ScriptedMutant::HomesReadFirst, 2, |cluster| {
        cluster.write(&[LOST, THIRD], 5, Some("new"));
        // The handoff has already seen the write on the disk that is lost now.
        cluster.replace_disk(Node::default());
        let copy = cluster.read(|cluster| {
            let (ballot, state) = (ballot(5), state(5, Some("new")));
            cluster.send(HOME, &Request::Install { ballot, state });
            cluster.send(THIRD, &Request::Forget { ballot });
        });
        cluster.finish(copy);
        Some("new")
    });
}

#[test]
fn a_key_that_is_unreadable_for_a_moment_is_not_skipped() {
    assert_exposes(ScriptedMutant::DamageAtRest, 2, |cluster| {
        cluster.nodes[HOME].is_damaged = true;
        cluster.refill(Node::default());
        Some("old")
    });
}

#[test]
fn a_late_copy_replaces_no_newer_write() {
    assert_exposes(ScriptedMutant::CopyOverNewer, 2, |cluster| {
        cluster.replace_disk(Node::default());
        let copy = cluster.read(|_| {});
        cluster.write(&[LOST, HOME], 105, Some("new"));
        cluster.finish(copy);
        Some("new")
    });
}

#[test]
fn a_late_copy_revives_no_collected_key() {
    assert_exposes(ScriptedMutant::CopyAfterDrop, 2, |cluster| {
        cluster.replace_disk(Node::default());
        let copy = cluster.read(|_| {});
        cluster.delete_and_collect(105);
        cluster.finish(copy);
        None
    });
}

#[test]
fn a_copy_from_an_earlier_refill_revives_no_collected_key() {
    assert_exposes(ScriptedMutant::CopyOfEarlierRefill, 2, |cluster| {
        cluster.replace_disk(Node::default());
        let copy = cluster.read(|_| {});
        cluster.finish(copy.clone());
        cluster.delete_and_collect(105);
        cluster.replace_disk(Node::default());
        cluster.finish(copy);
        None
    });
}

#[test]
fn old_files_revive_no_collected_key_even_if_they_hold_a_copy() {
    assert_exposes(ScriptedMutant::EarlierRecordsKept, 2, |cluster| {
        cluster.refill(Node::default());
        let old_files = cluster.nodes[LOST].clone();
        cluster.delete_and_collect(105);
        cluster.refill(old_files);
        None
    });
}
