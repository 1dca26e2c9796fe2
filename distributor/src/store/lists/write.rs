//! Brings entries and sums up to date. One transaction does so at a time, and it locks no distribution.
//!
//! A distribution may change while it is read here. That change leaves its own note, so it is applied later.

use std::collections::{HashMap, HashSet};

use db::{Transaction, columns, params, sql};
use distributor_api::DistributionId;

use super::{current_entries, distinct, stored_entries};
use crate::model::lists::{ALL_TIME, Difference, Series, SeriesId, Sum, WIDTHS_MS};
use crate::store::Result;
use crate::store::lookup::prefer_indexes;

/// Notes that one transaction takes: more than a bulk submission or a batch of deletions leaves.
const CHANGES_MAX: usize = 5_000;

pub(crate) fn has_changes(tx: &mut dyn Transaction) -> Result<bool> {
    Ok(!tx.query("SELECT 1 FROM list_changes LIMIT 1", &[])?.is_empty())
}

/// Applies the noted changes of the oldest distributions. True if there may be more.
pub(crate) fn apply_changes(tx: &mut dyn Transaction) -> Result<bool> {
    lock(tx)?;
    let last: Option<DistributionId> = tx.query_one(
        "SELECT max(distribution_id) FROM (SELECT distribution_id FROM list_changes ORDER BY distribution_id LIMIT $1) AS oldest",
        params![CHANGES_MAX],
    )?;
    let ids: Vec<DistributionId> =
        tx.query_as("DELETE FROM list_changes WHERE distribution_id <= $1 RETURNING distribution_id", params![last])?;
    update(tx, &distinct(&ids))?;
    Ok(ids.len() >= CHANGES_MAX)
}

/// Applies the changes of these distributions at once.
pub(crate) fn apply<'a>(tx: &mut dyn Transaction, ids: impl IntoIterator<Item = &'a DistributionId>) -> Result<()> {
    lock(tx)?;
    update(tx, &distinct(ids))
}

fn lock(tx: &mut dyn Transaction) -> Result<()> {
    tx.lock::<i64>("SELECT id FROM list_lock", &[]).map(drop)
}

fn update(tx: &mut dyn Transaction, ids: &[&str]) -> Result<()> {
    prefer_indexes(tx)?;
    let difference = Difference::new(stored_entries(tx, ids)?, current_entries(tx, ids)?);
    let mut series_ids = HashMap::new();
    let mut sums: HashMap<(SeriesId, i64, i64), Sum> = HashMap::new();
    for (series, entry, sum) in difference.sums() {
        let id = match series_ids.get(series) {
            Some(id) => *id,
            None => *series_ids.entry(series).or_insert(find_or_insert(tx, series)?),
        };
        for width in WIDTHS_MS.into_iter().filter(|_| ALL_TIME.contains(&entry.created_at)) {
            *sums.entry((id, width, entry.created_at / width * width)).or_default() += sum;
        }
    }
    for (series, entry) in &difference.removed {
        tx.send(
            "DELETE FROM list_entries WHERE series = $1 AND created_at = $2 AND id = $3",
            params![series_ids[series], entry.created_at, entry.id],
        )?;
    }
    for (series, entry) in &difference.added {
        tx.send(
            "INSERT INTO list_entries (series, created_at, id, distribution_id, duration_ms, reference)
             VALUES ($1, $2, $3, $4, $5, $6)",
            params![
                series_ids[series],
                entry.created_at,
                entry.id,
                entry.distribution_id,
                entry.duration_ms,
                entry.reference
            ],
        )?;
    }
    for (key, sum) in sums {
        add_to_sum(tx, key, sum)?;
    }
    let shrunk: HashSet<_> = difference.removed.iter().map(|(series, _)| series_ids[series]).collect();
    for id in shrunk {
        tx.send(
            "DELETE FROM list_series WHERE id = $1 AND NOT EXISTS (SELECT 1 FROM list_entries WHERE series = $1)",
            params![id],
        )?;
    }
    Ok(())
}

fn find_or_insert(tx: &mut dyn Transaction, series: &Series) -> Result<SeriesId> {
    let values = params![
        series.owner,
        series.kind,
        series.label,
        series.data_type,
        series.status,
        series.destination_id,
        series.is_for_staff,
        series.is_callback
    ];
    let find =
        "SELECT id FROM list_series WHERE owner = $1 AND kind = $2 AND label = $3 AND data_type = $4 AND status = $5
        AND destination_id IS NOT DISTINCT FROM $6 AND is_for_staff = $7 AND is_callback = $8";
    if let Some(id) = tx.query_opt(find, values)? {
        return Ok(id);
    }
    let insert = sql!(
        "INSERT INTO list_series (id, {})
         VALUES (coalesce((SELECT max(id) FROM list_series), 0) + 1, $1, $2, $3, $4, $5, $6, $7, $8) RETURNING id",
        columns::<Series>()
    );
    tx.query_one(insert, values)
}

fn add_to_sum(tx: &mut dyn Transaction, (series, width_ms, starts_at): (SeriesId, i64, i64), sum: Sum) -> Result<()> {
    tx.send(
        "INSERT INTO list_sums (series, width_ms, starts_at, entries, timed, duration_ms) VALUES ($1, $2, $3, $4, $5, $6)
         ON CONFLICT (series, width_ms, starts_at) DO UPDATE SET entries = list_sums.entries + excluded.entries,
             timed = list_sums.timed + excluded.timed, duration_ms = list_sums.duration_ms + excluded.duration_ms",
        params![series, width_ms, starts_at, sum.entries, sum.timed, sum.duration_ms],
    )?;
    if sum.entries < 0 {
        tx.send(
            "DELETE FROM list_sums WHERE series = $1 AND width_ms = $2 AND starts_at = $3 AND entries = 0",
            params![series, width_ms, starts_at],
        )?;
    }
    Ok(())
}
