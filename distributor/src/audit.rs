//! The audit log: who changed what. It is kept for seven years, whatever else is deleted.

use std::ops::Range;

use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{period, time};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::caller::Caller;
use crate::creator::Creator;
use crate::status::{LIMIT_MAX, limits};

/// Records an action of the staff of `owner`, in the transaction that performs it.
pub(crate) fn note(
    tx: &mut dyn Transaction,
    owner: &str,
    action: &str,
    resource: (&str, &str),
    details: &Value,
    now: i64,
) -> Result<(), DbError> {
    note_as(Creator::Staff, tx, owner, action, resource, details, now)
}

/// Like [`note`], for a resource of `creator`. Those who see the resource see the entry.
pub(crate) fn note_as(
    creator: Creator,
    tx: &mut dyn Transaction,
    owner: &str,
    action: &str,
    (kind, id): (&str, &str),
    details: &Value,
    now: i64,
) -> Result<(), DbError> {
    tx.execute(
        "INSERT INTO audit_log (id, owner, action, resource_type, resource_id, details, created_at, creator)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $8)",
        &[
            Uuid::now_v7().to_string().into(),
            owner.into(),
            action.into(),
            kind.into(),
            id.into(),
            details.to_string().into(),
            now.into(),
            creator.into(),
        ],
    )?;
    Ok(())
}

/// The query of `GET /distribution/audit`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct AuditQuery {
    from_date: Option<String>,
    to_date: Option<String>,
    limit: Option<i64>,
    offset: Option<i64>,
}

/// The answer of `GET /distribution/audit`, newest first.
///
/// # Errors
/// [`Refusal::Invalid`]
pub(crate) fn list(tx: &mut dyn Transaction, caller: &Caller, query: &AuditQuery) -> Result<Value, Refusal> {
    let period = period(
        ("from_date", query.from_date.as_deref()),
        ("to_date", query.to_date.as_deref()),
    )?;
    let limits = limits(query.limit, query.offset)?;
    Ok(json!({ "entries": entries(tx, &caller.tenant, caller.creator, period, limits)? }))
}

/// The newest entries of a period, in Unix milliseconds, that `reader` may see.
pub(crate) fn between(
    tx: &mut dyn Transaction,
    owner: &str,
    reader: Creator,
    period: Range<i64>,
) -> Result<Vec<Value>, DbError> {
    entries(tx, owner, reader, period, (LIMIT_MAX, 0))
}

fn entries(
    tx: &mut dyn Transaction,
    owner: &str,
    reader: Creator,
    period: Range<i64>,
    (limit, offset): (i64, i64),
) -> Result<Vec<Value>, DbError> {
    let visible = reader.visible("audit_log");
    let rows = tx.query(
        &format!(
            "SELECT created_at, action, resource_type, resource_id, details FROM audit_log
             WHERE owner = $1 AND created_at >= $2 AND created_at < $3 AND {visible}
             ORDER BY created_at DESC, id DESC LIMIT $4 OFFSET $5"
        ),
        &[
            owner.into(),
            period.start.into(),
            period.end.into(),
            limit.into(),
            offset.into(),
        ],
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
