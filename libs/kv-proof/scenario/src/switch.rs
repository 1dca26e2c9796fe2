//! Removes a rule for a single run, and finds the rule that decides a step.
//!
//! A switch injects a mutant into this crate's own copy of `register`. The servers' copy is compiled without mutants.

use std::str::FromStr;

use register::mutants::{Mutant, inject, set_invariant_checks, take_violation};

use crate::rules::{self, Rule};

/// A rule that can be removed. It parses from the rule's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Switch(&'static Rule, Mutant);

impl Switch {
    /// All switches.
    pub const ALL: &[Self] = &[
        Self(&rules::WRITE_BACK, Mutant::NoWriteBack),
        Self(&rules::HANDOFF, Mutant::ForgetBeforeHome),
        Self(&rules::PROMISE, Mutant::PromiseIgnored),
        Self(&rules::FENCE, Mutant::LowFencePasses),
        Self(&rules::REQUEST_ID, Mutant::RetryTwice),
        Self(&rules::TOMBSTONE, Mutant::CollectedEarly),
        Self(&rules::ABSTAIN, Mutant::DamagedIsAbsent),
        Self(&rules::MAJORITY, Mutant::SmallQuorum),
    ];

    /// The rule that it removes.
    #[must_use]
    pub fn rule(self) -> &'static Rule {
        self.0
    }
}

impl FromStr for Switch {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::ALL.iter().copied().find(|switch| switch.0.name == name).ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|switch| switch.0.name).collect();
            format!("expected one of {}", names.join(", "))
        })
    }
}

/// Runs `code` with a rule removed. Mutants are thread-local, and this one ends with the call, even on a panic.
pub(crate) fn run_without<T>(switch: Option<Switch>, code: impl FnOnce() -> T) -> T {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            inject(None);
        }
    }
    let _reset = Reset;
    inject(switch.map(|switch| switch.1));
    // A check would fail the request, and hide the wrong history that an exercise is meant to show. `analyze` runs the checks.
    set_invariant_checks(false);
    code()
}

/// The result of repeating one step under other rules.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Analysis {
    /// A rule whose removal changes the step's result.
    pub(crate) decisive: Option<&'static Rule>,
    /// Whether that is the rule which the run has removed.
    pub(crate) rule_missed: bool,
    /// An invariant of `register` that fails though no rule is removed: a bug, or an unfinished exercise.
    pub(crate) violated: Option<&'static str>,
}

pub(crate) fn analyze<T: PartialEq>(removed: Option<Switch>, step: impl Fn() -> T) -> Analysis {
    let correct = run_without(None, &step);
    // The size of a quorum affects nearly every step of a proposer, so it would hide the more specific rules.
    let specific = Switch::ALL.iter().filter(|switch| switch.1 != Mutant::SmallQuorum);
    let mut candidates = removed.iter().chain(specific).copied();
    let decisive = candidates.find(|switch| run_without(Some(*switch), &step) != correct);
    set_invariant_checks(true);
    step();
    Analysis {
        decisive: decisive.map(Switch::rule),
        rule_missed: decisive.is_some() && decisive == removed,
        violated: take_violation().filter(|_| removed.is_none()),
    }
}
