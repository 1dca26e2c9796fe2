//! Statistics across workflows: slow runs, and performance by definition.

use clock::Timestamp;
use service::http::Json;
use workflow_api::statistics::{Performance, SlowWorkflow, SlowWorkflows};

use super::app::{AppState, JsonResult, Owner};
use crate::model::statistics::{self, WINDOW, percentile, seconds};
use crate::store::statistics::{ended_since, open_definitions, open_runs, recent_durations_ms};

/// Open workflows that have run for longer than 95 % of the recent runs of their definition.
pub(super) async fn slow(app: AppState, Owner(owner): Owner) -> JsonResult<SlowWorkflows> {
    let now_ms = app.clock.timestamp().as_millis();
    app.read(move |_, tx| {
        let mut items = Vec::new();
        for definition in open_definitions(tx, &owner)? {
            let mut durations = recent_durations_ms(tx, &owner, &definition)?;
            durations.sort_unstable();
            let Some(usual_ms) = percentile(&durations, 0.95) else {
                continue;
            };
            let slow = open_runs(tx, &owner, &definition, Timestamp::from_millis(now_ms - usual_ms))?;
            items.extend(slow.into_iter().map(|run| SlowWorkflow {
                workflow_id: run.id,
                definition: definition.clone(),
                started_at: run.started_at,
                running_sec: seconds(now_ms - run.started_at.as_millis()),
                usual_sec: seconds(usual_ms),
            }));
        }
        let count = items.len();
        Ok(Json(SlowWorkflows { count, items }))
    })
    .await
}

pub(super) async fn performance(app: AppState, Owner(owner): Owner) -> JsonResult<Performance> {
    let since = app.clock.timestamp() - WINDOW;
    app.read(move |_, tx| Ok(Json(statistics::performance(ended_since(tx, &owner, since)?))))
        .await
}
