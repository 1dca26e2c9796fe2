//! Exports and erases the data stored about a person.
//!
//! A submission names the person in `metadata.data_subject`.

use expr::Json;
use jobs::{Transaction, queue};
use requests::Refusal;
use requests::checks::{KEY_MAX, is_line, show_time};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::audit;
use crate::diagnostics;
use crate::distribution::refresh;
use crate::vault::Vault;

/// Distributions that one transaction deletes.
pub(crate) const BATCH: usize = 1_000;
/// An export page ends after this many distributions, or once it exceeds this many bytes.
const PAGE: usize = 1_000;
const PAGE_BYTES: usize = 16 * 1024 * 1024;

/// The body of `POST /distribution/export` and `POST /distribution/erase`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Person {
    data_subject: String,
    /// The cursor of an export: the last distribution id of the previous page.
    pub(crate) after: Option<String>,
}

/// The response of `POST /distribution/export`.
#[derive(Debug, Serialize)]
pub(crate) struct Export {
    data_subject: String,
    distributions: Vec<ExportedDistribution>,
    /// The `after` of the next page.
    next: Option<String>,
}

#[derive(Debug, Serialize)]
struct ExportedDistribution {
    distribution_id: String,
    data_type: String,
    submitted_at: String,
    payload: Option<Json>,
}

/// Checks the name of a person.
pub(crate) fn check(field: &str, name: &str) -> Result<(), Refusal> {
    if !is_line(name, KEY_MAX) {
        let issue = format!("expected 1 to {KEY_MAX} characters in one line");
        return Err(Refusal::invalid(field, issue));
    }
    Ok(())
}

/// One page of the distributions about a person, oldest first.
pub(crate) fn export(tx: &mut dyn Transaction, owner: &str, person: &Person) -> Result<Export, Refusal> {
    check("data_subject", &person.data_subject)?;
    let after = person.after.as_deref().unwrap_or_default();
    let rows = tx.query(
        "SELECT id, data_type, created_at FROM distribution_jobs
         WHERE owner = $1 AND data_subject = $2 AND id > $3 ORDER BY id LIMIT $4",
        &[
            owner.into(),
            (&person.data_subject).into(),
            after.into(),
            (PAGE as i64 + 1).into(),
        ],
    )?;
    let (mut found, mut last, mut bytes) = (Vec::new(), None, 0);
    for row in rows.iter().take(PAGE) {
        if bytes > PAGE_BYTES {
            break;
        }
        let id: String = row.get(0)?;
        let payload = tx.query(
            "SELECT payload FROM distribution_payloads WHERE distribution_id = $1",
            &[(&id).into()],
        )?;
        let payload: Option<String> = payload.first().map(|row| row.get(0)).transpose()?;
        bytes += payload.as_ref().map_or(0, String::len);
        found.push(ExportedDistribution {
            distribution_id: id.clone(),
            data_type: row.get(1)?,
            submitted_at: show_time(row.get(2)?),
            // A payload that is nested too deeply for most parsers is exported as a string.
            payload: payload.map(|payload| payload.parse().unwrap_or(Json::String(payload))),
        });
        last = Some(id);
    }
    let next = last.filter(|_| found.len() < rows.len());
    Ok(Export {
        data_subject: person.data_subject.clone(),
        distributions: found,
        next,
    })
}

/// Deletes what was sent about a person, and what receivers answered. What has not arrived is cancelled. The distributions
/// themselves stay, without the person. Returns how many distributions there were, at most [`BATCH`].
pub(crate) fn erase(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &str,
    person: &Person,
    now: i64,
) -> Result<usize, Refusal> {
    check("data_subject", &person.data_subject)?;
    let rows = tx.query(
        "SELECT id FROM distribution_jobs WHERE owner = $1 AND data_subject = $2 ORDER BY id LIMIT $3",
        &[owner.into(), (&person.data_subject).into(), (BATCH as i64).into()],
    )?;
    for row in &rows {
        let id: String = row.get(0)?;
        let deliveries = tx.query(
            "SELECT id FROM distribution_deliveries WHERE distribution_id = $1",
            &[(&id).into()],
        )?;
        for delivery in &deliveries {
            // Deleting the job also keeps an attempt in flight from recording its response.
            queue::delete(tx, &delivery.get::<String>(0)?)?;
        }
        tx.execute(
            "UPDATE distribution_deliveries SET target = NULL, error_message = NULL, completed_at = coalesce(completed_at, $2),
                 status = CASE WHEN status IN ('success', 'failed') THEN status ELSE 'cancelled' END
             WHERE distribution_id = $1",
            &[(&id).into(), now.into()],
        )?;
        for statement in [
            "DELETE FROM distribution_payloads WHERE distribution_id = $1",
            "UPDATE distribution_attempts SET response_body = NULL, error_message = NULL
             WHERE delivery_id IN (SELECT id FROM distribution_deliveries WHERE distribution_id = $1)",
            "UPDATE distribution_jobs SET data_subject = NULL WHERE id = $1",
        ] {
            tx.execute(statement, &[(&id).into()])?;
        }
        refresh(tx, vault, &id, now)?;
    }
    tx.execute(
        "DELETE FROM stream_events WHERE owner = $1 AND data_subject = $2",
        &[owner.into(), (&person.data_subject).into()],
    )?;
    diagnostics::erase(tx, owner)?;
    let details = json!({ "distributions": rows.len() });
    audit::note(tx, owner, "erase", ("person", ""), &details, now)?;
    Ok(rows.len())
}
