//! The data model: keys, the replicated state of a key with its recent changes (*lineage*), and an acceptor's record.

mod digest;
mod results;

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

use serde::de::{self, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use self::digest::{copy_digest, digest_of};
use crate::paxos::ballot::{Ballot, HlcTime};

/// The time for which a lineage keeps a change, in milliseconds before its newest one: an operation's deadline plus the clock skew. The
/// last change is kept however old it is. A later retry has an unknown outcome if others have changed the key since.
pub const LINEAGE_KEEP_MS: u64 = 3_000;

/// The maximum number of changes that a state remembers, however recent. An operation whose responses were lost can still learn its outcome
/// as long as its change is among these.
pub const LINEAGE_MAX: usize = 32;

/// The name of a register: a user's key or a lock, in namespaces that cannot reach each other.
///
/// Its text form, used on the wire and in the database, is one letter for the namespace and then the name: `d` data, `l` lock, `r` the
/// ring's own.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Key(Arc<str>);

impl Key {
    /// First letter of data keys.
    pub const DATA: char = 'd';
    /// First letter of lock keys.
    pub const LOCK: char = 'l';

    /// First letter of the ring's own keys.
    pub const RING: char = 'r';

    /// The register of a user's key.
    #[must_use]
    pub fn data(name: &str) -> Self {
        Self::in_namespace(Self::DATA, name)
    }

    /// The register of a lock.
    #[must_use]
    pub fn lock(name: &str) -> Self {
        Self::in_namespace(Self::LOCK, name)
    }

    /// A register of the ring itself. It belongs to one [document](crate::reconfiguration::Document), and to no partition.
    #[must_use]
    pub fn ring(name: &str) -> Self {
        Self::in_namespace(Self::RING, name)
    }

    fn in_namespace(letter: char, name: &str) -> Self {
        let mut text = String::with_capacity(1 + name.len());
        text.push(letter);
        text.push_str(name);
        Self(text.into())
    }

    /// A key from its text form; `None` when the namespace is unknown.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        text.starts_with([Self::DATA, Self::LOCK, Self::RING]).then(|| Self(text.into()))
    }

    /// The text form, namespace included.
    #[must_use]
    pub fn as_text(&self) -> &str {
        &self.0
    }

    /// The user's name, without the namespace.
    #[must_use]
    pub fn name(&self) -> &str {
        self.0.get(1..).unwrap_or_default()
    }

    /// True for a register that `/kv` may show.
    #[must_use]
    pub fn is_data(&self) -> bool {
        self.0.starts_with(Self::DATA)
    }

    /// True for a register of the ring itself.
    #[must_use]
    pub fn is_ring(&self) -> bool {
        self.0.starts_with(Self::RING)
    }
}

/// Keys compare and hash like their text forms.
impl Borrow<str> for Key {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Names one logical operation of one client, across all attempts at it. It is random, so that ids in one lineage do not collide, and is
/// never [`RequestId::NOBODY`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u64);

impl RequestId {
    /// In a lineage: a change without a request, as when a value expires. No request may have this id.
    pub(crate) const NOBODY: Self = Self(0);
}

/// The value of a register with its metadata. Replicas that accepted the same ballot hold equal states.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct State {
    /// JSON text; `None` is a tombstone: deleted, expired, or a lock nobody holds.
    pub value: Option<Arc<str>>,
    /// Ballot of the last change of the *value*: repairs and rejected changes keep it. Users see it as `version`.
    pub version: Ballot,
    /// The highest fencing number this key has seen (data), or handed out (lock).
    pub fence: u64,
    /// The expiry, in Unix milliseconds. It becomes visible only once a tombstone is committed at or after it.
    pub expires_at_ms: Option<u64>,
    /// The recent changes that led to this state.
    pub lineage: Lineage,
}

/// The recent changes that led to a state. It shows whether a change whose replies were lost has taken effect.
///
/// Written as bytes ([`Lineage::to_bytes`]), on the wire and on disk: otherwise the lineage of a busy key would be larger than its value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Lineage {
    /// Every change after this ballot that is part of the state is in `changes`; of those up to it, any may be missing. A blind write,
    /// which does not read what it replaces, sets it to its own ballot. Dropping a change from the list raises it to that change's ballot.
    pub since: Ballot,
    /// Oldest first, at most [`LINEAGE_MAX`] and none older than [`LINEAGE_KEEP_MS`] when the newest was made. An increment has one more
    /// entry before it, for its [result](Self::result_of); [`Self::remembered`] leaves those out.
    pub changes: Vec<(Ballot, RequestId)>,
}

