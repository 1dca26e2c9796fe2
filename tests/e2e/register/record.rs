//! The history of one key: the clients' operations and their responses, in the form that the checker takes.

use std::time::{Duration, Instant};

use linearizability::{Entry, NEVER, Op};
use parking_lot::Mutex;

use super::operation::{Operation, ParsedResponse, parse_response, unknown_outcome};
use super::requests::CallResult;

/// Time to live of locks and expiring values.
pub(crate) const TTL: Duration = Duration::from_secs(3);
/// Largest difference between a time to live and the actual expiry. The clocks of two kvfronts may differ by twice the bound of 500 ms.
const TTL_MARGIN: Duration = Duration::from_secs(1);

/// The clock of a test: microseconds since its start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TestClock(pub(crate) Instant);

impl TestClock {
    pub(crate) fn now_us(self) -> u64 {
        micros(self.0.elapsed())
    }
}

pub(crate) fn micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).expect("a test of less than 500,000 years")
}

/// The operations that a key is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Get, put, delete, CAS.
    Plain,
    /// The same, but its puts expire.
    Expiring,
    /// Get, and put and CAS with fences.
    Fenced,
    /// Get and increment.
    Counter,
    /// A lock.
    Lock,
}

/// The last state of a key that clients saw. The next CAS or release expects that.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastSeen {
    pub(crate) value: Option<u32>,
    pub(crate) version: Option<String>,
    pub(crate) holder: Option<(u32, String)>,
}

/// One key's history.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) number: u32,
    pub(crate) name: String,
    pub(crate) kind: Kind,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    entries: Vec<Entry>,
    /// Values that were written with a time to live.
    expiring: Vec<u32>,
    /// The fences of all changes, whatever their outcome, and when each was first sent.
    sent_fences: Vec<(u64, u64)>,
    /// The deletes by prefix that removed a value, or may have.
    sweeps: Vec<Sweep>,
    seen: LastSeen,
}

/// A delete by prefix. It retries a key whose outcome is unknown, so it may also remove values that are written while it runs.
#[derive(Debug)]
struct Sweep {
    entry: Entry,
    /// When its client stopped waiting.
    ended: u64,
}

impl Sweep {
    /// The removal of the value that `write` made, if the two overlap. It changes nothing if that value is not there.
    fn removal_of(&self, write: &Entry) -> Option<Entry> {
        let (Op::Write(Some(id)) | Op::Cas { new: Some(id), .. }) = write.op else {
            return None;
        };
        let overlaps = write.called <= self.ended && write.returned >= self.entry.called;
        overlaps.then_some(Entry { op: Op::End(id), ..self.entry })
    }
}

impl Inner {
    /// False for a rejection whose fence had been sent, but is not known to have taken effect.
    ///
    /// A fence counts as soon as a node has seen it. Its change may take effect later, or never. Lower fences are rejected all the same.
    /// That is correct, because a fence is used only after the lock with the lower ones has ended. But the checker only considers changes
    /// that took effect, and would report such a rejection as wrong.
    fn is_checked(&self, rejection: &Entry) -> bool {
        let Some(seen) = rejection.refused_below else {
            return true;
        };
        let was_sent = self.sent_fences.iter().any(|&(fence, called)| fence == seen && called <= rejection.returned);
        let took_effect =
            |entry: &Entry| entry.fence == Some(seen) && takes_effect(entry) && entry.returned < rejection.called;
        !was_sent || self.entries.iter().any(took_effect)
    }
}

/// The outcome of an operation, for the summary.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Outcome {
    Responded,
    Unavailable,
    Unknown,
    /// A response that violates the API.
    Invalid(String),
}

impl Record {
    pub(crate) fn new(number: u32, name: String, kind: Kind) -> Self {
        Self { number, name, kind, inner: Mutex::default() }
    }

    pub(crate) fn seen(&self) -> LastSeen {
        self.inner.lock().seen.clone()
    }

