//! Mutation testing: deliberate bugs in the protocol, to prove that the simulator and the checker would find them.
//!
//! Each mutant disables one *rule*: a small function whose doc comment begins with "Rule:" and gives its reason. Mutants can be injected
//! only with the feature `mutants`, which only the package `register-with-mutants` (the same sources, for the simulator) turns on. In the
//! servers, `Mutant::X.is_active()` is the constant `false`.

#[cfg(test)]
mod tests;

use std::cell::Cell;

const CAN_INJECT: bool = cfg!(any(test, feature = "mutants"));

/// A rule that can be taken out, or a mistake that can be put in. Mistakes in a node's I/O code (what is durable when) are defined in the
/// simulator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Mutant {
    /// An acceptor promises a ballot that it has promised before. This shows only if two ballots collide; normally each is generated once.
    EqualBallotPromised,
    /// A record handed off is written over newer data.
    HintOverNewer,
    /// A spare forgets without raising its floor.
    ForgetWithoutFloor,
    /// A spare forgets though a home has not got the record.
    ForgetBeforeHome,
    /// A spare that forgot counts as a witness of absence in a read.
    ForgottenWitnessInRead,
    /// A spare that forgot counts as a witness of absence in a prepare quorum.
    ForgottenWitnessInPrepare,
    /// A node stops reporting its floor once it holds a promise for the key.
    FloorClearedByPromise,
    /// A reservation is used though no quorum granted it. To expose this, the nodes grant no reservations, which the protocol allows.
    /// (Normally a node that takes an accept also promises the requested ballot, or has promised more: using the reservation without the
    /// grant would do no harm.)
    ReservationNotGranted,
    /// A repeated accept grants a reservation without promising it. To expose this, the nodes grant none with the first accept, which the
    /// protocol allows, and coordinators send the accept again to request one. (Otherwise a node lacks the first accept's reservation only
    /// if it got the state in another way, and that hardly ever holds for enough nodes.)
    ReservationByRepetition,
    /// A command is rejected on the coordinator's cached state alone.
    RefusalFromMemory,
    /// A read does not write back what only some hold.
    NoWriteBack,
    /// Any digest is treated as matching another node's state.
    AnyDigestMatches,
    /// An accept that only some nodes accepted is sent again at a higher ballot.
    SilentRetry,
    /// A partly accepted change is treated as never chosen, though it may have been chosen and collected.
    LearnIgnoresDropped,
    /// A tombstone is collected when only a quorum, not everybody, has agreed.
    CollectedEarly,
    /// A tombstone is collected before it was chosen.
    CollectedUnchosen,
    /// A node only promises, without raising its record's floor, when a tombstone is collected.
    CollectedOnPromise,
    /// A tombstone is collected without raising the floor.
    CollectedWithoutFloor,
    /// A chosen state is installed below the floor of a record that holds only a promise.
    InstallBelowFloor,
    /// A node whose disk is new votes at once.
    LostDiskVotes,
    /// A node votes at once after a restart, whatever its disk holds.
    OldDiskVotes,
    /// A refilled node votes though the others still take what is below its floor.
    RefillWithoutFloor,
    /// A lock's fence does not grow past the one before.
    FenceStandsStill,
    /// Copies of blind writes are spread over a fence that they do not know.
    BlindOverFence,
    /// A put or CAS with too low a fence is let through.
    LowFencePasses,
    /// A retried request takes effect again.
    RetryTwice,
    /// An accept below a promise is accepted.
    PromiseIgnored,
    /// One replica less than a majority is a quorum.
    SmallQuorum,
    /// A request that got no response is assumed never to have arrived.
    SilenceIsNever,
    /// A value is reported as expired without a tombstone having been committed.
    ExpiryByOwnClock,
    /// While two lists vote, a majority of the old one is enough.
    OldQuorumWhileJoint,
    /// A new ring has no bar: the promises of the old one are left behind.
    PromisesLeftBehind,
    /// A new ring does not take over the floors of the old one.
    FloorLeftBehind,
    /// A change is completed without comparing the keys while joint.
    SettledWithoutLook,
    /// Tombstones are collected while a ring is copying.
    CollectedWhileCopying,
    /// Spares forget while a ring is copying.
    ForgottenWhileCopying,
    /// Spares forget while two lists vote.
    ForgottenWhileJoint,
    /// A node keeps the records of partitions that were taken from it.
    OldPartitionsKept,
    /// A node that missed a whole ring votes without being refilled.
    SleeperVotes,
    /// A node that missed a whole ring keeps its memory of the other nodes, though their names may have been given anew.
    SleeperRemembers,
    /// An operation that moves to a newer ring document starts over, though a node may have taken its change.
    MovedWithoutLearning,
    /// While two lists vote, blind writes, reserved ballots and write-backs go without a prepare.
    UnpreparedWhileJoint,
    /// A retried increment returns the counter's present value, and not the one that it made.
    RetryReturnsCurrentCount,
    /// An inspection of a lock does not write back what only some hold.
    InspectionWithoutWriteBack,
    /// A node treats a record that it cannot read like one that it has dropped.
    DamagedIsAbsent,
    /// A damaged record is replaced by a chosen state that may lie below what the node had promised or accepted.
    RestoredBelowPromise,
    /// A damaged record is replaced by the newest state of the other nodes, though no quorum holds it.
    RestoredWithoutQuorum,
    /// A cached scan page is confirmed though a key was added after its last one.
    PageEndsAtLastKey,
    /// A cached scan page is confirmed after a ring change or a refill has dropped records.
    PageSurvivesBulkChange,
    /// A node confirms a scan page from before its restart.
    PageSurvivesRestart,
    /// A node confirms a scan page that is older than its log of changes.
    PageSurvivesOverflow,
    /// A scan's response is cached though some keys were read by gets.
    ResponseKeepsGets,
    /// A scan's response is reused when only a majority of its pages is confirmed.
    ResponseOnQuorum,
    /// A scan's response is reused after one of its values has expired.
    ResponseOutlivesValue,
    /// A round is repeated after a fixed time, though its messages are still on their way.
    ResentWhileUnderWay,
    /// Writes start however many bytes already wait for the link.
    EveryWriteAdmitted,
    /// The spares get a request after a fixed time, though all nodes are equally slow.
    SpareAtFixedTime,
    /// A node is suspected after a fixed time, though it always takes that long.
    SlowIsSuspected,
    /// A read or a probe clears the suspicion of a node whose writes hang.
    ProbeClearsHungDisk,
    /// Each request first waits for a node that is far slower than the others.
    LaggingNodeAwaited,
    /// A preempted coordinator retries after milliseconds, however long a round takes.
    FixedBackoff,
    /// Repair works on a fixed number of keys at once, whatever their size.
    RepairFloodsLink,
    /// Nodes record each other's progress every 2 s, however long a sync takes.
    ProgressAtFixedRate,
    /// A node stores nothing when it rejects a write for a fence.
    FenceRejectionForgotten,
    /// A node rejects a message although it may have accepted another copy of it.
    DuplicateRejected,
    /// A message that a node rejects for its clock or ring counts as never sent.
    EveryRejectionFinal,
    /// A running coordinator takes nodes that have all restarted empty for a new cluster.
    EmptyClusterFounded,
    /// The replies of a node that has resumed an older snapshot count until its refill.
    OldReplyCounted,
}

