//! Statistics across workflows: slow runs, and performance by definition.

use std::collections::VecDeque;

use api_common::TenantId;
use clock::Timestamp;
use db::Transaction;
use error::Result;
use service::http::{Json, Query, Warnings};
use workflow_api::statistics::{Performance, SlowQuery, SlowWorkflow, SlowWorkflows};
use workflow_api::workflows::LIMIT_MAX;

use super::app::{AppState, JsonResult, Owner};
use super::paging::{Cursor, page_size};
use crate::model::statistics::{self, WINDOW, sample_size, seconds};
use crate::store::statistics::{durations_ms, open_definitions, open_runs, outcomes};

/// A page of slow workflows ends after this many definitions, or after this many that have slow workflows. Each of those
/// costs a query.
const EXAMINED_MAX: usize = 1_000;
const SLOW_DEFINITIONS_MAX: usize = 100;
/// Definitions that one query reads. A page is often full long before [`EXAMINED_MAX`].
const CHUNK: usize = 125;
/// Most definitions in the performance report.
const REPORTED_MAX: usize = 10_000;

/// Open workflows that have run for longer than 95 % of the recent runs of their definition.
pub(super) async fn slow(
    app: AppState,
    Owner(owner): Owner,
    Query(query): Query<SlowQuery>,
) -> JsonResult<SlowWorkflows> {
    let (limit, after) = (page_size(query.limit, LIMIT_MAX, LIMIT_MAX)?, Cursor::read(query.after)?);
    let now_ms = app.clock.timestamp().as_millis();
    let page = app.read(move |_, tx| slow_page(tx, &owner, &after, limit, now_ms));
    let (items, next) = page.await?;
    let (count, next) = (items.len(), next.map(|next| next.to_string()));
    Ok(Json(SlowWorkflows { count, items, next }))
}

/// The slow workflows by definition, oldest first, and where the next page starts.
fn slow_page(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    after: &Cursor,
    limit: usize,
    now_ms: i64,
) -> Result<(Vec<SlowWorkflow>, Option<Cursor>)> {
    let (mut items, mut queries) = (Vec::new(), 0);
    let mut definitions = VecDeque::from(open_definitions(tx, owner, &after.name, CHUNK + 1)?);
    for number in 0..=EXAMINED_MAX {
        if number > 0
            && number.is_multiple_of(CHUNK)
            && let Some(first) = definitions.pop_front()
        {
            definitions = open_definitions(tx, owner, &first.name, CHUNK + 1)?.into();
        }
        let Some(mut open) = definitions.pop_front() else { break };
        let start =
            if *open.name == after.name { after.clone() } else { Cursor::new(Timestamp::EPOCH, "", &open.name) };
        if number == EXAMINED_MAX || queries == SLOW_DEFINITIONS_MAX {
            return Ok((items, Some(start)));
        }
        let usual_ms = percentile::select(&mut open.recent_ms.0, 95);
        let Some(usual_ms) = usual_ms.filter(|ms| open.first_start.as_millis() < now_ms - ms) else {
            continue;
        };
        queries += 1;
        let (before, room) = (Timestamp::from_millis(now_ms - usual_ms), limit - items.len());
        let mut runs = open_runs(tx, owner, &open.name, (start.at, &start.id), before, room + 1)?;
        let has_more = runs.len() > room;
        runs.truncate(room);
        let last = runs.last();
        let next = last.map_or(start, |last| Cursor::new(last.started_at, &last.id, &open.name));
        items.extend(runs.into_iter().map(|run| SlowWorkflow {
            workflow_id: run.id,
            definition: open.name.clone(),
            started_at: run.started_at,
            running_sec: seconds(now_ms - run.started_at.as_millis()),
            usual_sec: seconds(usual_ms),
        }));
        if has_more {
            return Ok((items, Some(next)));
        }
    }
    Ok((items, None))
}

pub(super) async fn performance(app: AppState, Owner(owner): Owner, warnings: Warnings) -> JsonResult<Performance> {
    let since = app.clock.timestamp() - WINDOW;
    let report = app.read(move |_, tx| {
        let outcomes = outcomes(tx, &owner, since, REPORTED_MAX + 1)?;
        let durations = durations_ms(tx, &owner, since, sample_size(&outcomes))?;
        Ok(statistics::performance(outcomes, durations.into_iter().collect()))
    });
    let mut report = report.await?;
    if report.definitions.len() > REPORTED_MAX {
        report.definitions.truncate(REPORTED_MAX);
        warnings.add(format!("only {REPORTED_MAX} definitions are shown"));
    }
    Ok(Json(report))
}
