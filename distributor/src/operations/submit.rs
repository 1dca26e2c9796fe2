//! Accepts validated submissions and batches, once per idempotency key.

use api_common::TenantId;
use std::time::Duration;

use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::submission::{Batch, RETRIES_DEFAULT, Submission};
use distributor_api::{BatchId, DistributionId};
use error::{Error, Result};

use super::completion::{advance_batch, refresh, refresh_alone};
use super::context::Context;
use super::routing::Router;
use crate::model::events::event::Event;
use crate::model::messages::distribution::{NewDistribution, TIMEOUT_DEFAULT};
use crate::model::messages::submission::{Idempotency, in_item, receivers};
use crate::model::routing::rule::Routing;
use crate::model::tenants::caller::Caller;
use crate::store::audit::Resource;
use crate::store::batches::{self, BatchRow};
use crate::store::distributions;

#[derive(Debug)]
pub(crate) struct Submitted {
    pub(crate) id: DistributionId,
    pub(crate) deliveries: usize,
    /// False if the request repeats an earlier one.
    pub(crate) is_new: bool,
}

impl Submitted {
    /// What an earlier request with this key has stored. Fails if that had another body.
    pub(super) fn find(cx: &mut Context<'_>, caller: &Caller, idempotency: &Idempotency) -> Result<Option<Self>> {
        let Some(key) = &idempotency.key else { return Ok(None) };
        let Some(earlier) = distributions::find_by_key(cx.tx, &caller.tenant, key)? else {
            return Ok(None);
        };
        if earlier.body_hash.as_ref() != Some(&idempotency.hash) {
            return Err(Error::key_reused(earlier.id));
        }
        Ok(Some(Self {
            id: earlier.id,
            deliveries: earlier.deliveries,
            is_new: false,
        }))
    }
}

pub(crate) fn submit(
    cx: &mut Context<'_>,
    caller: &Caller,
    submission: &Submission,
    idempotency: &Idempotency,
) -> Result<Submitted> {
    if let Some(earlier) = Submitted::find(cx, caller, idempotency)? {
        return Ok(earlier);
    }
    let router = Router::load(cx, &caller.tenant, submission.is_published())?;
    let submitted = store(cx, caller, &router, submission, Origin::Request(idempotency))?;
    if submitted.deliveries == 0 {
        refresh(cx, &submitted.id)?;
    }
    Ok(submitted)
}

#[derive(Debug)]
pub(crate) struct SubmittedBatch {
    pub(crate) id: BatchId,
    pub(crate) distributions: Vec<DistributionId>,
    /// How many of them have no receiver.
    pub(crate) unrouted: u64,
    /// False if the request repeats an earlier one.
    pub(crate) is_new: bool,
}

/// Stores a batch under `id`. With that id a retry finds the batch after a commit whose reply was lost.
pub(crate) fn submit_batch(
    cx: &mut Context<'_>,
    caller: &Caller,
    id: &BatchId,
    batch: &Batch,
    idempotency: &Idempotency,
) -> Result<SubmittedBatch> {
    let (id, distributions, is_new) = match batches::find(cx.tx, &caller.tenant, id, idempotency.key.as_deref())? {
        Some(earlier) if earlier.body_hash != idempotency.hash => return Err(Error::key_reused(earlier.id)),
        Some(earlier) => (earlier.id.clone(), batches::distributions(cx.tx, &earlier.id)?, false),
        None => (id.clone(), store_batch(cx, caller, id, batch, idempotency)?, true),
    };
    let unrouted = batches::count_unrouted(cx.tx, &id)?;
    Ok(SubmittedBatch {
        id,
        distributions,
        unrouted,
        is_new,
    })
}

