//! The kinds of requests to a node, and the exceptions to the rules that [`Endpoint::request`](super::request::Endpoint::request) applies.

use register::repair::refill::internal::messages as refill;

use self::Route::{Damage, Disk, Envelope, Expired, LongMembership, LongPage, Membership, Reach, Refill};

/// A kind of request. Kinds that share a path differ in their rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// A batch of Paxos messages, or a probe.
    Envelope,
    /// A probe of a node that is not identified.
    Reach,
    Scan,
    /// A page of keys for a client.
    Page,
    HintPage,
    /// A page for which the node may have to visit all its records.
    LongPage,
    Hashes,
    /// Reads or changes the node's status.
    Membership,
    /// A change of status for which the node verifies or drops records.
    LongMembership,
    Refill,
    Disk,
    Damage,
    /// A long poll for expired keys.
    Expired,
}

/// A rule that holds for every route, unless [`EXCEPTIONS`] says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// The request waits until the node is identified, and names that identity. Otherwise another node could count in its place.
    Identity,
    /// The node must have accepted its name in the ring document. If it has an older document, it gets ours and then the request again.
    Document,
    /// The node's clock is merged into ours. The response fails if that clock is too far ahead.
    Clock,
    /// A node that has [gone back to an older state](register::rollback) has its responses discarded.
    Rollback,
    /// A failed or overdue request makes the node suspected.
    Suspicion,
    /// A rejection does not, because the node has responded.
    HarmlessRejection,
}

/// Each row exempts its routes from its rules.
const EXCEPTIONS: &[(&[Route], &[Rule])] = &[
    // It finds out whether a node can be identified.
    (&[Reach], &[Rule::Identity, Rule::Document, Rule::Rollback]),
    // A node that rejects envelopes serves no key, so the others should be tried first.
    (&[Envelope, Reach], &[Rule::HarmlessRejection]),
    // The refill of a node with old files begins with these. Their status is still compared.
    (&[Membership, LongMembership], &[Rule::Rollback]),
    // These may take many seconds on a healthy node, which may be one of the last of a quorum.
    (&[LongPage, LongMembership, Refill], &[Rule::Suspicion]),
    // A long poll is silent by design.
    (&[Expired], &[Rule::Suspicion]),
    // No known reason.
    (&[Disk, Damage], &[Rule::Suspicion]),
    (&[Disk, Damage, Expired], &[Rule::Rollback]),
];

impl Route {
    pub(super) fn follows(self, rule: Rule) -> bool {
        let is_exempt = |(routes, rules): &(&[Self], &[Rule])| routes.contains(&self) && rules.contains(&rule);
        !EXCEPTIONS.iter().any(is_exempt)
    }

    pub(super) const fn path(self) -> &'static str {
        match self {
            Self::Envelope | Self::Reach => "/internal/exchange",
            Self::Scan => "/internal/scan",
            Self::Page | Self::HintPage | Self::LongPage => "/internal/page",
            Self::Hashes => "/internal/hashes",
            Self::Membership | Self::LongMembership => "/internal/node",
            Self::Refill => refill::PATH,
            Self::Disk => "/internal/disk",
            Self::Damage => "/internal/damage",
            Self::Expired => "/internal/expired",
        }
    }

    /// The label `call` in metrics and logs.
    pub(super) fn name(self) -> &'static str {
        self.path().trim_start_matches("/internal/")
    }
}
