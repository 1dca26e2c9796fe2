//! The statuses and lists of distributions, as the API shows them.

use std::cmp::Reverse;
use std::ops::Range;

use clock::Timestamp;
use db::{Transaction, params, sql};
use distributor_api::distribution::{Attempt, BatchDetails, Counts, Delivery, DistributionSummary};
use distributor_api::subscription::ReportDelivery;
use distributor_api::{DeliveryId, DistributionId, LIMIT_MAX};
use serde::Deserialize;

use super::batches::{BatchRow, ITEMS};
use super::creators::hidden_from;
use super::lists::View;
use super::lookup::{by_ids, id_list};
use super::totals::Totals;
use super::{Result, waiting};
use crate::model::lists::{Selection, listed_part};
use crate::model::messages::distribution::batch_details;
use crate::model::page::Page;
use crate::model::secrets::vault::{StoredPayload, Vault};
use crate::model::tenants::caller::Caller;

/// The deliveries of a distribution, in the order of its receivers.
pub(crate) fn deliveries(tx: &mut dyn Transaction, of: &DistributionId, now: Timestamp) -> Result<Vec<Delivery>> {
    let mut deliveries: Vec<Delivery> = tx.query_as(
        "SELECT destination_name AS name, status, attempts, started_at, completed_at, response_time_ms, response_status,
             error_message, id AS webhook_id, NULL AS waiting
         FROM distribution_deliveries WHERE distribution_id = $1 ORDER BY id",
        params![of],
    )?;
    let open = deliveries.iter().filter(|delivery| !delivery.status.has_ended());
    let open: Vec<_> = open.map(|delivery| delivery.webhook_id.as_str()).collect();
    let jobs = waiting::circumstances(tx, &open)?;
    for delivery in &mut deliveries {
        if let Some(job) = jobs.get(&delivery.webhook_id) {
            delivery.waiting = job.waiting(now);
            job.correct(&mut delivery.status, &mut delivery.error_message);
        }
    }
    Ok(deliveries)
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
        Ok(Attempt { response_body: body.map(|body| vault.open_payload(body)).transpose()?, ..row.parse()? })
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

/// The columns of [`DistributionSummary`], from distributions `j` with their [`DELIVERIES`].
const SUMMARIES: &str =
    "SELECT j.id AS distribution_id, tenant_id, j.status, data_type, created_at AS submitted_at, j.completed_at,
        count(d.id) AS destinations_count, count(*) FILTER (WHERE d.status = 'success') AS success_count,
        count(*) FILTER (WHERE d.status = 'failed') AS failure_count";
const DELIVERIES: &str = "LEFT JOIN distribution_deliveries AS d ON d.distribution_id = j.id";

pub(crate) fn batch(tx: &mut dyn Transaction, batch: &BatchRow) -> Result<BatchDetails> {
    let distributions = tx.query_as(
        sql!("{SUMMARIES} FROM {ITEMS} {DELIVERIES} GROUP BY place, j.id ORDER BY place"),
        params![batch.id],
    )?;
    let average = sql!("SELECT CAST(avg(completed_at - created_at) AS BIGINT) FROM {ITEMS}");
    let average_ms = tx.query_one(average, params![batch.id])?;
    Ok(batch_details(batch.id.clone(), batch.created_at, distributions, average_ms))
}

/// One page of the selected distributions of a period, newest first, and the counts of all of them. Callbacks are not listed.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    selection: &Selection,
    period: &Range<Timestamp>,
    page: Page,
) -> Result<(Vec<DistributionSummary>, Counts)> {
    let (view, times) = (View::open(tx, selection)?, listed_part(period));
    let mut totals = Totals::default();
    for (series, sum) in view.sums(tx, &times)? {
        totals.add(series, sum);
    }
    let counts = totals.counts();
    if page.offset >= counts.total {
        return Ok((Vec::new(), counts));
    }
    let positions = view.page(tx, &times, page)?;
    let ids: Vec<_> = positions.iter().map(|position| position.id.as_str()).collect();
    let rows = by_ids(
        tx,
        sql!("{SUMMARIES} FROM distribution_jobs AS j {DELIVERIES} WHERE j.id IN ({}) GROUP BY j.id", id_list()),
        &ids,
    )?;
    let mut distributions = rows.iter().map(db::Row::parse).collect::<Result<Vec<DistributionSummary>>>()?;
    distributions.sort_by_cached_key(|each| Reverse((each.submitted_at, each.distribution_id.clone())));
    Ok((distributions, counts))
}
