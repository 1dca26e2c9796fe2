//! Drawings of histories: as text for a terminal, and as SVG.
//!
//! Both have one lane per client. An operation lasts from its call to its response; one without a response stays open. Time is not to
//! scale. The drawing only shows the order of calls and responses, because mistakes happen where they are close together. A number such as
//! `#3` is the operation's place in an order that explains all responses up to the first impossible one, which is marked.

mod lanes;
mod svg;
mod text;

use std::error::Error;
use std::fmt;

use crate::history::{Entry, NEVER};
use crate::search::Checker;
use crate::violation::{Violation, ViolationKind};

/// The budget of the search that finds the response to mark. It is small, because the result only serves a drawing.
const MARK_BUDGET_STEPS: u64 = 1_000_000;

/// Most rows of a violation that are shown: a few screens.
const VIOLATION_ROWS: usize = 150;

/// The history as text of at most 120 columns. Time flows down, and each key has its own picture.
#[must_use]
pub fn text(history: &[Entry]) -> String {
    pictures(history).iter().map(|picture| text::draw(picture, None)).collect()
}

/// The history as a self-contained SVG for light and dark backgrounds. Time flows to the right, and the keys are drawn one below the other.
#[must_use]
pub fn svg(history: &[Entry]) -> String {
    svg::draw(&pictures(history))
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.kind {
            ViolationKind::NotLinearizable => "is not linearizable",
            ViolationKind::TwoHolders => "had two holders at once",
            ViolationKind::Undecided => "could not be judged",
            ViolationKind::Malformed => "has no proper history",
        };
        writeln!(f, "key {} {what}: {}", self.key, self.explanation)?;
        f.write_str(&text::draw(&Picture::of_violation(self), Some(VIOLATION_ROWS)))
    }
}

impl Error for Violation {}

/// The picture of one key.
struct Picture {
    key: u32,
    /// Sorted by call.
    history: Vec<Entry>,
    /// For each entry: its place in the order, from 1.
    positions: Vec<Option<usize>>,
    /// For each entry: whether it is marked as the violation.
    wrong: Vec<bool>,
    /// Text below the picture.
    remark: Option<String>,
}

impl Picture {
    fn of_violation(violation: &Violation) -> Self {
        let mut picture = Self::plain(violation.key, violation.history.clone());
        for (number, &position) in violation.order.iter().enumerate() {
            picture.positions[position] = Some(number + 1);
        }
        for &position in &violation.stuck {
            picture.wrong[position] = true;
        }
        picture
    }

    fn plain(key: u32, history: Vec<Entry>) -> Self {
        Self { key, positions: vec![None; history.len()], wrong: vec![false; history.len()], history, remark: None }
    }

    fn of_key(history: &[Entry]) -> Self {
        match Checker::with_budget(MARK_BUDGET_STEPS).check(history) {
            Err(violation) => {
                let mut picture = Self::of_violation(&violation);
                let what = match violation.kind {
                    ViolationKind::Undecided => "not decided",
                    _ => "wrong",
                };
                picture.remark = Some(format!("{what}: {}", violation.explanation));
                picture
            }
            Ok(_) => Self::plain(history.first().map_or(0, |entry| entry.key), history.to_vec()),
        }
    }

    /// The text beside an operation: the operation, its response and its place.
    fn label(&self, entry: usize) -> String {
        let position = self.positions[entry].map(|position| format!("  #{position}")).unwrap_or_default();
        let wrong = if self.wrong[entry] { "  ✗" } else { "" };
        format!("{}{position}{wrong}", self.history[entry])
    }
}

fn pictures(history: &[Entry]) -> Vec<Picture> {
    let mut sorted: Vec<Entry> = history.iter().filter(|entry| entry.called != NEVER).copied().collect();
    sorted.sort_by_key(|entry| (entry.key, entry.called));
    sorted.chunk_by(|a, b| a.key == b.key).map(Picture::of_key).collect()
}
