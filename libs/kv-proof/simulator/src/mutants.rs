//! Mutants: deliberate bugs that prove the simulator can detect protocol violations.

use std::fmt;

use register::mutants::Mutant;

use crate::kind::Kind;

/// Bugs in the code around the protocol: a node's storage, the transport, or a coordinator's lifecycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ShellMutant {
    /// A node forgets its promises when it crashes.
    PromiseNotPersisted,
    /// A node responds before the change is durable.
    AckBeforeFsync,
    /// A node forgets its floor when it crashes.
    FloorNotPersisted,
    /// A node serves reads from changes that are not durable yet.
    ReadsUncommitted,
    /// A restarted coordinator draws ballots under its previous incarnation.
    IncarnationReused,
    /// A node deletes old tombstones by its own clock.
    SweepByOwnClock,
    /// The transport reports "not delivered" when it does not know.
    DeliveryDenied,
    /// An operation keeps its old preference list under a newer ring document.
    OperationCrossesRings,
    /// A node accepts messages that were sent under an older ring document.
    OldDocumentTaken,
    /// A node drops its damaged records when it restarts.
    DamageForgottenAtRestart,
    /// A refill leaves out the keys without a quorum, and its node votes on them all the same.
    RefillWithoutAbstaining,
    /// A refill overlooks the keys that only a damaged record shows.
    RefillOverlooksDamage,
    /// The verification of a ring change treats a damaged record as absent.
    DamageVerifiedAsAbsent,
    /// A node shows a change to reads before it outdates cached scan pages.
    ChangeLoggedLate,
    /// A node takes the mark of a scan page after reading it.
    MarkAfterPage,
    /// A coordinator expires a key while it is changing that key for a client.
    ExpiryPreemptsClients,
}

impl ShellMutant {
    /// All of these mutants.
    pub(crate) const ALL: [Self; 16] = [
        Self::PromiseNotPersisted,
        Self::AckBeforeFsync,
        Self::FloorNotPersisted,
        Self::ReadsUncommitted,
        Self::IncarnationReused,
        Self::SweepByOwnClock,
        Self::DeliveryDenied,
        Self::OperationCrossesRings,
        Self::OldDocumentTaken,
        Self::DamageForgottenAtRestart,
        Self::RefillWithoutAbstaining,
        Self::RefillOverlooksDamage,
        Self::DamageVerifiedAsAbsent,
        Self::ChangeLoggedLate,
        Self::MarkAfterPage,
        Self::ExpiryPreemptsClients,
    ];
}

/// A mutant, either in the protocol or around it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Wrong {
    /// A mutant in `libs/kv/register`.
    Protocol(Mutant),
    /// A mutant in the simulated node or coordinator.
    Shell(ShellMutant),
}

impl Wrong {
    /// All mutants.
    pub fn all() -> impl Iterator<Item = Self> {
        let protocol = Mutant::ALL.into_iter().map(Self::Protocol);
        protocol.chain(ShellMutant::ALL.into_iter().map(Self::Shell))
    }

    /// The mutant with this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn named(name: &str) -> Result<Self, String> {
        Self::all()
            .find(|wrong| wrong.to_string() == name)
            .ok_or_else(|| format!("unknown mutant {name:?}; see --list"))
    }
}

impl fmt::Display for Wrong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Protocol(mutant) => write!(f, "{mutant:?}"),
            Self::Shell(mutant) => write!(f, "{mutant:?}"),
        }
    }
}

/// A mutant, and the worlds that reveal it.
#[derive(Debug, Clone, Copy)]
pub struct Catalogued {
    /// The mutant.
    pub wrong: Wrong,
    /// The kinds of worlds that reveal it, the best ones first.
    pub shown_by: &'static [&'static str],
    /// Whether it shows so often that CI also finds it from fresh seeds.
    pub often: bool,
}

impl Catalogued {
    /// The kinds of worlds that reveal it.
    #[must_use]
    pub fn kinds(&self) -> Vec<&'static Kind> {
        self.shown_by.iter().filter_map(|name| Kind::named(name)).collect()
    }
}
