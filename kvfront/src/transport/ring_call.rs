//! `POST /internal/ring`: fetches a node's ring document, or sends it a newer one. The response also has the node's identity.
//!
//! A failure says nothing about the node's health: a node of an older release does not know the call.

use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode};
use http_client::Credentials;
use http_client::internal::leads_to;
use register::Epoch;
use register::identity::{Assignment, IDENTITY_HEADER, IdentityReport, PROCESS_HEADER, ProcessId};
use register::message::{RingReply, RingRequest};
use register::reconfiguration::{Adoption, AdoptionError};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::connection::{Connection, connected, encode};
use super::link::{EXCHANGE_TIMEOUT, REQUEST_TIMEOUT};
use super::post_error::PostError;
use super::rejection::{Cause, ErrorResponse};
use super::send_queue::lock;
use crate::clocks::Clocks;
use crate::ring::Backend;

pub(super) const RING_PATH: &str = "/internal/ring";
const IDENTITY_PATH: &str = "/internal/identity";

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
        Self::Failed(error.to_string())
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

/// Makes ring calls to one address, and keeps the last result.
#[derive(Debug)]
pub(crate) struct RingCaller {
    backend: Backend,
    credentials: Credentials,
    clocks: Arc<Clocks>,
    idle: Mutex<Option<Connection>>,
    last: Mutex<Option<RingReport>>,
    /// The node's rejection of the last document sent to it.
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

    /// Requests the node's identity. This changes nothing, so it may go to any node.
    pub(crate) async fn identify(&self) -> Result<IdentityReport, RingCallError> {
        // Under no epoch, so that the reply has the document.
        let (reply, headers) = self.exchange(None, Epoch::default(), None).await?;
        identity_report(reply, &headers)
    }

    /// Closes the connection, so that the next call resolves the name again.
    pub(super) fn disconnect(&self) {
        *lock(&self.idle) = None;
    }

    /// Assigns an identity. Returns whether the node has it afterwards.
    pub(super) async fn assign(&self, assignment: &Assignment) -> Result<bool, RingCallError> {
        Ok(self
            .post(None, IDENTITY_PATH, encode(assignment)?, EXCHANGE_TIMEOUT)
            .await?
            .0)
    }

    /// One idempotent call under `epoch`.
    pub(super) async fn call(
        &self,
        addressee: Option<&HeaderValue>,
        epoch: Epoch,
        adoption: Option<Adoption>,
    ) -> Result<RingReply, RingCallError> {
        let (asked_at, is_push) = (Instant::now(), adoption.is_some());
        let result = self.exchange(addressee, epoch, adoption).await.map(|(reply, _)| reply);
        match &result {
            Ok(reply) => {
                self.record(reply.clone(), asked_at);
                if reply.rejected.is_some() {
                    self.disconnect();
                }
                if is_push {
                    lock(&self.rejection).clone_from(&reply.rejected);
                    self.has_rejected.store(reply.rejected.is_some(), Ordering::Relaxed);
                }
            }
            Err(RingCallError::Unsupported) => *lock(&self.last) = None,
            Err(RingCallError::Refused(_) | RingCallError::Failed(_)) => {}
        }
        result
    }

    async fn exchange(
        &self,
        addressee: Option<&HeaderValue>,
        epoch: Epoch,
        adoption: Option<Adoption>,
    ) -> Result<(RingReply, HeaderMap), RingCallError> {
        let silence = if adoption.is_some() {
            EXCHANGE_TIMEOUT
        } else {
            REQUEST_TIMEOUT
        };
        let request = RingRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch,
            adoption,
        };
        let (reply, headers) = self
            .post::<RingReply>(addressee, RING_PATH, encode(&request)?, silence)
            .await?;
        self.clocks.until_verdict().await;
        let observed = self.clocks.observe(reply.clock);
        observed
            .inspect_err(|_| self.disconnect())
            .map_err(|skew| RingCallError::Refused(skew.to_string()))?;
        Ok((reply, headers))
    }

    pub(super) async fn post<R: DeserializeOwned>(
        &self,
        addressee: Option<&HeaderValue>,
        path: &str,
        body: Bytes,
        silence: Duration,
    ) -> Result<(R, HeaderMap), RingCallError> {
        let (authority, mut slot) = (&self.backend.authority, lock(&self.idle).take());
        let connection = connected(&mut slot, authority, &self.credentials).await?;
        // A node that needs an identity cannot prove that it is ours, so only DNS can.
        if path == IDENTITY_PATH && !leads_to(authority, connection.addr).await {
            let reason = format!(
                "DNS no longer leads to {}, and the node there has no identity",
                connection.addr
            );
            return Err(RingCallError::Refused(reason));
        }
        let response = match connection.post(authority, addressee, path, body, silence).await {
            Err(error) if error.is_rejection() => return Err(RingCallError::Refused(error.to_string())),
            response => response?,
        };
        let reply = match response.status() {
            StatusCode::OK => postcard::from_bytes(response.body()).map_err(|_| no_kvstore())?,
            StatusCode::NOT_FOUND => return Err(RingCallError::Unsupported),
            _ if ErrorResponse::of(&response).cause() == Some(Cause::Clock) => {
                let reason = "its clock is too far behind this kvfront's (MAX_CLOCK_SKEW_MS)";
                return Err(RingCallError::Refused(reason.to_owned()));
            }
            status => return Err(RingCallError::Refused(format!("it answered {status}"))),
        };
        *lock(&self.idle) = slot;
        Ok((reply, response.into_parts().0.headers))
    }

    /// Keeps a reply, unless one to a later request has overtaken it.
    pub(super) fn record(&self, reply: RingReply, asked_at: Instant) {
        let mut last = lock(&self.last);
        if last.as_ref().is_none_or(|last| last.asked_at <= asked_at) {
            let reply = Arc::new(reply);
            *last = Some(RingReport { reply, asked_at });
        }
    }

    pub(super) fn last(&self) -> Option<RingReport> {
        lock(&self.last).clone()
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

pub(super) fn identity_report(reply: RingReply, headers: &HeaderMap) -> Result<IdentityReport, RingCallError> {
    Ok(IdentityReport {
        identity: parse_header(headers, IDENTITY_HEADER)?,
        process: parse_header(headers, PROCESS_HEADER)?.map(ProcessId),
        status: reply.status,
        document: reply.document,
    })
}

pub(super) fn parse_header<T: FromStr>(headers: &HeaderMap, name: &str) -> Result<Option<T>, RingCallError> {
    let parse = |value: &HeaderValue| value.to_str().ok()?.parse().ok();
    headers
        .get(name)
        .map(|value| parse(value).ok_or_else(no_kvstore))
        .transpose()
}

fn no_kvstore() -> RingCallError {
    RingCallError::Refused("the response is not from a kvstore".to_owned())
}