fn store_batch(
    cx: &mut Context<'_>,
    caller: &Caller,
    id: &BatchId,
    batch: &Batch,
    idempotency: &Idempotency,
) -> Result<Vec<DistributionId>> {
    let callback_url = batch.options.callback_url.as_ref();
    let row = BatchRow {
        id: id.clone(),
        owner: caller.tenant.clone(),
        idempotency_key: idempotency.key.clone(),
        body_hash: idempotency.hash.clone(),
        created_at: cx.now,
        is_sequential: batch.options.parallel_execution == Some(false),
        fails_fast: batch.options.fail_fast == Some(true),
        callback_url: callback_url.map(|url| cx.vault.seal_text(url)).transpose()?,
        creator: caller.creator,
        chain: caller.chain.clone(),
    };
    batches::insert(cx.tx, &row)?;
    let publishes = batch.distributions.iter().any(Submission::is_published);
    let router = Router::load(cx, &caller.tenant, publishes)?;
    let mut stored = Vec::with_capacity(batch.distributions.len());
    for (index, submission) in batch.distributions.iter().enumerate() {
        let submitted = store(cx, caller, &router, submission, Origin::Batch(&row));
        stored.push(submitted.map_err(in_item("distributions", index))?);
    }
    // Distributions without receivers end here, once the whole batch is stored.
    for unrouted in stored.iter().filter(|submitted| submitted.deliveries == 0) {
        refresh_alone(cx, &unrouted.id)?;
    }
    advance_batch(cx, id)?;
    Ok(stored.into_iter().map(|submitted| submitted.id).collect())
}

/// How a submission has arrived.
#[derive(Debug, Clone, Copy)]
enum Origin<'a> {
    Request(&'a Idempotency),
    Batch(&'a BatchRow),
}

fn store(
    cx: &mut Context<'_>,
    caller: &Caller,
    router: &Router,
    submission: &Submission,
    origin: Origin<'_>,
) -> Result<Submitted> {
    let (owner, options, payload) = (&caller.tenant, &submission.options, submission.payload.get());
    let event = Event {
        data_subject: submission.metadata.data_subject.as_deref(),
        ..Event::new(&submission.data_type, cx.now, payload, caller.creator, &caller.chain)
    };
    let routing = if submission.is_published() {
        router.route(cx, &event)?
    } else {
        Routing {
            receivers: receivers(submission.targets(), &router.destinations, cx.vault)?,
            ..Routing::default()
        }
    };
    let timeout = options.timeout_seconds.map(|sec| Duration::from_secs(sec.into()));
    let callback_url = options.callback_url.as_ref().map(|url| cx.vault.seal_text(url));
    let mut distribution = NewDistribution {
        tenant_id: submission.tenant_id.as_deref().unwrap_or(owner),
        priority: routing.priority.unwrap_or(submission.priority),
        payload: routing.payload.as_deref().unwrap_or(payload),
        rule_input: routing.rule_input.as_ref(),
        expires_at: cx.now + timeout.unwrap_or(TIMEOUT_DEFAULT),
        max_retries: options.max_retries.or(Some(RETRIES_DEFAULT)),
        callback_url: callback_url.transpose()?,
        ..NewDistribution::new(owner, &event, cx.now)
    };
    match origin {
        Origin::Request(Idempotency { key, hash }) => {
            (distribution.idempotency_key, distribution.body_hash) = (key.as_deref(), Some(hash.as_str()));
        }
        Origin::Batch(batch) => (distribution.batch_id, distribution.is_held) = (Some(&batch.id), batch.is_sequential),
    }
    let id = distributions::insert(cx.tx, cx.vault, distribution, &routing.receivers, cx.now)?;
    let destinations = routing.receivers.len();
    accept(cx, owner, id, &submission.data_type, destinations)
}

/// Adds a new distribution to the audit log, and returns the result of its submission.
pub(super) fn accept(
    cx: &mut Context<'_>,
    owner: &TenantId,
    id: DistributionId,
    data_type: &str,
    destinations: usize,
) -> Result<Submitted> {
    let details = AuditDetails::Submission {
        data_type: data_type.to_owned(),
        destinations,
    };
    cx.audit(owner, AuditAction::Submit, Resource::Distribution(&id), details)?;
    Ok(Submitted {
        id,
        deliveries: destinations,
        is_new: true,
    })
}
