//! Compare-and-swap (CAS): write only if the key still has the value or version that the client expects.
//!
//! A client reads, computes, and swaps. If another client wrote in between, the swap fails and returns the current value, and the client
//! tries again. So no update is lost, as it can be with [last write wins](super::lww).
//!
//! Comparing on each replica would not be atomic: two clients could each win on a different one. So the proposer compares once, between
//! the two phases of [Paxos](crate::paxos). The prepare returns the newest state of a quorum, and the accept fails if a competitor with a
//! higher ballot has reached a quorum since.

use std::sync::Arc;

use super::context::Context;
use super::{Answer, Applied, Expect};
use crate::paxos::ballot::Ballot;

impl Context<'_> {
    pub(super) fn write_if(&self, expect: &Expect, new: Option<&Arc<str>>, ttl_ms: Option<u64>) -> Applied {
        let found = self.value();
        if !meets(expect, found.as_ref()) {
            return self.unchanged(not_swapped(found));
        }
        let expires_at_ms = new.and(ttl_ms).map(|ttl| self.now_ms.saturating_add(ttl));
        Applied { next: Some(self.next(new.cloned(), expires_at_ms)), answer: Answer::Swapped { version: self.ballot } }
    }

    pub(super) fn delete_if(&self, expected: Ballot) -> Applied {
        match self.value() {
            Some((_, version)) if version == expected => self.delete(),
            found => self.unchanged(not_swapped(found)),
        }
    }
}

fn not_swapped(found: Option<(Arc<str>, Ballot)>) -> Answer {
    let (current, version) = found.unzip();
    Answer::NotSwapped { current, version }
}

fn meets(expect: &Expect, found: Option<&(Arc<str>, Ballot)>) -> bool {
    match (expect, found) {
        (Expect::Version(expected), found) => *expected == found.map(|(_, version)| *version),
        (Expect::Versions(expected), found) => expected.holds(found.map(|(_, version)| *version)),
        (Expect::Exact(expected), found) => expected.equals(found.map_or("null", |(text, _)| text)),
        (Expect::Value(expected), None) => expected.is_null(),
        (Expect::Value(expected), Some((text, _))) => {
            serde_json::from_str::<serde_json::Value>(text).is_ok_and(|found| json_equal(expected, &found))
        }
    }
}

/// Equality as existing scripts expect it: numbers by value (`80` equals `80.0`), objects without order.
#[must_use]
pub(crate) fn json_equal(a: &serde_json::Value, b: &serde_json::Value) -> bool {
    use serde_json::Value::{Array, Number, Object};
    match (a, b) {
        (Number(a), Number(b)) => numbers_equal(a, b),
        (Array(a), Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| json_equal(a, b)),
        (Object(a), Object(b)) => {
            a.len() == b.len() && a.iter().all(|(name, a)| b.get(name).is_some_and(|b| json_equal(a, b)))
        }
        _ => a == b,
    }
}

fn numbers_equal(a: &serde_json::Number, b: &serde_json::Number) -> bool {
    // Integers exactly: as floats, neighbours above 2^53 would be equal.
    match (a.as_i128(), b.as_i128()) {
        (Some(a), Some(b)) => a == b,
        _ => a.as_f64() == b.as_f64(),
    }
}
