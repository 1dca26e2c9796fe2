//! Draws the operations of clients at random.

use std::num::NonZeroU32;
use std::sync::Arc;

use linearizability::Op;
use register::Ballot;
use register::command::{Command, ExactJson, Expect, Precondition, VersionSet};
use register::paxos::proposer::Consistency;

use crate::client::state::LastSeen;
use crate::time::US_PER_MS;
use crate::workload::LONG_TTL_MS;
use crate::world::World;

/// A client's next operation.
#[derive(Debug)]
pub(crate) struct NextCall {
    pub(crate) op: Op,
    pub(crate) command: Command,
    pub(crate) consistency: Consistency,
    pub(crate) fence: Option<u64>,
    pub(crate) ends_after_ms: Option<u64>,
}

impl NextCall {
    fn new(op: Op, command: Command) -> Self {
        Self { op, command, consistency: Consistency::Quorum, fence: None, ends_after_ms: None }
    }
}

const DELETE: Command = Command::Delete { version: None, fence: None };

/// Values that are written to a counter are this far apart, so that increments do not reach the next one.
const COUNTER_SPACING: u32 = 10_000;

impl World<'_> {
    /// Draws an operation. `number` has not been used before; `seen` is what the client remembers of the key.
    pub(crate) fn choose(&mut self, key: usize, number: u32, seen: LastSeen) -> NextCall {
        let work = self.kind.work;
        if self.placements[key].is_lock {
            // Kinds without inspections draw nothing here, so their pinned seeds keep their worlds.
            if work.inspect_per_mille > 0 && self.rng.per_mille(work.inspect_per_mille) {
                return NextCall::new(Op::Inspect(None), Command::Inspect);
            }
            self.choose_lock(number, seen)
        } else if work.incr > 0 {
            self.choose_counter(number, seen)
        } else if self.rng.per_mille(work.write_if_per_mille) {
            self.choose_write_if(number, seen)
        } else {
            self.choose_data(number, seen)
        }
    }

    fn choose_data(&mut self, number: u32, seen: LastSeen) -> NextCall {
        let work = self.kind.work;
        let text = self.arena.text(number);
        let fence = self.rng.per_mille(work.fence_per_mille).then(|| self.draw_fence());
        let weights = [work.get, work.put, work.delete, work.cas, work.cas_version];
        let mut chosen = match draw(self.rng.below(u64::from(weights.iter().sum::<u32>())), &weights) {
            0 => NextCall::new(Op::Read(None), Command::Get),
            1 => {
                let ttl_ms = self.rng.per_mille(work.ttl_per_mille).then_some(work.ttl_ms);
                let put = Command::Put { value: text, ttl_ms, fence };
                NextCall { fence, ends_after_ms: ttl_ms, ..NextCall::new(Op::Write(Some(number)), put) }
            }
            2 => NextCall::new(Op::Write(None), DELETE),
            3 => NextCall { fence, ..cas(seen, number, text, false, fence) },
            // A delete by version needs a version that the client has seen.
            _ if seen.version.is_some() && seen.value.is_some() && self.rng.per_mille(300) => {
                let op = Op::Cas { expected: seen.value, new: None, swapped: None };
                let delete = Command::Delete { version: seen.version, fence: None };
                NextCall::new(op, delete)
            }
            _ => NextCall { fence, ..cas(seen, number, text, true, fence) },
        };
        if chosen.fence.is_none() && self.rng.per_mille(work.one_per_mille) {
            chosen.consistency = Consistency::One;
        }
        chosen
    }

    fn choose_counter(&mut self, number: u32, seen: LastSeen) -> NextCall {
        let work = self.kind.work;
        let fence = self.rng.per_mille(work.fence_per_mille).then(|| self.draw_fence());
        let ttl_ms = self.rng.per_mille(work.ttl_per_mille).then_some(work.ttl_ms);
        let start = number * COUNTER_SPACING;
        let value: Arc<str> = start.to_string().into();
        let weights = [work.get, work.delete, work.cas, work.put, work.incr];
        let (op, command) = match draw(self.rng.below(u64::from(weights.iter().sum::<u32>())), &weights) {
            0 => return NextCall::new(Op::Read(None), Command::Get),
            1 => return NextCall::new(Op::Write(None), DELETE),
            2 => return cas(seen, start, value, false, None),
            3 => (Op::Write(Some(start)), Command::Put { value, ttl_ms, fence }),
            _ => {
                let by = NonZeroU32::MIN.saturating_add(2 * u32::from(self.rng.per_mille(300)));
                let increment = Command::Increment { by: by.get().into(), ttl_ms, fence };
                (Op::Incr { by, result: None }, increment)
            }
        };
        NextCall { fence, ends_after_ms: ttl_ms, ..NextCall::new(op, command) }
    }

    /// A condition that only one value meets is a compare-and-swap for the checker. One that many values meet is a write, or a read if it
    /// is rejected.
    fn choose_write_if(&mut self, number: u32, seen: LastSeen) -> NextCall {
        let work = self.kind.work;
        let new = self.rng.per_mille(800).then_some(number);
        let ttl_ms = (new.is_some() && self.rng.per_mille(work.ttl_per_mille)).then_some(work.ttl_ms);
        let swap_from = |expected| Op::Cas { expected, new, swapped: None };
        let versions = |one_of, none_of| Expect::Versions(Precondition { one_of, none_of });
        // No value has the version zero.
        let listed = seen.value.and(seen.version);
        let listed = listed.map(|version| VersionSet::Listed([Ballot::ZERO, version].into()));
        let (op, expect) = match (self.rng.below(5), listed) {
            (0, listed @ Some(_)) => (swap_from(seen.value), versions(listed, None)),
            (1, listed @ Some(_)) => (Op::Write(new), versions(None, listed)),
            (2, _) => (Op::Write(new), versions(Some(VersionSet::Any), None)),
            (3, _) => (swap_from(None), versions(None, Some(VersionSet::Any))),
            _ => {
                let text = seen.value.map_or_else(|| "null".to_owned(), |value| format!("{value}.0"));
                (swap_from(seen.value), Expect::Exact(ExactJson::new(&text)))
            }
        };
        let command = Command::WriteIf { expect, new: new.map(|number| self.arena.text(number)), ttl_ms, fence: None };
        NextCall { ends_after_ms: ttl_ms, ..NextCall::new(op, command) }
    }

    /// Fences grow with time. The random part makes those of several clients overlap.
    fn draw_fence(&mut self) -> u64 {
        1 + self.now_us / (400 * US_PER_MS) + self.rng.below(3)
    }

    fn choose_lock(&mut self, number: u32, seen: LastSeen) -> NextCall {
        let ttl_ms = self.kind.work.lock_ttl_ms;
        match (self.rng.below(100), seen.value) {
            (0..25, Some(own_token)) => {
                let release = Command::Release { token: Some(self.arena.text(own_token)) };
                let op = Op::Release { token: Some(own_token), freed: None };
                NextCall::new(op, release)
            }
            (25..45, Some(token)) => {
                let renew = Command::Renew { token: self.arena.text(token), ttl_ms };
                NextCall::new(Op::Renew { token, held: None }, renew)
            }
            (45..50, _) => {
                let op = Op::Release { token: None, freed: None };
                NextCall::new(op, Command::Release { token: None })
            }
            (random, _) => {
                let owned = random % 2 == 0;
                let acquire = Command::Acquire {
                    token: self.arena.text(number),
                    owner: owned.then(|| self.arena.text(number)),
                    ttl_ms,
                };
                let op = Op::Acquire { token: number, owned, took: None };
                NextCall { ends_after_ms: (ttl_ms < LONG_TTL_MS).then_some(ttl_ms), ..NextCall::new(op, acquire) }
            }
        }
    }
}

fn cas(seen: LastSeen, number: u32, new: Arc<str>, by_version: bool, fence: Option<u64>) -> NextCall {
    // An absent value sometimes has a version, that of the delete, but no client can name it.
    let (by_version, version) = match seen.value {
        Some(_) => (by_version && seen.version.is_some(), seen.version),
        None => (by_version, None),
    };
    let expect = if by_version {
        Expect::Version(version)
    } else {
        Expect::Value(seen.value.map_or(serde_json::Value::Null, Into::into))
    };
    let op = Op::Cas { expected: seen.value, new: Some(number), swapped: None };
    NextCall::new(op, Command::Cas { expect, new, fence })
}

/// The index of the weight that `random` falls on.
fn draw(random: u64, weights: &[u32]) -> usize {
    let mut left = random;
    for (position, weight) in weights.iter().enumerate() {
        match left.checked_sub(u64::from(*weight)) {
            None => return position,
            Some(rest) => left = rest,
        }
    }
    weights.len() - 1
}
