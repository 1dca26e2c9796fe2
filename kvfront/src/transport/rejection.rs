//! The body of a node's refusal.

use http::StatusCode;

/// [`Refusal::refused`] when it is the clock.
pub(super) const REFUSED_CLOCK: &str = "clock";
/// [`Refusal::refused`] when the request was meant for another node.
pub(super) const REFUSED_IDENTITY: &str = "identity";
/// [`Refusal::refused`] when the node has another ring document.
const REFUSED_RING: &str = "ring";

#[derive(Default, serde::Deserialize)]
#[serde(default)]
pub(super) struct Refusal {
    pub(super) detail: String,
    /// Why nothing of the message was done; missing where something may have been.
    pub(super) refused: Option<String>,
}

impl Refusal {
    /// Empty if the body is no refusal.
    pub(super) fn of(body: &[u8]) -> Self {
        serde_json::from_slice(body).unwrap_or_default()
    }
}

/// Whether a response says that the node did nothing, because it has another ring document.
pub(super) fn is_ring_refusal(status: StatusCode, body: &[u8]) -> bool {
    status == StatusCode::CONFLICT && Refusal::of(body).refused.as_deref() == Some(REFUSED_RING)
}
