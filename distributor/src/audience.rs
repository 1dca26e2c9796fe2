//! Who hears of an event: destinations that named it, subscriptions, and those who read the stream.

use std::cell::LazyCell;
use std::collections::HashSet;

use jobs::{DbError, Transaction};
use requests::Refusal;

use crate::distribution::{PriorityName, Receiver};
use crate::event::Event;
use crate::reporting::{self, Listener};
use crate::rules;
use crate::stream;
use crate::subscriber::{Subscriber, destinations};
use crate::vault::Vault;

/// All who may hear of events of one owner.
#[derive(Debug)]
pub(crate) struct Audience {
    pub(crate) owner: String,
    pub(crate) destinations: Vec<Subscriber>,
    listeners: Vec<Listener>,
    rules: Vec<rules::Ready>,
    /// Since when somebody reads the stream of everything.
    stream_since: Option<i64>,
}

impl Audience {
    /// Reads who may hear of events. `publishes`: there will be some, and not only messages for named destinations.
    pub(crate) fn of(
        tx: &mut dyn Transaction,
        vault: &Vault,
        owner: &str,
        publishes: bool,
        now: i64,
    ) -> Result<Self, DbError> {
        let mut audience = Self {
            owner: owner.to_owned(),
            destinations: destinations(tx, owner)?,
            listeners: Vec::new(),
            rules: Vec::new(),
            stream_since: None,
        };
        if publishes {
            audience.listeners = reporting::listeners(tx, vault, owner)?;
            audience.rules = rules::in_use(tx, owner)?;
            audience.stream_since = stream::open_since(tx, owner, now)?;
        }
        Ok(audience)
    }

    /// Tells the stream and the subscriptions of an event. Returns who gets which message.
    pub(crate) fn hear(
        &self,
        event: &Event<'_>,
        tx: &mut dyn Transaction,
        vault: &Vault,
        now: i64,
    ) -> Result<Routing, Refusal> {
        let decision = rules::decide(&self.rules, event, &self.destinations);
        if decision.is_dropped {
            return Ok(Routing::default());
        }
        let event = &Event {
            payload: decision.payload.as_deref().unwrap_or(event.payload),
            ..*event
        };
        if self.stream_since.is_some_and(|since| since <= event.at) {
            stream::add(tx, &self.owner, stream::EVERYTHING, event, &[], now)?;
        }
        let wanting = self.destinations.iter().filter(|known| known.wants(event));
        let mut receivers: Vec<Receiver> = wanting.map(Receiver::from).collect();
        receivers.extend(decision.receivers);
        let values = LazyCell::new(|| event.values());
        for listener in &self.listeners {
            if listener.wants(event, &values) {
                receivers.extend(listener.hear(event, &self.destinations, tx, vault, now)?);
            }
        }
        // A destination may be named in several places.
        let mut known = HashSet::new();
        receivers.retain(|receiver| {
            let id = receiver.destination_id.clone();
            id.is_none_or(|id| known.insert(id))
        });
        Ok(Routing {
            receivers,
            priority: decision.priority,
            payload: decision.payload,
        })
    }
}

/// What becomes of an event.
#[derive(Debug, Default)]
pub(crate) struct Routing {
    pub(crate) receivers: Vec<Receiver>,
    /// Set by a rule.
    pub(crate) priority: Option<PriorityName>,
    /// Likewise, as JSON.
    pub(crate) payload: Option<String>,
}
