//! Runs one world from its seed and checks it.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use linearizability::{Checker, Entry, NEVER, Op, Violation, one_holder};

use crate::kind::Kind;
use crate::mutants::Wrong;
use crate::nemesis::Nemeses;
use crate::plan::Plan;
use crate::ring::RingCounts;
use crate::rng::Rng;
use crate::time::{CLOCKS_APART_US, US_PER_MS};
use crate::workload::LONG_TTL_MS;
use crate::world::{Arena, Limits, World, WorldError};

/// Specifies one world.
#[derive(Debug, Clone, Copy)]
pub struct Spec {
    /// Its kind.
    pub kind: &'static Kind,
    /// Its seed.
    pub seed: u64,
    /// These nemeses replace those that the seed would draw.
    pub nemeses: Option<Nemeses>,
    /// How much of the world to run.
    pub limits: Limits,
    /// The mutant, if any.
    pub wrong: Option<Wrong>,
    /// Whether to record every event; see [`Runner::trace`].
    pub traced: bool,
}

impl Spec {
    /// The complete world of this kind and seed.
    #[must_use]
    pub fn new(kind: &'static Kind, seed: u64, wrong: Option<Wrong>) -> Self {
        Self { kind, seed, nemeses: None, limits: Limits::NONE, wrong, traced: false }
    }
}

/// Statistics of one or more worlds.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Number of worlds.
    pub worlds: u64,
    /// Number of client operations.
    pub operations: u64,
    /// How many of them had an unknown outcome.
    pub unknown: u64,
    /// How many of them were rejected as unavailable.
    pub unavailable: u64,
    /// Number of faults, such as crashes, cuts and clock jumps. Lost messages do not count.
    pub faults: u64,
    /// Statistics of ring changes.
    pub ring: RingCounts,
}

/// Leaves out the rings if nothing happened to them.
impl fmt::Debug for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Counts");
        fields.field("worlds", &self.worlds);
        fields.field("operations", &self.operations);
        fields.field("unknown", &self.unknown);
        fields.field("unavailable", &self.unavailable);
        fields.field("faults", &self.faults);
        if self.ring != RingCounts::default() {
            fields.field("ring", &self.ring);
        }
        fields.finish()
    }
}

impl Counts {
    /// Adds the other statistics.
    pub(crate) fn add(&mut self, other: Self) {
        self.worlds += other.worlds;
        self.operations += other.operations;
        self.unknown += other.unknown;
        self.unavailable += other.unavailable;
        self.faults += other.faults;
        self.ring.add(other.ring);
    }
}

/// Why a world failed.
#[derive(Debug, Clone)]
pub enum Failure {
    /// The clients got responses that no register could have given.
    History(Box<Violation>),
    /// Two states had the same ballot, a response contradicted itself, or the cluster did not converge at the end.
    World(String),
    /// An assertion failed.
    Panic(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::History(violation) => write!(f, "{violation}"),
            Self::World(what) => f.write_str(what),
            Self::Panic(what) => write!(f, "a panic: {what}"),
        }
    }
}

/// Runs worlds one after the other and reuses their memory.
#[derive(Debug, Default)]
pub struct Runner {
    arena: Arena,
    checker: Checker,
}

impl Runner {
    /// A runner with empty memory.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Runs one world and checks it.
    ///
    /// # Errors
    /// The failure, with the statistics up to then.
    pub fn run(&mut self, spec: &Spec) -> Result<Counts, Box<(Failure, Counts)>> {
        let Self { arena, checker } = self;
        let mut counts = Counts::default();
        let mut run_and_check = || {
            let error = run_world(spec, arena, &mut counts);
            if let Some(error) = error {
                return Err(Failure::World(match error {
                    WorldError::Corrupt(what) => format!("corruption: {what}"),
                    WorldError::Inconsistent(what) => what,
                    WorldError::NoProgress(what) => format!("too little progress: {what}"),
                    WorldError::NotConverged(what) => format!("it does not come to rest: {what}"),
                }));
            }
            check_history(spec.kind, checker, &arena.history)
        };
        let result = catch_unwind(AssertUnwindSafe(&mut run_and_check)).unwrap_or_else(|panic| {
            let text = panic
                .downcast_ref::<String>()
                .cloned()
                .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Err(Failure::Panic(text.unwrap_or_default()))
        });
        if matches!(result, Err(Failure::Panic(_))) {
            // The panic may have left the memory in any state.
            *self = Self::default();
        }
        match result {
            Ok(()) => Ok(counts),
            Err(failure) => Err(Box::new((failure, counts))),
        }
    }

