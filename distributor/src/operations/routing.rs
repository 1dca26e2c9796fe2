//! Routes an event to the destinations, subscriptions and streams that want it.

use std::cell::LazyCell;
use std::collections::{HashMap, HashSet};

use api_common::TenantId;
use clock::Timestamp;
use distributor_api::submission::Target;
use distributor_api::subscription::{Channel, SubscriptionType};
use distributor_api::{Creator, DestinationId};
use error::Result;

use super::context::Context;
use crate::model::destinations::destination::Subscriber;
use crate::model::destinations::destination_filter::DestinationFilter;
use crate::model::events::event::Event;
use crate::model::events::generation::family_of;
use crate::model::messages::distribution::{NewDistribution, Receiver};
use crate::model::messages::submission;
use crate::model::reports::due::TRIGGER_DELAY;
use crate::model::routing::diagnostics::Diagnostics;
use crate::model::routing::replacement::Replacement;
use crate::model::routing::rule::{ParsedRule, Routing};
use crate::model::routing::subscription::{Listener, StoredSubscription};
use crate::store::warnings::{self, Subject};
use crate::store::{destinations, distributions, rules, streams, subscriptions};

/// The possible receivers of one owner's events, and the owner's rules.
#[derive(Debug)]
pub(crate) struct Router {
    owner: TenantId,
    pub(super) destinations: Vec<Subscriber>,
    filters: HashMap<DestinationId, DestinationFilter>,
    listeners: Vec<Listener>,
    rules: Vec<ParsedRule>,
    /// When the stream of all events was opened. None if it is not open.
    stream_since: Option<Timestamp>,
}

impl Router {
    /// Without `publishes` it loads only the destinations, which is enough for named receivers.
    pub(crate) fn load(cx: &mut Context<'_>, owner: &TenantId, publishes: bool) -> Result<Self> {
        let mut router = Self {
            owner: owner.clone(),
            destinations: destinations::subscribers(cx.tx, owner)?,
            filters: HashMap::new(),
            listeners: Vec::new(),
            rules: Vec::new(),
            stream_since: None,
        };
        if publishes {
            for known in &router.destinations {
                if let Some(filter) = &known.event_filter {
                    router.filters.insert(known.id.clone(), DestinationFilter::new(filter));
                }
            }
            router.listeners = subscriptions::listeners(cx.tx, cx.vault, owner)?;
            router.rules = rules::enabled(cx.tx, owner)?;
            router.stream_since = streams::open_since(cx.tx, owner, cx.now)?;
        }
        Ok(router)
    }

    /// False if routing the event would certainly have no effect.
    pub(super) fn may_want(&self, event: &Event<'_>) -> bool {
        self.stream_since.is_some()
            || self.destinations.iter().any(|known| known.wants(event))
            || self.listeners.iter().any(|listener| listener.covers(event))
            || self.rules.iter().any(|rule| rule.covers(event, &self.owner))
    }

    /// Routes a submission to the subscription or the `targets` that it names, or else publishes it.
    pub(super) fn route_to(
        &self,
        cx: &mut Context<'_>,
        event: &Event<'_>,
        subscription: Option<&StoredSubscription>,
        targets: &[Target],
    ) -> Result<Routing> {
        let mut routing = Routing::default();
        match subscription {
            Some(to) => {
                // A customer whose subscription is named may read it in the stream.
                let event = Event { creator: to.creator, ..*event };
                route_to_subscription(cx, to, &event, &self.destinations, &mut routing)?;
            }
            None if targets.is_empty() => return self.route(cx, event),
            None => routing.receivers = submission::receivers(targets, &self.destinations, cx.vault)?,
        }
        Ok(routing)
    }

    /// Applies the rules to an event, and passes it to the stream and the subscriptions. The caller stores its distribution.
    pub(super) fn route(&self, cx: &mut Context<'_>, event: &Event<'_>) -> Result<Routing> {
        let mut routing = self.apply_rules(cx, event)?;
        if routing.is_dropped {
            return Ok(Routing::default());
        }
        let payload = routing.payload.take();
        let replaced = payload.as_deref().map(|after| Replacement::new(event.payload, after));
        let event = &Event { payload: payload.as_deref().unwrap_or(event.payload), ..*event };
        if self.stream_since.is_some_and(|since| since <= event.at) {
            streams::add(cx.tx, cx.vault, &self.owner, None, event, cx.now)?;
        }
        if event.terms.is_only_for_subscriptions() {
            routing.receivers.clear();
        } else {
            routing.receivers.splice(..0, self.subscribers(cx, event, replaced.as_ref())?);
        }
        for to in self.notify_listeners(cx, event, replaced.as_ref())? {
            route_to_subscription(cx, to, event, &self.destinations, &mut routing)?;
        }
        // A destination may be named in several places.
        let mut known = HashSet::new();
        let is_first = |receiver: &Receiver| receiver.destination_id().is_none_or(|id| known.insert(id.clone()));
        routing.receivers.retain(is_first);
        Ok(Routing { payload, ..routing })
    }

