//! The status of distributions and their attempts, as the API shows it.

use jobs::db::{Row, Value as Column};
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{period, show_time, time};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::caller::Caller;

/// Most rows of a list.
pub(crate) const LIMIT_MAX: i64 = 1_000;
/// Rows of a list, unless the caller says otherwise.
pub(crate) const LIMIT_DEFAULT: i64 = 100;
/// The statuses of a distribution.
pub(crate) const STATUSES: [&str; 5] = ["pending", "processing", "completed", "failed", "cancelled"];

/// The query of `GET /distribution/list`.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Filter {
    tenant_id: Option<String>,
    status: Option<String>,
    data_type: Option<String>,
    from_date: Option<String>,
    to_date: Option<String>,
    limit: Option<i64>,
    offset: Option<i64>,
}

/// Validates the parameters `limit` and `offset`.
pub(crate) fn limits(limit: Option<i64>, offset: Option<i64>) -> Result<(i64, i64), Refusal> {
    let (limit, offset) = (limit.unwrap_or(LIMIT_DEFAULT), offset.unwrap_or(0));
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(Refusal::invalid("limit", format!("{limit}; expected 1 to {LIMIT_MAX}")));
    }
    if offset < 0 {
        return Err(Refusal::invalid("offset", format!("{offset}; expected 0 or more")));
    }
    Ok((limit, offset))
}

/// `part` as a whole percentage of `all`; 100 if `all` is 0.
pub(crate) fn percentage(part: i64, all: i64) -> i64 {
    if all == 0 { 100 } else { 100 * part / all }
}

/// The answer of `GET /distribution/{id}/status`.
///
/// # Errors
/// [`Refusal::NotFound`]
pub(crate) fn of(tx: &mut dyn Transaction, owner: &str, id: &str) -> Result<Value, Refusal> {
    let rows = tx.query(
        "SELECT tenant_id, status, priority, created_at, completed_at FROM distribution_jobs WHERE id = $1 AND owner = $2",
        &[id.into(), owner.into()],
    )?;
    let distribution = rows
        .first()
        .ok_or_else(|| Refusal::NotFound(format!("no distribution {id:?}")))?;
    // A delivery is being processed exactly while its job runs. If its result could not be recorded, only its job has ended.
    let rows = tx.query(
        "SELECT destination_name,
             CASE WHEN jobs.state = 'running' THEN 'processing'
                 WHEN jobs.state = 'dead' AND status IN ('pending', 'retry') THEN 'failed' ELSE status END,
             attempts, started_at, completed_at, response_time_ms, response_status,
             CASE WHEN jobs.state = 'dead' AND status IN ('pending', 'retry') THEN jobs.error ELSE error_message END
         FROM distribution_deliveries LEFT JOIN jobs ON jobs.id = distribution_deliveries.id
         WHERE distribution_id = $1 ORDER BY distribution_deliveries.id",
        &[id.into()],
    )?;
    let (mut destinations, mut started_at, mut response_times) = (Vec::new(), None::<i64>, Vec::new());
    let (mut succeeded, mut ended, mut attempts) = (0, 0, 0);
    for row in &rows {
        let status: String = row.get(1)?;
        succeeded += i64::from(status == "success");
        ended += i64::from(matches!(status.as_str(), "success" | "failed" | "cancelled"));
        attempts += (row.get::<i64>(2)? - 1).max(0);
        let begun: Option<i64> = row.get(3)?;
        started_at = [started_at, begun].into_iter().flatten().min();
        response_times.extend(row.get::<Option<i64>>(5)?);
        destinations.push(json!({
            "name": row.get::<String>(0)?,
            "status": status,
            "attempts": row.get::<i64>(2)?,
            "started_at": time(row, 3)?,
            "completed_at": time(row, 4)?,
            "response_time_ms": row.get::<Option<i64>>(5)?,
            "response_status": row.get::<Option<i64>>(6)?,
            "error_message": row.get::<Option<String>>(7)?,
        }));
    }
    let all = i64::try_from(rows.len()).unwrap_or(i64::MAX);
    let answered = i64::try_from(response_times.len()).unwrap_or(i64::MAX);
    let submitted_at: i64 = distribution.get(3)?;
    Ok(json!({
        "distribution_id": id,
        "tenant_id": distribution.get::<String>(0)?,
        "status": distribution.get::<String>(1)?,
        "priority": distribution.get::<String>(2)?,
        "submitted_at": show_time(submitted_at),
        "started_at": started_at.map(show_time),
        "completed_at": time(distribution, 4)?,
        "progress_percentage": percentage(ended, all),
        "destinations": destinations,
        "metrics": {
            "total_latency_ms": distribution.get::<Option<i64>>(4)?.map(|at| (at - submitted_at).max(0)),
            "average_response_time_ms": (answered > 0).then(|| response_times.iter().sum::<i64>() / answered),
            "success_rate": percentage(succeeded, all),
            "retry_count": attempts,
        },
    }))
}

