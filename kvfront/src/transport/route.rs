//! The kinds of requests to a node, and the exceptions to the rules that [`Endpoint::request`](super::Endpoint::request) applies.

use kv_http::SET_ASIDE_PATH;
use register::repair::refill::messages as refill;

use self::Route::{
    Assign, Changes, Disk, Envelope, Expired, Identify, LongMembership, LongPage, Membership, Reach, ReadClock, Refill,
    Ring, SetAside,
};
use self::Rule::{Clock, Document, HarmlessRejection, Identity, Rollback, Suspicion};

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
    /// A long poll of the change feed.
    Changes,
    /// Fetches the node's ring document, or sends it a newer one.
    Ring,
    Identify,
    /// Gives a new node its identity.
    Assign,
    /// Reads the node's clocks, even if they are too far off for any other request.
    ReadClock,
    /// Empties a node that has versions from the future.
    SetAside,
}

/// A rule that holds for every route, unless [`EXCEPTIONS`] says otherwise. The rules about connections, and the count of failures,
/// have no exceptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// The request waits until the node is identified, and names that identity. Otherwise another node could count in its place.
    Identity,
    /// The node must have accepted its name in the ring document. If it has an older document, it gets ours and then the request again.
    Document,
    /// The node's clock is merged into ours. The response fails if that clock is too far ahead.
    Clock,
    /// A node that has [gone back to an older state](register::rollback) gets no request, and its responses are discarded. More writes
    /// would hide the rollback from other kvfronts.
    Rollback,
    /// A failed or overdue request makes the node suspected.
    Suspicion,
    /// A rejection does not, because the node has responded.
    HarmlessRejection,
}

/// Each row exempts its routes from its rules.
#[rustfmt::skip]
const EXCEPTIONS: &[(&[Route], &[Rule])] = &[
    // They find out who is at the URL, or name the database that they mean. A node that fails them is suspected through its probes.
    (&[Identify, Assign, ReadClock, SetAside], &[Identity, Document, Rollback, Suspicion]),
    // It shows when a node that could not be identified is back.
    (&[Reach], &[Identity, Document, Rollback]),
    // It is how a node gets the document. One with old files needs that before its refill.
    (&[Ring], &[Document, Rollback]),
    // The refill of a node with old files begins with these. Their status is still compared with the known commits.
    (&[Membership, LongMembership], &[Rollback]),
    // A watcher must see the response to report its gap. Its position may come from another kvfront, so `changes` compares that instead.
    (&[Changes], &[Rollback]),
    // Free space does not depend on the age of the files.
    (&[Disk], &[Rollback]),
    // It decides whether the clocks may be merged.
    (&[ReadClock], &[Clock]),
    // Their responses have no clock.
    (&[Disk, Assign, SetAside], &[Clock]),
    // These may take seconds on a healthy node, which may be one of the last of a quorum.
    (&[LongPage, LongMembership, Refill, Ring], &[Suspicion]),
    // A long poll is silent by design, and a proxy may end it for that.
    (&[Expired, Changes], &[Suspicion]),
    // A node that rejects envelopes serves no key, so the others should be tried first.
    (&[Envelope, Reach], &[HarmlessRejection]),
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
            Self::Changes => "/internal/changes",
            Self::Ring | Self::Identify | Self::ReadClock => "/internal/ring",
            Self::Assign => "/internal/identity",
            Self::SetAside => SET_ASIDE_PATH,
        }
    }

    /// The label `call` in metrics and logs.
    pub(super) fn name(self) -> &'static str {
        self.path().trim_start_matches("/internal/")
    }
}
