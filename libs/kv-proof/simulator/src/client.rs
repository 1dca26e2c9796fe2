//! Simulated clients. They call coordinators, retry, and record each call in the history for the linearizability checker.

pub(crate) mod state;

use std::sync::Arc;

use linearizability::{Entry, Holder, NEVER, Op};
use register::Ballot;
use register::command::{Answer, Command, Expect};
use register::paxos::proposer::key_queue::{Change, TurnStart};
use register::paxos::proposer::{Operation, Outcome};
use register::timing::ADMISSION_WAIT_MS;

use self::state::{Call, LastSeen};
use crate::coordinator::state::Owner;
use crate::event::SimEvent;
use crate::generator::NextCall;
use crate::ids::small;
use crate::liveness::state::Ending;
use crate::slab::Id;
use crate::time::{CLOCKS_APART_US, US_PER_MS};
use crate::world::{World, WorldError};

/// A client whose coordinator has not started yet tries again within this time, in microseconds.
const RECONNECT_WITHIN_US: u64 = 300 * US_PER_MS;

/// A write that waits for room on the link checks this often, in microseconds.
const ADMISSION_POLL_US: u64 = 100 * US_PER_MS;

/// Retries of a client after its first attempt.
const ATTEMPTS_MAX: u32 = 3;

/// Share of the gets that a scan serves, in the kinds that have scans.
const SCAN_PER_MILLE: u32 = 800;

