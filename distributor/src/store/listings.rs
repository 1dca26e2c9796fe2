//! The statuses, lists and statistics of distributions, as the API shows them.

use std::ops::Range;
use std::time::Duration;

use clock::Timestamp;
use db::{Transaction, Value, params, sql};
use distributor_api::distribution::{
    Attempt, BatchDetails, Counts, DataTypeStats, Delivery, DeliveryStatus, DestinationStats, DistributionStatus,
    DistributionSummary, Stats,
};
use distributor_api::subscription::ReportDelivery;
use distributor_api::{DeliveryId, DistributionId, LIMIT_MAX};
use jobs::JobState;
use serde::Deserialize;

use super::Result;
use super::batches::BatchRow;
use super::creators::hidden_from;
use crate::model::caller::Caller;
use crate::model::distribution::{batch_details, percentage};
use crate::model::page::Page;
use crate::model::vault::{StoredPayload, Vault};

/// Most data types, and most destinations, in the statistics.
const STATS_MAX: u32 = 100;

/// The deliveries of a distribution, in the order of its receivers.
pub(crate) fn deliveries(tx: &mut dyn Transaction, of: &DistributionId) -> Result<Vec<Delivery>> {
    #[derive(Deserialize)]
    struct JobColumns {
        state: Option<JobState>,
        error: Option<String>,
    }
    let rows = tx.query(
        "SELECT destination_name AS name, status, attempts, started_at, completed_at, response_time_ms, response_status,
             error_message, jobs.state, jobs.error
         FROM distribution_deliveries AS d LEFT JOIN jobs ON jobs.id = d.id WHERE distribution_id = $1 ORDER BY d.id",
        params![of],
    )?;
    let delivery = |row: &db::Row| {
        let (mut delivery, job): (Delivery, JobColumns) = (row.parse()?, row.parse()?);
        match job.state {
            Some(JobState::Running) => delivery.status = DeliveryStatus::Processing,
            // If its result could not be recorded, only its job has ended.
            Some(JobState::Dead) if !delivery.status.has_ended() => {
                (delivery.status, delivery.error_message) = (DeliveryStatus::Failed, job.error);
            }
            _ => {}
        }
        Ok(delivery)
    };
    rows.iter().map(delivery).collect()
}

/// The attempts of a distribution, oldest first.
pub(crate) fn attempts(tx: &mut dyn Transaction, vault: &Vault, of: &DistributionId) -> Result<Vec<Attempt>> {
    #[derive(Deserialize)]
    struct Response {
        response_body: Option<StoredPayload>,
    }
    let rows = tx.query(
        "SELECT delivery_id AS webhook_id, destination_name AS destination, attempt_number, a.status, a.started_at,
             a.response_time_ms, response_status_code AS response_status, response_body, a.error_message
         FROM distribution_attempts AS a JOIN distribution_deliveries AS d ON d.id = delivery_id
         WHERE distribution_id = $1 ORDER BY a.started_at, attempt_number LIMIT $2",
        params![of, LIMIT_MAX],
    )?;
    let attempt = |row: &db::Row| {
        let body = row.parse::<Response>()?.response_body;
        Ok(Attempt {
            response_body: body.map(|body| vault.open_payload(body)).transpose()?,
            ..row.parse()?
        })
    };
    rows.iter().map(attempt).collect()
}

/// A delivery of a report that the caller may see.
pub(crate) fn report_delivery(
    tx: &mut dyn Transaction,
    caller: &Caller,
    id: &DeliveryId,
) -> Result<Option<ReportDelivery>> {
    tx.query_opt(
        "SELECT d.id AS delivery_id, subscription_id, distribution_id AS report_id, destination_name AS channel, d.status,
             d.completed_at AS delivery_time, CASE WHEN attempts > 0 THEN attempts - 1 ELSE 0 END AS retry_count,
             error_message AS error_details
         FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = distribution_id
         WHERE d.id = $1 AND owner = $2 AND subscription_id IS NOT NULL AND j.creator IS DISTINCT FROM $3",
        params![id, caller.tenant, hidden_from(caller.creator)],
    )
}

/// Selects [`DistributionSummary`] rows. `$1` and `$2` are the statuses of successful and of failed deliveries.
const SUMMARIES: &str =
    "SELECT id AS distribution_id, tenant_id, status, data_type, created_at AS submitted_at, completed_at,
        (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = j.id) AS destinations_count,
        (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = j.id AND status = $1) AS success_count,
        (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = j.id AND status = $2) AS failure_count
    FROM distribution_jobs AS j";

pub(crate) fn batch(tx: &mut dyn Transaction, batch: &BatchRow) -> Result<BatchDetails> {
    let distributions = tx.query_as(
        sql!("{SUMMARIES} WHERE batch_id = $3 ORDER BY id"),
        params![DeliveryStatus::Success, DeliveryStatus::Failed, batch.id],
    )?;
    let average = "SELECT CAST(avg(completed_at - created_at) AS BIGINT) FROM distribution_jobs WHERE batch_id = $1";
    let average_ms = tx.query_one(average, params![batch.id])?;
    Ok(batch_details(
        batch.id.clone(),
        batch.created_at,
        distributions,
        average_ms,
    ))
}

