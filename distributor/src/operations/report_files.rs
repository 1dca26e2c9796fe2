//! Accepts a finished file as a report, once per idempotency key.

use distributor_api::report_file::ReportFile;
use distributor_api::subscription::{Channel, ReportType};
use error::{Error, Result};

use super::completion::refresh;
use super::context::Context;
use super::routing::{Router, route_to_subscription};
use super::submit::{self, Submitted};
use crate::model::events::event::Event;
use crate::model::messages::distribution::NewDistribution;
use crate::model::messages::presentation::{Presentation, Source};
use crate::model::messages::submission::{Idempotency, receivers};
use crate::model::reports::report_file::{ANY_SUBSCRIPTION, Description, File};
use crate::model::routing::rule::Routing;
use crate::model::routing::subscription::StoredSubscription;
use crate::model::stored::{new_id, payload_json};
use crate::model::tenants::caller::Caller;
use crate::store::{distributions, report_files, subscriptions};

pub(crate) fn submit(
    cx: &mut Context<'_>,
    caller: &Caller,
    request: &ReportFile,
    file: &File,
    idempotency: &Idempotency,
) -> Result<Submitted> {
    if let Some(earlier) = Submitted::find(cx, caller, idempotency)? {
        return Ok(earlier);
    }
    let (id, owner) = (new_id(), &caller.tenant);
    let subscription = request.subscription_id.as_ref().map(|name| active(cx, caller, name));
    let subscription = subscription.transpose()?;
    // A customer whose subscription is named may download the file.
    let creator = subscription.as_ref().map_or(caller.creator, |to| to.creator);
    let kind = request.report_type.unwrap_or(ReportType::Generated).name();
    let payload = payload_json(&Description::new(&id, request, file))?;
    let event = Event {
        data_subject: request.metadata.data_subject.as_deref(),
        ..Event::new(kind, cx.now, &payload, creator, &caller.chain)
    };
    let router = Router::load(cx, owner, subscription.is_none() && request.destinations.is_none())?;
    let only = |receivers| Routing {
        receivers,
        ..Routing::default()
    };
    let mut routing = match (&subscription, &request.destinations) {
        (Some(to), _) => only(route_to_subscription(cx, to, &event, &router.destinations)?),
        (None, Some(targets)) => only(receivers(targets, &router.destinations, cx.vault)?),
        (None, None) => router.route(cx, &event)?,
    };
    for receiver in &mut routing.receivers {
        receiver.presentation.get_or_insert_with(Presentation::plain).source = Source::File;
    }
    let distribution = NewDistribution {
        id,
        idempotency_key: idempotency.key.as_deref(),
        body_hash: Some(&idempotency.hash),
        priority: routing.priority.unwrap_or_default(),
        max_retries: None,
        subscription_id: Some(request.subscription_id.as_deref().unwrap_or(ANY_SUBSCRIPTION)),
        ..NewDistribution::new(owner, &event, cx.now)
    };
    let id = distributions::insert(cx.tx, cx.vault, distribution, &routing.receivers, cx.now)?;
    report_files::insert(cx.tx, cx.vault, &id, file)?;
    let destinations = routing.receivers.len();
    let is_streamed = subscription.is_some_and(|to| to.spec.has_channel(Channel::DashboardNotification));
    if destinations == 0 && is_streamed {
        refresh(cx, &id)?;
    }
    submit::accept(cx, owner, id, kind, destinations)
}

fn active(cx: &mut Context<'_>, caller: &Caller, name: &str) -> Result<StoredSubscription> {
    let subscription = subscriptions::get(cx.tx, cx.vault, caller, name)?;
    if subscription.spec.is_paused() {
        return Err(Error::conflict("the subscription is paused"));
    }
    Ok(subscription)
}
