//! Reads pages and totals. They are exact, because a read transaction sees entries, sums and notes as they were at one moment.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::ops::Range;

use db::{Transaction, columns, params, sql};
use distributor_api::DistributionId;
use distributor_api::distribution::DeliveryStatus;
use serde::Deserialize;

use super::{current_entries, distinct, stored_entries};
use crate::model::lists::{Difference, Kind, Position, Selection, Series, SeriesId, Span, Sum, middle, spans};
use crate::model::page::Page;
use crate::store::Result;
use crate::store::lookup::prefer_indexes;

/// Entries before a page that are read and dropped. More are skipped by their sums.
const OFFSET_READ_MAX: u64 = 200;

/// The entries of a [`Selection`].
#[derive(Debug)]
pub(in crate::store) struct View<'a> {
    selection: &'a Selection,
    series: HashMap<SeriesId, Series>,
    unwritten: Difference,
}

#[derive(Deserialize)]
struct OfSeries {
    series: SeriesId,
}

impl<'a> View<'a> {
    pub(in crate::store) fn open(tx: &mut dyn Transaction, selection: &'a Selection) -> Result<Self> {
        let changed: Vec<DistributionId> = tx.query_as("SELECT distribution_id FROM list_changes", &[])?;
        prefer_indexes(tx)?;
        let query =
            sql!("SELECT id AS series, {} FROM list_series WHERE owner = $1 AND kind = $2", columns::<Series>());
        let mut series = HashMap::new();
        for row in tx.query(query, params![selection.owner, selection.kind])? {
            let found = row.parse()?;
            if selection.contains(&found) {
                series.insert(row.parse::<OfSeries>()?.series, found);
            }
        }
        // Only its job says that a message is being sent.
        let running = if selection.kind == Kind::Message && !selection.statuses.is_empty() {
            running_messages(tx)?
        } else {
            HashMap::new()
        };
        let ids = distinct(changed.iter().chain(running.values()));
        let (mut stored, mut current) = (stored_entries(tx, &ids)?, current_entries(tx, &ids)?);
        for (series, _) in current.iter_mut().filter(|(_, entry)| running.contains_key(&entry.id)) {
            series.status = DeliveryStatus::Processing.name().to_owned();
        }
        stored.retain(|(series, _)| selection.contains(series));
        current.retain(|(series, _)| selection.contains(series));
        Ok(Self { selection, series, unwritten: Difference::new(stored, current) })
    }

    /// Terms that add up to the total of each series in a period. A series may occur several times.
    pub(in crate::store) fn sums(&self, tx: &mut dyn Transaction, times: &Range<i64>) -> Result<Vec<(&Series, Sum)>> {
        const OF_SUMS: &str = "SELECT s.id AS series, CAST(sum(entries) AS BIGINT) AS entries,
                CAST(sum(timed) AS BIGINT) AS timed, CAST(sum(duration_ms) AS BIGINT) AS duration_ms
            FROM list_series AS s CROSS JOIN list_sums
            WHERE owner = $1 AND kind = $2 AND series = s.id AND starts_at >= $3 AND starts_at < $4 AND width_ms = $5 GROUP BY s.id";
        const OF_ENTRIES: &str = "SELECT s.id AS series, count(*) AS entries,
                count(duration_ms) AS timed, CAST(coalesce(sum(duration_ms), 0) AS BIGINT) AS duration_ms
            FROM list_series AS s CROSS JOIN list_entries
            WHERE owner = $1 AND kind = $2 AND series = s.id AND created_at >= $3 AND created_at < $4 GROUP BY s.id";
        let (owner, kind) = (&self.selection.owner, self.selection.kind);
        let unwritten = self.unwritten.sums();
        let unwritten = unwritten.filter(|(_, entry, _)| times.contains(&entry.created_at));
        let mut terms: Vec<_> = unwritten.map(|(series, _, sum)| (series, sum)).collect();
        for Span { width_ms, times } in spans(times.clone()) {
            let rows = match width_ms {
                Some(width) => tx.query(OF_SUMS, params![owner, kind, times.start, times.end, width])?,
                None => tx.query(OF_ENTRIES, params![owner, kind, times.start, times.end])?,
            };
            for row in rows {
                if let Some(series) = self.series.get(&row.parse::<OfSeries>()?.series) {
                    terms.push((series, row.parse()?));
                }
            }
        }
        Ok(terms)
    }