    /// Adds an operation with the times of its call and its response.
    pub(crate) fn add(
        &self,
        client: u32,
        called: u64,
        returned: u64,
        operation: &Operation,
        result: &CallResult,
    ) -> Outcome {
        let entry = |returned, op| Entry::new(client, self.number, called, returned, op);
        let (outcome, new_entry) = match result {
            CallResult::Response { status, body } => match parse_response(operation, *status, body) {
                Some(ParsedResponse { op, seen, fence, refused_below }) => {
                    if let Some(seen) = seen {
                        self.inner.lock().seen = seen;
                    }
                    let entry = Entry { fence, refused_below, ..entry(returned, op) };
                    (Outcome::Responded, Some(entry))
                }
                None => return Outcome::Invalid(format!("{operation:?} got the response {status} {body}")),
            },
            CallResult::NotDone(_) => (Outcome::Unavailable, None),
            CallResult::Unknown(_) => {
                (Outcome::Unknown, unknown_outcome(operation).map(|(op, fence)| Entry { fence, ..entry(NEVER, op) }))
            }
            CallResult::Invalid(why) => return Outcome::Invalid(format!("{operation:?}: {why}")),
        };
        let mut inner = self.inner.lock();
        inner.sent_fences.extend(operation.fence().map(|fence| (fence, called)));
        if let (Operation::Put { id, expires: true, .. }, Some(_)) = (operation, &new_entry) {
            inner.expiring.push(*id);
        }
        if let (Operation::DeletePrefix, Some(entry @ Entry { op: Op::Write(_), .. })) = (operation, new_entry) {
            inner.sweeps.push(Sweep { entry, ended: returned });
        }
        // kvfront releases a lock that a waiting request may have got without its client learning the token.
        if let (Operation::Acquire { id, .. }, Outcome::Unknown, true) = (operation, &outcome, operation.waits()) {
            let token = Some(*id);
            inner.entries.push(entry(NEVER, Op::Release { token, freed: None }));
        }
        inner.entries.extend(new_entry);
        outcome
    }

    /// The complete history, including the possible expiry of values and locks.
    pub(crate) fn history(&self) -> Vec<Entry> {
        let inner = self.inner.lock();
        let expiries = inner.entries.iter().filter_map(|entry| self.expiry_of(entry, &inner));
        let swept =
            inner.sweeps.iter().flat_map(|sweep| inner.entries.iter().filter_map(|write| sweep.removal_of(write)));
        let checked = |entry: &&Entry| inner.is_checked(entry);
        inner.entries.iter().filter(checked).copied().chain(expiries).chain(swept).collect()
    }

    /// How long a lock is certainly held, counted from before the request.
    pub(crate) fn certain_us() -> u64 {
        micros(TTL - TTL_MARGIN)
    }

    /// The expiry of the value or lock that this entry created.
    fn expiry_of(&self, entry: &Entry, inner: &Inner) -> Option<Entry> {
        let (id, renewals) = match entry.op {
            Op::Write(Some(id)) if inner.expiring.contains(&id) && entry.refused_below.is_none() => (id, vec![]),
            Op::Acquire { token, took: None | Some(true), .. } => {
                let renews_it = |other: &&Entry| matches!(other.op, Op::Renew { token: other, held: None | Some(true) } if other == token);
                (token, inner.entries.iter().filter(renews_it).collect())
            }
            _ => return None,
        };
        // The last successful renewal determines when the lock may expire at the earliest. Renewals with unknown outcome may have extended
        // it.
        let has_response = |entry: &&&Entry| entry.returned != NEVER;
        let called = renewals.iter().filter(has_response).map(|renewal| renewal.called).fold(entry.called, u64::max);
        let returned = renewals.iter().map(|renewal| renewal.returned).fold(entry.returned, u64::max);
        let latest = if returned == NEVER { NEVER } else { returned + micros(TTL + TTL_MARGIN) };
        Some(Entry::new(entry.client, self.number, called + Self::certain_us(), latest, Op::End(id)))
    }

    /// The values that the key may have later, if `last` is what a quorum returned after all operations had ended: this value, or one that
    /// operations with unknown outcome make.
    pub(crate) fn possible(&self, last: Option<u32>) -> Vec<Option<u32>> {
        let pending = |entry: &Entry| match entry.op {
            Op::Write(new) | Op::Cas { new, swapped: None, .. } if entry.returned == NEVER => Some(new),
            _ => None,
        };
        let may_add = |entry: &Entry| match entry.op {
            Op::Incr { by, result: None } => by.get(),
            _ => 0,
        };
        let entries = &self.inner.lock().entries;
        let counted = (1..=entries.iter().map(may_add).sum()).map(|more| Some(last.unwrap_or(0) + more));
        std::iter::once(last).chain(entries.iter().filter_map(pending)).chain(counted).collect()
    }
}

