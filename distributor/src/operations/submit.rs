//! Accepts validated submissions and batches, once per idempotency key or `distribution_id`.

use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::tenant::Tenant;
use distributor_api::{BatchId, DistributionId, Priority};
use error::{Error, Result};

use super::completion::{advance_batches, refresh, refresh_alone};
use super::context::Context;
use super::routing::Router;
use crate::model::events::event::Event;
use crate::model::messages::distribution::NewDistribution;
use crate::model::messages::submission::{Idempotency, in_item};
use crate::model::messages::terms::Terms;
use crate::model::routing::rule::Routing;
use crate::model::routing::subscription::StoredSubscription;
use crate::model::stored::new_id;
use crate::model::tenants::caller::Caller;
use crate::model::with_terms::{Batch, Submission};
use crate::store::audit::Resource;
use crate::store::batches::{self, BatchRow};
use crate::store::{distributions, subscriptions, tenants};

#[derive(Debug)]
pub(crate) struct Submitted {
    pub(crate) id: DistributionId,
    pub(crate) deliveries: usize,
    /// Neither an address nor the stream of a subscription gets it.
    pub(crate) is_unrouted: bool,
    /// False if the request repeats an earlier one.
    pub(crate) is_new: bool,
    pub(crate) warnings: Vec<String>,
}

impl Submitted {
    /// What an earlier request with this key or `distribution_id` has stored. Fails if that had another body.
    pub(crate) fn find(
        cx: &mut Context<'_>,
        caller: &Caller,
        idempotency: &Idempotency,
        terms: &Terms,
    ) -> Result<Option<Self>> {
        let by_key = idempotency.key.as_ref().map(|key| distributions::find_by_key(cx.tx, &caller.tenant, key));
        let earlier = match by_key.transpose()?.flatten() {
            None => distributions::find_submitted(cx.tx, &caller.tenant, terms)?,
            found => found,
        };
        let Some(earlier) = earlier else { return Ok(None) };
        if !idempotency.matches(earlier.body_hash.as_deref(), earlier.terms_hash.as_deref()) {
            return Err(Error::key_reused(earlier.id));
        }
        Ok(Some(Self {
            id: earlier.id,
            deliveries: earlier.deliveries,
            is_unrouted: earlier.deliveries == 0 && !earlier.is_streamed,
            is_new: false,
            warnings: Vec::new(),
        }))
    }
}

pub(crate) fn submit(
    cx: &mut Context<'_>,
    caller: &Caller,
    submission: &Submission,
    idempotency: &Idempotency,
) -> Result<Submitted> {
    if let Some(earlier) = Submitted::find(cx, caller, idempotency, &submission.terms)? {
        return Ok(earlier);
    }
    let router = Router::load(cx, &caller.tenant, submission.is_published())?;
    let submitted = store(cx, caller, &router, submission, Some(idempotency), None)?;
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
    pub(crate) warnings: Vec<String>,
}

/// Stores a batch under `id`. With that id a retry finds the batch after a commit whose reply was lost.
pub(crate) fn submit_batch(
    cx: &mut Context<'_>,
    caller: &Caller,
    id: &BatchId,
    batch: &Batch,
    idempotency: &Idempotency,
) -> Result<SubmittedBatch> {
    if let Some(earlier) = SubmittedBatch::find(cx, caller, id, batch, idempotency)? {
        return Ok(earlier);
    }
    let (mut distributions, mut warnings) = (Vec::new(), Vec::new());
    for (index, item) in store_batch(cx, caller, id, batch, idempotency)?.into_iter().enumerate() {
        let repeated =
            (!item.is_new).then(|| "distribution_id was submitted before, so it is not sent again".to_owned());
        warnings
            .extend(item.warnings.iter().chain(&repeated).map(|warning| format!("distributions[{index}].{warning}")));
        distributions.push(item.id);
    }
    Ok(SubmittedBatch {
        id: id.clone(),
        distributions,
        unrouted: batches::count_unrouted(cx.tx, id)?,
        is_new: true,
        warnings,
    })
}