    /// The destinations whose patterns and filter match the event.
    fn subscribers(
        &self,
        cx: &mut Context<'_>,
        event: &Event<'_>,
        replaced: Option<&Replacement<'_>>,
    ) -> Result<Vec<Receiver>> {
        let (mut receivers, inputs) = (Vec::new(), LazyCell::new(|| event.inputs()));
        for known in self.destinations.iter().filter(|known| known.wants(event)) {
            let (filter, mut diagnostics) = (self.filters.get(&known.id), Diagnostics::default());
            if let Some((replaced, filter)) = replaced.zip(filter) {
                replaced.check("filter", &filter.condition, &mut diagnostics);
            }
            if filter.is_none_or(|filter| filter.holds(&inputs, &mut diagnostics)) {
                receivers.push(known.into());
            }
            warnings::record(cx.tx, cx.vault, Subject::Destination(&known.id), &diagnostics, cx.now)?;
        }
        Ok(receivers)
    }

    fn apply_rules(&self, cx: &mut Context<'_>, event: &Event<'_>) -> Result<Routing> {
        let (mut routing, inputs) = (Routing::default(), LazyCell::new(|| event.inputs()));
        for rule in self.rules.iter().filter(|rule| rule.covers(event, &self.owner)) {
            let diagnostics = rule.apply(event, &inputs, &self.destinations, &mut routing);
            warnings::record(cx.tx, cx.vault, Subject::Rule(&rule.id), &diagnostics, cx.now)?;
        }
        Ok(routing)
    }

    /// Triggers the reports that the event asks for. Returns the real-time subscriptions that want it.
    fn notify_listeners(
        &self,
        cx: &mut Context<'_>,
        event: &Event<'_>,
        replaced: Option<&Replacement<'_>>,
    ) -> Result<Vec<&StoredSubscription>> {
        let (mut wanting, inputs) = (Vec::new(), LazyCell::new(|| event.inputs()));
        for Listener { stored, filter, allowance } in self.listeners.iter().filter(|each| each.covers(event)) {
            let mut diagnostics = Diagnostics::default();
            if let Some((replaced, condition)) = replaced.zip(filter.condition.as_ref()) {
                replaced.check("when", condition, &mut diagnostics);
            }
            // Asking for the condition first avoids parsing the payload.
            let is_wanted = !filter.has_condition() || filter.holds_within(allowance, &inputs, &mut diagnostics);
            warnings::record(cx.tx, cx.vault, Subject::Subscription(&stored.id), &diagnostics, cx.now)?;
            if is_wanted && stored.spec.kind() == SubscriptionType::Triggered {
                // The report follows shortly, or when the pause since the last one ends.
                subscriptions::set_triggered(cx.tx, &stored.id, event.chain, cx.now)?;
                subscriptions::enqueue(cx.tx, &stored.id, cx.now + TRIGGER_DELAY, false)?;
            } else if is_wanted {
                wanting.push(stored);
            }
        }
        Ok(wanting)
    }

    /// Routes an event that nobody submitted, and stores its distributions.
    ///
    /// The staff's receivers get a distribution of their own, because its status shows their names and responses.
    pub(crate) fn publish(&self, cx: &mut Context<'_>, event: &Event<'_>, max_retries: Option<u32>) -> Result<()> {
        let is_for_staff = family_of(event.kind).is_some_and(|family| family.is_for_staff);
        self.publish_to(cx, event, max_retries, |to| !(is_for_staff && to.creator.is_customer()))
    }

    /// Like [`Self::publish`], but only to the receivers that may get it.
    pub(super) fn publish_to(
        &self,
        cx: &mut Context<'_>,
        event: &Event<'_>,
        max_retries: Option<u32>,
        may_get: impl Fn(&Receiver) -> bool,
    ) -> Result<()> {
        let mut routing = self.route(cx, event)?;
        routing.receivers.retain(may_get);
        let is_for_staff = |receiver: &Receiver| [receiver.creator, event.creator].contains(&Creator::Staff);
        let (of_staff, others): (Vec<_>, Vec<_>) = routing.receivers.into_iter().partition(is_for_staff);
        for (creator, receivers) in [(Creator::Staff, of_staff), (event.creator, others)] {
            if receivers.is_empty() {
                continue;
            }
            let distribution = NewDistribution {
                creator,
                priority: routing.priority.unwrap_or_default(),
                payload: routing.payload.as_deref().unwrap_or(event.payload),
                rule_input: routing.rule_input.as_ref(),
                max_retries,
                ..NewDistribution::new(&self.owner, event, cx.now)
            };
            distributions::insert(cx.tx, cx.vault, distribution, &receivers, cx.now)?;
        }
        Ok(())
    }
}

/// Adds an event to a subscription's stream, if it has one. `routing` gets the receivers of its other channels.
pub(super) fn route_to_subscription(
    cx: &mut Context<'_>,
    stored: &StoredSubscription,
    event: &Event<'_>,
    registered: &[Subscriber],
    routing: &mut Routing,
) -> Result<()> {
    if stored.channels(event.terms).any(|channel| channel == Channel::DashboardNotification) {
        streams::add(cx.tx, cx.vault, &stored.owner, Some(stored), event, cx.now)?;
        routing.is_streamed = true;
    }
    let (receivers, diagnostics) = stored.receivers(event.terms, registered, cx.vault)?;
    warnings::record(cx.tx, cx.vault, Subject::Subscription(&stored.id), &diagnostics, cx.now)?;
    routing.receivers.extend(receivers);
    routing.subscribers.push(stored.spec.subscriber_id.clone());
    Ok(())
}