    /// The events of the last world, one per line, if it was traced.
    #[must_use]
    pub fn trace(&self) -> &str {
        &self.arena.trace
    }

    /// The history of the last world's clients.
    #[must_use]
    pub fn history(&self) -> &[Entry] {
        &self.arena.history
    }
}

fn run_world(spec: &Spec, arena: &mut Arena, counts: &mut Counts) -> Option<WorldError> {
    let mut rng = Rng::new(spec.seed);
    let plan = Plan::draw(spec.kind, spec.nemeses, &mut rng);
    let mut world = World::new(spec.kind, spec.seed, plan, rng, spec.limits, arena);
    world.traced = spec.traced;
    world.inject(spec.wrong);
    world.run();
    *counts = Counts {
        worlds: 1,
        operations: world.operations,
        unknown: world.unknown,
        unavailable: world.unavailable,
        faults: u64::from(world.faults),
        ring: world.ring_counts,
    };
    world.error.take()
}

fn check_history(kind: &Kind, checker: &mut Checker, history: &[Entry]) -> Result<(), Failure> {
    if !kind.must_be_linearizable() {
        return Ok(());
    }
    let work = &kind.work;
    if work.fence_per_mille > 0 {
        let strict = without_early_rejections(history)?;
        checker.check(&strict).map_err(Failure::History)?;
    } else {
        checker.check(history).map_err(Failure::History)?;
    }
    if work.lock_per_mille > 0 && work.lock_ttl_ms < LONG_TTL_MS {
        let certain = (work.lock_ttl_ms * US_PER_MS).saturating_sub(CLOCKS_APART_US);
        one_holder(history, certain).map_err(Failure::History)?;
    }
    Ok(())
}

/// Removes from the history the rejections that may stem from the fence of an operation that has not taken effect (yet).
///
/// A fence counts as soon as any node has *seen* it. If a write reached only one node, its fence is kept, because nobody can tell whether
/// the write was chosen. Its value may appear later, or never. So such a rejection is correct if a client has used that fence by then. It
/// says nothing about the value, which the other operations check. A rejection due to a fence that had taken effect stays in the history and
/// is checked in full.
fn without_early_rejections(history: &[Entry]) -> Result<Vec<Entry>, Failure> {
    let mut strict = Vec::with_capacity(history.len());
    for entry in history {
        let Some(seen) = entry.refused_below else {
            strict.push(*entry);
            continue;
        };
        let same = |other: &&Entry| other.key == entry.key && other.fence == Some(seen);
        if entry.fence.is_none_or(|fence| fence >= seen) || !history.iter().any(|other| same(&other)) {
            return Err(Failure::World(format!("{entry}: no such fence was ever used")));
        }
        let has_taken_effect = |other: &Entry| {
            let missed = matches!(other.op, Op::CasMissed { .. });
            other.called != NEVER && other.refused_below.is_none() && !missed && other.returned < entry.returned
        };
        if history.iter().filter(same).all(has_taken_effect) {
            strict.push(*entry);
        }
    }
    Ok(strict)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violated_invariant_fails_the_world() {
        let wrong = Wrong::named("PromiseIgnored").unwrap();
        let (kind, seed) = crate::pinned(wrong).unwrap();
        let (spec, mut rng, mut arena) = (Spec::new(kind, seed, Some(wrong)), Rng::new(seed), Arena::default());
        let plan = Plan::draw(kind, spec.nemeses, &mut rng);
        let mut world = World::new(kind, seed, plan, rng, spec.limits, &mut arena);
        world.inject(spec.wrong);
        register::mutants::set_invariant_checks(true);
        world.run();
        assert!(matches!(&world.error, Some(WorldError::Inconsistent(what)) if what.contains("respects the promise")));
    }
}
