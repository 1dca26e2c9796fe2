//! The ways in which one request to a node fails.

use std::convert::Infallible;
use std::time::Duration;

use http::StatusCode;
use register::duplicates::is_rejection_final;
use register::paxos::ballot::SkewError;

use super::rejection::ErrorResponse;

/// A message from a node cannot be decoded.
pub(super) type DecodeError = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;

/// Why a node that sends no [report](kv_api::NodeReport) is not used.
pub(super) const NO_REPORT: &str = "the response lacks the header kv-report: the kvstore is of release 0.1.2 or older, or a proxy drops \
    the header; see docs/operations/upgrading.md";

/// The failure of a request. A rejection `is_final` if it [holds for every copy](register::duplicates) of the request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PostError {
    /// Nothing was sent.
    #[error("{0}")]
    Unsent(String),
    /// Something may have been sent, and no usable response came.
    #[error("{0}")]
    Sent(String),
    /// The request was sent, and the node has been silent for this long.
    #[error("no answer within {} ms", .0.as_millis())]
    TimedOut(Duration),
    /// The response exceeds the size limit, or cannot arrive in time. The node is healthy.
    #[error("a response of {total} bytes is too large for the link: {received} arrived in {} ms", .elapsed.as_millis())]
    TooLarge { total: u64, received: u64, elapsed: Duration },
    /// The node is not the expected one, or rejects the ring document.
    #[error("{reason}")]
    Rejected { reason: String, is_final: bool },
    #[error("{response}")]
    Status { response: ErrorResponse, is_final: bool },
    #[error("cannot decode the response: {0}")]
    Undecodable(String),
    /// The response lacks the node's report.
    #[error("{NO_REPORT}")]
    NoReport,
    /// The response has a clock that is too far ahead.
    #[error(transparent)]
    Skew(#[from] SkewError),
    /// The node [has gone back](register::rollback), so the request was not sent, or its response was discarded. The node may be up.
    #[error("it has gone back to an older state, and must be refilled")]
    RolledBack { is_sent: bool },
    /// The node rejected it, and this kvfront has a newer ring document by now. The node is healthy.
    #[error("the ring has changed")]
    Outdated { is_final: bool },
}

impl PostError {
    pub(super) fn unsent(reason: impl Into<String>) -> Self {
        Self::Unsent(reason.into())
    }

    pub(super) fn sent(reason: impl Into<String>) -> Self {
        Self::Sent(reason.into())
    }

    /// A final rejection.
    pub(super) fn rejected(reason: impl Into<String>) -> Self {
        Self::Rejected { reason: reason.into(), is_final: true }
    }

    /// The same error, but unless `is_final`, another copy of the request may take effect.
    pub(super) fn final_if(self, is_final: bool) -> Self {
        match self {
            _ if is_final => self,
            Self::Unsent(reason) => Self::Sent(reason),
            Self::Rejected { reason, .. } => Self::Rejected { reason, is_final },
            Self::Status { response, .. } => Self::Status { response, is_final },
            Self::Outdated { .. } => Self::Outdated { is_final },
            Self::RolledBack { .. } => Self::RolledBack { is_sent: true },
            Self::Sent(_)
            | Self::TimedOut(_)
            | Self::TooLarge { .. }
            | Self::Undecodable(_)
            | Self::NoReport
            | Self::Skew(_) => self,
        }
    }

    /// False when the request certainly has no effect, even if it arrives twice.
    pub(super) const fn may_take_effect(&self) -> bool {
        match self {
            Self::Unsent(_) => false,
            Self::RolledBack { is_sent } => *is_sent,
            Self::Rejected { is_final, .. } | Self::Status { is_final, .. } | Self::Outdated { is_final } => !*is_final,
            Self::Sent(_)
            | Self::TimedOut(_)
            | Self::TooLarge { .. }
            | Self::Undecodable(_)
            | Self::NoReport
            | Self::Skew(_) => true,
        }
    }

    pub(super) const fn is_rejection(&self) -> bool {
        match self {
            Self::Status { response, .. } => response.is_rejection(),
            _ => matches!(self, Self::Rejected { .. } | Self::Outdated { .. }),
        }
    }
}

impl From<ErrorResponse> for PostError {
    fn from(response: ErrorResponse) -> Self {
        let is_final = match response.status {
            // The node's clock, ring or identity may have been another when a duplicate arrived.
            StatusCode::CONFLICT => is_rejection_final(false, response.duplicate),
            _ => response.is_rejection(),
        };
        Self::Status { response, is_final }
    }
}

impl From<DecodeError> for PostError {
    fn from(error: DecodeError) -> Self {
        Self::Undecodable(format!("it is not the message of a kvstore ({error})"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_that_was_once_not_final_may_always_take_effect() {
        for error in [PostError::unsent("down"), PostError::rejected("skew"), PostError::Outdated { is_final: true }] {
            assert!(!error.clone().final_if(true).may_take_effect());
            let repeated = error.clone().final_if(false).final_if(true);
            assert!(repeated.may_take_effect());
            assert_eq!((repeated.is_rejection(), repeated.to_string()), (error.is_rejection(), error.to_string()));
        }
    }
}