impl Mutant {
    /// All of them.
    pub const ALL: [Self; 68] = [
        Self::EqualBallotPromised,
        Self::HintOverNewer,
        Self::ForgetWithoutFloor,
        Self::ForgetBeforeHome,
        Self::ForgottenWitnessInRead,
        Self::ForgottenWitnessInPrepare,
        Self::FloorClearedByPromise,
        Self::ReservationNotGranted,
        Self::ReservationByRepetition,
        Self::RefusalFromMemory,
        Self::NoWriteBack,
        Self::AnyDigestMatches,
        Self::SilentRetry,
        Self::LearnIgnoresDropped,
        Self::CollectedEarly,
        Self::CollectedUnchosen,
        Self::CollectedOnPromise,
        Self::CollectedWithoutFloor,
        Self::InstallBelowFloor,
        Self::LostDiskVotes,
        Self::OldDiskVotes,
        Self::RefillWithoutFloor,
        Self::FenceStandsStill,
        Self::BlindOverFence,
        Self::LowFencePasses,
        Self::RetryTwice,
        Self::PromiseIgnored,
        Self::SmallQuorum,
        Self::SilenceIsNever,
        Self::ExpiryByOwnClock,
        Self::OldQuorumWhileJoint,
        Self::PromisesLeftBehind,
        Self::FloorLeftBehind,
        Self::SettledWithoutLook,
        Self::CollectedWhileCopying,
        Self::ForgottenWhileCopying,
        Self::ForgottenWhileJoint,
        Self::OldPartitionsKept,
        Self::SleeperVotes,
        Self::SleeperRemembers,
        Self::MovedWithoutLearning,
        Self::UnpreparedWhileJoint,
        Self::RetryReturnsCurrentCount,
        Self::InspectionWithoutWriteBack,
        Self::DamagedIsAbsent,
        Self::RestoredBelowPromise,
        Self::RestoredWithoutQuorum,
        Self::PageEndsAtLastKey,
        Self::PageSurvivesBulkChange,
        Self::PageSurvivesRestart,
        Self::PageSurvivesOverflow,
        Self::ResponseKeepsGets,
        Self::ResponseOnQuorum,
        Self::ResponseOutlivesValue,
        Self::ResentWhileUnderWay,
        Self::EveryWriteAdmitted,
        Self::SpareAtFixedTime,
        Self::SlowIsSuspected,
        Self::ProbeClearsHungDisk,
        Self::LaggingNodeAwaited,
        Self::FixedBackoff,
        Self::RepairFloodsLink,
        Self::ProgressAtFixedRate,
        Self::FenceRejectionForgotten,
        Self::DuplicateRejected,
        Self::EveryRejectionFinal,
        Self::EmptyClusterFounded,
        Self::OldReplyCounted,
    ];

