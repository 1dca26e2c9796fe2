//! The breadth-first search. It visits every world within the bounds once, and finds a shortest path to a violation.

use std::collections::BTreeSet;
use std::fmt;

use register::mutants::{Mutant, inject, set_invariant_checks};

use crate::configuration::Configuration;
use crate::engine::Engine;
use crate::fingerprint::FingerprintSet;
use crate::mistake::Mistake;
use crate::narration;
use crate::start;
use crate::world::{MAX_WORDS, Successors, Transition, World};

/// A violation, and how it comes about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counterexample {
    /// The rule that is violated.
    pub wrong: String,
    /// The events in order, one line each. No shorter sequence leads to a violation.
    pub steps: Vec<String>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, step) in self.steps.iter().enumerate() {
            writeln!(f, "{:>3}. {step}", number + 1)?;
        }
        f.write_str(&self.wrong)
    }
}

/// The results of an exploration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Number of distinct worlds.
    pub states: u64,
    /// Number of transitions.
    pub transitions: u64,
    /// Length of the longest path, when every world is reached by its shortest path.
    pub depth: u32,
    /// Transitions that were left out because they exceed a bound.
    pub beyond: u64,
    /// The distinct histories of the clients, one line each. All were checked.
    pub histories: BTreeSet<String>,
    /// Numbers of distinct nodes, processes and messages.
    pub forms: (usize, usize, usize),
    /// The violation, if there is one.
    pub wrong: Option<Counterexample>,
    /// False if the exploration stopped at its limit of worlds.
    pub complete: bool,
}

/// Explores all executions of `plan` with up to `most_states` worlds. `mutant` puts a deliberate mistake into the protocol.
///
/// # Panics
/// If the parts of the plan do not fit together; see [`Configuration::validate`].
#[must_use]
pub fn explore(plan: &Configuration, mutant: Option<Mutant>, most_states: u64) -> Report {
    explore_with(plan, mutant.map(Mistake::Mutant), most_states)
}

/// Like [`explore`], for any kind of mistake.
///
/// # Panics
/// If the parts of the plan do not fit together; see [`Configuration::validate`].
#[must_use]
pub fn explore_with(plan: &Configuration, mistake: Option<Mistake>, most_states: u64) -> Report {
    if let Err(error) = plan.validate() {
        panic!("{plan}: {error}");
    }
    inject(match mistake {
        Some(Mistake::Mutant(mutant)) => Some(mutant),
        _ => None,
    });
    set_invariant_checks(mistake.is_none());
    let report = Search::new(plan, mistake).run(most_states);
    inject(None);
    report
}

/// How a world was first reached: the number of the world before it, and the transition.
type Origin = (u32, Transition);

struct Search<'a> {
    engine: Engine<'a>,
    seen: FingerprintSet,
    origins: Vec<Origin>,
    first: World,
    report: Report,
}

/// The worlds at one depth. Each is stored as its number, its length and its words.
type Frontier = Vec<u32>;

impl<'a> Search<'a> {
    fn new(plan: &'a Configuration, mistake: Option<Mistake>) -> Self {
        let mut engine = Engine::new(plan, mistake);
        let first = start::world(&mut engine);
        Self {
            engine,
            seen: FingerprintSet::default(),
            origins: Vec::new(),
            first,
            report: Report {
                states: 0,
                transitions: 0,
                depth: 0,
                beyond: 0,
                histories: BTreeSet::new(),
                forms: (0, 0, 0),
                wrong: None,
                complete: true,
            },
        }
    }

    fn run(mut self, most_states: u64) -> Report {
        let mut level = Frontier::new();
        self.note(&self.first.clone(), (0, Transition::Call(0)), &mut level);
        let mut next = Successors::default();
        while !level.is_empty() && self.report.complete && self.report.wrong.is_none() {
            level = self.deepen(&level, &mut next, most_states);
            self.report.depth += u32::from(!level.is_empty());
        }
        self.report.histories = self.engine.all_histories();
        self.report.forms = self.engine.forms();
        self.report
    }

    fn deepen(&mut self, level: &[u32], next: &mut Successors, most_states: u64) -> Frontier {
        let mut deeper = Frontier::new();
        let mut rest = level;
        while let [number, length, words @ ..] = rest {
            let (words, behind) = words.split_at(*length as usize);
            rest = behind;
            let world = World::read(words);
            if let Err((last, wrong)) = self.engine.next(&world, next) {
                self.report.wrong = Some(self.describe(*number, last, wrong.to_string()));
                return deeper;
            }
            self.report.transitions += next.worlds.len() as u64;
            for (transition, world) in &next.worlds {
                self.note(world, (*number, *transition), &mut deeper);
            }
            if self.report.states >= most_states {
                self.report.complete = false;
                return deeper;
            }
        }
        self.report.beyond += std::mem::take(&mut next.beyond);
        deeper
    }

    fn note(&mut self, world: &World, path: Origin, level: &mut Frontier) {
        if !self.seen.insert(world.fingerprint()) {
            return;
        }
        let number = u32::try_from(self.origins.len()).expect("fewer than 2^32 worlds fit into memory");
        self.origins.push(path);
        self.report.states += 1;
        let mut words = [0; MAX_WORDS];
        let length = world.write(&mut words);
        level.extend([number, u32::try_from(length).unwrap_or(u32::MAX)]);
        level.extend_from_slice(&words[..length]);
    }

    /// The path to world `number` and the violation there.
    fn describe(&mut self, number: u32, last: Transition, wrong: String) -> Counterexample {
        let mut path = vec![last];
        let mut at = number;
        while at != 0 {
            let (from, transition) = self.origins[at as usize];
            path.push(transition);
            at = from;
        }
        path.reverse();
        Counterexample { wrong, steps: narration::describe(&mut self.engine, &self.first, &path) }
    }
}
