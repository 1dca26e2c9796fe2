//! Collects the errors and warnings of a document.

use api_common::Finding;

use crate::read::Pointer;

/// Most errors, and most warnings, about one document. Further ones are only counted.
const FINDINGS_MAX: usize = 100;
/// Most findings of one kind that are worked out, including repeated ones. Each may cost a search for a similar name.
const REPEATED_MAX: usize = 300;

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
    /// Including repeated ones.
    count: usize,
}

impl Findings {
    pub(super) fn add(&mut self, finding: Finding, pointer: Pointer) {
        self.count += 1;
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
        self.count
    }

    /// Whether the search for further ones should stop.
    pub(crate) fn is_full(&self) -> bool {
        self.left_out > 0 || self.count > REPEATED_MAX
    }
}

/// Collects results without stopping at the first error.
pub(super) fn all<T>(results: impl IntoIterator<Item = Result<T>>) -> Result<Vec<T>> {
    let results: Vec<Result<T>> = results.into_iter().collect();
    results.into_iter().collect()
}