    /// Whether this bug is injected on this thread.
    #[inline]
    pub(crate) fn is_active(self) -> bool {
        CAN_INJECT && INJECTED.get() == Some(self)
    }
}

/// A bug in the rules of [`crate::identity`]. These show only when addresses are wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum IdentityMutant {
    /// A node serves requests for another name.
    AnyNameServed,
    /// A node serves requests for another cluster.
    AnyClusterServed,
    /// A node takes an identity that was meant for the node that had its address before.
    AssignedBlindly,
    /// An upgraded node gets the name of its address, whatever the others remember.
    NamedByAddress,
    /// Any node at one of the addresses counts as part of the cluster.
    StrangerIsMember,
    /// A starting coordinator serves the cluster of the first node that responds.
    MinorityElected,
    /// An empty node gets a name though two addresses lead to it.
    DoubledNodeNamed,
    /// A copy with its own id counts as part of the cluster that it remembers.
    CopyIsOriginal,
}

impl IdentityMutant {
    /// All of them.
    pub const ALL: &[Self] = &[
        Self::AnyNameServed,
        Self::AnyClusterServed,
        Self::AssignedBlindly,
        Self::NamedByAddress,
        Self::StrangerIsMember,
        Self::MinorityElected,
        Self::DoubledNodeNamed,
        Self::CopyIsOriginal,
    ];

    /// Whether this bug is injected on this thread.
    pub(crate) fn is_active(self) -> bool {
        CAN_INJECT && INJECTED_IDENTITY.get() == Some(self)
    }
}

