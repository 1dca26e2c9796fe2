//! The replies and errors of the [ring calls](super::ring_call).

use std::sync::Arc;

use register::message::RingReply;
use tokio::time::Instant;

use super::post_error::{NO_REPORT, PostError};
use super::rejection::Cause;

/// Why there is no [`RingReply`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RingCallError {
    /// It responded like a kvstore, but without its report.
    #[error("{NO_REPORT}")]
    NoReport,
    /// It rejected the call, or is not a kvstore. The text quotes nothing of the body, which may be any server's.
    #[error("{0}")]
    Refused(String),
    /// It did not respond.
    #[error("{0}")]
    Failed(String),
}

impl From<PostError> for RingCallError {
    fn from(error: PostError) -> Self {
        match error {
            PostError::NoReport => Self::NoReport,
            PostError::Status { response, .. } => Self::Refused(match response.cause() {
                Some(Cause::Clock) => "its clock is too far behind this kvfront's (MAX_CLOCK_SKEW_MS)".to_owned(),
                _ => format!("it answered {}", response.status),
            }),
            PostError::Undecodable(_) => no_kvstore(),
            PostError::Rejected { .. } | PostError::Skew(_) => Self::Refused(error.to_string()),
            _ => Self::Failed(error.to_string()),
        }
    }
}

/// A node's last [`RingReply`].
#[derive(Debug, Clone)]
pub(crate) struct RingReport {
    /// The reply.
    pub reply: Arc<RingReply>,
    /// The time of the request.
    pub asked_at: Instant,
}

pub(super) fn no_kvstore() -> RingCallError {
    RingCallError::Refused("the response is not from a kvstore".to_owned())
}
