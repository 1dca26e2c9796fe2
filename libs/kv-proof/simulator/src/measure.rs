//! Mutation testing: measures how soon each mutant is detected, and pins a seed for it.

use std::fmt::Write;

use crate::catalog::{MUTANTS, pinned};
use crate::kind::Kind;
use crate::mutants::{Catalogued, Wrong};
use crate::run::{Runner, Spec};
use crate::sweep::Sweep;

/// How often and how long to search for each mutant.
#[derive(Debug, Clone, Copy)]
pub struct Effort {
    /// Number of searches, each with fresh seeds.
    pub rounds: u64,
    /// Operations after which a search gives up.
    pub operations: u64,
    /// The first seed of the first search.
    pub seed: u64,
    /// Number of worlds that run at the same time.
    pub jobs: usize,
}

/// The results for one mutant.
#[derive(Debug, Clone)]
pub struct Measured {
    /// The mutant.
    pub wrong: Wrong,
    /// For each search: the world that revealed the mutant, and the effort until then; none if the search gave up.
    pub found: Vec<Option<Found>>,
}

/// One detection.
#[derive(Debug, Clone, Copy)]
pub struct Found {
    /// The kind of world.
    pub kind: &'static str,
    /// Its seed.
    pub seed: u64,
    /// Worlds run until then.
    pub worlds: u64,
    /// Operations run until then.
    pub operations: u64,
}

/// Distance between the first seeds of two searches.
const ROUND_SEEDS: u64 = 1_000_000_000;

/// Searches for one mutant in worlds of the kinds that reveal it.
#[must_use]
pub fn measure(mutant: &Catalogued, effort: &Effort) -> Measured {
    let round = |number: u64| {
        let sweep = Sweep {
            operations: effort.operations,
            jobs: effort.jobs,
            wrong: Some(mutant.wrong),
            ..Sweep::new(mutant.kinds(), effort.seed.wrapping_add(number * ROUND_SEEDS))
        };
        let swept = sweep.run();
        swept.failures.first().map(|(spec, _)| Found {
            kind: spec.kind.name,
            seed: spec.seed,
            worlds: swept.counts.worlds,
            operations: swept.counts.operations,
        })
    };
    Measured { wrong: mutant.wrong, found: (0..effort.rounds).map(round).collect() }
}

impl Measured {
    /// A row of the table: the mutant, how often it was found, the average worlds and operations per detection, the most operations for a
    /// detection, and the first world that revealed it.
    #[must_use]
    pub fn row(&self) -> String {
        let found: Vec<Found> = self.found.iter().flatten().copied().collect();
        let mut row = format!("| {} | {} of {} |", self.wrong, found.len(), self.found.len());
        let count = found.len() as u64;
        let average = |of: fn(&Found) -> u64| found.iter().map(of).sum::<u64>().checked_div(count);
        let most = found.iter().map(|found| found.operations).max();
        for number in [average(|found| found.worlds), average(|found| found.operations), most] {
            let text = number.map_or_else(|| "–".to_owned(), grouped);
            // Writing to a string cannot fail.
            let _ = write!(row, " {text} |");
        }
        let first = found.first().map_or_else(|| "–".to_owned(), |found| format!("{} {}", found.kind, found.seed));
        let _ = write!(row, " {first} |");
        row
    }
}

/// The head of the table of [`Measured::row`]s.
pub const TABLE_HEAD: &str = "| mutant | found | worlds per detection | operations per detection | at most | the first: kind and seed |\n\
                              |---|---|---|---|---|---|";

/// `1,234,567`.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Checks and replaces the pinned worlds. A world that still reveals its mutant, and passes without it, is kept. For the other mutants, a
/// new world is searched within `operations` operations. Run this after a change of the protocol, because that changes every world. Returns
/// the text of `pins.txt`, and the mutants without a world.
#[must_use]
pub fn repin(operations: u64, jobs: usize) -> (String, Vec<Wrong>) {
    let mut text = String::from(
        "# The worlds that show each mutant in CI: its name, the kind of world, the seed. Written by `scripts/simulate-kv --repin`.\n",
    );
    let mut missing = Vec::new();
    for mutant in MUTANTS {
        let kept = pinned(mutant.wrong).filter(|(kind, seed)| detects(mutant.wrong, kind, *seed));
        let found = kept.or_else(|| find_seed(mutant, operations, jobs));
        match found {
            // Writing to a string cannot fail.
            Some((kind, seed)) => _ = writeln!(text, "{} {} {seed}", mutant.wrong, kind.name),
            None => missing.push(mutant.wrong),
        }
    }
    (text, missing)
}

fn find_seed(mutant: &Catalogued, operations: u64, jobs: usize) -> Option<(&'static Kind, u64)> {
    let sweep = Sweep { operations, jobs, wrong: Some(mutant.wrong), ..Sweep::new(mutant.kinds(), PIN_SEED) };
    let swept = sweep.run();
    let worlds = swept.failures.iter().map(|(spec, _)| (spec.kind, spec.seed));
    worlds.into_iter().find(|(kind, seed)| detects(mutant.wrong, kind, *seed))
}

/// Whether a world fails with a mutant, and passes without it.
fn detects(wrong: Wrong, kind: &'static Kind, seed: u64) -> bool {
    let mut runner = Runner::new();
    let mut fails = |wrong| runner.run(&Spec::new(kind, seed, wrong)).is_err();
    fails(Some(wrong)) && !fails(None)
}

/// The first seed of the search for worlds to pin.
const PIN_SEED: u64 = 7_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_grouped_by_thousands() {
        let texts = [0, 999, 1_000, 1_234_567].map(grouped);
        assert_eq!(texts, ["0", "999", "1,000", "1,234,567"]);
    }
}
