//! `POST /internal/ring`: asks a node for its ring document, or tells it a newer one.
//!
//! A failure says nothing about the node's health: a node of an older release does not know the call.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use http::StatusCode;
use http_client::Credentials;
use register::Epoch;
use register::message::{RingReply, RingRequest};
use register::ring::{Adoption, AdoptionError};
use tokio::time::{Instant, timeout};

use super::connection::{Connection, PostError, REQUEST_TIMEOUT, connected, encode};
use super::queue::lock;
use super::refusal::{REFUSED_CLOCK, Refusal};
use crate::clocks::Clocks;
use crate::ring::Backend;

const RING_PATH: &str = "/internal/ring";

/// Why there is no [`RingReply`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RingCallError {
    /// It answered 404.
    #[error("it does not know ring documents; expected a kvstore of this release")]
    Unsupported,
    /// It answered, but not as a kvstore that takes the call. The text quotes nothing of the body, which may be any server's.
    #[error("{0}")]
    Refused(String),
    /// It did not answer.
    #[error("{0}")]
    Failed(String),
}

impl From<PostError> for RingCallError {
    fn from(error: PostError) -> Self {
        Self::Failed(error.reason)
    }
}

/// A node's last [`RingReply`].
#[derive(Debug, Clone)]
pub struct RingReport {
    /// What it said.
    pub reply: Arc<RingReply>,
    /// When it was asked.
    pub asked_at: Instant,
}

/// Makes ring calls to one address, and keeps what they last showed.
#[derive(Debug)]
pub(crate) struct RingCaller {
    backend: Backend,
    credentials: Credentials,
    clocks: Arc<Clocks>,
    idle: Mutex<Option<Connection>>,
    last: Mutex<Option<RingReport>>,
    /// Why the node rejected the last document that it was told.
    rejection: Mutex<Option<AdoptionError>>,
    /// Whether there is a rejection; read before each message.
    has_rejected: AtomicBool,
}

impl RingCaller {
    pub(crate) fn new(backend: Backend, credentials: Credentials, clocks: Arc<Clocks>) -> Self {
        Self {
            backend,
            credentials,
            clocks,
            idle: Mutex::default(),
            last: Mutex::default(),
            rejection: Mutex::default(),
            has_rejected: AtomicBool::new(false),
        }
    }

    /// One call under `epoch`, within [`REQUEST_TIMEOUT`]. It is harmless to repeat.
    pub(crate) async fn call(&self, epoch: Epoch, adoption: Option<Adoption>) -> Result<RingReply, RingCallError> {
        let (asked_at, tells) = (Instant::now(), adoption.is_some());
        let request = RingRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch,
            adoption,
        };
        let late = || RingCallError::Failed(format!("no answer within {} ms", REQUEST_TIMEOUT.as_millis()));
        let result = timeout(REQUEST_TIMEOUT, self.post(&request))
            .await
            .map_err(|_| late())?;
        match &result {
            Ok(reply) => {
                let mut last = lock(&self.last);
                if last.as_ref().is_none_or(|last| last.asked_at <= asked_at) {
                    let reply = Arc::new(reply.clone());
                    *last = Some(RingReport { reply, asked_at });
                }
                if tells {
                    lock(&self.rejection).clone_from(&reply.rejected);
                    self.has_rejected.store(reply.rejected.is_some(), Ordering::Relaxed);
                }
            }
            Err(RingCallError::Unsupported) => *lock(&self.last) = None,
            Err(RingCallError::Refused(_) | RingCallError::Failed(_)) => {}
        }
        result
    }

    async fn post(&self, request: &RingRequest) -> Result<RingReply, RingCallError> {
        let (authority, mut slot) = (&self.backend.authority, lock(&self.idle).take());
        let connection = connected(&mut slot, authority, &self.credentials).await?;
        let (status, body) = connection.post(authority, RING_PATH, encode(request)?).await?;
        let reply: RingReply = match status {
            StatusCode::OK => postcard::from_bytes(&body)
                .map_err(|_| RingCallError::Refused("its answer is not that of a kvstore".to_owned()))?,
            StatusCode::NOT_FOUND => return Err(RingCallError::Unsupported),
            StatusCode::CONFLICT if Refusal::of(&body).refused.as_deref() == Some(REFUSED_CLOCK) => {
                let reason = "its clock is too far behind this kvfront's (MAX_CLOCK_SKEW_MS)";
                return Err(RingCallError::Refused(reason.to_owned()));
            }
            _ => return Err(RingCallError::Refused(format!("it answered {status}"))),
        };
        *lock(&self.idle) = slot;
        let observed = self.clocks.observe(reply.clock);
        observed.map_err(|skew| RingCallError::Refused(skew.to_string()))?;
        Ok(reply)
    }

    pub(super) fn last(&self) -> Option<RingReport> {
        lock(&self.last).clone()
    }

    /// Says why the node rejected the last document that it was told, if it did.
    pub(super) fn rejection(&self) -> Option<String> {
        if !self.has_rejected.load(Ordering::Relaxed) {
            return None;
        }
        let rejection = lock(&self.rejection);
        Some(format!("the node rejects the ring document: {}", rejection.as_ref()?))
    }
}
