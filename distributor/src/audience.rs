//! Routes an event to the destinations, subscriptions and streams that want it.

use std::cell::LazyCell;
use std::collections::HashSet;

use jobs::{DbError, Transaction};
use requests::Refusal;

use crate::creator::Creator;
use crate::distribution::{NewDistribution, PriorityName, Receiver};
use crate::event::Event;
use crate::reporting::{self, Listener};
use crate::rules;
use crate::stream;
use crate::subscriber::{Subscriber, destinations};
use crate::vault::Vault;

/// The possible receivers of one owner's events, and the owner's rules.
#[derive(Debug)]
pub(crate) struct Audience {
    pub(crate) owner: String,
    pub(crate) destinations: Vec<Subscriber>,
    listeners: Vec<Listener>,
    rules: Vec<rules::Ready>,
    /// When the stream of all events was opened. None if it is not open.
    stream_since: Option<i64>,
}

impl Audience {
    /// Loads the audience of `owner`. Without `publishes` it loads only the destinations, which is enough for named receivers.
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

    /// Applies the rules to an event, and passes it to the stream and the subscriptions. Returns its routing.
    pub(crate) fn hear(
        &self,
        event: &Event<'_>,
        tx: &mut dyn Transaction,
        vault: &Vault,
        now: i64,
    ) -> Result<Routing, Refusal> {
        let decision = rules::decide(&self.rules, event, &self.destinations, tx, now)?;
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
        let inputs = LazyCell::new(|| event.inputs());
        for listener in &self.listeners {
            if listener.wants(event, &inputs, tx, now)? {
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

/// The receivers, priority and payload of an event after routing.
#[derive(Debug, Default)]
pub(crate) struct Routing {
    pub(crate) receivers: Vec<Receiver>,
    /// Set by a rule.
    pub(crate) priority: Option<PriorityName>,
    /// JSON from a rule's template.
    pub(crate) payload: Option<String>,
}

impl Routing {
    /// Stores the distributions of an event that nobody submitted. `usual` applies where no rule has decided.
    ///
    /// The staff's receivers get a distribution of their own, because its status shows their names and responses.
    pub(crate) fn distribute(
        self,
        usual: &NewDistribution<'_>,
        tx: &mut dyn Transaction,
        now: i64,
    ) -> Result<(), DbError> {
        let is_for_staff = |receiver: &Receiver| [receiver.creator, usual.creator].contains(&Creator::Staff);
        let (of_staff, others): (Vec<_>, Vec<_>) = self.receivers.into_iter().partition(is_for_staff);
        for (creator, receivers) in [(Creator::Staff, of_staff), (usual.creator, others)] {
            if receivers.is_empty() {
                continue;
            }
            let distribution = NewDistribution {
                creator,
                priority: self.priority.unwrap_or(usual.priority),
                payload: self.payload.as_deref().unwrap_or(usual.payload),
                ..*usual
            };
            distribution.store(tx, &receivers, now)?;
        }
        Ok(())
    }
}
