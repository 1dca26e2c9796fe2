//! Converts the register's results into the API's responses, for both kvfront and kvstore.

use register::Ballot;
use register::command::Answer;
use serde_json::value::RawValue;

use crate::bodies::{CasAnswer, PutAnswer};
use crate::lock::{LockAnswer, OkAnswer};

/// A result of the register cannot be converted. Both cases mean a bug or damaged data.
#[derive(Debug, thiserror::Error)]
pub enum AnswerError {
    /// A stored value cannot be sent.
    #[error("a stored value is not JSON: {0}")]
    NotJson(#[from] serde_json::Error),
    /// The result belongs to another kind of command.
    #[error("unexpected outcome {0}")]
    Unexpected(String),
}

impl AnswerError {
    /// Names only the result's variant, because its fields may hold a lock's token.
    #[must_use]
    pub fn unexpected(answer: &Answer) -> Self {
        Self::Unexpected(format!("{answer:?}").chars().take_while(char::is_ascii_alphanumeric).collect())
    }
}

/// A stored value, ready to be sent as it was written.
///
/// # Errors
/// [`AnswerError::NotJson`]
pub fn stored_value(text: &str) -> Result<Box<RawValue>, AnswerError> {
    Ok(RawValue::from_string(text.to_owned())?)
}

impl PutAnswer {
    /// The response to a put that `copies` nodes have acknowledged, of `rf` that are wanted.
    ///
    /// # Errors
    /// See [`AnswerError`].
    pub fn of_put(answer: Answer, copies: usize, rf: usize) -> Result<Self, AnswerError> {
        let (written, version, fence_seen) = match answer {
            Answer::Written { version } | Answer::Swapped { version } => (copies, Some(version.into()), None),
            Answer::FenceTooLow { seen } => (0, None, Some(seen)),
            other => return Err(AnswerError::unexpected(&other)),
        };
        Ok(Self { ok: fence_seen.is_none(), written, rf, version, fence_seen })
    }
}

impl CasAnswer {
    /// The response to a compare-and-swap.
    ///
    /// # Errors
    /// See [`AnswerError`].
    pub fn of_cas(answer: Answer) -> Result<Self, AnswerError> {
        match answer {
            Answer::Swapped { version } => Ok(Self::new(true, Some(version))),
            other => Self::rejected(other),
        }
    }

    /// The response to a delete.
    ///
    /// # Errors
    /// See [`AnswerError`].
    pub fn of_delete(answer: Answer) -> Result<Self, AnswerError> {
        match answer {
            Answer::Written { .. } | Answer::Swapped { .. } | Answer::Absent => Ok(Self::new(true, None)),
            other => Self::rejected(other),
        }
    }

    fn rejected(answer: Answer) -> Result<Self, AnswerError> {
        match answer {
            Answer::NotSwapped { current, version } => Ok(Self {
                current: Some(stored_value(current.as_deref().unwrap_or("null"))?),
                ..Self::new(false, version)
            }),
            Answer::FenceTooLow { seen } => Ok(Self { fence_seen: Some(seen), ..Self::new(false, None) }),
            other => Err(AnswerError::unexpected(&other)),
        }
    }

    fn new(ok: bool, version: Option<Ballot>) -> Self {
        Self { ok, current: None, version: version.map(Into::into), fence_seen: None }
    }
}

impl OkAnswer {
    /// The response to the release of a lock.
    ///
    /// # Errors
    /// See [`AnswerError`].
    pub fn of_release(answer: Answer) -> Result<Self, AnswerError> {
        match answer {
            Answer::Released(ok) => Ok(Self { ok }),
            other => Err(AnswerError::unexpected(&other)),
        }
    }
}

impl LockAnswer {
    /// The response to an acquire or a renewal. An inspection that finds a holder counts as a rejected acquire.
    ///
    /// # Errors
    /// See [`AnswerError`].
    pub fn of_lock(answer: Answer) -> Result<Self, AnswerError> {
        Ok(match answer {
            Answer::Locked { token, fence, expires_at_ms, expires_in_ms } => Self {
                token: Some(token.to_string().into()),
                fence: Some(fence),
                ..until(true, expires_at_ms, expires_in_ms)
            },
            Answer::LockHeld { owner, fence, expires_at_ms, expires_in_ms, .. } => Self {
                owner: owner.map(|owner| owner.to_string()),
                fence,
                ..until(false, expires_at_ms, expires_in_ms)
            },
            Answer::Inspected { holder: Some(holder), expires_in_ms } => Self {
                owner: holder.owner.map(|owner| owner.to_string()),
                fence: Some(holder.fence),
                ..until(false, holder.expires_at_ms, expires_in_ms)
            },
            Answer::Renewed { expires_at_ms, expires_in_ms } => until(true, expires_at_ms, expires_in_ms),
            Answer::NotRenewed => Self::default(),
            other => return Err(AnswerError::unexpected(&other)),
        })
    }
}

fn until(ok: bool, expires_at_ms: u64, expires_in_ms: u64) -> LockAnswer {
    LockAnswer {
        ok,
        expires_at: Some(seconds(expires_at_ms)),
        expires_in_sec: Some(seconds(expires_in_ms)),
        ..LockAnswer::default()
    }
}

#[expect(clippy::cast_precision_loss, reason = "exact to the millisecond for the next 285,000 years")]
pub(crate) fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unexpected_result_is_named_without_its_fields() {
        let answer = Answer::Locked { token: "s3cret".into(), fence: 1, expires_at_ms: 2, expires_in_ms: 3 };
        let error = CasAnswer::of_cas(answer).unwrap_err();
        assert_eq!(error.to_string(), "unexpected outcome Locked");
        assert!(!format!("{error:?}").contains("s3cret"), "{error:?}");
    }
}