impl World<'_> {
    /// A client starts its next call or batch.
    pub(crate) fn client_step(&mut self, client: usize) {
        if self.clients[client].left == 0 {
            self.busy_clients -= 1;
            return;
        }
        self.clients[client].left -= 1;
        let keys = self.placements.len();
        if self.rng.per_mille(self.kind.work.batch_per_mille) {
            let parts = 2 + self.rng.index(2);
            let first = self.rng.index(keys);
            // Consecutive keys, so they are distinct.
            for part in 0..parts.min(keys) {
                let then = self.rng.below(3);
                self.clients[client].waiting += 1;
                self.call(client, (first + part) % keys, u32::try_from(then).unwrap_or(0));
            }
        } else {
            let key = self.kind.draw_key(&mut self.rng, keys);
            self.clients[client].waiting += 1;
            self.call(client, key, 0);
        }
    }

    pub(crate) fn call(&mut self, client: usize, key: usize, then: u32) {
        let number = self.new_number();
        let seen = self.clients[client].seen[key];
        let NextCall { op, command, consistency, fence, ends_after_ms } = self.choose(key, number, seen);
        let (client_no, key_no) = (u32::from(small(client)), u32::from(crate::ids::small_key(key)));
        let now = self.now_us;
        let mut entry = Entry::new(client_no, key_no, now, NEVER, op);
        entry.fence = fence;
        self.operations += 1;
        let is_change = !command.is_read();
        let index = self.history().len();
        self.history().push(entry);
        if let Some(ttl_ms) = ends_after_ms {
            let from = now + (ttl_ms * US_PER_MS).saturating_sub(CLOCKS_APART_US);
            // A counter keeps its expiry while its value changes, so for the checker it may be deleted whatever its value is.
            let end = if self.is_counter(key) { Op::Write(None) } else { Op::End(number) };
            self.history().push(Entry::new(client_no, key_no, from, NEVER, end));
        }
        let call = Call {
            client: small(client),
            key: crate::ids::small_key(key),
            entry: u32::try_from(index).unwrap_or(u32::MAX),
            command,
            consistency,
            request: number,
            // A coordinator whose clock is hours behind may use a ballot from before the client's first attempt, and a retry does not
            // search that far back. So retries are not combined with such clocks (`docs/kv/kv-guarantees.md`).
            retried: is_change && !self.plan.nemeses.has('h') && self.rng.per_mille(self.kind.work.retry_per_mille),
            attempts: 0,
            first_attempt_ms: self.wall_ms(0),
            then,
        };
        let id = self.calls().insert(call);
        self.send_call(id, client);
    }

    fn is_counter(&self, key: usize) -> bool {
        self.kind.work.incr > 0 && !self.placements[key].is_lock
    }

    fn send_call(&mut self, id: Id, client: usize) {
        let front = if self.rng.per_mille(self.plan.loyal_per_mille) {
            client % self.fronts.len()
        } else {
            self.rng.index(self.fronts.len())
        };
        let what = SimEvent::Called { call: id, front: small(front) };
        if self.fronts[front].paused {
            self.after(0, what);
        } else {
            self.called(id, front);
        }
    }

    /// A call arrives at a coordinator.
    pub(crate) fn called(&mut self, id: Id, front: usize) {
        if !self.is_serving(front) {
            // The coordinator rejects the call at once, and the client later tries a random coordinator.
            let front = self.rng.index(self.fronts.len());
            let after = self.rng.range(US_PER_MS, RECONNECT_WITHIN_US);
            return self.after(after, SimEvent::Called { call: id, front: small(front) });
        }
        if self.liveness.is_some() && !self.pass_admission(id, front) {
            return;
        }
        let turns = self.kind.turns;
        let scans = self.kind.has_scans() && self.rng.per_mille(SCAN_PER_MILLE);
        let Some(call) = self.calls().get(id) else { return };
        if turns && !call.command.is_read() {
            let (key, change) = (call.key, Change::new(call.command.clone(), call.retry()));
            self.enqueue_change(front, key, id, change);
        } else if scans && matches!(call.command, Command::Get) {
            let key = usize::from(call.key);
            self.begin_scan(front, id, key);
        } else {
            self.begin_call(front, id, None);
        }
    }

    /// Whether a call may start. Otherwise it waits for room on the link, or is rejected.
    fn pass_admission(&mut self, id: Id, front: usize) -> bool {
        let Some(call) = self.calls().get(id) else { return false };
        let (key, called_ms) = (usize::from(call.key), call.first_attempt_ms);
        if call.command.is_read() || self.admit(front, key, id) {
            return true;
        }
        if self.wall_ms(0) < called_ms + ADMISSION_WAIT_MS {
            self.after(ADMISSION_POLL_US, SimEvent::Called { call: id, front: small(front) });
        } else {
            let (silent, reason) = Default::default();
            self.call_ended(id, Outcome::Unavailable { answered: 0, needed: 0, of: 0, silent, reason });
        }
        false
    }

    /// Starts the operation of a call.
    pub(crate) fn begin_call(&mut self, front: usize, id: Id, turn: Option<TurnStart>) {
        let Some(call) = self.calls().get(id) else { return };
        let (key, command, retry) = (call.key, call.command.clone(), call.retry());
        let consistency = call.consistency;
        let members = self.members(front, usize::from(key));
        let name = self.placements[usize::from(key)].key.clone();
        let mut operation = Operation::new(name, command, retry, consistency, members, self.plan.read_repair);
        if turn.is_some_and(TurnStart::is_shared) {
            operation = operation.concurrent();
        }
        self.start_operation(front, key, operation, Owner::Call(id, turn));
    }

    /// A call has ended, with or without a response.
    pub(crate) fn call_ended(&mut self, id: Id, outcome: Outcome) {
        let Some(mut call) = self.calls().remove(id) else {
            return;
        };
        if call.retried && call.attempts < ATTEMPTS_MAX && matches!(outcome, Outcome::Unknown { .. }) {
            call.attempts += 1;
            let again = self.calls().insert(call);
            let front = small(self.rng.index(self.fronts.len()));
            let after = self.rng.below(self.plan.think_us);
            return self.after(after, SimEvent::Called { call: again, front });
        }
        let was_tried_before = call.attempts > 0;
        let (client, key) = (usize::from(call.client), usize::from(call.key));
        let now = self.now_us;
        let index = call.entry as usize;
        let called_us = self.history()[index].called;
        let ending = match (&outcome, &call.command) {
            (Outcome::Answered { .. }, _) => Ending::Served,
            (Outcome::Unknown { .. }, Command::Put { .. }) => Ending::UnknownPut,
            _ => Ending::Failed,
        };
        match outcome {
            // The entry stays pending: an earlier attempt may have acquired a lock that has ended since. The response only describes the
            // current state, as an inspection does.
            Outcome::Answered { answer: Answer::LockHeld { owner, fence, .. }, .. } if was_tried_before => {
                let op = Op::Inspect(fence.map(|fence| holder(owner.as_deref(), fence)));
                let Entry { client, key, called, .. } = self.history()[index];
                self.history().push(Entry::new(client, key, called, now, op));
            }
            Outcome::Answered { answer: Answer::NotRenewed, .. } if was_tried_before => {}
            Outcome::Answered { answer, .. } => {
                let mut entry = self.history()[index];
                entry.returned = now;
                match record_response(&mut entry, &call.command, &answer) {
                    Some(seen) => self.remember(client, key, &entry.op, seen),
                    None => self.fail(WorldError::Inconsistent(format!("{:?} was answered with {answer:?}", entry.op))),
                }
                self.history()[index] = entry;
            }
            // Certainly nothing was written (or read). The checker relies on that: the entry leaves the history.
            Outcome::Unavailable { .. } if !was_tried_before => {
                self.unavailable += 1;
                self.history()[index].called = NEVER;
            }
            // The entry stays pending for ever: the operation may take effect at any time, or never.
            Outcome::Unavailable { .. } | Outcome::Unknown { .. } | Outcome::Corrupt { .. } => {
                self.unknown += 1;
                if call.command.is_read() {
                    self.history()[index].called = NEVER;
                }
            }
        }
        if self.liveness.is_some() {
            return self.request_ended(id, called_us, ending, call.then);
        }
        if call.then > 0 {
            return self.call(client, key, call.then - 1);
        }
        let after = self.rng.below(self.plan.think_us);
        let client = &mut self.clients[client];
        client.waiting -= 1;
        if client.waiting == 0 {
            self.after(after, SimEvent::Step { client: call.client });
        }
    }

    /// Remembers the value and version in a response, for the client's next calls.
    fn remember(&mut self, client: usize, key: usize, op: &Op, (value, version): (Option<u32>, Option<Ballot>)) {
        let keep = match op {
            Op::Read(_) | Op::Write(_) | Op::CasMissed { .. } => true,
            Op::Cas { swapped, .. } => *swapped == Some(true),
            Op::Acquire { took, .. } => *took == Some(true),
            Op::Incr { result, .. } => result.is_some(),
            Op::AcquireMissed(_) | Op::Inspect(_) | Op::Release { .. } | Op::Renew { .. } | Op::End(_) => false,
        };
        if keep {
            self.clients[client].seen[key] = LastSeen { value, version };
        }
        // A counter may have the same value several times.
        if self.kind.must_be_linearizable()
            && !self.is_counter(key)
            && let (Some(number), Some(version)) = (value, version)
            && let Err(other) = self.versions.agree(number, version)
        {
            self.fail(WorldError::Inconsistent(format!(
                "key {key}: the value {number} has the versions {other} and {version}"
            )));
        }
    }
}

