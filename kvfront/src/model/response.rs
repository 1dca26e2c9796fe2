//! Turns the outcome of an operation into a response or an error of the KV API.
//!
//! `kv_api` has the shapes of the responses, and `api::errors` chooses the HTTP status.

use std::sync::Arc;

use kv_api::{AnswerError, CasAnswer, IncrAnswer, LockAnswer, OkAnswer, Operation, PutAnswer};
use register::Ballot;
use register::command::Answer;
use register::paxos::proposer::Outcome;
use text::shorten;

use super::not_started::NotStarted;

/// Most characters of a stored value that an error repeats.
const SHOWN_CHARS: usize = 60;
/// The clause by which an error says that its operation had no effect.
const UNCHANGED: &str = "; nothing was changed";

/// The failure of an operation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpError {
    /// The key does not exist.
    #[error("{}", kv_api::KEY_NOT_FOUND)]
    NotFound,
    /// The request fails validation.
    #[error(transparent)]
    Rule(#[from] kv_api::ApiRuleError),
    /// A part of the request has the wrong shape; the text names it.
    #[error("{0}")]
    Invalid(String),
    /// The request id or attempt number of a change is invalid.
    #[error("{field}: {problem}")]
    Named {
        /// The header or field.
        field: &'static str,
        /// The problem, and what was expected.
        problem: String,
    },
    /// The value is too large.
    #[error("value: it has {bytes} bytes; at most {max} are allowed (MAX_VALUE_BYTES)")]
    TooLarge {
        /// The actual size.
        bytes: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// The store rejects a request of this size.
    #[error("value: it is too large for etcd's --max-request-bytes{UNCHANGED}")]
    TooLargeForEtcd,
    /// `If-Match` or `If-None-Match` does not hold for this version, or for an absent key.
    #[error("the precondition does not hold")]
    PreconditionFailed(Option<Ballot>),
    /// An increment found this value, which is shortened.
    #[error("key: its value is {0}; a signed 64-bit integer without fraction or exponent is expected{UNCHANGED}")]
    NotAnInteger(String),
    /// The result of an increment would be out of range.
    #[error("by: {by} added to {current} does not fit a signed 64-bit integer{UNCHANGED}")]
    Overflow {
        /// The value found.
        current: i64,
        /// The increment.
        by: i64,
    },
    /// It could not be started.
    #[error(transparent)]
    NotStarted(#[from] NotStarted),
    /// Too few replicas responded; nothing was changed.
    #[error("{answered} of {of} replicas answered, {needed} are needed{}: {reason}{UNCHANGED}", silent_suffix(.silent))]
    Unavailable {
        /// Replicas that responded.
        answered: usize,
        /// The size of a quorum.
        needed: usize,
        /// All replicas of this key.
        of: usize,
        /// URLs of those that did not respond.
        silent: Vec<String>,
        /// The last failure.
        reason: String,
    },
    /// It failed for another reason than a missing quorum, for example because etcd rejects it.
    #[error("{0}{UNCHANGED}")]
    Refused(String),
    /// It may or may not have taken effect.
    #[error("the outcome is not known, it may or may not take effect: {0}")]
    Unknown(String),
    /// Two states under one ballot.
    #[error("corruption: the replicas hold two different states under version {0}{UNCHANGED}, see the log")]
    Corrupt(Ballot),
    /// An internal error, such as a result that does not match the command.
    #[error("internal error: {0}")]
    Internal(String),
}

impl OpError {
    /// The message without [`UNCHANGED`], for a request that may have changed other keys before this failure.
    pub(crate) fn reason(&self) -> String {
        self.to_string().replace(UNCHANGED, "")
    }
}

impl From<AnswerError> for OpError {
    fn from(error: AnswerError) -> Self {
        match error {
            AnswerError::NotJson(_) => tracing::error!(%error, "a stored value is damaged"),
            AnswerError::Unexpected(_) => tracing::error!(%error, "the result does not match the operation"),
        }
        Self::Internal(error.to_string())
    }
}

fn silent_suffix(silent: &[String]) -> String {
    if silent.is_empty() { String::new() } else { format!(", no answer from {}", silent.join(", ")) }
}

/// A value that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// JSON text.
    pub value: Arc<str>,
    /// Ballot of its last change.
    pub version: Ballot,
}

/// The response to one operation of a batch.
#[derive(Debug, Clone)]
pub(crate) enum OpResponse {
    /// To a get.
    Found(Found),
    /// To a put.
    Put(PutAnswer),
    /// To a CAS or a delete.
    Cas(CasAnswer),
    /// To an increment.
    Incr(IncrAnswer),
    /// To a lock.
    Lock(LockAnswer),
    /// To an unlock.
    Ok(OkAnswer),
}

impl OpResponse {
    /// True for a change that was rejected.
    #[must_use]
    pub(crate) fn is_rejection(&self) -> bool {
        match self {
            Self::Found(_) => false,
            Self::Put(body) => !body.ok,
            Self::Cas(body) => !body.ok,
            Self::Incr(body) => !body.ok,
            Self::Lock(body) => !body.ok,
            Self::Ok(body) => !body.ok,
        }
    }
}

/// A command's result. Each `for_*` method converts it to the response of one API operation, and fails if it does not match.
#[derive(Debug)]
pub(crate) struct CommandResponse {
    answer: Answer,
    /// The number of replicas that confirmed it.
    copies: usize,
}

impl CommandResponse {
    /// Converts an outcome to a result or an error. `name_of` names a replica by its rank (its index in the preference list).
    pub(crate) fn from_outcome(outcome: Outcome, name_of: impl Fn(usize) -> Option<String>) -> Result<Self, OpError> {
        match outcome {
            Outcome::Answered { answer, copies } => Ok(Self { answer, copies }),
            Outcome::Unavailable { answered, needed, of, silent, reason } => Err(OpError::Unavailable {
                answered,
                needed,
                of,
                silent: silent.into_iter().filter_map(name_of).collect(),
                reason,
            }),
            Outcome::Unknown { reason } => Err(OpError::Unknown(reason)),
            Outcome::Corrupt { ballot } => Err(OpError::Corrupt(ballot)),
        }
    }

    pub(crate) fn inner(&self) -> &Answer {
        &self.answer
    }

    pub(crate) fn into_inner(self) -> Answer {
        self.answer
    }

    /// The response that the operation would get as a single call.
    pub(crate) fn for_op(self, op: &Operation, rf: usize) -> Result<OpResponse, OpError> {
        match op {
            Operation::Get(_) => self.for_get().map(OpResponse::Found),
            Operation::Put(..) => self.for_put(rf).map(OpResponse::Put),
            Operation::Cas(_) => self.for_cas().map(OpResponse::Cas),
            Operation::Incr(_) => self.for_incr().map(OpResponse::Incr),
            Operation::Delete(..) => self.for_delete().map(OpResponse::Cas),
            Operation::Lock(..) => self.for_lock().map(OpResponse::Lock),
            Operation::Unlock(..) => self.for_release().map(|ok| OpResponse::Ok(OkAnswer { ok })),
        }
    }

    /// For a put or delete whose only condition, if any, came from the headers.
    pub(crate) fn if_precondition_held(self) -> Result<Self, OpError> {
        match self.answer {
            Answer::NotSwapped { version, .. } => Err(OpError::PreconditionFailed(version)),
            _ => Ok(self),
        }
    }

    pub(crate) fn for_get(self) -> Result<Found, OpError> {
        match self.answer {
            Answer::Value { value, version } => Ok(Found { value, version }),
            Answer::Absent => Err(OpError::NotFound),
            other => Err(AnswerError::unexpected(&other).into()),
        }
    }

    /// `rf` is the replication factor.
    pub(crate) fn for_put(self, rf: usize) -> Result<PutAnswer, OpError> {
        Ok(PutAnswer::of_put(self.answer, self.copies, rf)?)
    }

    pub(crate) fn for_cas(self) -> Result<CasAnswer, OpError> {
        Ok(CasAnswer::of_cas(self.answer)?)
    }

    pub(crate) fn for_incr(self) -> Result<IncrAnswer, OpError> {
        match self.answer {
            Answer::NotAnInteger { current } => Err(OpError::NotAnInteger(shorten::to_chars(&current, SHOWN_CHARS))),
            Answer::Overflow { current, by } => Err(OpError::Overflow { current, by }),
            other => Ok(IncrAnswer::of_incr(other)?),
        }
    }

    pub(crate) fn for_delete(self) -> Result<CasAnswer, OpError> {
        Ok(CasAnswer::of_delete(self.answer)?)
    }

    /// For an acquire or a renewal.
    pub(crate) fn for_lock(self) -> Result<LockAnswer, OpError> {
        Ok(LockAnswer::of_lock(self.answer)?)
    }

    /// True when the lock is free.
    pub(crate) fn for_release(self) -> Result<bool, OpError> {
        Ok(OkAnswer::of_release(self.answer)?.ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_does_not_claim_that_nothing_was_changed() {
        let rejected = OpError::Refused("no space".to_owned());
        assert_eq!(rejected.to_string(), "no space; nothing was changed");
        assert_eq!(rejected.reason(), "no space");
        // `NotStarted` words its own message.
        let overloaded = OpError::from(NotStarted::Busy(1));
        assert!(overloaded.reason().ends_with("MAX_CONCURRENT_OPS), try again shortly"));
    }
}
