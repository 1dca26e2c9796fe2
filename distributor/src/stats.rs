//! `GET /distribution/stats`: counts, success rates and times, by type and by destination.

use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::Refusal;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::status::percentage;

/// The longest period, in hours: attempts are kept for 30 days.
pub(crate) const HOURS_MAX: i64 = 30 * 24;
/// A day, unless the caller says otherwise.
pub(crate) const HOURS_DEFAULT: i64 = 24;
/// Most lines by type, and by destination.
const LINES_MAX: i64 = 100;

/// The query.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct Period {
    hours: Option<i64>,
}

/// Figures about the distributions of the last hours.
///
/// # Errors
/// [`Refusal::Invalid`]
pub(crate) fn of(tx: &mut dyn Transaction, caller: &Caller, period: Period, now: i64) -> Result<Value, Refusal> {
    let hours = period.hours.unwrap_or(HOURS_DEFAULT);
    if !(1..=HOURS_MAX).contains(&hours) {
        return Err(Refusal::invalid("hours", format!("{hours}; expected 1 to {HOURS_MAX}")));
    }
    let visible = caller.creator.visible("distribution_jobs");
    let limits = [
        (&caller.tenant).into(),
        (now - hours * 3_600_000).into(),
        LINES_MAX.into(),
    ];
    let by_type = tx.query(
        &format!(
            "SELECT data_type, count(*), sum(CASE WHEN status = 'completed' THEN 1 ELSE 0 END),
             sum(CASE WHEN status = 'failed' THEN 1 ELSE 0 END), CAST(avg(completed_at - created_at) AS BIGINT)
         FROM distribution_jobs WHERE owner = $1 AND created_at >= $2 AND callback_of IS NULL AND {visible}
         GROUP BY data_type ORDER BY count(*) DESC, data_type LIMIT $3"
        ),
        &limits,
    )?;
    let by_destination = tx.query(
        &format!("SELECT destination_name, count(*), sum(CASE WHEN distribution_deliveries.status = 'success' THEN 1 ELSE 0 END),
             sum(CASE WHEN distribution_deliveries.status = 'failed' THEN 1 ELSE 0 END), CAST(avg(response_time_ms) AS BIGINT)
         FROM distribution_jobs JOIN distribution_deliveries ON distribution_id = distribution_jobs.id
         WHERE owner = $1 AND distribution_jobs.created_at >= $2 AND callback_of IS NULL AND {visible}
         GROUP BY destination_name ORDER BY count(*) DESC, destination_name LIMIT $3"),
        &limits,
    )?;
    let lines = |rows: &[Row], name: &str, time: &str| {
        let line = |row: &Row| {
            let (total, good, failed): (i64, i64, i64) = (row.get(1)?, row.get(2)?, row.get(3)?);
            let mut line = json!({ "total": total, "succeeded": good, "failed": failed, "success_rate": percentage(good, good + failed) });
            line[name] = row.get::<String>(0)?.into();
            line[time] = row.get::<Option<i64>>(4)?.into();
            Ok(line)
        };
        rows.iter().map(line).collect::<Result<Vec<Value>, DbError>>()
    };
    Ok(json!({
        "hours": hours,
        "data_types": lines(&by_type, "data_type", "average_completion_time_ms")?,
        "destinations": lines(&by_destination, "name", "average_response_time_ms")?,
    }))
}