/// Writes a response into its entry. Returns the value and the version that the response contains; `None` if the response does not fit the
/// operation.
fn record_response(entry: &mut Entry, command: &Command, answer: &Answer) -> Option<(Option<u32>, Option<Ballot>)> {
    let number = |text: &Arc<str>| text.parse::<u32>().ok();
    if let Answer::FenceTooLow { seen } = answer {
        entry.refused_below = Some(*seen);
        return Some((None, None));
    }
    let observed = match (&mut entry.op, answer) {
        (Op::Read(seen), Answer::Value { value, version }) => {
            *seen = Some(number(value)?);
            (*seen, Some(*version))
        }
        (Op::Read(seen), Answer::Absent) => {
            *seen = None;
            (None, None)
        }
        (Op::Write(value), Answer::Written { version } | Answer::Swapped { version }) => (*value, Some(*version)),
        (Op::Write(_), Answer::NotSwapped { current, version }) if fails_precondition(command, *version) => {
            let found = match current {
                Some(text) => Some(number(text)?),
                None => None,
            };
            entry.op = Op::Read(found);
            (found, *version)
        }
        (Op::Cas { new, swapped, .. }, Answer::Swapped { version } | Answer::Written { version }) => {
            *swapped = Some(true);
            (*new, Some(*version))
        }
        (Op::Cas { expected, .. }, Answer::NotSwapped { current, version }) => {
            let found = match current {
                Some(text) => Some(number(text)?),
                None => None,
            };
            entry.op = Op::CasMissed { expected: *expected, found };
            (found, *version)
        }
        (Op::Acquire { took, token, .. }, Answer::Locked { fence, .. }) => {
            *took = Some(true);
            entry.fence = Some(*fence);
            (Some(*token), None)
        }
        (Op::Acquire { .. }, Answer::LockHeld { owner, fence, .. }) => {
            entry.op = Op::AcquireMissed(holder(owner.as_deref(), (*fence)?));
            (None, None)
        }
        (Op::Inspect(seen), Answer::Inspected { holder: found, .. }) => {
            *seen = found.as_ref().map(|found| holder(found.owner.as_deref(), found.fence));
            (None, None)
        }
        (Op::Incr { result, .. }, Answer::Incremented { value, version }) => {
            *result = Some(u32::try_from(*value).ok()?);
            (*result, Some(*version))
        }
        (Op::Release { freed, .. }, Answer::Released(released)) => {
            *freed = Some(*released);
            (None, None)
        }
        (Op::Renew { held, .. }, Answer::Renewed { .. }) => {
            *held = Some(true);
            (None, None)
        }
        (Op::Renew { held, .. }, Answer::NotRenewed) => {
            *held = Some(false);
            (None, None)
        }
        _ => return None,
    };
    Some(observed)
}

/// An owner is named by the number of its token. Any other name becomes 0, which is no token.
pub(crate) fn holder(owner: Option<&str>, fence: u64) -> Holder {
    let owner = owner.map(|name| name.parse().unwrap_or(0));
    Holder { owner, fence }
}

/// Whether the command has a precondition that this version does not meet.
fn fails_precondition(command: &Command, version: Option<Ballot>) -> bool {
    matches!(command, Command::WriteIf { expect: Expect::Versions(expected), .. } if !expected.holds(version))
}
