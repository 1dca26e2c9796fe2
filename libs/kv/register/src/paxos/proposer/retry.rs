//! Idempotent retries: an operation's request id, and the time from which other attempts may exist.

use crate::paxos::ballot::HlcTime;
use crate::state::RequestId;

use super::memory::FRESH_MS;

/// An operation's request id, and whether other attempts may carry it too.
///
/// A state remembers the ids of the changes it was made by ([`Lineage`](crate::state::Lineage)), so an attempt that finds its id there
/// reports the earlier result instead of making the change again. So the request takes effect at most once, even if attempts overlap.
///
/// Rejections leave no trace. A rejected retry says nothing about an earlier attempt that is still in flight and may yet succeed. A client
/// that needs a final rejection therefore retries only after the previous attempt has ended. An operation sends nothing after its deadline,
/// so that is known even without a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Retry {
    /// The id was generated for this operation alone: there is no other attempt, now or later.
    Never(RequestId),
    /// The client's first attempt. The client may send others under the same id, even while this one is under way. It is never made as a
    /// blind write, which could not see that a later attempt has already been made. A first attempt that may have waited for long before it
    /// was begun has to be called [`Retry::Repeated`].
    First(RequestId),
    /// Other attempts may exist, but none with a ballot before `not_before`. Older history is irrelevant.
    Repeated {
        /// The id that all attempts carry.
        request: RequestId,
        /// Before all ballots of all attempts; see [`Retry::repeated`].
        not_before: HlcTime,
    },
}

impl Retry {
    /// A retry of a request whose first attempt was made at `first_attempt_unix_ms` or later, by a clock that is at most `max_skew_ms` off.
    /// Coordinators may be off by as much the other way, and may have used a ballot reserved a little before.
    #[must_use]
    pub fn repeated(request: RequestId, first_attempt_unix_ms: u64, max_skew_ms: u64) -> Self {
        let slack_ms = max_skew_ms.saturating_mul(2).saturating_add(FRESH_MS);
        Self::Repeated { request, not_before: HlcTime::from_unix_ms(first_attempt_unix_ms.saturating_sub(slack_ms)) }
    }

    /// The id.
    #[must_use]
    pub const fn request(&self) -> RequestId {
        match self {
            Self::Never(request) | Self::First(request) | Self::Repeated { request, .. } => *request,
        }
    }

    /// True when a client chose the id, and so may use it again.
    pub(super) const fn has_client_id(&self) -> bool {
        !matches!(self, Self::Never(_))
    }

    /// True when an earlier attempt may already have taken effect.
    #[must_use]
    pub const fn may_be_repetition(&self) -> bool {
        matches!(self, Self::Repeated { .. })
    }

    /// The earliest time of other attempts, if known in advance.
    pub(super) const fn not_before(&self) -> Option<HlcTime> {
        match self {
            Self::Never(_) | Self::First(_) => None,
            Self::Repeated { not_before, .. } => Some(*not_before),
        }
    }
}
