//! Collects the errors and warnings of a document.

use api_common::Finding;

use crate::read::Pointer;

/// Most errors, and most warnings, about one document. Further ones are only counted.
const FINDINGS_MAX: usize = 100;

/// Proof that an error has been recorded. The part that has it yields no value, and causes no further error.
///
/// To find all errors, read all fields of a part first, and apply `?` last.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reported;

pub(super) type Result<T> = std::result::Result<T, Reported>;

/// The errors, or the warnings, in the order in which they were found.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) kept: Vec<(Finding, Pointer)>,
    pub(crate) left_out: usize,
}

impl Findings {
    pub(super) fn add(&mut self, finding: Finding, pointer: Pointer) {
        let entry = (finding, pointer);
        if self.kept.contains(&entry) {
            return;
        }
        if self.kept.len() < FINDINGS_MAX {
            self.kept.push(entry);
        } else {
            self.left_out += 1;
        }
    }

    pub(super) fn count(&self) -> usize {
        self.kept.len() + self.left_out
    }
}

/// Collects results without stopping at the first error.
pub(super) fn all<T>(results: impl IntoIterator<Item = Result<T>>) -> Result<Vec<T>> {
    let results: Vec<Result<T>> = results.into_iter().collect();
    results.into_iter().collect()
}
