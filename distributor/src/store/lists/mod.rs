//! The tables `list_…`, which [`crate::model::lists`] explains.
//!
//! `CROSS JOIN` tells SQLite to read the left table first.

mod read;
mod write;

use db::{Row, Transaction, params, sql};
use distributor_api::DistributionId;

pub(super) use self::read::View;
pub(crate) use self::write::{apply, apply_changes, has_changes};
use super::Result;
use super::lookup::{by_ids, id_list};
use crate::model::lists::{Entry, Series};

/// Notes that a distribution or one of its deliveries was added, changed or deleted.
pub(crate) fn note_change(tx: &mut dyn Transaction, id: &DistributionId) -> Result<()> {
    tx.send("INSERT INTO list_changes (distribution_id) VALUES ($1)", params![id])
}

/// The entries that are stored for these distributions.
fn stored_entries(tx: &mut dyn Transaction, ids: &[&str]) -> Result<Vec<(Series, Entry)>> {
    let query = sql!(
        "SELECT {}, created_at, e.id, distribution_id, duration_ms, reference
         FROM list_entries AS e CROSS JOIN list_series AS s WHERE s.id = series AND distribution_id IN ({})",
        db::columns::<Series>(),
        id_list()
    );
    by_ids(tx, query, ids)?.iter().map(parse).collect()
}

/// The entries that these distributions should have.
fn current_entries(tx: &mut dyn Transaction, ids: &[&str]) -> Result<Vec<(Series, Entry)>> {
    const SHARED: &str = "owner, data_type, created_at, j.id AS distribution_id,
        CASE WHEN j.creator = 'staff' THEN 1 ELSE 0 END AS is_for_staff, CASE WHEN callback_of IS NULL THEN 0 ELSE 1 END AS is_callback";
    let distributions = sql!(
        "SELECT {SHARED}, 'distribution' AS kind, tenant_id AS label, status, NULL AS destination_id, id,
             completed_at - created_at AS duration_ms, NULL AS reference
         FROM distribution_jobs AS j WHERE id IN ({}) AND callback_of IS NULL",
        id_list()
    );
    let messages = sql!(
        "SELECT {SHARED}, 'message' AS kind, destination_name AS label, d.status, destination_id, d.id,
             response_time_ms AS duration_ms, j.reference
         FROM distribution_jobs AS j CROSS JOIN distribution_deliveries AS d WHERE d.distribution_id = j.id AND j.id IN ({})",
        id_list()
    );
    let (distributions, messages) = (by_ids(tx, distributions, ids)?, by_ids(tx, messages, ids)?);
    distributions.iter().chain(&messages).map(parse).collect()
}

fn parse(row: &Row) -> Result<(Series, Entry)> {
    Ok((row.parse()?, row.parse()?))
}

/// Each id once, in order.
fn distinct<'a>(ids: impl IntoIterator<Item = &'a DistributionId>) -> Vec<&'a str> {
    let mut ids: Vec<_> = ids.into_iter().map(DistributionId::as_str).collect();
    ids.sort();
    ids.dedup();
    ids
}
