//! What went wrong when a stored filter or template was evaluated, kept for its owner.
//!
//! Evaluation happens long after the request that stored the filter, so the warnings are stored with the rule or
//! subscription, and its listing shows them.

use expr::Evaluated;
use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::checks::show_time;
use requests::stored::{json, text};
use serde::Serialize;

use crate::creator::Creator;

/// Most warnings that are kept for one row.
const WARNINGS_MAX: usize = 5;
/// A filter that warns of every event causes one write in this time.
const REWRITE_AFTER_MS: i64 = 60_000;

/// A row whose expressions are evaluated, by its id.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Subject<'a> {
    Rule(&'a str),
    Subscription(&'a str),
}

/// The distinct warnings of some evaluations.
#[derive(Debug, Clone, Default)]
pub(crate) struct Diagnostics {
    warnings: Vec<String>,
    has_failure: bool,
    /// No later evaluation repeats the warnings, so they must be written at once.
    is_final: bool,
}

impl Diagnostics {
    /// Adds the reason why evaluation has stopped. It displaces other warnings.
    pub(crate) fn add_final(&mut self, reason: String) {
        self.warnings.insert(0, reason);
        self.warnings.truncate(WARNINGS_MAX);
        self.is_final = true;
    }

    pub(crate) fn add(&mut self, warning: String) {
        if self.warnings.len() < WARNINGS_MAX && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Takes the warnings of the evaluation of `field`, and returns its value. `consequence` says what a failure leads to.
    pub(crate) fn value_of<T>(&mut self, field: &str, evaluated: Evaluated<T>, consequence: &str) -> Option<T> {
        if let Err(error) = &evaluated.result {
            self.has_failure = true;
            self.add(format!("{field} cannot be evaluated, so {consequence}: {error}"));
        }
        for warning in &evaluated.warnings {
            self.add(format!("{field}: {warning}"));
        }
        evaluated.result.ok()
    }

    pub(crate) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Whether an evaluation had no result.
    pub(crate) fn has_failure(&self) -> bool {
        self.has_failure
    }

    /// Adds the warnings to those that are stored with `subject`. Without warnings it costs no query.
    pub(crate) fn record(&self, subject: Subject<'_>, tx: &mut dyn Transaction, now: i64) -> Result<(), DbError> {
        if self.warnings.is_empty() {
            return Ok(());
        }
        let (table, id) = match subject {
            Subject::Rule(id) => ("distribution_rules", id),
            Subject::Subscription(id) => ("report_subscriptions", id),
        };
        let rows = tx.query(
            &format!("SELECT warnings, warned_at FROM {table} WHERE id = $1"),
            &[id.into()],
        )?;
        let Some(row) = rows.first() else { return Ok(()) };
        let stored = read_warnings(row, 0)?;
        let is_recent = row.get::<Option<i64>>(1)?.is_some_and(|at| now - at < REWRITE_AFTER_MS);
        let is_new = self.warnings.iter().any(|warning| !stored.contains(warning));
        let has_room = stored.len() < WARNINGS_MAX || self.is_final;
        if is_recent && !(is_new && has_room) {
            return Ok(());
        }
        // The texts may quote a payload, which must stay out of the log.
        tracing::warn!(table, id, "a filter or template has warnings; its listing shows them");
        let mut merged = self.clone();
        stored.into_iter().for_each(|warning| merged.add(warning));
        tx.execute(
            &format!("UPDATE {table} SET warnings = $2, warned_at = $3 WHERE id = $1"),
            &[id.into(), text(&merged.warnings).into(), now.into()],
        )?;
        Ok(())
    }
}

/// The fields that a listing adds to a rule or subscription.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct StoredWarnings {
    /// Newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warned_at: Option<String>,
}

impl StoredWarnings {
    /// Reads the columns `warnings` and `warned_at`, of which `column` is the first.
    pub(crate) fn read(row: &Row, column: usize) -> Result<Self, DbError> {
        Ok(Self {
            warnings: read_warnings(row, column)?,
            warned_at: row.get::<Option<i64>>(column + 1)?.map(show_time),
        })
    }

    /// What `reader` gets to see of a row of `creator`. `defects` are the faults that show without any event.
    pub(crate) fn shown(self, reader: Creator, creator: Creator, defects: impl IntoIterator<Item = String>) -> Self {
        // The warnings of other rows may quote the staff's payloads.
        let is_visible = !reader.is_customer() || creator.is_customer();
        let stored = if is_visible { self } else { Self::default() };
        Self {
            warnings: defects.into_iter().chain(stored.warnings).collect(),
            warned_at: stored.warned_at,
        }
    }
}

fn read_warnings(row: &Row, column: usize) -> Result<Vec<String>, DbError> {
    row.get::<Option<String>>(column)?
        .map_or(Ok(Vec::new()), |stored| json(&stored))
}

/// Deletes all warnings of `owner`. Any of them may quote a payload that is being erased.
pub(crate) fn erase(tx: &mut dyn Transaction, owner: &str) -> Result<(), DbError> {
    for table in ["distribution_rules", "report_subscriptions"] {
        let clear =
            format!("UPDATE {table} SET warnings = NULL, warned_at = NULL WHERE owner = $1 AND warnings IS NOT NULL");
        tx.execute(&clear, &[owner.into()])?;
    }
    Ok(())
}