/// The result of searching a lineage for a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Descent {
    /// It is part of the state.
    Part,
    /// It certainly is not.
    NotPart,
    /// The lineage does not reach back that far.
    Unknown,
}

/// Marks an entry of a lineage as the [result](results) of an increment.
const RESULT_INCARNATION: u64 = 0;

/// Whether this entry of a lineage is a result, and not a change.
fn is_result((ballot, _): &(Ballot, RequestId)) -> bool {
    ballot.incarnation == RESULT_INCARNATION
}

impl Lineage {
    /// The lineage of a blind write at `ballot`, which knows nothing of earlier states.
    #[must_use]
    pub fn blind(ballot: Ballot, request: RequestId) -> Self {
        Self { since: ballot, changes: vec![(ballot, request)] }
    }

    /// Adds the newest change, dropping those that are too old or too many.
    pub fn push(&mut self, ballot: Ballot, request: RequestId) {
        self.changes.push((ballot, request));
        let oldest_ms = ballot.time.unix_ms().saturating_sub(LINEAGE_KEEP_MS);
        let (mut left, mut dropped) = (self.remembered().count(), 0);
        for entry @ (made, _) in &self.changes {
            if left <= LINEAGE_MAX && made.time.unix_ms() >= oldest_ms {
                break;
            }
            left -= usize::from(!is_result(entry));
            dropped += 1;
            self.since = self.since.max(*made);
        }
        self.changes.drain(..dropped);
    }

    /// The changes, oldest first, without the entries for results.
    pub fn remembered(&self) -> impl DoubleEndedIterator<Item = (Ballot, RequestId)> {
        self.changes.iter().copied().filter(|entry| !is_result(entry))
    }

    /// The ballot at which this request's change was made, if it is among those remembered.
    #[must_use]
    pub fn made_by(&self, request: RequestId) -> Option<Ballot> {
        let changes = self.remembered().rev();
        let mut its = changes.filter(|(_, by)| *by == request && *by != RequestId::NOBODY);
        its.next().map(|(made, _)| made)
    }

    /// The ballot of the blind write that this state descends from, if that write is still in `changes`.
    #[must_use]
    pub(crate) fn blind_root(&self) -> Option<Ballot> {
        (self.descent(self.since) == Descent::Part).then_some(self.since)
    }

    /// Whether the change made at `ballot` is part of the state.
    #[must_use]
    pub fn descent(&self, ballot: Ballot) -> Descent {
        if self.changes.iter().any(|(made, _)| *made == ballot) {
            Descent::Part
        } else if self.since < ballot {
            Descent::NotPart
        } else {
            Descent::Unknown
        }
    }
}

/// First byte of a lineage's compact form. The older form begins with a ballot's time, whose first byte does not reach this value for
/// thousands of years.
const COMPACT: u8 = 0xFF;
/// Bytes of a ballot as a number.
const BALLOT_BYTES: usize = 16;
/// Bytes of a request id.
const REQUEST_BYTES: usize = 8;
/// The bits of a time step that share the first byte of its varint with the flag for another incarnation.
const FIRST_STEP_BITS: u32 = 6;

