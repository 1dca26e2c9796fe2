//! What a register answered, as an answer or error of the KV API: the one place where the one becomes the other.
//!
//! Says nothing of HTTP: `api::errors` chooses the status.

use std::sync::Arc;

use kv_api::{BatchOp, CasAnswer, LockAnswer, OkAnswer, PutAnswer, RawValue, Version};
use register::change::Answer;
use register::proposer::Outcome;
use register::{Ballot, Key};

use crate::front::NotStarted;
use crate::ring::Ring;

/// Why an operation has no proper answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpError {
    /// Nobody holds the key.
    #[error("{}", kv_api::KEY_NOT_FOUND)]
    NotFound,
    /// A part of the call breaks a rule.
    #[error(transparent)]
    Rule(#[from] kv_api::ApiRuleError),
    /// A part of the call has the wrong shape; the text names it.
    #[error("{0}")]
    Invalid(String),
    /// A change is named in a way that cannot be used.
    #[error("{field}: {problem}")]
    Named {
        /// The header or field.
        field: &'static str,
        /// What is wrong, and what was expected.
        problem: String,
    },
    /// The value is too large.
    #[error("value: it has {bytes} bytes; at most {max} are allowed (MAX_VALUE_BYTES)")]
    TooLarge {
        /// Bytes it has.
        bytes: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// It could not be started.
    #[error(transparent)]
    NotStarted(#[from] NotStarted),
    /// Too few replicas answered; nothing was changed.
    #[error("{answered} of {of} replicas answered, {needed} are needed{}: {reason}; nothing was changed", no_answer(.silent))]
    Unavailable {
        /// Replicas that answered.
        answered: usize,
        /// Replicas that have to.
        needed: usize,
        /// Replicas there are for this key.
        of: usize,
        /// URLs of those that did not answer.
        silent: Vec<String>,
        /// What happened last.
        reason: String,
    },
    /// Enough members of etcd answer, but they do not take it.
    #[error("{0}; nothing was changed")]
    Refused(String),
    /// It may or may not have taken effect.
    #[error("the outcome is not known, it may or may not take effect: {0}")]
    Unknown(String),
    /// Two states under one ballot.
    #[error("corruption: the replicas hold two different states under version {0}; nothing was changed, see the log")]
    Corrupt(Ballot),
    /// The register answered something that does not belong to the question.
    #[error("internal error: {0}")]
    Internal(String),
}

fn no_answer(silent: &[String]) -> String {
    if silent.is_empty() {
        String::new()
    } else {
        format!(", no answer from {}", silent.join(", "))
    }
}

/// A value that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// JSON text.
    pub value: Arc<str>,
    /// Ballot of its last change.
    pub version: Ballot,
}

/// The answer to one operation of a batch.
#[derive(Debug, Clone)]
pub enum OpAnswer {
    /// To a get.
    Found(Found),
    /// To a put.
    Put(PutAnswer),
    /// To a CAS or a delete.
    Cas(CasAnswer),
    /// To a lock.
    Lock(LockAnswer),
    /// To an unlock.
    Ok(OkAnswer),
}

impl OpAnswer {
    /// True for a change that was refused.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::Found(_) => false,
            Self::Put(answer) => !answer.ok,
            Self::Cas(answer) => !answer.ok,
            Self::Lock(answer) => !answer.ok,
            Self::Ok(answer) => !answer.ok,
        }
    }
}

/// What a register answered. Each method gives it the shape of one call, or an error when it is no answer to that call.
#[derive(Debug)]
pub(crate) struct RegisterAnswer {
    answer: Answer,
    /// Copies that the answer rests on.
    copies: usize,
}

impl RegisterAnswer {
    /// The answer of an operation on `key`; an error when it has none.
    pub(crate) fn of(outcome: Outcome, key: &Key, ring: &Ring) -> Result<Self, OpError> {
        Self::named(outcome, |rank| {
            ring.preference(key).names.get(rank).map(ToString::to_string)
        })
    }

