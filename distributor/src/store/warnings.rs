//! The warnings that are stored with rules, subscriptions and destinations.

use api_common::TenantId;
use clock::Timestamp;
use db::{Transaction, Value, columns, params};
use distributor_api::{DestinationId, DistributionId};

use super::Result;
use crate::model::routing::diagnostics::{Diagnostics, WarningColumns};
use crate::model::routing::rule::RuleId;
use crate::model::secrets::vault::Vault;
use crate::model::task::SubscriptionKey;

const DESTINATIONS: &str = "destinations";
const RULES: &str = "distribution_rules";
const SUBSCRIPTIONS: &str = "report_subscriptions";

/// A row that has warnings.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Subject<'a> {
    Destination(&'a DestinationId),
    Rule(&'a RuleId),
    Subscription(&'a SubscriptionKey),
}

/// Adds warnings to those that are stored with `subject`. Without warnings it costs no query.
pub(crate) fn record(
    tx: &mut dyn Transaction,
    vault: &Vault,
    subject: Subject<'_>,
    diagnostics: &Diagnostics,
    now: Timestamp,
) -> Result<()> {
    if diagnostics.warnings().is_empty() {
        return Ok(());
    }
    let (table, id) = match subject {
        Subject::Destination(id) => (DESTINATIONS, id.as_str()),
        Subject::Rule(id) => (RULES, id.as_str()),
        Subject::Subscription(id) => (SUBSCRIPTIONS, id.as_str()),
    };
    let query = format!("SELECT {} FROM {table} WHERE id = $1", columns::<WarningColumns>());
    let stored = tx.query_opt::<WarningColumns>(&query, params![id])?;
    let stored = stored.map(|stored| stored.open(vault)).transpose()?;
    let Some(merged) = stored.and_then(|stored| diagnostics.merge(stored, now)) else {
        return Ok(());
    };
    // The texts may quote a payload, which must stay out of the log.
    if let Subject::Destination(_) = subject {
        tracing::warn!(destination = id, "a destination has delivery_warnings; its listing shows them");
    } else {
        tracing::warn!(table, id, "a filter or template has warnings; its listing shows them");
    }
    let update = format!(
        "UPDATE {table} SET warnings = $2, warned_at = $3, warned_since = CASE WHEN warnings IS NULL THEN $3 ELSE warned_since END
         WHERE id = $1"
    );
    tx.send(&update, params![id, vault.seal_json(&merged)?, now])
}

/// Deletes all warnings of `owner`.
pub(super) fn clear(tx: &mut dyn Transaction, owner: &TenantId) -> Result<()> {
    clear_where(tx, "owner = $1 AND warnings IS NOT NULL", params![owner])
}

/// Deletes the warnings that may quote a distribution: those of its owner's rows that had any by the time of its last attempt.
pub(super) fn clear_about(tx: &mut dyn Transaction, id: &DistributionId) -> Result<()> {
    let condition = "owner = (SELECT owner FROM distribution_jobs WHERE id = $1) AND warned_since <= (
         SELECT max(used_at) FROM (SELECT created_at AS used_at FROM distribution_jobs WHERE id = $1
             UNION ALL SELECT completed_at FROM distribution_deliveries WHERE distribution_id = $1) AS uses)";
    clear_where(tx, condition, params![id])
}

fn clear_where(tx: &mut dyn Transaction, condition: &str, values: &[Value]) -> Result<()> {
    [DESTINATIONS, RULES, SUBSCRIPTIONS].iter().try_for_each(|table| {
        let update =
            format!("UPDATE {table} SET warnings = NULL, warned_at = NULL, warned_since = NULL WHERE {condition}");
        tx.send(&update, values)
    })
}