    /// A page of the entries of a period, newest first.
    pub(in crate::store) fn page(
        &self,
        tx: &mut dyn Transaction,
        times: &Range<i64>,
        page: Page,
    ) -> Result<Vec<Position>> {
        // Bisects the period for the time at which the page begins.
        let (mut around, mut offset) = (times.clone(), page.offset);
        while offset > OFFSET_READ_MAX
            && let Some(middle) = middle(&around)
        {
            let mut newer = Sum::default();
            for (_, sum) in self.sums(tx, &(middle..around.end))? {
                newer += sum;
            }
            match offset.checked_sub(newer.count()) {
                Some(rest) => (offset, around.end) = (rest, middle),
                None => around.start = middle,
            }
        }
        let offset = usize::try_from(offset).unwrap_or(usize::MAX);
        let between = Position::at(times.start)..Position::at(around.end);
        let found = self.newest(tx, &between, None, offset.saturating_add(page.rows()))?;
        Ok(found.into_iter().skip(offset).collect())
    }

    /// The `limit` newest entries between two positions, newest first. With a `reference`, only those that have it.
    pub(in crate::store) fn newest(
        &self,
        tx: &mut dyn Transaction,
        between: &Range<Position>,
        reference: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Position>> {
        let added = self.unwritten.added.iter().map(|(_, entry)| entry);
        let added = added.filter(|entry| reference.is_none() || entry.reference.as_deref() == reference);
        let mut found: Vec<_> = added.map(|entry| entry.position()).collect();
        found.retain(|position| between.contains(position));
        let mut removed: HashMap<&Series, HashSet<&str>> = HashMap::new();
        for (series, entry) in &self.unwritten.removed {
            removed.entry(series).or_default().insert(&entry.id);
        }
        let keep_newest = |found: &mut Vec<Position>| {
            found.sort_by(|a, b| b.cmp(a));
            found.truncate(limit);
        };
        keep_newest(&mut found);
        for (id, newest_at) in self.heads(tx, between, reference)? {
            // Once the page is full, only entries that are newer than its last one matter.
            let start = found.get(limit - 1).unwrap_or(&between.start).created_at;
            if newest_at < start {
                break;
            }
            let removed = removed.remove(&self.series[&id]).unwrap_or_default();
            let query = format!(
                "SELECT created_at, id FROM list_entries WHERE series = $5 AND {} ORDER BY created_at DESC, id DESC LIMIT $6",
                condition(reference)
            );
            let (end, most) = (&between.end, limit.saturating_add(removed.len()));
            let entries: Vec<Position> =
                tx.query_as(&query, params![start, end.created_at, end.id, reference, id, most])?;
            found.extend(entries.into_iter().filter(|entry| !removed.contains(&*entry.id)));
            keep_newest(&mut found);
        }
        Ok(found)
    }

    /// The time of each series' newest entry between two positions, newest first.
    fn heads(
        &self,
        tx: &mut dyn Transaction,
        between: &Range<Position>,
        reference: Option<&str>,
    ) -> Result<Vec<(SeriesId, i64)>> {
        #[derive(Deserialize)]
        struct Head {
            series: SeriesId,
            newest_at: Option<i64>,
        }
        let query = format!(
            "SELECT s.id AS series,
                 (SELECT created_at FROM list_entries WHERE series = s.id AND {} ORDER BY created_at DESC LIMIT 1) AS newest_at
             FROM list_series AS s WHERE owner = $5 AND kind = $6",
            condition(reference)
        );
        let (Selection { owner, kind, .. }, Range { start, end }) = (self.selection, between);
        let values = params![start.created_at, end.created_at, end.id, reference, owner, kind];
        let heads = tx.query_as::<Head>(&query, values)?.into_iter();
        let heads = heads.filter(|head| self.series.contains_key(&head.series));
        let mut heads: Vec<_> = heads.filter_map(|head| Some((head.series, head.newest_at?))).collect();
        heads.sort_by_key(|(_, newest_at)| Reverse(*newest_at));
        Ok(heads)
    }
}

/// Selects the entries from the time `$1` to the position `$2`, `$3` that have the reference `$4`. Each form has its own index.
fn condition(reference: Option<&str>) -> &'static str {
    match reference {
        Some(_) => "reference = $4 AND created_at >= $1 AND (created_at, id) < ($2, $3)",
        None => "CAST($4 AS TEXT) IS NULL AND created_at >= $1 AND (created_at, id) < ($2, $3)",
    }
}

/// The messages that are being sent, with their distributions.
fn running_messages(tx: &mut dyn Transaction) -> Result<HashMap<String, DistributionId>> {
    #[derive(Deserialize)]
    struct Running {
        id: String,
        distribution_id: DistributionId,
    }
    let running: Vec<Running> = tx.query_as(
        "SELECT d.id, distribution_id FROM jobs CROSS JOIN distribution_deliveries AS d WHERE state = 'running' AND d.id = jobs.id",
        &[],
    )?;
    Ok(running.into_iter().map(|each| (each.id, each.distribution_id)).collect())
}
