//! The real protocol, while the key moves to a list that shares two nodes with the old one, and to one that shares one.

use exhaustive::{Bounds, Chore, Configuration, NODES, RingChange, RingStep, Start, Verb};

use super::{COPYING, JOINT, NEW, OLD, RENEWED, SHIFTED, bounds};
use crate::plans::{DELETED, HELD, HINTED, sequential};
use crate::protocol::{is_right, larger};

const SWAP: Verb = Verb::Cas(Some(1), 10);
const OTHER_SWAP: Verb = Verb::Cas(Some(1), 11);

fn for_both_lists(plans: impl Fn([usize; NODES]) -> Vec<Configuration>) -> Vec<Configuration> {
    [SHIFTED, RENEWED].into_iter().flat_map(plans).collect()
}

/// An operation under an older document beside one under a newer one. The first has the faster clock.
fn beside(ring: RingChange, verbs: [Verb; 2], documents: [u8; 2], bounds: Bounds) -> Configuration {
    let mut plan = Configuration::concurrent(&verbs, bounds).starting(HELD).promptly();
    plan.clocks_ahead_ms[0] = 50;
    plan.changing(ring, &documents)
}

/// The last ring in which only the old list votes, beside the new ring.
fn old_beside_new(bounds: Bounds) -> Vec<Configuration> {
    for_both_lists(|list| {
        let ring = RingChange::to(list).starting_under(COPYING).lazily();
        let pairs = [[SWAP, OTHER_SWAP], [Verb::Put(10), Verb::Get], [Verb::Get, Verb::Delete]];
        pairs.map(|verbs| beside(ring.clone(), verbs, [COPYING, NEW], bounds)).into()
    })
}

/// Neighbouring phases, and the ways back.
fn neighbours(bounds: Bounds) -> Vec<Configuration> {
    for_both_lists(|list| {
        let joint = [RingStep::Begin(list), RingStep::Join];
        let then = |step| RingChange::of(&[joint[0], joint[1], step]).starting_under(JOINT);
        let rings = [
            (RingChange::of(&joint).starting_under(COPYING), [COPYING, JOINT]),
            (then(RingStep::Complete), [JOINT, JOINT + 1]),
            (then(RingStep::CopyAgain), [JOINT, JOINT + 1]),
            (then(RingStep::Abandon), [JOINT, JOINT + 1]),
        ];
        let plan = |(ring, documents): (RingChange, _)| beside(ring.lazily(), [SWAP, OTHER_SWAP], documents, bounds);
        rings.map(plan).into()
    })
}

/// A whole change from document 1 on, in which each node may adopt each document at any moment, and then a get.
fn whole_changes(bounds: Bounds) -> Vec<Configuration> {
    for_both_lists(|list| {
        let plan = sequential(&[Verb::Get], bounds).starting(HELD);
        let plan = plan.changing(RingChange::to(list), &[NEW]);
        vec![plan.with_under(Chore::Copy, COPYING)]
    })
}

/// The key was not copied, so the mover has to transfer it.
fn transferred(bounds: Bounds) -> Vec<Configuration> {
    for_both_lists(|list| {
        let plan = |start: Start| {
            let mut ring = RingChange::to(list).lazily();
            ring.high_floors = start == HINTED;
            let plan = sequential(&[Verb::Get], bounds).starting(start);
            plan.changing(ring, &[NEW]).with_under(Chore::Carry, JOINT)
        };
        [HELD, HINTED, DELETED].map(plan).into()
    })
}

/// A change that moves to a newer document at any moment, and then a get.
fn moving(bounds: Bounds) -> Vec<Configuration> {
    for_both_lists(|list| {
        let plan = |verb| {
            let plan = sequential(&[verb, Verb::Get], bounds).starting(HELD);
            let ring = RingChange::to(list).starting_under(COPYING).lazily();
            plan.changing(ring, &[COPYING, NEW]).moving(0, &[NEW]).with_rounds(1, 2)
        };
        [Verb::Put(10), SWAP].map(plan).into()
    })
}

