//! Requests have to succeed, and to end in time, unless an [exception](super::exceptions) applies.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use register::state::{LINEAGE_KEEP_MS, LINEAGE_MAX};
use virtual_time::{ms, secs};

use super::exceptions::{Exception, Period, Scope};
use super::world::{COLD, LIST, World};
use crate::client::{NO_RESPONSE, NOT_SENT, Response};
use crate::cluster::Server;

/// A request's 2 s, and the way to its kvfront and back.
const DEADLINE: Duration = ms(2_050);
const RESERVED_FOR: Duration = secs(1);
/// A first attempt's ballot may be this much older than its id: a reserved ballot, and twice the clock skew.
const FIRST_BALLOT_WITHIN: Duration = secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Needs a quorum of every list: a scan, a watch, or a count or delete by prefix.
    Range,
    Get,
    /// A put or delete without condition or id.
    Plain,
    /// Any other change, also the first attempt with an id.
    Conditional,
    /// A later attempt of a change that was first sent at this time.
    Retry(Duration),
}

struct Request {
    front: String,
    kind: Kind,
    is_delete: bool,
    scope: Scope,
    period: Period,
    is_unknown: bool,
    /// It has changed the key.
    is_applied: bool,
    failure: Option<String>,
}

#[derive(Default)]
pub struct Availability {
    /// By key, with the number of those that were judged.
    requests: RefCell<BTreeMap<String, (Vec<Request>, usize)>>,
    pub has_unknown_delete: Cell<bool>,
}

/// Records a response. `line` is the request's method and path.
pub fn add(world: &World, front: &Server, key: &str, line: &str, kind: Kind, response: &Response) {
    let describe = || {
        format!(
            "{line} ({kind:?}) through {} at {:.3?}: {response}",
            front.name, response.sent
        )
    };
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
    let all = &world.availability;
    all.has_unknown_delete
        .update(|has| has || request.is_delete && request.is_unknown);
    all.requests
        .borrow_mut()
        .entry(key.to_owned())
        .or_default()
        .0
        .push(request);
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
    for (key, (requests, judged)) in world.availability.requests.borrow_mut().iter_mut() {
        for request in &requests[std::mem::replace(judged, requests.len())..] {
            let promise = match request.kind {
                Kind::Range => "a scan or watch succeeds",
                Kind::Retry(_) => "a retry with an id succeeds",
                _ if key.starts_with(COLD) || key.starts_with(LIST) => "a write in a batch succeeds",
                _ => "a request for a contended key succeeds",
            };
            let exception = if !world
                .exceptions
                .has_quorum(&request.front, &request.scope, &request.period)
            {
                Some("no quorum")
            } else {
                // These excuse only an unknown outcome.
                why_unknown(world, request, requests).filter(|_| request.failure.is_none() || request.is_unknown)
            };
            assert!(
                world.judge(promise, request.failure.is_none(), exception),
                "a request for {key} failed although it had a quorum: {}",
                request.failure.as_ref().unwrap()
            );
        }
    }
}

/// What may have hidden the outcome of a change, among all requests for its key.
fn why_unknown(world: &World, request: &Request, all: &[Request]) -> Option<&'static str> {
    let (from, to) = match request.kind {
        Kind::Range | Kind::Get => return None,
        Kind::Plain | Kind::Conditional => request.period.clone().into_inner(),
        Kind::Retry(first) => (first.saturating_sub(FIRST_BALLOT_WITHIN), *request.period.end()),
    };
    let is_retry = matches!(request.kind, Kind::Retry(_));
    let changes = all
        .iter()
        .filter(|other| (other.is_applied || other.is_unknown) && *other.period.start() <= to);
    let recent = || changes.clone().filter(|other| from < *other.period.end());
    let lineage_begins = recent()
        .map(|other| *other.period.start())
        .min()
        .unwrap_or(to)
        .max(from);
    // No record is left of a key that was never written, or whose tombstone was collected.
    let last = changes
        .clone()
        .rfind(|other| other.is_applied && !other.is_delete && *other.period.end() < from);
    let is_collected = |delete: &Request| {
        let is_last = last.is_some_and(|last| last.period.start() <= delete.period.end()) || delete.is_unknown;
        delete.is_delete && is_last && *delete.period.start() + world.plan.tombstone_keep <= to
    };
    // Only a handoff or a refill raises a floor so far.
    let has_outage = || world.has_outage(&(from.saturating_sub(DEADLINE)..=to));
    let is_foreign_plain = |other: &Request| other.kind == Kind::Plain && (is_retry || other.front != request.front);
    let passes_reservation = |other: &Request| is_foreign_plain(other) && from <= *other.period.end() + RESERVED_FOR;
    if recent().any(is_foreign_plain)
        || request.kind == Kind::Conditional && changes.clone().any(passes_reservation) && has_outage()
    {
        Some("unknown: another plain write")
    } else if request.kind == Kind::Plain {
        let is_refill = |exception: &Exception| *exception == Exception::Refill;
        let has_refill = world.exceptions.held(&request.period, is_refill);
        has_refill.then_some("unknown: a refill begins")
    } else if (last.is_none() || changes.clone().any(is_collected)) && has_outage() {
        Some("unknown: a dropped record")
    } else if is_retry && (recent().count() > LINEAGE_MAX || lineage_begins + ms(LINEAGE_KEEP_MS) < to) {
        Some("unknown: an exhausted lineage")
    } else {
        None
    }
}
