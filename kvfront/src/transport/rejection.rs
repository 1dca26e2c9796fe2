//! The JSON body with which a node rejects a request.

use http::StatusCode;

/// [`RejectionBody::rejected`] for clock skew.
pub(super) const REJECTED_CLOCK: &str = "clock";
/// [`RejectionBody::rejected`] when the request was meant for another node.
pub(super) const REJECTED_IDENTITY: &str = "identity";
/// [`RejectionBody::rejected`] when the node has another ring document.
const REJECTED_RING: &str = "ring";

#[derive(Default, serde::Deserialize)]
#[serde(default)]
pub(super) struct RejectionBody {
    pub(super) detail: String,
    /// The reason why no part of the message was processed; missing if some part may have been.
    #[serde(rename = "refused")]
    pub(super) rejected: Option<String>,
    /// The node may have accepted another copy of the message.
    pub(super) duplicate: bool,
}

impl RejectionBody {
    /// Parses a body. The result is empty if it is not a rejection.
    pub(super) fn of(body: &[u8]) -> Self {
        serde_json::from_slice(body).unwrap_or_default()
    }
}

/// Whether a response says that the node did nothing, because it has another ring document.
pub(super) fn is_ring_rejection(status: StatusCode, body: &[u8]) -> bool {
    status == StatusCode::CONFLICT && RejectionBody::of(body).rejected.as_deref() == Some(REJECTED_RING)
}
