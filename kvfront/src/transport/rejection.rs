//! A node's response with another status than 200.

use std::fmt;

use bytes::Bytes;
use http::{Response, StatusCode};
use serde::Deserialize;

/// The reason why a node has processed no part of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Cause {
    /// The sender's clock, or a ballot in the message, is too far ahead.
    Clock,
    /// The request was meant for another node.
    Identity,
    /// The node has another ring document.
    Ring,
    #[serde(other)]
    Other,
}

/// The status, and the fields of the JSON body. They are empty if it is no such body.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ErrorResponse {
    #[serde(skip)]
    pub(super) status: StatusCode,
    pub(super) detail: String,
    refused: Option<Cause>,
    ahead_ms: Option<u64>,
    /// The node may have accepted another copy of the message.
    pub(super) duplicate: bool,
}

impl ErrorResponse {
    pub(super) fn of(response: &Response<Bytes>) -> Self {
        Self { status: response.status(), ..serde_json::from_slice(response.body()).unwrap_or_default() }
    }

    pub(super) fn cause(&self) -> Option<Cause> {
        self.refused.filter(|_| self.status == StatusCode::CONFLICT)
    }

    /// How far our clock is ahead of the node's, if that is the cause.
    pub(super) fn sender_ahead_ms(&self) -> Option<i64> {
        i64::try_from(self.ahead_ms?).ok()
    }

    /// Whether the node has done nothing with this copy of the request.
    pub(super) const fn is_rejection(&self) -> bool {
        matches!(
            self.status,
            StatusCode::BAD_REQUEST
                | StatusCode::UNAUTHORIZED
                | StatusCode::FORBIDDEN
                | StatusCode::NOT_FOUND
                | StatusCode::METHOD_NOT_ALLOWED
                | StatusCode::CONFLICT
                | StatusCode::PAYLOAD_TOO_LARGE
        )
    }
}

impl fmt::Display for ErrorResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { status, detail, .. } = self;
        match *status {
            _ if detail.is_empty() => write!(f, "the node, or a proxy in front of it, answered {status}"),
            _ if self.cause() == Some(Cause::Identity) => f.write_str(detail),
            StatusCode::CONFLICT => write!(f, "the node rejects this kvfront: {detail}"),
            _ if self.is_rejection() => write!(f, "the node rejected the request with {status}: {detail}"),
            _ => write!(f, "the node answered {status}: {detail}"),
        }
    }
}
