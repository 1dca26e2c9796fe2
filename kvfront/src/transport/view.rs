//! A node's lifecycle as this kvfront sees it, and what the node may be used for. `docs/kv/node-states.md` has the diagram.
//!
//! The view only chooses which nodes to contact. It may be out of date, so each response is checked too, and safety rests on quorums.

use register::Standing;

/// The state of a node's files. The node reports its [`Standing`], and the membership worker changes that by the verdicts of
/// `libs/kv/register/src/voting.rs`.
///
/// An *incarnation* is the random id of a node's database, and its *commits* count its writes. Files are *old* if the other nodes or this
/// kvfront know of a later incarnation, or of more commits. With `RF=1` old files vote anyway, because no other node has their keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lifecycle {
    /// It has not reported since this kvfront started.
    Unknown,
    /// It has nothing to vote with, and serves no key. It is admitted if no other node remembers it. Otherwise its disk was lost, and its
    /// refill starts at once, as there are no files to protect. After an interrupted refill, its files count as old.
    Blank,
    /// It has restarted, and serves no key. It is admitted unless its files are old. Then it is refilled, or [`Self::Postponed`].
    Returned,
    /// Its files are old, and a refill could not finish: another node is down or does not vote, or more than a minority of a key's list
    /// need one. It serves no key. It keeps its incarnation, so it is admitted if it restarts on its newest files.
    Postponed,
    /// It gets its keys from the other nodes, under a new incarnation, and then votes. Once the others have recorded that incarnation, its
    /// former files are old and its replies count. It accepts prepared writes, and serves only the keys that it has got that way.
    Filling,
    /// It serves all its keys.
    Voting,
    /// It serves as if nothing had happened, but a response has revealed old files: it has resumed a snapshot, or another kvfront has
    /// admitted it. This kvfront sends it no request for a key and discards its responses. It is refilled, or else stopped and
    /// [`Self::Postponed`].
    RolledBack,
}

/// Whether a node responds, at any point of its lifecycle. A slow node looks like a dead one, so a suspicion may be wrong. That only costs time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Contact {
    /// Its URL leads to another node, or it has rejected the ring document. It gets no request for a key.
    Excluded,
    /// It has not responded yet, or a request has failed or is overdue. A response to an envelope or a probe ends that.
    Silent,
    /// It serves reads, but a write is overdue. Only a response of its writer ends that.
    DiskHung,
    Responding,
}

/// The state of a node's disk and memory, by its last report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpaceStatus {
    Enough,
    /// It rejects new keys.
    MemoryFull,
    /// It rejects longer values too.
    DiskFull,
}

/// A consistent snapshot of one node. Reading it takes no lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeView {
    pub(crate) lifecycle: Lifecycle,
    pub(crate) contact: Contact,
    pub(crate) room: SpaceStatus,
    /// Its last exchange failed because the clocks are too far apart.
    pub(crate) is_skewed: bool,
}

impl NodeView {
    /// The opposite of *suspected*.
    pub(crate) fn responds(self) -> bool {
        self.contact == Contact::Responding
    }

    /// Whether a quorum may count on it. A node that awaits its admission cannot tell a message from a duplicate. So like a silent one, it
    /// would leave the outcome of a stale accept unknown.
    pub(crate) fn may_count(self) -> bool {
        self.responds() && matches!(self.lifecycle, Lifecycle::Voting | Lifecycle::Filling)
    }

    /// Whether scans and repair may rely on its lists of records. Those of a node that does not vote prove nothing.
    pub(crate) fn is_source(self) -> bool {
        self.responds() && self.lifecycle == Lifecycle::Voting
    }

    /// Whether repair may send it a record. A node that is being filled gets them from its refill. See also [`Self::lacks_room`].
    pub(crate) fn may_take_copy(self) -> bool {
        self.is_source()
    }

    /// Whether it serves reads and its change feed, which a hung disk does not stop.
    pub(crate) fn serves_reads(self) -> bool {
        matches!(self.contact, Contact::Responding | Contact::DiskHung) && self.lifecycle == Lifecycle::Voting
    }

    /// Why it does not vote, if it has reported.
    pub(crate) const fn why_not_voting(self) -> Option<NotVoting> {
        match self.lifecycle {
            Lifecycle::Unknown | Lifecycle::Voting => None,
            Lifecycle::Blank => Some(NotVoting::Blank),
            Lifecycle::Returned => Some(NotVoting::Returned),
            Lifecycle::Postponed | Lifecycle::RolledBack => Some(NotVoting::OldFiles),
            Lifecycle::Filling => Some(NotVoting::Filling),
        }
    }

    /// Whether it is being refilled, or waits for that.
    pub(crate) fn needs_refill(self) -> bool {
        matches!(self.lifecycle, Lifecycle::Filling | Lifecycle::Postponed)
    }

    /// Whether it rejects new keys.
    pub(crate) fn is_full(self) -> bool {
        self.room != SpaceStatus::Enough
    }

    /// Whether it has no room for a value of `new_bytes`, in place of one of `old_bytes` or of none.
    pub(crate) fn lacks_room(self, old_bytes: Option<usize>, new_bytes: usize) -> bool {
        self.is_full() && old_bytes.is_none()
            || self.room == SpaceStatus::DiskFull && kv_api::is_growth(old_bytes, new_bytes)
    }

    /// Packs it into a word, which can be stored atomically.
    pub(super) const fn to_bits(self) -> u32 {
        u32::from_le_bytes([self.lifecycle as u8, self.contact as u8, self.room as u8, self.is_skewed as u8])
    }

    pub(super) fn from_bits(bits: u32) -> Self {
        let [lifecycle, contact, room, is_skewed] = bits.to_le_bytes().map(usize::from);
        Self {
            lifecycle: LIFECYCLES[lifecycle],
            contact: CONTACTS[contact],
            room: ROOMS[room],
            is_skewed: is_skewed > 0,
        }
    }
}

// Each is indexed by its enum's discriminant.
const LIFECYCLES: &[Lifecycle] = &[
    Lifecycle::Unknown,
    Lifecycle::Blank,
    Lifecycle::Returned,
    Lifecycle::Postponed,
    Lifecycle::Filling,
    Lifecycle::Voting,
    Lifecycle::RolledBack,
];
const CONTACTS: &[Contact] = &[Contact::Excluded, Contact::Silent, Contact::DiskHung, Contact::Responding];
const ROOMS: &[SpaceStatus] = &[SpaceStatus::Enough, SpaceStatus::MemoryFull, SpaceStatus::DiskFull];

/// The reason why a node does not vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotVoting {
    #[error("the cluster is being set up: this node is new and not admitted yet")]
    Blank,
    #[error("the cluster is being set up: this node has restarted and is being verified")]
    Returned,
    #[error("its files were lost or old, and it is being filled from the others")]
    Filling,
    #[error("its files are old, and it must be refilled")]
    OldFiles,
}

/// Fails unless a response with this standing is from a node that votes.
pub(crate) fn check_voting(standing: Standing) -> Result<(), NotVoting> {
    match standing {
        Standing::Voting => Ok(()),
        Standing::Blank => Err(NotVoting::Blank),
        Standing::Returned => Err(NotVoting::Returned),
        Standing::Filling { .. } => Err(NotVoting::Filling),
    }
}