impl SubmittedBatch {
    /// What the same request has stored under this id, its key, or one of its `distribution_id`s. Fails if the key had another body.
    pub(crate) fn find(
        cx: &mut Context<'_>,
        caller: &Caller,
        id: &BatchId,
        batch: &Batch,
        idempotency: &Idempotency,
    ) -> Result<Option<Self>> {
        let is_same = |row: &BatchRow| idempotency.matches(Some(&row.body_hash), row.terms_hash.as_deref());
        let named =
            batch.distributions.iter().map(|item| distributions::find_submitted(cx.tx, &caller.tenant, &item.terms));
        let named = named.collect::<Result<Vec<_>, _>>()?;
        let earlier = match batches::find(cx.tx, &caller.tenant, id, idempotency.key.as_deref())? {
            Some(earlier) if !is_same(&earlier) => return Err(Error::key_reused(earlier.id)),
            None if named.iter().all(Option::is_some) => {
                // The same batch has stored the newest item, or else has repeated them all.
                let newest = named.iter().flatten().filter_map(|item| item.batch_id.clone()).max();
                let first = named.iter().flatten().next();
                let repeating = first.map(|item| batches::repeating(cx.tx, &item.id)).transpose()?;
                let ids = newest.into_iter().chain(repeating.into_iter().flatten());
                let mut rows = ids.filter_map(|id| batches::find(cx.tx, &caller.tenant, &id, None).transpose());
                rows.find(|row| row.as_ref().map_or(true, is_same)).transpose()?
            }
            found => found,
        };
        let Some(BatchRow { id, .. }) = earlier else {
            return Ok(None);
        };
        // An item with a `distribution_id` may belong to an even earlier request.
        let mut others = batches::distributions(cx.tx, &id)?;
        others.retain(|other| named.iter().flatten().all(|item| item.id != *other));
        let mut others = others.into_iter();
        let distributions =
            named.into_iter().filter_map(|item| item.map(|item| item.id).or_else(|| others.next())).collect();
        Ok(Some(Self {
            unrouted: batches::count_unrouted(cx.tx, &id)?,
            id,
            distributions,
            is_new: false,
            warnings: Vec::new(),
        }))
    }
}

fn store_batch(
    cx: &mut Context<'_>,
    caller: &Caller,
    id: &BatchId,
    batch: &Batch,
    idempotency: &Idempotency,
) -> Result<Vec<Submitted>> {
    let callback_url = batch.options.callback_url.as_ref();
    let row = BatchRow {
        id: id.clone(),
        owner: caller.tenant.clone(),
        idempotency_key: idempotency.key.clone(),
        body_hash: idempotency.hash.clone(),
        terms_hash: idempotency.terms_hash.clone(),
        created_at: cx.now,
        is_sequential: batch.options.parallel_execution == Some(false),
        fails_fast: batch.options.fail_fast == Some(true),
        callback_url: callback_url.map(|url| cx.vault.seal_text(url)).transpose()?,
        creator: caller.creator,
        chain: caller.chain.clone(),
    };
    batches::insert(cx.tx, &row)?;
    let publishes = batch.distributions.iter().any(|item| item.is_published());
    let router = Router::load(cx, &caller.tenant, publishes)?;
    let mut stored = Vec::with_capacity(batch.distributions.len());
    for (index, submission) in batch.distributions.iter().enumerate() {
        let own = submission.terms.distribution_id.is_some().then(|| Idempotency::of_submission(submission));
        let earlier = own.as_ref().and_then(|own| Submitted::find(cx, caller, own, &submission.terms).transpose());
        let submitted = earlier.unwrap_or_else(|| store(cx, caller, &router, submission, own.as_ref(), Some(&row)));
        let submitted = submitted.map_err(in_item("distributions", index))?;
        if !submitted.is_new {
            batches::add_repeat(cx.tx, id, &submitted.id)?;
        }
        stored.push(submitted);
    }
    // Distributions without receivers end here, once the whole batch is stored.
    for unrouted in stored.iter().filter(|submitted| submitted.is_new && submitted.deliveries == 0) {
        refresh_alone(cx, &unrouted.id)?;
    }
    advance_batches(cx, vec![id.clone()])?;
    Ok(stored)
}

