//! Digests of records, with which a read compares replicas without transferring their values.

use super::{Lineage, Record, State};
use crate::hash::Digest;
use crate::paxos::ballot::Ballot;

/// The digest of one replica's record, from its fields: two nodes hold the same state at the same ballot when their digests are equal,
/// except with a probability of about 2^-64. The digest is 0 exactly when nothing was accepted.
#[must_use]
pub fn copy_digest(
    accepted: Ballot,
    version: Ballot,
    fence: u64,
    expires_at_ms: Option<u64>,
    lineage: &Lineage,
    value: Option<&str>,
) -> u64 {
    if accepted.is_zero() {
        return 0;
    }
    let digest = Digest::default()
        .ballot(accepted)
        .ballot(version)
        .number(fence)
        .number(u64::from(expires_at_ms.is_some()))
        .number(expires_at_ms.unwrap_or_default())
        .ballot(lineage.since)
        .number(lineage.changes.len() as u64);
    let changes = lineage.changes.iter();
    let digest = changes.fold(digest, |digest, (made, request)| digest.ballot(*made).number(request.0));
    digest.maybe(value.map(str::as_bytes)).finish().max(1)
}

/// The [digest](copy_digest) of an accepted ballot and its state.
#[must_use]
pub fn digest_of(accepted: Ballot, state: &State) -> u64 {
    let value = state.value.as_deref();
    copy_digest(accepted, state.version, state.fence, state.expires_at_ms, &state.lineage, value)
}

impl Record {
    /// The [digest](digest_of) of what it holds; none when nothing was accepted.
    #[must_use]
    pub fn digest(&self) -> Option<u64> {
        self.state.as_ref().map(|state| digest_of(self.accepted, state))
    }
}
