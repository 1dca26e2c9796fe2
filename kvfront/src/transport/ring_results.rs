//! The replies and errors of the [ring calls](super::ring_call).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use register::message::RingReply;
use register::reconfiguration::AdoptionError;
use tokio::time::Instant;

use super::post_error::PostError;
use super::rejection::Cause;
use super::send_queue::lock;

/// Why there is no [`RingReply`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RingCallError {
    /// The node returned 404.
    #[error("it does not support ring documents; expected a kvstore of this release")]
    Unsupported,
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
            _ if error.is_unsupported() => Self::Unsupported,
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
pub struct RingReport {
    /// The reply.
    pub reply: Arc<RingReply>,
    /// The time of the request.
    pub asked_at: Instant,
}

/// The results of a member's ring calls.
#[derive(Debug, Default)]
pub(super) struct RingResults {
    last: Mutex<Option<RingReport>>,
    /// The node's rejection of the last document sent to it.
    rejection: Mutex<Option<AdoptionError>>,
    /// Whether there is a rejection; read before each message.
    has_rejected: AtomicBool,
}

impl RingResults {
    /// Keeps a reply, unless one to a later request has overtaken it.
    pub(super) fn record(&self, reply: RingReply, asked_at: Instant) {
        let mut last = lock(&self.last);
        if last.as_ref().is_none_or(|last| last.asked_at <= asked_at) {
            let reply = Arc::new(reply);
            *last = Some(RingReport { reply, asked_at });
        }
    }

    pub(super) fn forget(&self) {
        *lock(&self.last) = None;
    }

    pub(super) fn last(&self) -> Option<RingReport> {
        lock(&self.last).clone()
    }

    pub(super) fn set_rejection(&self, rejection: Option<AdoptionError>) {
        let mut known = lock(&self.rejection);
        self.has_rejected.store(rejection.is_some(), Ordering::Relaxed);
        *known = rejection;
    }

    /// Describes the node's rejection of the last document sent to it, if any.
    pub(super) fn rejection(&self) -> Option<String> {
        if !self.has_rejected.load(Ordering::Relaxed) {
            return None;
        }
        let rejection = lock(&self.rejection);
        Some(format!("the node rejects the ring document: {}", rejection.as_ref()?))
    }
}

pub(super) fn no_kvstore() -> RingCallError {
    RingCallError::Refused("the response is not from a kvstore".to_owned())
}
