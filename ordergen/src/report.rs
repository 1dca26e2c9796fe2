//! Counts results: one log line per phase, one per new kind of error in a phase, and a summary at the end.

use std::collections::BTreeMap;
use std::fmt;

use parking_lot::Mutex;

/// The results of a run's orders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    /// Orders that the system accepted, each counted once.
    pub accepted: u64,
    /// Of these, orders whose first answer was lost: a later attempt was answered 200.
    pub repeated: u64,
    /// Orders given up, because they were refused, or out of attempts or time. Such an order may still exist if its answer was
    /// lost.
    pub failed: u64,
    /// Orders that were not sent because too many were under way.
    pub skipped: u64,
    /// Orders still under way when the run was stopped; they may exist.
    pub unfinished: u64,
    /// Attempts beyond an order's first.
    pub retries: u64,
    /// Attempts answered with 429.
    pub limited: u64,
}

impl Summary {
    /// Orders that were sent.
    #[must_use]
    pub fn sent(&self) -> u64 {
        self.accepted + self.failed + self.unfinished
    }

    /// Orders answered with 201.
    #[must_use]
    pub fn created(&self) -> u64 {
        self.accepted - self.repeated
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} accepted, {} of them repeated, {} failed", self.accepted, self.repeated, self.failed)?;
        for (count, what) in [
            (self.skipped, "skipped"),
            (self.unfinished, "unfinished"),
            (self.retries, "retries"),
            (self.limited, "rate-limited"),
        ] {
            if count > 0 {
                write!(f, ", {count} {what}")?;
            }
        }
        Ok(())
    }
}

/// Errors of the current phase by class. All orders under way share it.
#[derive(Debug, Default)]
pub(crate) struct Errors(Mutex<BTreeMap<String, u64>>);

impl Errors {
    /// Counts an error; the first of its class in a phase is also logged.
    pub(crate) fn note(&self, class: &str, detail: &str) {
        let mut classes = self.0.lock();
        let first = match classes.get_mut(class) {
            Some(count) => {
                *count += 1;
                false
            }
            None => classes.insert(class.to_owned(), 1).is_none(),
        };
        drop(classes);
        if first {
            tracing::warn!(class, detail, "an attempt failed; further failures of this kind are only counted");
        }
    }

    /// The errors so far, such as `, errors: 503 × 2, connect × 7`, or an empty text. Counting starts again.
    pub(crate) fn take(&self) -> String {
        let classes = std::mem::take(&mut *self.0.lock());
        let list: Vec<String> = classes.iter().map(|(class, count)| format!("{class} × {count}")).collect();
        if list.is_empty() { String::new() } else { format!(", errors: {}", list.join(", ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_counted_by_class_and_phase() {
        let errors = Errors::default();
        assert_eq!(errors.take(), "");
        errors.note("connect", "refused");
        errors.note("503", "no quorum");
        errors.note("connect", "refused");
        assert_eq!(errors.take(), ", errors: 503 × 1, connect × 2");
        assert_eq!(errors.take(), "");
    }

    #[test]
    fn the_summary_leaves_out_what_did_not_happen() {
        let mut summary = Summary { accepted: 20, repeated: 1, ..Summary::default() };
        assert_eq!(summary.to_string(), "20 accepted, 1 of them repeated, 0 failed");
        summary.retries = 3;
        assert_eq!(summary.to_string(), "20 accepted, 1 of them repeated, 0 failed, 3 retries");
    }
}
