//! Requests have to succeed, and to end in time. Each exception is one that `kv-guarantees.md` makes.

use std::cell::RefCell;
use std::time::Duration;

use crate::client::{NO_RESPONSE, NOT_SENT, Response};
use crate::cluster::Server;
use crate::engine::{ms, now};

/// A request's 2 s, and the way to its kvfront and back.
const DEADLINE: Duration = ms(2_050);

/// A condition under which some promise does not hold. It lasts until all servers have recovered.
#[derive(PartialEq, Eq)]
pub enum Exception {
    /// More nodes are faulty than the ring tolerates.
    NoQuorum,
    /// The kvfront of this name is faulty.
    Front(String),
    /// A refill raises the floors.
    Refill,
    /// A node has lost its feed, or has left the ring.
    LostFeed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A put or delete without any condition.
    Blind,
    WithRequestId,
    Other,
}

struct Request {
    front: String,
    key: String,
    kind: Kind,
    sent: Duration,
    received: Duration,
    is_unknown: bool,
    failure: Option<String>,
}

#[derive(Default)]
pub struct Availability {
    exceptions: RefCell<Vec<(Exception, Duration, Duration)>>,
    requests: RefCell<Vec<Request>>,
}

impl Availability {
    pub fn except(&self, exception: Exception) {
        self.exceptions.borrow_mut().push((exception, now(), Duration::MAX));
    }

    pub fn end_exceptions(&self) {
        self.exceptions
            .borrow_mut()
            .iter_mut()
            .for_each(|(_, _, end)| *end = now().min(*end));
    }

    /// Whether the exception held at any time in this period.
    pub fn held(&self, wanted: &Exception, from: Duration, to: Duration) -> bool {
        self.exceptions
            .borrow()
            .iter()
            .any(|(exception, start, end)| exception == wanted && *start <= to && from <= *end)
    }

    pub fn is_promised(&self, front: &str, from: Duration, to: Duration) -> bool {
        !self.held(&Exception::NoQuorum, from, to) && !self.held(&Exception::Front(front.to_owned()), from, to)
    }

    pub fn add(&self, front: &Server, key: &str, what: &str, kind: Kind, response: &Response) {
        let describe = || {
            format!(
                "{what} of {key} through {} at {:.3?}: {response}",
                front.name, response.sent
            )
        };
        let failure = match response.status {
            200 | 404 => None,
            NOT_SENT | NO_RESPONSE | 503 => Some(describe()),
            // For a clock that is behind, the id is from the future.
            422 if kind == Kind::WithRequestId => Some(describe()),
            _ => panic!("an unexpected response: {}", describe()),
        };
        self.requests.borrow_mut().push(Request {
            front: front.name.clone(),
            key: key.to_owned(),
            kind,
            sent: response.sent,
            received: response.received,
            is_unknown: response.body["outcome"] == "unknown",
            failure,
        });
    }

    /// The deadline of a single operation holds even without a quorum.
    pub fn check_deadline(&self, front: &Server, what: &str, response: &Response) {
        let is_faulty = self.held(&Exception::Front(front.name.clone()), response.sent, response.received);
        assert!(
            is_faulty || response.took() <= DEADLINE,
            "{what} through {} missed its deadline: {response}",
            front.name
        );
    }

    pub fn check(&self) {
        let requests = self.requests.take();
        for request in &requests {
            let Some(failure) = &request.failure else { continue };
            let (from, to) = (request.sent, request.received);
            let hides_it = |other: &Request| {
                let is_foreign_put =
                    other.key == request.key && other.kind == Kind::Blind && other.front != request.front;
                is_foreign_put && other.sent <= to && from <= other.received
            };
            let may_be_unknown = || {
                request.kind == Kind::WithRequestId
                    || request.kind == Kind::Blind && self.held(&Exception::Refill, from, to)
                    || requests.iter().any(hides_it)
            };
            let is_excepted = !self.is_promised(&request.front, from, to) || request.is_unknown && may_be_unknown();
            assert!(is_excepted, "a request failed although it had a quorum: {failure}");
        }
    }
}
