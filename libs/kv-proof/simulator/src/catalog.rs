//! The catalog of mutants (deliberate bugs), with the scenarios and pinned seeds that detect them.

use register::mutants::Mutant;

use crate::kind::Kind;
use crate::mutants::{Catalogued, ShellMutant, Wrong};

const fn protocol(mutant: Mutant, shown_by: &'static [&'static str], often: bool) -> Catalogued {
    Catalogued { wrong: Wrong::Protocol(mutant), shown_by, often }
}

const fn shell(mutant: ShellMutant, shown_by: &'static [&'static str], often: bool) -> Catalogued {
    Catalogued { wrong: Wrong::Shell(mutant), shown_by, often }
}

/// Every mutant, with the kinds of worlds that reveal it, and whether CI also finds it from fresh seeds. `scripts/simulate-kv --mutants`
/// measures how soon each is found.
pub const MUTANTS: &[Catalogued] = &[
    protocol(Mutant::EqualBallotPromised, &["meeting"], true),
    protocol(Mutant::HintOverNewer, &["fences", "retries", "plain"], true),
    protocol(Mutant::ForgetWithoutFloor, &["first-start", "five", "many-keys"], true),
    protocol(Mutant::ForgetBeforeHome, &["retries", "plain", "restarts"], true),
    protocol(Mutant::ForgottenWitnessInRead, &["fences"], false),
    protocol(Mutant::ForgottenWitnessInPrepare, &["five", "first-start", "many-keys"], true),
    protocol(Mutant::FloorClearedByPromise, &["five", "two", "retries"], true),
    protocol(Mutant::ReservationNotGranted, &["apart", "reserved"], true),
    protocol(Mutant::ReservationByRepetition, &["apart", "reserved"], true),
    protocol(Mutant::RefusalFromMemory, &["fences", "restarts", "ttl"], true),
    protocol(Mutant::NoWriteBack, &["deletes", "five", "fences"], true),
    protocol(Mutant::AnyDigestMatches, &["plain", "restarts", "deletes"], true),
    protocol(Mutant::SilentRetry, &["ttl", "two", "five"], true),
    protocol(Mutant::LearnIgnoresDropped, &["ttl", "two", "deletes"], true),
    protocol(Mutant::CollectedEarly, &["retries", "ttl", "plain"], true),
    protocol(Mutant::CollectedUnchosen, &["halfway"], true),
    protocol(Mutant::CollectedOnPromise, &["late-copies"], true),
    protocol(Mutant::CollectedWithoutFloor, &["five", "two", "first-start"], true),
    protocol(Mutant::InstallBelowFloor, &["retries", "first-start"], true),
    protocol(Mutant::LostDiskVotes, &["disks", "many-keys"], true),
    protocol(Mutant::OldDiskVotes, &["disks"], true),
    protocol(Mutant::RefillWithoutFloor, &["swapped"], false),
    protocol(Mutant::FenceStandsStill, &["locks", "disks", "many-keys"], true),
    protocol(Mutant::BlindOverFence, &["fences"], true),
    protocol(Mutant::LowFencePasses, &["fences"], true),
    protocol(Mutant::RetryTwice, &["retries", "disks", "many-keys"], true),
    protocol(Mutant::PromiseIgnored, &["locks", "retries", "plain"], true),
    protocol(Mutant::SmallQuorum, &["ttl", "fences", "locks"], true),
    protocol(Mutant::SilenceIsNever, &["ttl", "first-start", "five"], true),
    protocol(Mutant::ExpiryByOwnClock, &["ttl"], true),
    protocol(Mutant::OldQuorumWhileJoint, &["ring-gaps"], true),
    protocol(Mutant::PromisesLeftBehind, &["ring-promises"], false),
    protocol(Mutant::FloorLeftBehind, &["ring-asleep"], false),
    protocol(Mutant::SettledWithoutLook, &["ring-gaps"], true),
    protocol(Mutant::CollectedWhileCopying, &["ring-gaps"], true),
    protocol(Mutant::ForgottenWhileCopying, &["ring-hints"], true),
    protocol(Mutant::ForgottenWhileJoint, &["ring-gaps"], true),
    protocol(Mutant::OldPartitionsKept, &["ring-absent"], true),
    protocol(Mutant::SleeperVotes, &["ring-absent"], true),
    protocol(Mutant::SleeperRemembers, &["ring-absent"], true),
    protocol(Mutant::MovedWithoutLearning, &["ring-drivers"], true),
    protocol(Mutant::UnpreparedWhileJoint, &["ring-promises"], false),
    protocol(Mutant::RetryReturnsCurrentCount, &["counters", "ring-counters"], true),
    protocol(Mutant::InspectionWithoutWriteBack, &["inspections"], true),
    protocol(Mutant::DamagedIsAbsent, &["damage-gaps"], true),
    protocol(Mutant::RestoredBelowPromise, &["damage-gaps"], true),
    protocol(Mutant::RestoredWithoutQuorum, &["damage-fences"], true),
    protocol(Mutant::PageEndsAtLastKey, &["scans"], true),
    protocol(Mutant::PageSurvivesBulkChange, &["ring-scans"], true),
    protocol(Mutant::PageSurvivesRestart, &["scans-gaps"], true),
    protocol(Mutant::PageSurvivesOverflow, &["scans"], true),
    protocol(Mutant::ResponseKeepsGets, &["scans-gaps"], true),
    protocol(Mutant::ResponseOnQuorum, &["scans-gaps"], true),
    protocol(Mutant::ResponseOutlivesValue, &["scans"], true),
    protocol(Mutant::ResentWhileUnderWay, &["live-syncs"], true),
    protocol(Mutant::EveryWriteAdmitted, &["live-overload"], true),
    protocol(Mutant::SpareAtFixedTime, &["live-distance"], true),
    protocol(Mutant::SlowIsSuspected, &["live-distance"], true),
    protocol(Mutant::ProbeClearsHungDisk, &["live-one-disk"], true),
    protocol(Mutant::LaggingNodeAwaited, &["live-one-disk"], true),
    protocol(Mutant::FixedBackoff, &["live-counter"], true),
    protocol(Mutant::RepairFloodsLink, &["live-repair"], true),
    protocol(Mutant::ProgressAtFixedRate, &["live-syncs"], true),
    protocol(Mutant::FenceRejectionForgotten, &["late-duplicates"], false),
    protocol(Mutant::DuplicateRejected, &["duplicates"], false),
    protocol(Mutant::EveryRejectionFinal, &["skewed-duplicates"], true),
    protocol(Mutant::EmptyClusterFounded, &["unmounted"], true),
    protocol(Mutant::OldReplyCounted, &["snapshots"], true),
    shell(ShellMutant::PromiseNotPersisted, &["crashes"], false),
    shell(ShellMutant::AckBeforeFsync, &["many-keys", "first-start", "restarts"], true),
    shell(ShellMutant::FloorNotPersisted, &["late-changes"], true),
    shell(ShellMutant::ReadsUncommitted, &["slow-disks"], true),
    shell(ShellMutant::IncarnationReused, &["coarse-clocks"], true),
    shell(ShellMutant::SweepByOwnClock, &["two", "plain", "deletes"], true),
    shell(ShellMutant::DeliveryDenied, &["plain", "deletes", "restarts"], true),
    shell(ShellMutant::OperationCrossesRings, &["ring-asleep"], true),
    shell(ShellMutant::OldDocumentTaken, &["ring-asleep"], true),
    shell(ShellMutant::DamageForgottenAtRestart, &["damage-gaps"], true),
    shell(ShellMutant::RefillWithoutAbstaining, &["damage-disks"], true),
    shell(ShellMutant::RefillOverlooksDamage, &["damage-disks"], true),
    shell(ShellMutant::DamageVerifiedAsAbsent, &["ring-damage-gaps"], true),
    shell(ShellMutant::ChangeLoggedLate, &["scans"], true),
    shell(ShellMutant::MarkAfterPage, &["scans"], true),
    shell(ShellMutant::ExpiryPreemptsClients, &["live-locks"], true),
];

/// The pinned world that reveals a mutant: its kind and its seed.
#[must_use]
pub fn pinned(wrong: Wrong) -> Option<(&'static Kind, u64)> {
    let name = wrong.to_string();
    let line = PINS.lines().find_map(|line| line.strip_prefix(&name)?.strip_prefix(' '))?;
    let (kind, seed) = line.split_once(' ')?;
    Some((Kind::named(kind)?, seed.parse().ok()?))
}

const PINS: &str = include_str!("../pins.txt");