    /// The same, with another way to name the replicas that were silent.
    pub(crate) fn named(outcome: Outcome, name_of: impl Fn(usize) -> Option<String>) -> Result<Self, OpError> {
        match outcome {
            Outcome::Answered { answer, copies } => Ok(Self { answer, copies }),
            Outcome::Unavailable {
                answered,
                needed,
                of,
                silent,
                reason,
            } => Err(OpError::Unavailable {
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

    /// As the operation's own call is answered.
    pub(crate) fn for_op(self, op: &BatchOp, rf: usize) -> Result<OpAnswer, OpError> {
        match op {
            BatchOp::Get { .. } => self.for_get().map(OpAnswer::Found),
            BatchOp::Put { .. } => self.for_put(rf).map(OpAnswer::Put),
            BatchOp::Cas { .. } => self.for_cas().map(OpAnswer::Cas),
            BatchOp::Delete { .. } => self.for_delete().map(OpAnswer::Cas),
            BatchOp::Lock { .. } => self.for_acquire().map(OpAnswer::Lock),
            BatchOp::Unlock { .. } => self.for_release().map(|ok| OpAnswer::Ok(OkAnswer { ok })),
        }
    }

    pub(crate) fn for_get(self) -> Result<Found, OpError> {
        match self.answer {
            Answer::Value { value, version } => Ok(Found { value, version }),
            Answer::Absent => Err(OpError::NotFound),
            other => Err(unexpected("get", &other)),
        }
    }

    /// `rf` is how many copies are wanted.
    pub(crate) fn for_put(self, rf: usize) -> Result<PutAnswer, OpError> {
        match self.answer {
            Answer::Written { version } => Ok(PutAnswer {
                ok: true,
                written: self.copies,
                rf,
                version: Some(version.into()),
                fence_seen: None,
            }),
            Answer::FenceTooLow { seen } => Ok(PutAnswer {
                ok: false,
                written: 0,
                rf,
                version: None,
                fence_seen: Some(seen),
            }),
            other => Err(unexpected("put", &other)),
        }
    }

    pub(crate) fn for_cas(self) -> Result<CasAnswer, OpError> {
        match self.answer {
            Answer::Swapped { version } => Ok(swapped(Some(version))),
            other => not_swapped("cas", other),
        }
    }

    pub(crate) fn for_delete(self) -> Result<CasAnswer, OpError> {
        match self.answer {
            Answer::Written { .. } | Answer::Swapped { .. } | Answer::Absent => Ok(swapped(None)),
            other => not_swapped("delete", other),
        }
    }

    pub(crate) fn for_acquire(self) -> Result<LockAnswer, OpError> {
        LockAnswer::try_from(self.answer).map_err(|other| unexpected("lock", &other))
    }

    pub(crate) fn for_renew(self) -> Result<LockAnswer, OpError> {
        LockAnswer::try_from(self.answer).map_err(|other| unexpected("renew", &other))
    }

    /// True when the lock is free.
    pub(crate) fn for_release(self) -> Result<bool, OpError> {
        match self.answer {
            Answer::Released(released) => Ok(released),
            other => Err(unexpected("unlock", &other)),
        }
    }
}

fn swapped(version: Option<Ballot>) -> CasAnswer {
    CasAnswer {
        ok: true,
        current: None,
        version: version.map(Version::from),
        fence_seen: None,
    }
}

fn not_swapped(op: &str, answer: Answer) -> Result<CasAnswer, OpError> {
    match answer {
        Answer::NotSwapped { current, version } => Ok(CasAnswer {
            ok: false,
            current: Some(raw(current.as_deref().unwrap_or("null"))?),
            version: version.map(Version::from),
            fence_seen: None,
        }),
        Answer::FenceTooLow { seen } => Ok(CasAnswer {
            ok: false,
            current: None,
            version: None,
            fence_seen: Some(seen),
        }),
        other => Err(unexpected(op, &other)),
    }
}

pub(crate) fn raw(text: &str) -> Result<Box<RawValue>, OpError> {
    RawValue::from_string(text.to_owned()).map_err(|e| OpError::Internal(format!("a stored value is not JSON: {e}")))
}

fn unexpected(op: &str, answer: &Answer) -> OpError {
    // Only which one: its fields may be a lock's token.
    let answer = format!("{answer:?}");
    let answer = answer.split([' ', '(']).next();
    tracing::error!(op, answer, "an answer that does not belong to the operation");
    OpError::Internal(format!("{op} got an answer of another kind"))
}
