//! The rules that storage, transport and coordinators must follow for the protocol to be safe, and to make progress.
//!
//! Each holds unless its [`ShellMutant`] is injected.

use crate::mutants::ShellMutant;

/// The rules of one world, with the mutant that breaks one of them, if any.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Rules(pub(crate) Option<ShellMutant>);

impl Rules {
    /// A node that forgot a promise could accept a lower ballot after a crash.
    pub(crate) fn persists_promises(self) -> bool {
        self.0 != Some(ShellMutant::PromiseNotPersisted)
    }

    /// An acknowledged change counts towards a quorum, so it must survive a crash.
    pub(crate) fn syncs_before_ack(self) -> bool {
        self.0 != Some(ShellMutant::AckBeforeFsync)
    }

    /// The floor replaces the promises of removed records. Without it, a late accept could revive a deleted key.
    pub(crate) fn persists_floor(self) -> bool {
        self.0 != Some(ShellMutant::FloorNotPersisted)
    }

    /// A crash could otherwise undo a value that a client has read.
    pub(crate) fn reads_only_durable_state(self) -> bool {
        self.0 != Some(ShellMutant::ReadsUncommitted)
    }

    /// A restarted coordinator could otherwise use one ballot for two values.
    pub(crate) fn renews_incarnation(self) -> bool {
        self.0 != Some(ShellMutant::IncarnationReused)
    }

    /// A tombstone's age does not prove that the other replicas have dropped the value.
    pub(crate) fn keeps_tombstones_until_collected(self) -> bool {
        self.0 != Some(ShellMutant::SweepByOwnClock)
    }

    /// A request without a response may still have taken effect.
    pub(crate) fn assumes_delivery_on_timeout(self) -> bool {
        self.0 != Some(ShellMutant::DeliveryDenied)
    }

    /// A quorum of the old preference list need not intersect one of the new list.
    pub(crate) fn moves_operations_to_new_ring(self) -> bool {
        self.0 != Some(ShellMutant::OperationCrossesRings)
    }

    /// A coordinator with an outdated ring must not reach a quorum.
    pub(crate) fn rejects_old_documents(self) -> bool {
        self.0 != Some(ShellMutant::OldDocumentTaken)
    }

    /// A node would otherwise vote as if it had never held the damaged record.
    pub(crate) fn persists_damage(self) -> bool {
        self.0 != Some(ShellMutant::DamageForgottenAtRestart)
    }

    /// A node must not vote on a key whose lost state it has not recovered.
    pub(crate) fn abstains_for_unfilled_keys(self) -> bool {
        self.0 != Some(ShellMutant::RefillWithoutAbstaining)
    }

    /// A damaged record may be the only remaining evidence of a chosen value.
    pub(crate) fn refills_damaged_keys(self) -> bool {
        self.0 != Some(ShellMutant::RefillOverlooksDamage)
    }

    /// A damaged record that counted as absent would match an empty new home, and the key would not be transferred.
    pub(crate) fn verifies_damage_as_unknown(self) -> bool {
        self.0 != Some(ShellMutant::DamageVerifiedAsAbsent)
    }

    /// A scan could otherwise return an older value than a get before it.
    pub(crate) fn logs_changes_atomically(self) -> bool {
        self.0 != Some(ShellMutant::ChangeLoggedLate)
    }

    /// A later mark could include a change that the page lacks.
    pub(crate) fn marks_before_reading(self) -> bool {
        self.0 != Some(ShellMutant::MarkAfterPage)
    }

    /// On slow disks, the prepares of expiry would keep preempting a client that takes over the key.
    pub(crate) fn expires_in_turn(self) -> bool {
        self.0 != Some(ShellMutant::ExpiryPreemptsClients)
    }
}
