//! `/workflows/{id}/steps/{step}/items`: the items of a `for_each`.

use error::{Error, Result};
use service::http::{Json, Path, Query};
use workflow_api::children::{ItemList, ItemsQuery};
use workflow_api::workflows::{LIMIT_DEFAULT, LIMIT_MAX};
use workflow_api::{StatusFilter, StepId, WorkflowId};
use workflow_document::definition::Kind;

use super::app::{AppState, JsonResult, Owner};
use super::manual_actions::step_index;
use super::paging::page_size;
use super::workflows::load;
use crate::store::children::{ItemFilter, Siblings};

pub(super) async fn list(
    app: AppState,
    Owner(owner): Owner,
    Path((id, step)): Path<(WorkflowId, StepId)>,
    Query(query): Query<ItemsQuery>,
) -> JsonResult<ItemList> {
    let filter = filter(&query)?;
    app.read(move |engine, tx| {
        let (row, definition) = load(engine, tx, &owner, &id)?;
        let number = step_index(&definition, &step)?;
        if !matches!(definition.steps[number].kind, Kind::ForEach(_)) {
            return Err(Error::not_found(format!("the step {step:?} has no for_each")));
        }
        let siblings = Siblings { parent: &id, step: &step, run: row.state.steps[number].run };
        // One more than the limit shows whether there is a next page.
        let limit = filter.limit + 1;
        let mut items = siblings.items(tx, &engine.vault, ItemFilter { limit, ..filter })?;
        let next = (items.len() > filter.limit).then(|| items[filter.limit - 1].index);
        items.truncate(filter.limit);
        Ok(Json(ItemList { items, next }))
    })
    .await
}

fn filter(query: &ItemsQuery) -> Result<ItemFilter> {
    let mut filter = ItemFilter {
        status: None,
        only_deciding: false,
        from: query.after.map_or(0, |after| usize::from(after) + 1),
        limit: page_size(query.limit, LIMIT_DEFAULT, LIMIT_MAX)?,
    };
    if let Some(name) = &query.status {
        match StatusFilter::all().find(|known| known.name() == name) {
            Some(StatusFilter::Status(status)) => filter.status = Some(status),
            Some(StatusFilter::NeedsDecision) => filter.only_deciding = true,
            Some(StatusFilter::Stuck) | None => {
                let issue = format!("{name:?}; expected {}", ItemsQuery::statuses().join(", "));
                return Err(Error::invalid("status", issue));
            }
        }
    }
    Ok(filter)
}