/// Which of a caller's distributions are listed. Callbacks never are.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) period: Range<Timestamp>,
    pub(crate) tenant_id: Option<String>,
    pub(crate) status: Option<DistributionStatus>,
    pub(crate) data_type: Option<String>,
}

/// The condition of a [`Selection`], with the parameters `$3` to `$9`.
const SELECTED: &str =
    "owner = $3 AND creator IS DISTINCT FROM $4 AND callback_of IS NULL AND created_at >= $5 AND created_at < $6
    AND tenant_id = coalesce($7, tenant_id) AND status = coalesce($8, status) AND data_type = coalesce($9, data_type)";

/// One page of the selected distributions, newest first, and the counts of all of them.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    caller: &Caller,
    selection: &Selection,
    page: Page,
) -> Result<(Vec<DistributionSummary>, Counts)> {
    let Selection {
        period,
        tenant_id,
        status,
        data_type,
    } = selection;
    let hidden = hidden_from(caller.creator);
    let selected = params![
        caller.tenant,
        hidden,
        period.start,
        period.end,
        tenant_id,
        status,
        data_type
    ];
    let counts: CountColumns = tx.query_one(
        sql!(
            "SELECT {} FROM distribution_jobs WHERE {SELECTED}",
            count_columns("status")
        ),
        &[
            &params![DistributionStatus::Completed, DistributionStatus::Failed][..],
            selected,
        ]
        .concat(),
    )?;
    let (statuses, page) = (
        params![DeliveryStatus::Success, DeliveryStatus::Failed],
        params![page.limit, page.offset],
    );
    let distributions = tx.query_as(
        sql!("{SUMMARIES} WHERE {SELECTED} ORDER BY created_at DESC, id DESC LIMIT $10 OFFSET $11"),
        &[&statuses[..], selected, page].concat(),
    )?;
    Ok((distributions, counts.into()))
}

#[derive(Debug, Deserialize)]
struct CountColumns {
    total: u64,
    succeeded: u64,
    failed: u64,
}

/// Selects [`CountColumns`]. `$1` and `$2` are the values of `status` that count as success and as failure.
fn count_columns(status: &str) -> String {
    format!(
        "count(*) AS total, count(*) FILTER (WHERE {status} = $1) AS succeeded, count(*) FILTER (WHERE {status} = $2) AS failed"
    )
}

impl From<CountColumns> for Counts {
    fn from(
        CountColumns {
            total,
            succeeded,
            failed,
        }: CountColumns,
    ) -> Self {
        Self {
            total,
            succeeded,
            failed,
            success_rate: percentage(succeeded, succeeded + failed),
        }
    }
}

#[derive(Debug, Deserialize)]
struct Group {
    name: String,
    average_ms: Option<i64>,
}

/// Statistics about the caller's distributions of the last hours, for the most frequent types and destinations.
pub(crate) fn stats(tx: &mut dyn Transaction, caller: &Caller, hours: u32, now: Timestamp) -> Result<Stats> {
    let (hidden, since) = (hidden_from(caller.creator), now - Duration::from_hours(hours.into()));
    let mut groups = |name: &str, status: &str, time: &str, join: &str, statuses: &[Value]| {
        let query = format!(
            "SELECT {name} AS name, {}, CAST(avg({time}) AS BIGINT) AS average_ms FROM distribution_jobs AS j {join}
             WHERE owner = $3 AND j.creator IS DISTINCT FROM $4 AND callback_of IS NULL AND created_at >= $5
             GROUP BY name ORDER BY total DESC, name LIMIT $6",
            count_columns(status)
        );
        let rows = tx.query(
            &query,
            &[statuses, params![caller.tenant, hidden, since, STATS_MAX]].concat(),
        )?;
        let group = |row: &db::Row| Ok((row.parse()?, row.parse::<CountColumns>()?.into()));
        rows.iter().map(group).collect::<Result<Vec<(Group, Counts)>>>()
    };
    let statuses = params![DistributionStatus::Completed, DistributionStatus::Failed];
    let by_type = groups("data_type", "status", "completed_at - created_at", "", statuses)?;
    let statuses = params![DeliveryStatus::Success, DeliveryStatus::Failed];
    let join = "JOIN distribution_deliveries AS d ON distribution_id = j.id";
    let by_destination = groups("destination_name", "d.status", "response_time_ms", join, statuses)?;
    let of_type = |(group, distributions): (Group, _)| DataTypeStats {
        data_type: group.name,
        distributions,
        average_completion_time_ms: group.average_ms,
    };
    let of_destination = |(group, deliveries): (Group, _)| DestinationStats {
        name: group.name,
        deliveries,
        average_response_time_ms: group.average_ms,
    };
    Ok(Stats {
        hours,
        data_types: by_type.into_iter().map(of_type).collect(),
        destinations: by_destination.into_iter().map(of_destination).collect(),
    })
}