/// The compact form: a mark, `since`, and for each change the time since the ballot before (a varint, with a bit that says whether its
/// incarnation is another one, which then follows) and the request's id. Changes that follow each other closely, as those of a busy key
/// do, take about 12 bytes instead of 24. Nothing at all for an empty lineage.
impl Lineage {
    /// The bytes of the compact form.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        if *self == Self::default() {
            return Vec::new();
        }
        let mut bytes = Vec::with_capacity(1 + BALLOT_BYTES + self.changes.len() * (REQUEST_BYTES + 5));
        bytes.push(COMPACT);
        bytes.extend(Ballot::to_bytes(self.since));
        let mut before = self.since;
        for (ballot, request) in &self.changes {
            let other = ballot.incarnation != before.incarnation;
            push_step(&mut bytes, ballot.time.to_bits().wrapping_sub(before.time.to_bits()), other);
            if other {
                bytes.extend(ballot.incarnation.to_be_bytes());
            }
            bytes.extend(request.0.to_be_bytes());
            before = *ballot;
        }
        bytes
    }

    /// Decodes the compact form or the older one (`since`, then 24 bytes for each change). Returns `None` for invalid bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first() {
            None => Some(Self::default()),
            Some((&COMPACT, compact)) => Self::from_compact(compact),
            Some(_) => Self::from_plain(bytes),
        }
    }

    fn from_compact(bytes: &[u8]) -> Option<Self> {
        let (since, mut rest) = bytes.split_first_chunk::<BALLOT_BYTES>()?;
        let since = Ballot::from_bytes(*since);
        let mut changes = Vec::with_capacity(rest.len() / REQUEST_BYTES);
        let mut before = since;
        while !rest.is_empty() {
            let (passed, other) = take_step(&mut rest)?;
            let mut incarnation = before.incarnation;
            if other {
                incarnation = u64::from_be_bytes(take(&mut rest)?);
            }
            let time = HlcTime::from_bits(before.time.to_bits().wrapping_add(passed));
            before = Ballot { time, incarnation };
            changes.push((before, RequestId(u64::from_be_bytes(take(&mut rest)?))));
        }
        Some(Self { since, changes })
    }

    fn from_plain(bytes: &[u8]) -> Option<Self> {
        let (since, rest) = bytes.split_first_chunk::<BALLOT_BYTES>()?;
        let (changes, rest) = rest.as_chunks::<{ BALLOT_BYTES + REQUEST_BYTES }>();
        if !rest.is_empty() {
            return None;
        }
        let change = |mut bytes: &[u8]| {
            let ballot = Ballot::from_bytes(take(&mut bytes)?);
            Some((ballot, RequestId(u64::from_be_bytes(take(&mut bytes)?))))
        };
        Some(Self {
            since: Ballot::from_bytes(*since),
            changes: changes.iter().map(|bytes| change(bytes)).collect::<Option<_>>()?,
        })
    }
}

impl Serialize for Lineage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.to_bytes())
    }
}

impl<'de> Deserialize<'de> for Lineage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Bytes;
        impl Visitor<'_> for Bytes {
            type Value = Lineage;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the bytes of a lineage")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Lineage, E> {
                Lineage::from_bytes(bytes).ok_or_else(|| E::invalid_value(Unexpected::Bytes(bytes), &self))
            }
        }
        deserializer.deserialize_bytes(Bytes)
    }
}

/// Writes the 65 bits of `step << 1 | flag` as LEB128: seven bits a byte, the lowest first, all but the last marked.
fn push_step(bytes: &mut Vec<u8>, step: u64, flag: bool) {
    let mut byte = ((step << 1) & 0x7F) as u8 | u8::from(flag);
    let mut rest = step >> FIRST_STEP_BITS;
    while rest != 0 {
        bytes.push(0x80 | byte);
        byte = (rest & 0x7F) as u8;
        rest >>= 7;
    }
    bytes.push(byte);
}

/// The inverse of [`push_step`]. Returns `None` if the bytes end early, or the step exceeds 64 bits.
fn take_step(bytes: &mut &[u8]) -> Option<(u64, bool)> {
    let [mut byte] = take(bytes)?;
    let (mut step, flag) = (u64::from(byte & 0x7F) >> 1, byte & 1 == 1);
    let mut shift = FIRST_STEP_BITS;
    while byte >= 0x80 {
        [byte] = take(bytes)?;
        let bits = u64::from(byte & 0x7F);
        step |= bits.checked_shl(shift).filter(|shifted| shifted >> shift == bits)?;
        shift += 7;
    }
    Some((step, flag))
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*taken)
}

impl State {
    /// True when there is no value.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        self.value.is_none()
    }

    /// True when the value has an expiry and `now_unix_ms` is at or past it.
    #[must_use]
    pub fn is_expired(&self, now_unix_ms: u64) -> bool {
        self.value.is_some() && self.expires_at_ms.is_some_and(|at| at <= now_unix_ms)
    }

    /// Bytes this state takes in memory, for caches that count bytes. Exact for the variable parts.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + self.value.as_ref().map_or(0, |v| v.len())
            + self.lineage.changes.len() * size_of::<(Ballot, RequestId)>()
    }
}

/// An acceptor's durable record of one key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// Ballot at which `state` was accepted; zero when nothing was.
    pub accepted: Ballot,
    /// The accepted state; `None` exactly when `accepted` is zero.
    pub state: Option<State>,
    /// No ballot below this one is accepted any more.
    pub promised: Ballot,
    /// The node's floor when this record was created: an upper bound on the ballots that it had dropped by then.
    pub floor: Ballot,
    /// For hinted handoff: the backend URL of the primary replica (home) for which this fallback node (spare) keeps the record.
    pub hint_for: Option<Arc<str>>,
}

