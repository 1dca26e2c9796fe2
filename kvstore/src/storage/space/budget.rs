//! Admission control for writes on a nearly full disk. The less a change helps to free space, the earlier it is rejected.
//!
//! Rejecting is always safe, because the protocol allows any node to fail any request.

use kv_api::{consul, reserved};
use register::{Key, Record, Request, Standing};

use super::usage::Usage;

/// A record's key is stored in the heap, in table `keys`, and in one index.
const KEY_COPIES: usize = 3;
/// Deleting a value of this size frees more than its tombstone takes, however long the key is.
const LARGE_VALUE_BYTES: usize = 4_096;

/// The priority class of a change, from lowest to highest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// A new key or a longer value, from a client or from background repair. It never uses the reserve.
    Growth,
    /// Growth that a read needs. While another node is down this growth is unbounded, so it must leave space for the rest.
    WriteBack,
    /// An overwrite, a new lock (also a Consul session or a key that it holds), a stopped drone's record, or a tombstone for an absent key.
    Routine,
    /// A promise for an absent key. It is all that a refill needs from a spare.
    Promise,
    /// An [API key or a stop](reserved::is_reserved_record).
    Reserved,
    /// A new ballot for a stored record, as before a conditional delete. It leaves as much garbage as it writes.
    Rewrite,
    /// A tombstone for a stored record, a lock renewal, or one of the few keys that a ring change needs.
    Essential,
    /// A tombstone for a large value.
    LargeDelete,
}

impl Priority {
    pub(super) fn of(key: &Key, request: &Request, old: Option<&Record>, new: &Record) -> Self {
        let (old_bytes, new_bytes) = (old.and_then(value_bytes), value_bytes(new));
        let version = |record: &Record| record.state.as_ref().map(|state| state.version);
        if key.is_ring() {
            return Self::Essential;
        }
        let is_reserved = |bytes| key.is_data() && reserved::is_reserved_record(key.name(), bytes);
        let Some(new_bytes) = new_bytes else {
            return match old_bytes {
                Some(LARGE_VALUE_BYTES..) => Self::LargeDelete,
                _ if old.is_some() => Self::Essential,
                _ if is_reserved(0) => Self::Reserved,
                _ if new.state.is_none() => Self::Promise,
                _ => Self::Routine,
            };
        };
        if old.and_then(version) == version(new) {
            return if key.is_data() { Self::Rewrite } else { Self::Essential };
        }
        // A read first writes back under the value's own ballot, which looks like a put. If that fails, it uses a higher ballot.
        let is_write_back = matches!(request, Request::Accept { ballot, state, .. } if state.version < *ballot);
        let value = new.state.as_ref().and_then(|state| state.value.as_deref());
        let is_lock = !key.is_data() || value.is_some_and(|json| consul::is_lock_record(key.name(), json));
        let is_stopped_drone = value.is_some_and(|json| reserved::is_stopped_drone(key.name(), json));
        if is_reserved(new_bytes) {
            Self::Reserved
        } else if is_lock || is_stopped_drone || !kv_api::is_growth(old_bytes, new_bytes) {
            Self::Routine
        } else if is_write_back {
            Self::WriteBack
        } else {
            Self::Growth
        }
    }
}

pub(super) fn value_bytes(record: &Record) -> Option<usize> {
    record.state.as_ref()?.value.as_deref().map(str::len)
}

/// The rejection of a change for lack of space. Coordinators recognise these texts up to the colon.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoRoom {
    #[error("the node's disk is full: new keys and longer values are rejected; delete keys or add space")]
    NoGrowth,
    #[error("the node's disk is full: too little of its reserve is left for this request; delete keys or add space")]
    ReserveSpent,
    #[error("the node's memory is full: new keys are rejected; delete keys, or add memory or nodes")]
    Memory,
}

/// The space for one batch.
#[derive(Debug)]
pub(crate) struct Budget {
    usage: Usage,
    is_full: bool,
    is_filling: bool,
    /// The room that the batch's changes so far will leave.
    left: u64,
}

impl Budget {
    pub(super) fn new(usage: Usage, is_full: bool) -> Self {
        let left = usage.room();
        Self { usage, is_full, is_filling: false, left }
    }

    /// A node that is being refilled gets the write-backs' room too, so that the keys of a full disk fit on one of the same size.
    pub(crate) fn with_standing(self, standing: Standing) -> Self {
        let is_filling = matches!(standing, Standing::Filling { .. });
        Self { is_filling, ..self }
    }