/// A ballot that was reserved in the old ring is used in the new one, beside another coordinator's swap.
fn reserved(bounds: Bounds) -> Vec<Configuration> {
    for_both_lists(|list| {
        let verbs = [Verb::Put(10), Verb::Cas(Some(10), 11), Verb::Cas(Some(10), 12)];
        let mut plan = sequential(&verbs, bounds).reserving();
        (plan.operations[2].coordinator, plan.operations[2].after) = (0, vec![0]);
        let ring = RingChange::to(list).starting_under(COPYING).lazily();
        vec![plan.changing(ring, &[COPYING, COPYING, NEW]).with_rounds(0, 1)]
    })
}

/// Each node may adopt each document at any moment, while an operation under document 1 runs beside one under the new ring.
fn with_eager_nodes(list: [usize; NODES], verbs: [Verb; 2], bounds: Bounds) -> Configuration {
    beside(RingChange::to(list), verbs, [OLD, NEW], bounds).with_under(Chore::Copy, COPYING)
}

/// The configurations of every test run.
fn usual() -> [Vec<Configuration>; 6] {
    [
        old_beside_new(bounds(2, 1)),
        neighbours(bounds(2, 0)),
        whole_changes(bounds(2, 1)),
        transferred(bounds(4, 0)),
        moving(bounds(4, 0)),
        reserved(bounds(2, 0)),
    ]
}

#[test]
fn operations_while_the_ring_changes() {
    for plan in usual().concat() {
        // Operations are numbered from 1 in a history.
        let last = format!("{}: ", plan.operations.len());
        let is_last_completed = |entry: &str| entry.starts_with(&last) && !entry.contains('?');
        let report = is_right(&plan);
        let mut entries = report.histories.iter().flat_map(|history| history.split(", "));
        assert!(entries.any(is_last_completed), "{plan}: the bounds let the last operation never end");
    }
}

/// Clients observe the same histories whether nodes adopt documents at any moment or only when they have to.
#[test]
fn lazy_nodes_hide_no_history() {
    let eager = with_eager_nodes(SHIFTED, [Verb::Put(10), Verb::Get], bounds(1, 0));
    let mut lazy = eager.clone();
    lazy.ring.lazy_nodes = true;
    let (eager, lazy) = (is_right(&eager), is_right(&lazy));
    assert!(lazy.states < eager.states);
    assert_eq!(lazy.histories, eager.histories);
}

#[test]
fn invalid_ring_steps_are_rejected() {
    let error = |steps: &[RingStep], document| {
        let plan = sequential(&[Verb::Get], bounds(1, 0)).changing(RingChange::of(steps), &[document]);
        plan.validate().unwrap_err()
    };
    assert_eq!(error(&[RingStep::Join], OLD), "Join cannot follow document 1");
    assert_eq!(error(&[RingStep::Begin(SHIFTED)], JOINT), "the ring has no document 3");
    for list in [[1, 1, 2], [1, 2, 5]] {
        assert_eq!(error(&[RingStep::Begin(list)], OLD), "a list needs 3 distinct nodes below 5");
    }
}

#[test]
#[ignore = "the usual configurations once more, for the table"]
fn usual_ring_changes() {
    larger(&usual().concat());
}

#[test]
#[ignore = "takes minutes; run it with --release"]
fn larger_ring_changes() {
    larger(&old_beside_new(bounds(3, 1)));
    larger(&neighbours(bounds(3, 1)));
    larger(&transferred(bounds(4, 1)));
    larger(&moving(bounds(4, 1)));
    larger(&reserved(bounds(2, 1)));
    larger(&for_both_lists(|list| vec![with_eager_nodes(list, [SWAP, OTHER_SWAP], bounds(2, 0))]));
}