impl Record {
    /// A record that holds nothing yet, made on a node whose floor is `floor`.
    #[must_use]
    pub fn empty(floor: Ballot) -> Self {
        Self { accepted: Ballot::ZERO, state: None, promised: Ballot::ZERO, floor, hint_for: None }
    }

    /// The ballot that the node's floor must reach when this record is dropped.
    pub(crate) fn highest_ballot(&self) -> Ballot {
        self.accepted.max(self.promised).max(self.floor)
    }

    /// Bytes this record takes in memory, for caches that count bytes.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + self.hint_for.as_ref().map_or(0, |h| h.len())
            + self.state.as_ref().map_or(0, |s| s.size_bytes() - size_of::<State>())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn ballots() -> impl Strategy<Value = Ballot> {
        // Few incarnations and close times, as on a busy key, and anything else.
        let time = prop_oneof![any::<u64>(), 1_u64 << 40..(1 << 40) + 100_000];
        let incarnation = prop_oneof![any::<u64>(), 1_u64..3];
        (time, incarnation).prop_map(|(time, incarnation)| Ballot { time: HlcTime::from_bits(time), incarnation })
    }

    fn lineages() -> impl Strategy<Value = Lineage> {
        let changes = proptest::collection::vec((ballots(), any::<u64>().prop_map(RequestId)), 0..40);
        (ballots(), changes).prop_map(|(since, changes)| Lineage { since, changes })
    }

    proptest! {
        #[test]
        fn a_lineage_comes_back_from_its_bytes(lineage in lineages()) {
            let bytes = lineage.to_bytes();
            prop_assert_eq!(Lineage::from_bytes(&bytes), Some(lineage.clone()));
            let packed = postcard::to_vec(&lineage).unwrap();
            prop_assert_eq!(postcard::from_bytes::<Lineage>(&packed), Ok(lineage));
        }

        #[test]
        fn the_form_before_is_still_read(mut lineage in lineages()) {
            // Of this time: the compact form's mark is no year of then.
            lineage.since.time = HlcTime::from_unix_ms(lineage.since.time.unix_ms() >> 4);
            let mut bytes = Ballot::to_bytes(lineage.since).to_vec();
            for (ballot, request) in &lineage.changes {
                bytes.extend(Ballot::to_bytes(*ballot));
                bytes.extend(request.0.to_be_bytes());
            }
            prop_assert_eq!(Lineage::from_bytes(&bytes), Some(lineage));
            bytes.pop();
            prop_assert_eq!(Lineage::from_bytes(&bytes), None);
        }

        #[test]
        fn bytes_of_no_lineage_are_rejected_or_read_without_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            if let Some(lineage) = Lineage::from_bytes(&bytes) {
                prop_assert_eq!(Lineage::from_bytes(&lineage.to_bytes()), Some(lineage));
            }
        }
    }

    #[test]
    fn a_time_step_and_its_flag_are_one_standard_varint() {
        for step in (0..u64::BITS).flat_map(|bit| [(1 << bit) - 1, 1 << bit, u64::MAX << bit]) {
            for flag in [false, true] {
                let mut bytes = Vec::new();
                push_step(&mut bytes, step, flag);
                let number = u128::from(step) << 1 | u128::from(flag);
                assert_eq!(bytes, postcard::to_vec(&number).unwrap());
                assert_eq!(take_step(&mut &bytes[..]), Some((step, flag)));
            }
        }
        for too_large in [1_u128 << 65, 1 << 70, u128::MAX] {
            assert_eq!(take_step(&mut &postcard::to_vec(&too_large).unwrap()[..]), None);
        }
    }

    #[test]
    fn a_busy_keys_lineage_is_short() {
        let ballot = |number: u64| Ballot {
            time: HlcTime::from_unix_ms(1_790_000_000_000 + number * 3),
            incarnation: 0x1234_5678_9ABC_DEF0,
        };
        let mut lineage = Lineage::blind(ballot(0), RequestId(u64::MAX));
        for number in 1..100 {
            lineage.push(ballot(number), RequestId(u64::MAX - number));
        }
        assert_eq!(lineage.changes.len(), LINEAGE_MAX);
        let bytes = lineage.to_bytes().len();
        assert!(bytes < 400, "{bytes} bytes for {LINEAGE_MAX} changes");
    }
}
