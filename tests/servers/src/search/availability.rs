//! Requests have to succeed, and to end in time, unless an [exception](super::exceptions) applies.

use std::time::Duration;

use register::state::{LINEAGE_KEEP_MS, LINEAGE_MAX};
use virtual_time::{ms, secs};

use super::exceptions::Exception;
use super::responses::{KeyRequests, Kind, Request};
use super::world::{BRIEF, COLD, FENCED, LIST, LOCK, World};
use crate::client::{NO_RESPONSE, NOT_SENT, Response};
use crate::cluster::Server;

/// A request's 2 s, and the way to its kvfront and back.
const DEADLINE: Duration = ms(2_050);
/// How long a kvfront uses a reserved ballot, which a later plain write may have passed.
const RESERVED_FOR: Duration = secs(1);
/// A first attempt's ballot may be this much older than its id: a reserved ballot, and twice the clock skew.
const FIRST_BALLOT_WITHIN: Duration = secs(2);

/// Records a response. `line` is the request's method and path.
pub fn add(world: &World, front: &Server, key: &str, line: &str, kind: Kind, response: &Response) {
    let describe = || format!("{line} ({kind:?}) through {} at {:.3?}: {response}", front.name, response.sent);
    let failure = match response.status {
        200 | 404 => None,
        NOT_SENT | NO_RESPONSE | 503 => Some(describe()),
        // For a clock that is behind, the id is from the future.
        422 if response.to_string().contains("ahead of this clock") => Some(describe()),
        _ => panic!("an unexpected response: {}", describe()),
    };
    let request = Request {
        front: front.name.clone(),
        kind,
        is_delete: line.starts_with("DELETE"),
        scope: world.scope((kind != Kind::Range).then_some(key)),
        period: response.sent..=response.received,
        is_unknown: response.is_unknown(),
        is_applied: response.body["ok"] == true,
        failure,
    };
    let all = &world.responses;
    all.has_unknown_delete.update(|has| has || request.is_delete && request.is_unknown);
    all.keys.borrow_mut().entry(key.to_owned()).or_default().requests.push(request);
}

/// The deadline of a single operation holds even without a quorum.
pub fn check_deadline(world: &World, front: &Server, line: &str, response: &Response) {
    let is_stalled = world.is_stalled(&front.name, &(response.sent..=response.received));
    let exception = is_stalled.then_some("its kvfront is stalled");
    assert!(
        world.judge("a request ends within 2 s", response.took() <= DEADLINE, exception),
        "{line} through {} missed its deadline: {response}",
        front.name
    );
}

pub fn check(world: &World) {
    for (key, KeyRequests { requests, judged }) in world.responses.keys.borrow_mut().iter_mut() {
        for request in &requests[std::mem::replace(judged, requests.len())..] {
            let promise = match request.kind {
                Kind::Range => "a scan or watch succeeds",
                Kind::Retry(_) => "a retry with an id succeeds",
                _ if [COLD, LIST, BRIEF].iter().any(|prefix| key.starts_with(prefix)) => "a write in a batch succeeds",
                _ => "a request for a contended key succeeds",
            };
            let exception = if !has_quorum(world, request) {
                Some("no quorum")
            } else if waits_for_quorum(world, request, requests) {
                Some("it waits for a change without a quorum")
            } else {
                // These excuse only an unknown outcome.
                why_unknown(world, key, request, requests).filter(|_| request.failure.is_none() || request.is_unknown)
            };
            assert!(
                world.judge(promise, request.failure.is_none(), exception),
                "a request for {key} failed although it had a quorum: {}",
                request.failure.as_ref().unwrap()
            );
        }
    }
}

fn has_quorum(world: &World, request: &Request) -> bool {
    world.exceptions.has_quorum(&request.front, &request.scope, &request.period)
}

/// A kvfront's own changes of a key take turns, and an earlier one may wait for a silent node until its deadline.
fn waits_for_quorum(world: &World, request: &Request, all: &[Request]) -> bool {
    let is_change = |request: &Request| !matches!(request.kind, Kind::Range | Kind::Get);
    let is_ahead = |other: &&Request| other.front == request.front && other.period.contains(request.period.start());
    let has_failed = |other: &Request| is_change(other) && other.failure.is_some() && !has_quorum(world, other);
    is_change(request) && all.iter().filter(is_ahead).any(has_failed)
}

/// What may have hidden the outcome of a change, among all requests for its key.
fn why_unknown(world: &World, key: &str, request: &Request, all: &[Request]) -> Option<&'static str> {
    let (from, to) = match request.kind {
        Kind::Range | Kind::Get => return None,
        Kind::Plain | Kind::Conditional => request.period.clone().into_inner(),
        Kind::Retry(first) => (first.saturating_sub(FIRST_BALLOT_WITHIN), *request.period.end()),
    };
    let is_retry = matches!(request.kind, Kind::Retry(_));
    let may_be_applied = |other: &&Request| (other.is_applied || other.is_unknown) && *other.period.start() <= to;
    let changes = Vec::from_iter(all.iter().filter(may_be_applied));
    let ended_after = |time: Duration| changes.iter().filter(move |other| time < *other.period.end());
    let has_outage = world.has_outage(&(from.saturating_sub(DEADLINE)..=to));
    // Such a change may have a lower ballot than an earlier plain write: a reserved one, or one of a clock that is behind.
    let may_be_lower = match request.kind {
        Kind::Plain => key == FENCED || world.plan.has_clock_faults,
        kind => kind == Kind::Conditional,
    };
    let hidden_since = if may_be_lower && has_outage { from.saturating_sub(RESERVED_FOR) } else { from };
    // A kvfront's own changes of a key take turns.
    if ended_after(hidden_since).any(|other| other.kind == Kind::Plain && (is_retry || other.front != request.front)) {
        return Some("unknown outcome: another plain write");
    }
    if request.kind == Kind::Plain {
        let has_refill = world.exceptions.held(&request.period, |exception| *exception == Exception::Refill);
        return has_refill.then_some("unknown outcome: a refill begins");
    }
    // Only a handoff, a refill or the collection of the key's own tombstone raises a floor past the change.
    let may_raise_floor = has_outage || key == LOCK || changes.iter().any(|change| change.is_delete);
    if may_raise_floor && may_have_no_record(key, &changes, from, to.saturating_sub(world.plan.tombstone_keep)) {
        return Some("unknown outcome: the key has no record");
    }
    let is_forgotten = |other: &&Request| from.max(*other.period.start()) + ms(LINEAGE_KEEP_MS) < to;
    let is_exhausted = ended_after(from).count() > LINEAGE_MAX || ended_after(from).any(is_forgotten);
    (is_retry && is_exhausted).then_some("unknown outcome: the lineage is too short")
}

/// Whether the key was not written before `from`, or has been deleted since then and by `collected_up_to`.
fn may_have_no_record(key: &str, changes: &[&Request], from: Duration, collected_up_to: Duration) -> bool {
    let is_put = |change: &&&Request| change.is_applied && !change.is_delete && *change.period.end() < from;
    changes.iter().rfind(is_put).is_none_or(|put| {
        let mut deletes = changes
            .iter()
            // A lock's release or expiry leaves a tombstone too.
            .filter(|change| (change.is_delete || key == LOCK) && *change.period.start() <= collected_up_to);
        deletes.any(|delete| delete.is_unknown || put.period.start() <= delete.period.end())
    })
}