fn store(
    cx: &mut Context<'_>,
    caller: &Caller,
    router: &Router,
    submission: &Submission,
    idempotency: Option<&Idempotency>,
    batch: Option<&BatchRow>,
) -> Result<Submitted> {
    let (options, terms, payload) = (&submission.options, &submission.terms, submission.payload.get());
    let id = new_id();
    let event = Event {
        tenant_id: submission.tenant_id.as_deref(),
        ..Event::new(&submission.data_type, cx.now, payload, caller.creator, &caller.chain).submitted(&id, terms)
    };
    let subscription = addressed(cx, caller, terms.subscription_id.as_deref(), terms)?;
    let routing = router.route_to(cx, &event, subscription.as_ref(), submission.targets())?;
    let timeout = options.timeout_seconds.map(|sec| Duration::from_secs(sec.into()));
    let callback_url = options.callback_url.as_ref().or(terms.callback_url.as_ref());
    let named_priority = Some(submission.priority).filter(|priority| *priority != Priority::Normal);
    let defaults = NewDistribution::new(&caller.tenant, &event, cx.now);
    let distribution = NewDistribution {
        priority: named_priority.unwrap_or(defaults.priority),
        payload: routing.payload.as_deref().unwrap_or(payload),
        rule_input: routing.rule_input.as_ref(),
        expires_at: timeout
            .map_or(defaults.expires_at, |timeout| (cx.now + timeout).min(terms.expiry().unwrap_or(Timestamp::MAX))),
        has_own_expiry: defaults.has_own_expiry || timeout.is_some(),
        max_retries: options.max_retries.or(terms.max_retries).or(defaults.max_retries),
        callback_url: callback_url.map(|url| cx.vault.seal_text(url)).transpose()?,
        batch_id: batch.map(|batch| &batch.id),
        is_held: batch.is_some_and(|batch| batch.is_sequential),
        ..defaults
    };
    accept(cx, distribution, &routing, idempotency)
}

/// The subscription of this name, if there is a name.
pub(super) fn addressed(
    cx: &mut Context<'_>,
    caller: &Caller,
    name: Option<&str>,
    terms: &Terms,
) -> Result<Option<StoredSubscription>> {
    let Some(name) = name else { return Ok(None) };
    let subscription = subscriptions::get(cx.tx, cx.vault, caller, name)?;
    subscription.check_addressable(terms).map(|()| Some(subscription))
}

/// Stores a submitted distribution, and adds it to the audit log.
pub(super) fn accept(
    cx: &mut Context<'_>,
    distribution: NewDistribution<'_>,
    routing: &Routing,
    idempotency: Option<&Idempotency>,
) -> Result<Submitted> {
    let (owner, destinations) = (distribution.owner, routing.receivers.len());
    let warnings = review_terms(cx, owner, distribution.terms, &routing.subscribers)?;
    let details = AuditDetails::Submission { data_type: distribution.data_type.to_owned(), destinations };
    let distribution = NewDistribution {
        priority: routing.priority.unwrap_or(distribution.priority),
        is_streamed: routing.is_streamed,
        idempotency_key: idempotency.and_then(|own| own.key.as_deref()),
        body_hash: idempotency.map(|own| own.hash.as_str()),
        terms_hash: idempotency.and_then(|own| own.terms_hash.as_deref()),
        ..distribution
    };
    let id = distributions::insert(cx.tx, cx.vault, distribution, &routing.receivers, cx.now)?;
    cx.audit(owner, AuditAction::Submit, Resource::Distribution(&id), details)?;
    Ok(Submitted {
        id,
        deliveries: destinations,
        is_unrouted: destinations == 0 && !routing.is_streamed,
        is_new: true,
        warnings,
    })
}

/// Fails for a new message that has expired. Returns warnings of the terms that cannot be met, if these subscribers are `reached`.
pub(crate) fn review_terms(
    cx: &mut Context<'_>,
    owner: &TenantId,
    terms: &Terms,
    reached: &[String],
) -> Result<Vec<String>> {
    if let Some(at) = terms.expiry().filter(|at| *at <= cx.now) {
        return Err(Error::invalid("expires_at", format!("{at} has passed; expected a time after {}", cx.now)));
    }
    let missed = terms.subscribers().into_iter().flatten().filter(|name| !reached.contains(name));
    let mut warnings = Vec::from_iter(missed.map(|name| {
        format!(
            "routing.target_subscribers: {name:?} gets nothing, because none of its active REAL_TIME subscriptions matches; \
             subscription_id reaches any subscription, also a customer's"
        )
    }));
    if let Some(days) = terms.retention_days() {
        let most = Tenant::from(tenants::get(cx.tx, owner)?).retention_days;
        warnings.extend(
            (days > most).then(|| format!("retention_days: {days} exceeds the tenant's {most}, which applies")),
        );
    }
    Ok(warnings)
}