/// The answer of `GET /distribution/{id}/attempts`, oldest first.
///
/// # Errors
/// [`Refusal::NotFound`]
pub(crate) fn attempts(tx: &mut dyn Transaction, caller: &Caller, id: &str) -> Result<Value, Refusal> {
    caller.need_distribution(tx, id)?;
    let rows = tx.query(
        "SELECT delivery_id, destination_name, attempt_number, distribution_attempts.status, distribution_attempts.started_at,
             distribution_attempts.response_time_ms, response_status_code, response_body, distribution_attempts.error_message
         FROM distribution_attempts JOIN distribution_deliveries ON distribution_deliveries.id = delivery_id
         WHERE distribution_id = $1 ORDER BY distribution_attempts.started_at, attempt_number LIMIT $2",
        &[id.into(), LIMIT_MAX.into()],
    )?;
    let attempt = |row: &Row| {
        Ok::<_, DbError>(json!({
            "webhook_id": row.get::<String>(0)?,
            "destination": row.get::<String>(1)?,
            "attempt_number": row.get::<i64>(2)?,
            "status": row.get::<String>(3)?,
            "started_at": time(row, 4)?,
            "response_time_ms": row.get::<i64>(5)?,
            "response_status": row.get::<Option<i64>>(6)?,
            "response_body": row.get::<Option<String>>(7)?,
            "error_message": row.get::<Option<String>>(8)?,
        }))
    };
    Ok(json!({ "attempts": rows.iter().map(attempt).collect::<Result<Vec<_>, _>>()? }))
}

/// The answer of `GET /distribution/list`, newest first.
///
/// # Errors
/// [`Refusal::Invalid`]
pub(crate) fn list(tx: &mut dyn Transaction, caller: &Caller, filter: &Filter) -> Result<Value, Refusal> {
    let (limit, offset) = limits(filter.limit, filter.offset)?;
    let period = period(
        ("from_date", filter.from_date.as_deref()),
        ("to_date", filter.to_date.as_deref()),
    )?;
    if let Some(status) = &filter.status
        && !STATUSES.contains(&status.as_str())
    {
        let issue = format!("{status:?}; expected {}", STATUSES.join(", "));
        return Err(Refusal::invalid("status", issue));
    }
    let visible = caller.creator.visible("distribution_jobs");
    let mut conditions =
        format!("owner = $1 AND callback_of IS NULL AND created_at >= $2 AND created_at < $3 AND {visible}");
    let mut values: Vec<Column> = vec![(&caller.tenant).into(), period.start.into(), period.end.into()];
    let mut demand = |condition: &str, value: Column| {
        values.push(value);
        conditions.push_str(&format!(" AND {condition} ${}", values.len()));
    };
    for (condition, text) in [
        ("tenant_id =", &filter.tenant_id),
        ("status =", &filter.status),
        ("data_type =", &filter.data_type),
    ] {
        if let Some(text) = text {
            demand(condition, text.into());
        }
    }
    let totals = tx.query(
        &format!("SELECT status, count(*) FROM distribution_jobs WHERE {conditions} GROUP BY status"),
        &values,
    )?;
    let count = |name: &str| -> Result<i64, DbError> {
        let row = totals
            .iter()
            .find(|row| row.get::<String>(0).is_ok_and(|status| status == name));
        row.map_or(Ok(0), |row| row.get(1))
    };
    let (completed, failed) = (count("completed")?, count("failed")?);
    let total = totals.iter().map(|row| row.get::<i64>(1)).sum::<Result<i64, _>>()?;
    values.extend([limit.into(), offset.into()]);
    let page = format!(
        "{conditions} ORDER BY created_at DESC, id DESC LIMIT ${} OFFSET ${}",
        values.len() - 1,
        values.len()
    );
    let rows = rows(tx, &page, &values)?;
    let shown = i64::try_from(rows.len()).unwrap_or(i64::MAX);
    Ok(json!({
        "distributions": rows,
        "pagination": { "total_count": total, "limit": limit, "offset": offset, "has_more": offset + shown < total },
        "summary": {
            "total_distributions": total,
            "completed_distributions": completed,
            "failed_distributions": failed,
            "success_rate": percentage(completed, completed + failed),
        },
    }))
}

/// A line for each distribution that meets the conditions.
pub(crate) fn rows(tx: &mut dyn Transaction, conditions: &str, values: &[Column]) -> Result<Vec<Value>, DbError> {
    let rows = tx.query(
        &format!(
            "SELECT id, tenant_id, status, data_type, created_at, completed_at,
                 (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = distribution_jobs.id),
                 (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = distribution_jobs.id AND status = 'success'),
                 (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = distribution_jobs.id AND status = 'failed')
             FROM distribution_jobs WHERE {conditions}"
        ),
        values,
    )?;
    let row = |row: &Row| {
        Ok::<_, DbError>(json!({
            "distribution_id": row.get::<String>(0)?,
            "tenant_id": row.get::<String>(1)?,
            "status": row.get::<String>(2)?,
            "data_type": row.get::<String>(3)?,
            "submitted_at": time(row, 4)?,
            "completed_at": time(row, 5)?,
            "destinations_count": row.get::<i64>(6)?,
            "success_count": row.get::<i64>(7)?,
            "failure_count": row.get::<i64>(8)?,
        }))
    };
    rows.iter().map(row).collect()
}