    /// Takes the space for replacing `old` with `new`.
    pub(crate) fn spend(
        &mut self,
        key: &Key,
        request: &Request,
        old: Option<&Record>,
        new: &Record,
    ) -> Result<(), NoRoom> {
        let bytes = (new.size_bytes() + KEY_COPIES * key.as_text().len()) as u64;
        let (after, reserve) = (self.left.saturating_sub(bytes), self.usage.target);
        let priority = Priority::of(key, request, old, new);
        let fits = match priority {
            // The last value crosses the limit, so that the status says `full` when growth is rejected.
            Priority::Growth if !self.is_filling => {
                !self.is_full && self.left > self.usage.full_at() && after > reserve / 2
            }
            Priority::Growth | Priority::WriteBack => self.left > reserve / 8 * 7 && after > reserve / 2,
            Priority::Routine => after > reserve / 2,
            Priority::Promise => after > reserve / 8 * 3,
            Priority::Reserved => after > reserve / 4,
            // The other half is for reclaiming the garbage of this batch.
            Priority::Rewrite => after > self.usage.min_room() && self.left > self.usage.room() / 2,
            Priority::Essential => after > self.usage.min_room(),
            Priority::LargeDelete => true,
        };
        if fits {
            self.left = after;
            return Ok(());
        }
        Err(match priority {
            Priority::Growth => NoRoom::NoGrowth,
            _ => NoRoom::ReserveSpent,
        })
    }
}

#[cfg(test)]
mod tests {
    use register::paxos::acceptor::{Change, decide};
    use register::{Ballot, HlcTime, Lineage, State};

    use super::*;

    fn ballot(time: u64) -> Ballot {
        Ballot { time: HlcTime::from_bits(time), incarnation: 1 }
    }

    fn state(version: u64, bytes: Option<usize>) -> State {
        State {
            value: bytes.map(|bytes| "1".repeat(bytes).into()),
            version: ballot(version),
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        }
    }

    fn accept(time: u64, state: State) -> Request {
        Request::Accept { ballot: ballot(time), state, blind: false, reserve: None, hint_for: None }
    }

    fn after(old: Option<&Record>, request: &Request) -> Record {
        match decide(old, Ballot::ZERO, request).change {
            Change::Put(record) => record,
            other => panic!("{other:?}"),
        }
    }

    /// With a reserve of 32 MiB.
    fn budget(room_mib: u64) -> Budget {
        let usage = Usage { total: 1 << 30, free: room_mib << 20, reserved: 0, target: 32 << 20 };
        Budget::new(usage, false)
    }

    #[test]
    fn the_less_a_change_helps_the_more_room_it_needs() {
        let (data, lock, api_key) = (Key::data("a"), Key::lock("a"), Key::data("auth:key:1"));
        let write = |bytes| accept(3, state(3, bytes));
        let drone = Key::data("drone:a");
        let stopped = accept(3, State { value: Some(r#"{"out_of_service":{"since":1}}"#.into()), ..state(3, None) });
        let prepare = || Request::Prepare { ballot: ballot(3) };
        let install = Request::Install { ballot: ballot(3), state: state(2, Some(1)) };
        for (what, key, old_bytes, request, needed_mib) in [
            ("new key", &data, None, write(Some(1)), 49),
            ("longer value", &data, Some(100), write(Some(101)), 49),
            ("repair", &data, None, install, 49),
            ("overwrite", &data, Some(100), write(Some(100)), 17),
            ("counter", &data, Some(1), write(Some(2)), 17),
            ("write-back", &data, None, accept(3, state(2, Some(100))), 29),
            ("new lock", &lock, None, write(Some(100)), 17),
            ("promise, absent", &data, None, prepare(), 13),
            ("API key", &api_key, None, write(Some(400)), 9),
            ("too long for an API key", &api_key, None, write(Some(5_000)), 49),
            ("the fleet's stop", &Key::data("fleet_out_of_service"), None, write(Some(100)), 9),
            ("a drone's stop, longer", &Key::data("out_of_service:a"), Some(50), write(Some(100)), 9),
            ("a stop in a record", &drone, Some(21), stopped, 17),
            ("a longer record", &drone, Some(21), write(Some(100)), 49),
            ("session", &Key::data("auth:session:1"), None, write(Some(400)), 49),
            ("ring document", &Key::ring("2"), None, write(Some(400)), 5),
            ("delete, absent", &data, None, write(None), 17),
            ("promise", &data, Some(100), prepare(), 5),
            ("renewal", &lock, Some(100), accept(3, state(1, Some(100))), 5),
            ("delete", &data, Some(100), write(None), 5),
            ("large delete", &data, Some(5_000), write(None), 0),
        ] {
            let old = old_bytes.map(|bytes| after(None, &accept(1, state(1, Some(bytes)))));
            let new = after(old.as_ref(), &request);
            let fits = |room_mib: &u64| budget(*room_mib).spend(key, &request, old.as_ref(), &new).is_ok();
            assert_eq!((0..64).find(fits), Some(needed_mib), "{what}");
        }
    }

    #[test]
    fn the_promises_of_one_batch_take_half_of_the_room() {
        let old = after(None, &accept(1, state(1, Some(1 << 20))));
        let request = Request::Prepare { ballot: ballot(2) };
        let (new, mut budget) = (after(Some(&old), &request), budget(32));
        let granted = (0..64).filter(|_| budget.spend(&Key::data("a"), &request, Some(&old), &new).is_ok());
        assert_eq!(granted.count(), 16);
    }
}
