//! What runs have done and excused. A clean search proves nothing about faults that it never caused, or cases that it excused.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The start of a run's line with its report.
const MARK: &str = "report: ";
/// In place of an exception, for the cases that had to keep the promise.
const CHECKED: &str = "(checked)";

#[derive(Default, Serialize, Deserialize)]
pub struct Report {
    /// For each promise, its cases by the exception that applied.
    promises: BTreeMap<String, BTreeMap<String, Cases>>,
    /// How often each fault has happened.
    faults: BTreeMap<String, u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct Cases {
    all: u64,
    broken: u64,
}

impl Report {
    /// Counts a case of a promise. Returns whether it was kept or excused.
    #[must_use]
    pub fn judge(&mut self, promise: &str, is_kept: bool, exception: Option<&str>) -> bool {
        let exceptions = self.promises.entry(promise.to_owned()).or_default();
        let cases = exceptions.entry(exception.unwrap_or(CHECKED).to_owned()).or_default();
        cases.all += 1;
        cases.broken += u64::from(!is_kept);
        is_kept || exception.is_some()
    }

    /// Notes that a fault is possible, and counts it if it has happened.
    pub fn count(&mut self, fault: impl fmt::Display, has_happened: bool) {
        *self.faults.entry(fault.to_string()).or_default() += u64::from(has_happened);
    }

    pub fn to_line(&self) -> String {
        format!("{MARK}{}", serde_json::to_string(self).unwrap())
    }

    /// Adds the report in a run's output, and returns the other lines.
    pub fn take_from(&mut self, output: &str) -> String {
        let (before, rest) = output.split_once(MARK).expect("a report");
        let (json, after) = rest.split_once('\n').unwrap();
        let run: Self = serde_json::from_str(json).unwrap();
        for (promise, exceptions) in run.promises {
            let sums = self.promises.entry(promise).or_default();
            for (exception, cases) in exceptions {
                let sum = sums.entry(exception).or_default();
                (sum.all, sum.broken) = (sum.all + cases.all, sum.broken + cases.broken);
            }
        }
        for (fault, count) in run.faults {
            *self.faults.entry(fault).or_default() += count;
        }
        format!("{before}{after}")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:44} {:>8} {:>8} {:>8} {:>8}",
            "promise, and its exceptions", "cases", "tested", "covered", "excused"
        )?;
        for (promise, exceptions) in &self.promises {
            let all: u64 = exceptions.values().map(|cases| cases.all).sum();
            let tested = exceptions.get(CHECKED).map_or(0, |cases| cases.all);
            writeln!(f, "{promise:44} {all:8} {:6.1} %", 100.0 * tested as f64 / all as f64)?;
            for (exception, cases) in exceptions.iter().filter(|(exception, _)| *exception != CHECKED) {
                let percent = 100.0 * cases.all as f64 / all as f64;
                writeln!(f, "  {exception:60} {percent:6.1} % {:8}", cases.broken)?;
            }
        }
        let (reached, missed): (Vec<_>, Vec<_>) = self.faults.iter().partition(|(_, count)| **count > 0);
        let reached = Vec::from_iter(reached.iter().map(|(fault, count)| format!("{fault} ({count})")));
        let missed = Vec::from_iter(missed.iter().map(|(fault, _)| fault.as_str()));
        writeln!(f, "faults caused: {}", reached.join(", "))?;
        writeln!(f, "faults not reached: {}", if missed.is_empty() { "-".into() } else { missed.join(", ") })
    }
}
