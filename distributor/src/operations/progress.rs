//! Publishes the starts and steps of workflows. Unlike a submission, an event that nobody receives is not stored.

use api_common::checks::hash_of;
use error::{Error, Result};
use workflow_api::progress::{ProgressBatch, ProgressEvent};

use super::context::Context;
use super::routing::Router;
use crate::model::events::event::Event;
use crate::model::stored::new_id;
use crate::model::tenants::caller::Caller;
use crate::store::batches::{self, BatchRow};

fn event<'a>(progress: &'a ProgressEvent, payload: &'a str, caller: &Caller) -> Event<'a> {
    Event {
        data_subject: progress.data_subject.as_deref(),
        ..Event::new(progress.kind.name(), progress.at, payload, caller.creator, &progress.chain)
    }
}

/// Whether anybody may receive one of the events. It only reads.
pub(crate) fn is_wanted(cx: &mut Context<'_>, caller: &Caller, batch: &ProgressBatch) -> Result<bool> {
    let router = Router::load(cx, &caller.tenant, true)?;
    let mut events = batch.events.iter().map(|progress| event(progress, "null", caller));
    Ok(events.any(|event| router.may_want(&event)))
}

/// Routes the events, unless that was done for the same batch before.
pub(crate) fn publish(cx: &mut Context<'_>, caller: &Caller, batch: &ProgressBatch) -> Result<()> {
    let (id, body_hash) = (new_id(), hash_of(batch));
    let key = format!("progress {body_hash}");
    if batches::find(cx.tx, &caller.tenant, &id, Some(&key))?.is_some() {
        return Ok(());
    }
    // A batch without distributions, which records only that this one has arrived.
    let receipt = BatchRow {
        terms_hash: None,
        id,
        owner: caller.tenant.clone(),
        idempotency_key: Some(key),
        body_hash,
        created_at: cx.now,
        is_sequential: false,
        fails_fast: false,
        callback_url: None,
        creator: caller.creator,
        chain: caller.chain.clone(),
    };
    batches::insert(cx.tx, &receipt)?;
    let router = Router::load(cx, &caller.tenant, true)?;
    for progress in &batch.events {
        let payload = serde_json::to_string(&progress.data).map_err(Error::internal)?;
        router.publish(cx, &event(progress, &payload, caller), None)?;
    }
    Ok(())
}
