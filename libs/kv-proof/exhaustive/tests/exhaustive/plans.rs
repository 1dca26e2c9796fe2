//! The configurations that are explored.

use exhaustive::{Bounds, Chore, Configuration, FIRST_VALUE, Start, Verb};

/// The key was written to both homes, and the spare has nothing.
pub(crate) const HELD: Start = Start::Holding { tombstone: false, without: 2 };
/// The key was written while a home was down, so the spare holds it too.
pub(crate) const HINTED: Start = Start::Holding { tombstone: false, without: 1 };
/// The key was deleted.
pub(crate) const DELETED: Start = Start::Holding { tombstone: true, without: 2 };

/// The operations from which the configurations are built.
fn alphabet(start: Start, own: u32, other: u32) -> [Verb; 5] {
    let there = if start == Start::Empty { other } else { FIRST_VALUE };
    [Verb::Get, Verb::Put(own), Verb::Delete, Verb::Cas(None, own), Verb::Cas(Some(there), own)]
}

/// All unordered pairs of concurrent operations, followed by a read.
pub(crate) fn pairs(start: Start, bounds: Bounds) -> Vec<Configuration> {
    let (first, second) = (alphabet(start, 10, 11), alphabet(start, 11, 10));
    let mut plans = Vec::new();
    for (slot, a) in first.iter().enumerate() {
        for b in &second[slot..] {
            let plan = Configuration::concurrent(&[*a, *b], bounds).then(Verb::Get, 2);
            plans.push(plan.starting(start).promptly());
        }
    }
    plans
}

/// Each operation concurrent with a handoff, followed by a read.
pub(crate) fn handoffs(bounds: Bounds) -> Vec<Configuration> {
    let beside = |verb| {
        Configuration::concurrent(&[verb], bounds).then(Verb::Get, 1).starting(HINTED).with(Chore::HandOver).promptly()
    };
    alphabet(HINTED, 10, 11).map(beside).into()
}

/// Each operation concurrent with a collection, followed by a read.
pub(crate) fn collections(bounds: Bounds) -> Vec<Configuration> {
    let beside = |verb| {
        Configuration::concurrent(&[verb], bounds).then(Verb::Get, 1).starting(DELETED).with(Chore::Collect).promptly()
    };
    alphabet(Start::Empty, 10, 11).map(beside).into()
}

/// Two clients with a coordinator and two operations each. The second change of a coordinator uses a reserved ballot.
pub(crate) fn reserving(bounds: Bounds) -> Vec<Configuration> {
    let scripts = [
        [Verb::Put(10), Verb::Get, Verb::Cas(Some(10), 11), Verb::Cas(Some(10), 12)],
        [Verb::Put(10), Verb::Cas(Some(10), 11), Verb::Delete, Verb::Cas(Some(10), 12)],
        [Verb::Cas(None, 10), Verb::Cas(None, 11), Verb::Get, Verb::Delete],
    ];
    scripts.map(|script| two_by_two(script, bounds)).into()
}

/// The first and last of `verbs` run one after the other at the first coordinator, the others one after the other at the second.
pub(crate) fn two_by_two(verbs: [Verb; 4], bounds: Bounds) -> Configuration {
    let mut plan = Configuration::concurrent(&verbs, bounds).reserving().promptly();
    for (slot, (coordinator, after)) in [(0, None), (1, None), (1, Some(1)), (0, Some(0))].into_iter().enumerate() {
        plan.operations[slot].coordinator = coordinator;
        plan.operations[slot].after = after.into_iter().collect();
    }
    plan.clocks_ahead_ms.truncate(2);
    plan
}

/// An expiring value, read by coordinators whose clocks differ.
pub(crate) fn ending(bounds: Bounds) -> Configuration {
    let mut plan =
        Configuration::concurrent(&[Verb::PutEnding(10)], bounds).then(Verb::Get, 1).then(Verb::Get, 2).promptly();
    plan.bounds.clock_jumps = 1;
    plan
}

/// Operations one after the other, each at its own coordinator.
pub(crate) fn sequential(verbs: &[Verb], bounds: Bounds) -> Configuration {
    let mut plan = Configuration::concurrent(&verbs[..1], bounds);
    for (coordinator, verb) in verbs.iter().enumerate().skip(1) {
        plan = plan.then(*verb, coordinator);
    }
    plan.promptly()
}