/// A bug that needs a rare order of events, so a scripted history exposes it. The comment of its rule describes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScriptedMutant {
    BarIgnored,
    HomesReadFirst,
    SparesIgnored,
    FirstHomeTrusted,
    DamageAtRest,
    CopyOfEarlierRefill,
    CopyAfterDrop,
    CopyOverNewer,
    EarlierRecordsKept,
    LostVoteNotCounted,
    AnyFloorConfirms,
    AnyDigestIsHint,
    UnchosenHintInstalled,
    InstallTrusted,
    OwnZoneWitnesses,
    WitnessesCounted,
}

impl ScriptedMutant {
    /// Whether this bug is injected on this thread.
    pub(crate) fn is_active(self) -> bool {
        cfg!(test) && INJECTED_SCRIPTED.get() == Some(self)
    }
}

/// Conditions that some mutants need in order to show, beside the rule that they disable.
pub(crate) mod setup {
    use super::Mutant;

    /// Always true in the servers, though the protocol allows a node to decline.
    pub(crate) fn grants_reservations() -> bool {
        !Mutant::ReservationNotGranted.is_active() && !resends_accepts()
    }

    /// Whether a coordinator sends a chosen accept again, to get its reservation.
    pub(crate) fn resends_accepts() -> bool {
        Mutant::ReservationByRepetition.is_active()
    }

    /// Request ids would make a silent retry harmless.
    pub(crate) fn ignores_request_ids() -> bool {
        Mutant::SilentRetry.is_active()
    }

    /// Whether a handoff sends even an unchosen state as an install.
    pub(crate) fn installs_every_hint() -> bool {
        Mutant::HintOverNewer.is_active()
    }
}

thread_local! {
    static CHECKS_ON: Cell<bool> = const { Cell::new(true) };
    static VIOLATION: Cell<Option<&'static str>> = const { Cell::new(None) };
    static INJECTED: Cell<Option<Mutant>> = const { Cell::new(None) };
    static INJECTED_SCRIPTED: Cell<Option<ScriptedMutant>> = const { Cell::new(None) };
    static INJECTED_IDENTITY: Cell<Option<IdentityMutant>> = const { Cell::new(None) };
}

/// Injects one bug (or none) into everything that this thread does from now on. The invariant checks are off under a bug, so that
/// it can reach the clients.
#[cfg(any(test, feature = "mutants"))]
pub fn inject(mutant: Option<Mutant>) {
    INJECTED.set(mutant);
    set_invariant_checks(mutant.is_none());
}

/// Like [`inject`], for the rules of identity.
#[cfg(any(test, feature = "mutants"))]
pub fn inject_identity(mutant: Option<IdentityMutant>) {
    INJECTED_IDENTITY.set(mutant);
    set_invariant_checks(mutant.is_none());
}

/// Like [`inject`], for a scripted history.
#[cfg(test)]
pub(crate) fn inject_scripted(mutant: Option<ScriptedMutant>) {
    INJECTED_SCRIPTED.set(mutant);
}

/// Turns this thread's [invariant checks](crate::invariant) on or off until the next [`inject`], and clears its last violation.
#[cfg(any(test, feature = "mutants"))]
pub fn set_invariant_checks(on: bool) {
    CHECKS_ON.set(on);
    VIOLATION.set(None);
}

/// Takes this thread's last violated invariant. A test must check this: the protocol tolerates the failed request, which hides the bug.
#[cfg(any(test, feature = "mutants"))]
pub fn take_violation() -> Option<&'static str> {
    VIOLATION.take()
}

/// Records a violation. Returns false if the checks are off.
#[cold]
pub(crate) fn report_violation(invariant: &'static str) -> bool {
    VIOLATION.set(CHECKS_ON.get().then_some(invariant));
    CHECKS_ON.get()
}
