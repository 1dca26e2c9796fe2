//! Finds what is stored about a person, and erases the content of distributions.

use api_common::TenantId;
use clock::Timestamp;
use db::{Transaction, params, select};
use distributor_api::DistributionId;
use distributor_api::distribution::DeliveryStatus;
use distributor_api::privacy::Person;
use serde::Deserialize;

use super::{Result, lists, ordering, warnings};

#[derive(Debug, Deserialize)]
pub(crate) struct Mention {
    pub(crate) id: DistributionId,
    pub(crate) data_type: String,
    pub(crate) created_at: Timestamp,
}

/// The distributions about a person that follow `person.after`, oldest first.
pub(crate) fn mentions(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    person: &Person,
    limit: usize,
) -> Result<Vec<Mention>> {
    tx.query_as(
        select!(
            Mention,
            "FROM distribution_jobs WHERE owner = $1 AND data_subject = $2 AND id > $3 ORDER BY id LIMIT $4"
        ),
        params![owner, person.data_subject, person.after.as_deref().unwrap_or_default(), limit],
    )
}

/// Deletes a distribution's content and every copy of it, and cancels what has not arrived. A person's erasure, a sender's
/// `retention_days` and a tenant's all do it here.
pub(crate) fn erase_distribution(tx: &mut dyn Transaction, id: &DistributionId, now: Timestamp) -> Result<()> {
    // Deleting the job also keeps an attempt in flight from recording its response.
    let jobs = "DELETE FROM jobs WHERE id IN (SELECT id FROM distribution_deliveries WHERE distribution_id = $1)";
    tx.send(jobs, params![id])?;
    // An error may quote the payload, and a destination keeps a copy of its last one.
    tx.send(
        "UPDATE destinations SET last_error = 'the error was erased with its message' WHERE id IN (
             SELECT d.destination_id FROM distribution_deliveries AS d JOIN destinations AS t ON t.id = d.destination_id
             WHERE d.distribution_id = $1 AND t.last_error_at <= coalesce(d.completed_at, $2) AND (t.last_error = d.error_message OR EXISTS (
                 SELECT 1 FROM distribution_attempts AS a WHERE a.delivery_id = d.id AND a.error_message = t.last_error)))",
        params![id, now],
    )?;
    tx.send(
        "UPDATE distribution_deliveries SET target = NULL, error_message = NULL, completed_at = coalesce(completed_at, $2),
             status = CASE WHEN status IN ($3, $4) THEN status ELSE $5 END
         WHERE distribution_id = $1",
        params![id, now, DeliveryStatus::Success, DeliveryStatus::Failed, DeliveryStatus::Cancelled],
    )?;
    for statement in [
        "DELETE FROM distribution_payloads WHERE distribution_id = $1",
        "DELETE FROM report_files WHERE distribution_id = $1",
        "DELETE FROM stream_events WHERE distribution_id = $1",
        "UPDATE distribution_attempts SET response_body = NULL, error_message = NULL
             WHERE delivery_id IN (SELECT id FROM distribution_deliveries WHERE distribution_id = $1)",
        "UPDATE distribution_jobs SET data_subject = NULL, reference = NULL, keep_ms = NULL WHERE id = $1",
    ] {
        tx.send(statement, params![id])?;
    }
    warnings::clear_about(tx, id)?;
    // The lists have a copy of the reference.
    lists::note_change(tx, id)
}

/// Like [`erase_distribution`], for one that may not have ended. Messages that waited for it go on.
pub(crate) fn erase_open(tx: &mut dyn Transaction, id: &DistributionId, now: Timestamp) -> Result<()> {
    erase_distribution(tx, id, now)?;
    ordering::advance_after(tx, id, now)
}

/// Erases the events about a person that have no distribution, because no address wanted them.
pub(crate) fn erase_events(tx: &mut dyn Transaction, owner: &TenantId, person: &Person) -> Result<()> {
    warnings::clear(tx, owner)?;
    let delete = "DELETE FROM stream_events WHERE owner = $1 AND data_subject = $2";
    tx.send(delete, params![owner, person.data_subject])
}
