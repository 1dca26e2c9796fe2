//! Cancels, replays and tests deliveries on request.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

use api_common::TenantId;
use clock::Timestamp;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::distribution::DistributionStatus;
use distributor_api::{DestinationId, DistributionId, Priority};
use error::{Error, Result};
use serde_json::{Map, Value};

use super::completion::refresh;
use super::context::Context;
use super::obstacles::Obstacles;
use crate::model::destinations::configuration::EndpointCheck;
use crate::model::events::event::Event;
use crate::model::events::sample;
use crate::model::messages::distribution::{Address, NewDistribution, Receiver};
use crate::model::tenants::caller::Caller;
use crate::store::audit::Resource;
use crate::store::deliveries::{self, Ended};
use crate::store::{destinations, distributions};

/// Most deliveries that one request replays. It keeps the transaction short.
const REPLAY_MAX: usize = 1_000;

/// Cancels the waiting deliveries of a distribution. Returns their number.
pub(crate) fn cancel(cx: &mut Context<'_>, caller: &Caller, id: &DistributionId) -> Result<u64> {
    let id = &distributions::get(cx.tx, &caller.tenant, caller.creator, id)?.id;
    let cancelled = deliveries::cancel_waiting(cx.tx, id, cx.now)?;
    if cancelled == 0 {
        return Err(Error::conflict("no delivery is waiting: all have ended or are being sent"));
    }
    cx.audit(&caller.tenant, AuditAction::Cancel, Resource::Distribution(id), AuditDetails::Empty {})?;
    refresh(cx, id)?;
    Ok(cancelled)
}

/// The failed deliveries that a request has found.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    admitted: Vec<Ended>,
    pub(crate) replayed: u64,
    pub(crate) skipped: u64,
    /// The different reasons for the first of those.
    pub(crate) obstacles: Vec<String>,
}

impl Replay {
    const OBSTACLES_MAX: usize = 10;

    fn add(&mut self, cx: &mut Context<'_>, obstacles: &mut Obstacles<'_>, mut delivery: Ended) -> Result<()> {
        let Some(obstacle) = obstacles.of_message(cx, &mut delivery)? else {
            self.admitted.push(delivery);
            return Ok(());
        };
        self.skipped += 1;
        if self.obstacles.len() < Self::OBSTACLES_MAX && !self.obstacles.contains(&obstacle) {
            self.obstacles.push(obstacle);
        }
        Ok(())
    }

    /// Fails if all were skipped.
    fn run(mut self, cx: &mut Context<'_>, owner: &TenantId) -> Result<Self> {
        if let Some(obstacle) = self.obstacles.first().filter(|_| self.admitted.is_empty()) {
            return Err(Error::conflict(obstacle));
        }
        self.replayed = replay(cx, owner, &self.admitted)?;
        Ok(self)
    }
}

/// Retries the failed deliveries of a distribution.
pub(crate) fn replay_distribution(
    cx: &mut Context<'_>,
    caller: &Caller,
    channels: &dyn EndpointCheck,
    id: &DistributionId,
) -> Result<Replay> {
    let id = &distributions::get(cx.tx, &caller.tenant, caller.creator, id)?.id;
    let failed = deliveries::failed_of(cx.tx, id)?;
    if failed.is_empty() {
        return Err(Error::conflict("no delivery has failed"));
    }
    let (mut found, mut obstacles) = (Replay::default(), Obstacles::new(caller, channels));
    for delivery in failed {
        found.add(cx, &mut obstacles, delivery)?;
    }
    found.run(cx, &caller.tenant)
}

/// Retries a destination's deliveries that failed in a period, such as an outage of the receiver.
pub(crate) fn replay_destination(
    cx: &mut Context<'_>,
    caller: &Caller,
    channels: &dyn EndpointCheck,
    id: &DestinationId,
    period: &Range<Timestamp>,
) -> Result<Replay> {
    let destination = destinations::lock(cx.tx, caller, id)?;
    let (mut found, mut obstacles) = (Replay::default(), Obstacles::new(caller, channels));
    if let Some(obstacle) = obstacles.of_destination(cx, id, &destination.name)? {
        return Err(Error::conflict(obstacle));
    }
    // Skipped ones stay failed. If they counted towards the limit, no request would get past them.
    let (mut rest, mut after) = (period.clone(), String::new());
    while found.admitted.len() < REPLAY_MAX {
        let page = deliveries::failed_to(cx.tx, id, &rest, &after)?;
        let Some(last) = page.last() else { break };
        (rest.start, after) = (last.completed_at.unwrap_or(rest.end), last.id.to_string());
        for delivery in page {
            found.add(cx, &mut obstacles, delivery)?;
        }
    }
    found.admitted.truncate(REPLAY_MAX);
    let found = found.run(cx, &caller.tenant)?;
    // Only staff see the entries about the single distributions.
    if let replayed @ 1.. = found.replayed
        && caller.creator.is_customer()
    {
        let (resource, details) = (Resource::Destination(&destination), AuditDetails::Replay { replayed });
        cx.audit(&caller.tenant, AuditAction::Replay, resource, details)?;
    }
    Ok(found)
}

/// Retries deliveries under their old ids.
fn replay(cx: &mut Context<'_>, owner: &TenantId, failed: &[Ended]) -> Result<u64> {
    let ids: Vec<_> = failed.iter().map(|delivery| delivery.id.as_str()).collect();
    let replayed: HashSet<_> = deliveries::replay(cx.tx, &ids, cx.now)?.into_iter().collect();
    let waiting = failed.iter().filter(|delivery| replayed.contains(delivery.id.as_str()));
    for id in BTreeSet::from_iter(waiting.map(|delivery| &delivery.distribution_id)) {
        cx.audit(owner, AuditAction::Replay, Resource::Distribution(id), AuditDetails::Empty {})?;
        // One delivery that is retried decides the status, so the others need not be read.
        distributions::set_status(cx.tx, id, DistributionStatus::Processing, cx.now)?;
    }
    Ok(replayed.len() as u64)
}

/// Sends a distribution of the type `test` to one destination.
pub(crate) fn send_test(
    cx: &mut Context<'_>,
    caller: &Caller,
    id: &DestinationId,
    data: Option<&Value>,
) -> Result<DistributionId> {
    let destination = destinations::lock(cx.tx, caller, id)?;
    // A test shows whether the receiver works now, so it does not wait for the pause after an earlier failure.
    jobs::queue::resume(cx.tx, id, cx.now)?;
    let payload = sample::labelled(data.cloned().unwrap_or_else(|| Map::new().into()));
    let event = Event {
        sequence: data.map(|_| sample::SEQUENCE),
        ..Event::new(sample::TEST, cx.now, &payload, caller.creator, &caller.chain)
    };
    let test = NewDistribution {
        priority: Priority::High,
        max_retries: Some(0),
        is_test: true,
        // A search for an order must not find a sample.
        reference: None,
        ..NewDistribution::new(&caller.tenant, &event, cx.now)
    };
    let receiver = Receiver {
        presentation: None,
        name: destination.name,
        address: Address::Registered(destination.id),
        creator: destination.creator,
        is_ordered: destination.is_ordered,
    };
    Ok(distributions::insert(cx.tx, cx.vault, test, &[receiver], cx.now)?)
}