/// True for a change that took effect, or may have.
fn takes_effect(entry: &Entry) -> bool {
    entry.refused_below.is_none() && !matches!(entry.op, Op::CasMissed { .. })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::operation::Compared;
    use super::*;

    fn call_result(status: u16, body: Value) -> CallResult {
        crate::register::requests::call_result(status, body)
    }

    fn put(id: u32) -> Operation {
        Operation::Put { id, expires: false, fence: None }
    }

    #[test]
    fn a_failed_write_is_left_out_and_an_unknown_one_may_take_effect_later() {
        let record = Record::new(7, "k".to_owned(), Kind::Plain);
        let unavailable = call_result(503, json!({ "detail": "no quorum" }));
        let unknown = call_result(503, json!({ "outcome": "unknown" }));
        assert_eq!(record.add(0, 1, 2, &put(1), &unavailable), Outcome::Unavailable);
        assert_eq!(record.add(0, 3, 4, &Operation::Get, &unknown), Outcome::Unknown);
        assert_eq!(record.history(), []);
        assert_eq!(record.add(0, 5, 6, &put(2), &unknown), Outcome::Unknown);
        assert_eq!(record.history(), [Entry::new(0, 7, 5, NEVER, Op::Write(Some(2)))]);
        assert_eq!(record.possible(Some(9)), [Some(9), Some(2)]);
    }

    #[test]
    fn a_failed_cas_records_the_value_that_it_found() {
        let record = Record::new(0, "k".to_owned(), Kind::Plain);
        let cas = Operation::Cas { expected: Some(1), by: Compared::Value, id: 3, fence: None };
        let rejected = call_result(200, json!({ "ok": false, "current": 2, "version": "v" }));
        assert_eq!(record.add(0, 1, 2, &cas, &rejected), Outcome::Responded);
        let missed = Op::CasMissed { expected: Some(1), found: Some(2) };
        assert_eq!(record.history(), [Entry::new(0, 0, 1, 2, missed)]);
        assert_eq!((record.seen().value, record.seen().version.as_deref()), (Some(2), Some("v")));
    }

    #[test]
    fn a_lock_expires_unless_it_is_renewed() {
        let record = Record::new(0, "k".to_owned(), Kind::Lock);
        let taken = call_result(200, json!({ "ok": true, "token": "t", "fence": 5 }));
        record.add(0, 100, 200, &Operation::Acquire { id: 1, owned: false }, &taken);
        let end = |called: u64, returned: u64| {
            let [.., last] = record.history()[..] else { panic!("a history") };
            let certain = Record::certain_us();
            assert_eq!((last.op, last.called), (Op::End(1), called + certain));
            assert_eq!(last.returned, if returned == NEVER { NEVER } else { returned + micros(TTL + TTL_MARGIN) });
        };
        end(100, 200);
        let renew = Operation::Renew { id: 1, token: "t".to_owned() };
        record.add(0, 300, 400, &renew, &call_result(200, json!({ "ok": true })));
        end(300, 400);
        record.add(0, 500, 600, &renew, &call_result(503, json!({ "outcome": "unknown" })));
        end(300, NEVER);
    }

    #[test]
    fn a_rejection_is_checked_unless_its_fence_was_sent_and_has_not_taken_effect() {
        let record = Record::new(0, "k".to_owned(), Kind::Fenced);
        let fenced = |fence| Operation::Put { id: 1, expires: false, fence: Some(fence) };
        let rejected = call_result(200, json!({ "ok": false, "fence_seen": 9 }));
        record.add(0, 1, 2, &fenced(3), &rejected);
        assert_eq!(record.history().len(), 1, "the fence was never sent");
        record.add(0, 3, 4, &fenced(9), &call_result(503, json!({ "detail": "no quorum" })));
        record.add(0, 5, 6, &fenced(3), &rejected);
        assert_eq!(record.history().len(), 1, "the fence was sent, but had no effect");
        record.add(0, 7, 8, &fenced(9), &call_result(200, json!({ "ok": true })));
        record.add(0, 9, 10, &fenced(3), &rejected);
        assert_eq!(record.history().len(), 3, "the fence took effect before");
    }

    #[test]
    fn a_response_that_does_not_match_its_operation_is_invalid() {
        let record = Record::new(0, "k".to_owned(), Kind::Plain);
        for (operation, status, body) in [
            (Operation::Get, 200, json!({ "value": "not ours" })),
            (put(1), 404, json!({})),
            (put(1), 422, json!({ "detail": "no" })),
            (put(1), 200, json!({ "ok": false })),
            (Operation::Acquire { id: 1, owned: true }, 200, json!({ "ok": true })),
            (Operation::Acquire { id: 1, owned: true }, 200, json!({ "ok": false })),
            (Operation::Inspect, 200, json!({ "held": true, "fence": 1, "token": "t" })),
        ] {
            let outcome = record.add(0, 1, 2, &operation, &call_result(status, body));
            assert!(matches!(outcome, Outcome::Invalid(_)), "{operation:?}: {outcome:?}");
        }
    }
}
