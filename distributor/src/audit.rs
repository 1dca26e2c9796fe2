//! The audit log: who changed what. It is kept for seven years, whatever else is deleted.

use std::ops::Range;

use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::time;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::status::{Filter, LIMIT_MAX};

/// Records an action of `owner`, in the transaction that performs it.
pub(crate) fn note(
    tx: &mut dyn Transaction,
    owner: &str,
    action: &str,
    (kind, id): (&str, &str),
    details: &Value,
    now: i64,
) -> Result<(), DbError> {
    tx.execute(
        "INSERT INTO audit_log (id, owner, action, resource_type, resource_id, details, created_at)
         VALUES ($1, $2, $3, $4, $5, $6, $7)",
        &[
            Uuid::now_v7().to_string().into(),
            owner.into(),
            action.into(),
            kind.into(),
            id.into(),
            details.to_string().into(),
            now.into(),
        ],
    )?;
    Ok(())
}

/// The answer of `GET /distribution/audit`, newest first.
///
/// # Errors
/// [`Refusal::Invalid`]
pub(crate) fn list(tx: &mut dyn Transaction, owner: &str, filter: &Filter) -> Result<Value, Refusal> {
    let (from, to) = filter.period()?;
    let (limit, offset) = filter.limits()?;
    Ok(json!({ "entries": entries(tx, owner, from..to, (limit, offset))? }))
}

/// The newest entries of a period, in Unix milliseconds.
pub(crate) fn between(tx: &mut dyn Transaction, owner: &str, period: Range<i64>) -> Result<Vec<Value>, DbError> {
    entries(tx, owner, period, (LIMIT_MAX, 0))
}

fn entries(
    tx: &mut dyn Transaction,
    owner: &str,
    period: Range<i64>,
    (limit, offset): (i64, i64),
) -> Result<Vec<Value>, DbError> {
    let rows = tx.query(
        "SELECT created_at, action, resource_type, resource_id, details FROM audit_log
         WHERE owner = $1 AND created_at >= $2 AND created_at < $3 ORDER BY created_at DESC, id DESC LIMIT $4 OFFSET $5",
        &[owner.into(), period.start.into(), period.end.into(), limit.into(), offset.into()],
    )?;
    let entries = rows.iter().map(|row| {
        let details: String = row.get(4)?;
        Ok::<_, DbError>(json!({
            "at": time(row, 0)?,
            "action": row.get::<String>(1)?,
            "resource_type": row.get::<String>(2)?,
            "resource_id": row.get::<String>(3)?,
            "details": serde_json::from_str::<Value>(&details).unwrap_or_default(),
        }))
    });
    entries.collect()
}
