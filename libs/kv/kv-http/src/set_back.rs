//! The messages with which kvfront and kvstore recover from a corrected clock.

use std::fmt;

use serde::{Deserialize, Serialize};
use service::clock::Timestamp;

/// The route of [`SetAside`]. The response says whether the node complies.
pub const SET_ASIDE_PATH: &str = "/internal/set-aside";

/// A node rejoins by itself after a lead of this many milliseconds, which is cheaper than a refill.
const BRIEF_LEAD_MS: u64 = 2_000;
/// The lead that a stored floor can give a healthy node, in multiples of the skew bound.
const FLOOR_LEAD_SKEWS: u64 = 5;

/// Tells a node whose clock was [set back](SetBack) to move its files to a folder, and to continue empty.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct SetAside {
    /// The database that is meant.
    pub incarnation: u64,
    /// In Unix milliseconds. After that, the sender's knowledge of the other nodes is too old.
    pub expires_at_ms: u64,
}

/// A hybrid clock that is too far ahead of its own wall clock. It never goes back, so it is rejected until the wall clock catches up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetBack {
    hybrid_ms: u64,
    lead_ms: u64,
    max_skew_ms: u64,
}

impl SetBack {
    /// Compares one program's two clocks, in Unix milliseconds.
    #[must_use]
    pub fn detect(hybrid_ms: u64, wall_ms: u64, max_skew_ms: u64) -> Option<Self> {
        let lead_ms = hybrid_ms.saturating_sub(wall_ms);
        (lead_ms > max_skew_ms).then_some(Self { hybrid_ms, lead_ms, max_skew_ms })
    }

    /// Whether the lead is large enough for [`SetAside`].
    #[must_use]
    pub fn is_lasting(self) -> bool {
        self.lead_ms > BRIEF_LEAD_MS.max(FLOOR_LEAD_SKEWS * self.max_skew_ms)
    }
}

impl fmt::Display for SetBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = Timestamp::from_millis(self.hybrid_ms.next_multiple_of(1_000).cast_signed());
        let lead_sec = self.lead_ms.div_ceil(1_000);
        write!(f, "the node's clock was set back, and its versions are {lead_sec} s ahead of it; that ends at {end}")
    }
}
