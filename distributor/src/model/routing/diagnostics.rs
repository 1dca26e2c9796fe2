//! What went wrong when a stored filter or template was evaluated, kept for its owner.
//!
//! Evaluation happens long after the request that stored the filter, so the warnings are stored with the rule or
//! subscription, and its listing shows them.

use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use distributor_api::Creator;
use distributor_api::ownership::CreatedBy;
use distributor_api::rule::Listed;
use expr::Evaluated;
use serde::Deserialize;

use crate::model::secrets::vault::{StoredJson, Vault};

/// Most warnings that are kept for one row.
const WARNINGS_MAX: usize = 5;
/// A filter that warns of every event causes one write in this time.
const REWRITE_AFTER: Duration = Duration::from_mins(1);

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

    /// The warnings that replace the stored ones. None if that is not worth a write.
    pub(crate) fn merge(&self, stored: StoredWarnings, now: Timestamp) -> Option<Vec<String>> {
        let is_recent = stored.warned_at.is_some_and(|at| now.since(at) < REWRITE_AFTER);
        let stored = stored.into_texts();
        let is_new = self.warnings.iter().any(|warning| !stored.contains(warning));
        let has_room = stored.len() < WARNINGS_MAX || self.is_final;
        if is_recent && !(is_new && has_room) {
            return None;
        }
        let mut merged = self.clone();
        stored.into_iter().for_each(|warning| merged.add(warning));
        Some(merged.warnings)
    }
}

/// The columns of a rule or subscription that hold its warnings.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct StoredWarnings<T = Vec<String>> {
    /// Newest first.
    warnings: Option<T>,
    warned_at: Option<Timestamp>,
}

/// They may quote payloads, so they are stored like those.
pub(crate) type WarningColumns = StoredWarnings<StoredJson<Vec<String>>>;

impl WarningColumns {
    pub(crate) fn open(self, vault: &Vault) -> Result<StoredWarnings, db::DbError> {
        Ok(StoredWarnings {
            warnings: self.warnings.map(|texts| vault.open_json(texts)).transpose()?,
            warned_at: self.warned_at,
        })
    }
}

impl StoredWarnings {
    fn into_texts(self) -> Vec<String> {
        self.warnings.unwrap_or_default()
    }

    /// What `reader` gets to see of the warnings of a row of `creator`.
    pub(crate) fn visible(self, reader: Creator, creator: Creator) -> Self {
        // The warnings of other rows may quote the staff's payloads.
        if !reader.is_customer() || creator.is_customer() { self } else { Self::default() }
    }

    /// Lists `item` with them. `defects` are the faults that show without any event.
    pub(crate) fn list<T>(
        self,
        item: T,
        defects: impl IntoIterator<Item = String>,
        tenant: TenantId,
        created_by: Option<CreatedBy>,
    ) -> Listed<T> {
        Listed {
            item,
            tenant,
            created_by,
            warned_at: self.warned_at,
            warnings: defects.into_iter().chain(self.into_texts()).collect(),
        }
    }
}
