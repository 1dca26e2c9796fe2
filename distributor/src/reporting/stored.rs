//! Stored subscriptions, and what is sent to them.

use std::cell::LazyCell;

use jobs::db::Row;
use jobs::queue;
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::chain::Chain;
use requests::checks::{show_time, time};
use requests::stored::{json, text};
use serde::Serialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::due;
use super::report::ReportType;
use super::subscription::{Subscription, SubscriptionType};
use crate::allowance::Allowance;
use crate::audience::Audience;
use crate::audit;
use crate::caller::Caller;
use crate::channels::Channels;
use crate::creator::Creator;
use crate::diagnostics::{Diagnostics, StoredWarnings, Subject};
use crate::distribution::{NewDistribution, Receiver, refresh};
use crate::event::{Event, Inputs};
use crate::filter::Filter;
use crate::stored_chain;
use crate::stream;
use crate::subscriber::{Subscriber, destinations};
use crate::vault::Vault;

/// A stored subscription.
#[derive(Debug, Clone)]
pub(crate) struct StoredSubscription {
    pub(super) id: String,
    pub(super) owner: String,
    pub(super) creator: Creator,
    pub(super) subscription: Subscription,
    /// End of the period that the last report covered, Unix milliseconds.
    pub(super) told_until: i64,
    /// The time of the last triggering event, Unix milliseconds.
    pub(super) triggered_at: i64,
    /// When it began to listen. It gets no earlier events.
    created_at: i64,
    /// What led to the last triggering event.
    pub(super) chain: Chain,
}

/// A subscription in `GET /reporting/subscriptions/{subscriber_id}`.
#[derive(Debug, Serialize)]
pub(crate) struct ListedSubscription {
    #[serde(flatten)]
    subscription: Subscription,
    creator: Creator,
    #[serde(flatten)]
    warnings: StoredWarnings,
}

const COLUMNS: &str = "id, owner, body, told_until, triggered_at, created_at, creator, chain";
/// The type of the event that is published when a report has been delivered.
pub(crate) const DISTRIBUTED: &str = "report_distributed";

impl Subscription {
    /// Stores the subscription, replacing one with the same `subscription_id`. Returns whether it is new, and its creator.
    pub(crate) fn store(
        &self,
        tx: &mut dyn Transaction,
        vault: &Vault,
        channels: &Channels,
        caller: &Caller,
        now: i64,
    ) -> Result<(bool, Creator), Refusal> {
        let owner = caller.tenant.as_str();
        let old = by_name(tx, vault, owner, &self.subscription_id)?;
        let is_redirected = old.as_ref().is_none_or(|old| !self.has_addresses_of(&old.subscription));
        let creator = caller
            .creator
            .assigns(old.map(|old| old.creator), self.creator, is_redirected)?;
        self.check_addresses(&channels.for_creator(creator))?;
        self.receivers(creator, &destinations(tx, owner)?, vault)?;
        let sealed = vault.seal(&text(self)).map_err(|error| Refusal::failed(&error))?;
        let new_id = Uuid::now_v7().to_string();
        let visible = caller.creator.visible("report_subscriptions");
        let rows = tx.query(
            &format!("INSERT INTO report_subscriptions (id, owner, subscription_id, subscriber_id, is_listening, follows_orders,
                 body, told_until, created_at, creator)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $8, $9)
             ON CONFLICT (owner, subscription_id) DO UPDATE SET subscriber_id = excluded.subscriber_id,
                 is_listening = excluded.is_listening, follows_orders = excluded.follows_orders, body = excluded.body,
                 creator = excluded.creator, chain = NULL, warnings = NULL, warned_at = NULL,
                 created_at = CASE WHEN report_subscriptions.is_listening = 0 AND excluded.is_listening = 1
                     THEN excluded.created_at ELSE report_subscriptions.created_at END
             WHERE {visible} RETURNING id"),
            &[
                (&new_id).into(),
                owner.into(),
                (&self.subscription_id).into(),
                (&self.subscriber_id).into(),
                self.is_listening().into(),
                self.follows_orders().into(),
                sealed.into(),
                now.into(),
                creator.into(),
            ],
        )?;
        let taken = || {
            Refusal::Conflict(format!(
                "the subscription_id {:?} is taken; choose another",
                self.subscription_id
            ))
        };
        let id: String = rows.first().ok_or_else(taken)?.get(0)?;
        if id == new_id {
            crate::quota::check(tx, "report_subscriptions", caller)?;
        }
        let details = json!({ "subscription_id": self.subscription_id });
        audit::note_as(creator, tx, owner, "subscribe", ("subscription", &id), &details, now)?;
        match due::first(self, now)? {
            Some(at) => queue::enqueue_again(tx, &due::job(&id, at))?,
            // Keep the job, so that a triggered report is still sent. Resume it, so that an old schedule does not delay it.
            None if self.follows_orders() => {
                // A job that was given up would block all later ones.
                queue::replay(tx, &id, now, i64::MAX)?;
                queue::resume(tx, &id, now)?;
            }
            None => drop(queue::delete(tx, &id)?),
        }
        Ok((id == new_id, creator))
    }
}

impl StoredSubscription {
    fn read(row: &Row, vault: &Vault) -> Result<Self, DbError> {
        let body = vault.open_text(&row.get::<String>(2)?)?;
        Ok(Self {
            id: row.get(0)?,
            owner: row.get(1)?,
            subscription: json(&body)?,
            told_until: row.get(3)?,
            triggered_at: row.get(4)?,
            created_at: row.get(5)?,
            creator: Creator::read(row, 6)?,
            chain: stored_chain::read(row, 7)?,
        })
    }

    /// The feed of its stream.
    ///
    /// # Errors
    /// [`Refusal::Conflict`] if the stream is none of its channels.
    pub(crate) fn feed(self) -> Result<String, Refusal> {
        if self.subscription.has_stream() {
            return Ok(self.id);
        }
        let issue = "the subscription does not have the channel DASHBOARD_NOTIFICATION, so its stream would stay empty";
        Err(Refusal::Conflict(issue.to_owned()))
    }

    /// Adds an event to its stream, if that is one of its channels.
    fn add_to_stream(&self, event: &Event<'_>, tx: &mut dyn Transaction, now: i64) -> Result<(), DbError> {
        if !self.subscription.has_stream() {
            return Ok(());
        }
        let routing = [(self.subscription.subscriber_id.as_str(), &*self.subscription.channels())];
        stream::add(tx, &self.owner, &self.id, event, &routing, now)
    }

    /// The receivers of its messages. A destination that is gone is skipped, with a stored warning.
    fn receivers(
        &self,
        registered: &[Subscriber],
        tx: &mut dyn Transaction,
        vault: &Vault,
        now: i64,
    ) -> Result<Vec<Receiver>, Refusal> {
        let mut diagnostics = Diagnostics::default();
        let receivers = self
            .subscription
            .present_receivers(&mut diagnostics, self.creator, registered, vault)?;
        diagnostics.record(Subject::Subscription(&self.id), tx, now)?;
        Ok(receivers)
    }

    /// Stores a report with its deliveries, once for each `key`. Returns its id.
    pub(crate) fn send(
        &self,
        key: &str,
        (kind, report): (ReportType, &Value),
        chain: &Chain,
        tx: &mut dyn Transaction,
        vault: &Vault,
        now: i64,
    ) -> Result<String, Refusal> {
        // A retry after a commit whose answer was lost finds the report here.
        let known = tx.query(
            "SELECT id FROM distribution_jobs WHERE owner = $1 AND idempotency_key = $2",
            &[(&self.owner).into(), key.into()],
        )?;
        if let Some(row) = known.first() {
            return Ok(row.get(0)?);
        }
        let payload = report.to_string();
        let event = Event {
            kind: kind.name(),
            at: now,
            payload: &payload,
            data_subject: None,
            creator: self.creator,
            chain,
        };
        self.add_to_stream(&event, tx, now)?;
        if stream::open_since(tx, &self.owner, now)?.is_some() {
            stream::add(tx, &self.owner, stream::EVERYTHING, &event, &[], now)?;
        }
        let distribution = NewDistribution {
            key: Some((key, "")),
            max_retries: None,
            creator: self.creator,
            chain: Some(chain),
            subscription_id: Some(&self.subscription.subscription_id),
            ..NewDistribution::new(&self.owner, event.kind, event.payload, now)
        };
        let registered = destinations(tx, &self.owner)?;
        let receivers = self.receivers(&registered, tx, vault, now)?;
        let id = distribution.store(tx, &receivers, now)?;
        if receivers.is_empty() {
            refresh(tx, vault, &id, now)?;
        }
        Ok(id)
    }
}

/// An active real-time or triggered subscription, with its parsed filter.
#[derive(Debug)]
pub(crate) struct Listener {
    stored: StoredSubscription,
    filter: Filter,
    allowance: Allowance,
}

impl Listener {
    /// Whether it wants an event, given also as the values that its filter reads. Stores the filter's warnings.
    pub(crate) fn wants<F: FnOnce() -> Inputs>(
        &self,
        event: &Event<'_>,
        inputs: &LazyCell<Inputs, F>,
        tx: &mut dyn Transaction,
        now: i64,
    ) -> Result<bool, DbError> {
        let is_covered = self.covers(event);
        if !is_covered || !self.filter.has_condition() {
            return Ok(is_covered);
        }
        let mut diagnostics = Diagnostics::default();
        let holds = self.filter.holds_within(&self.allowance, inputs, &mut diagnostics);
        diagnostics.record(Subject::Subscription(&self.stored.id), tx, now)?;
        Ok(holds)
    }

    /// Whether the event's creator, type and time are those that it is for.
    fn covers(&self, event: &Event<'_>) -> bool {
        let subscription = &self.stored.subscription;
        let is_named = match subscription.kind() {
            // Otherwise each delivered report would trigger the next one.
            SubscriptionType::Triggered if event.kind == DISTRIBUTED => false,
            SubscriptionType::Triggered => self.filter.is_open() || self.filter.names(event.kind),
            _ => {
                let is_report = subscription.report_types.iter().any(|kind| kind.name() == event.kind);
                is_report || self.filter.names(event.kind)
            }
        };
        // Events from before the subscription are ignored.
        is_named && self.stored.created_at <= event.at && self.stored.creator.sees(event.creator)
    }

    /// Handles an event: triggers a report, or returns the receivers of the event.
    pub(crate) fn hear(
        &self,
        event: &Event<'_>,
        registered: &[Subscriber],
        tx: &mut dyn Transaction,
        vault: &Vault,
        now: i64,
    ) -> Result<Vec<Receiver>, Refusal> {
        if self.stored.subscription.kind() == SubscriptionType::Triggered {
            due::trigger(&self.stored.id, event.chain, tx, now)?;
            return Ok(Vec::new());
        }
        self.stored.add_to_stream(event, tx, now)?;
        self.stored.receivers(registered, tx, vault, now)
    }
}

/// The active real-time and triggered subscriptions of `owner`.
pub(crate) fn listeners(tx: &mut dyn Transaction, vault: &Vault, owner: &str) -> Result<Vec<Listener>, DbError> {
    let rows = tx.query(
        &format!("SELECT {COLUMNS} FROM report_subscriptions WHERE owner = $1 AND is_listening = 1"),
        &[owner.into()],
    )?;
    let listener = |row: &Row| {
        let stored = StoredSubscription::read(row, vault)?;
        let filter = stored.subscription.filter();
        Ok(Listener {
            stored,
            filter,
            allowance: Allowance::of_condition(),
        })
    };
    rows.iter().map(listener).collect()
}

/// Finds a subscription by its internal id, not by `subscription_id`.
pub(crate) fn find(tx: &mut dyn Transaction, vault: &Vault, id: &str) -> Result<Option<StoredSubscription>, DbError> {
    let rows = tx.query(
        &format!("SELECT {COLUMNS} FROM report_subscriptions WHERE id = $1"),
        &[id.into()],
    )?;
    rows.first().map(|row| StoredSubscription::read(row, vault)).transpose()
}

/// The subscription that the caller knows under this name.
///
/// # Errors
/// [`Refusal::NotFound`]
pub(crate) fn named(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    subscription_id: &str,
) -> Result<StoredSubscription, Refusal> {
    let found = by_name(tx, vault, &caller.tenant, subscription_id)?;
    let visible = found.filter(|stored| caller.creator.sees(stored.creator));
    visible.ok_or_else(|| Refusal::NotFound(format!("no subscription {subscription_id:?}")))
}

fn by_name(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &str,
    subscription_id: &str,
) -> Result<Option<StoredSubscription>, DbError> {
    let rows = tx.query(
        &format!("SELECT {COLUMNS} FROM report_subscriptions WHERE owner = $1 AND subscription_id = $2"),
        &[owner.into(), subscription_id.into()],
    )?;
    rows.first().map(|row| StoredSubscription::read(row, vault)).transpose()
}

/// The subscriptions of a subscriber that the caller may see.
pub(crate) fn of_subscriber(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    subscriber_id: &str,
) -> Result<Vec<ListedSubscription>, DbError> {
    let visible = caller.creator.visible("report_subscriptions");
    let rows = tx.query(
        &format!(
            "SELECT {COLUMNS}, warnings, warned_at FROM report_subscriptions WHERE owner = $1 AND subscriber_id = $2 AND {visible}
             ORDER BY subscription_id LIMIT 1000"
        ),
        &[(&caller.tenant).into(), subscriber_id.into()],
    )?;
    let listed = |row: &Row| {
        let StoredSubscription {
            subscription, creator, ..
        } = StoredSubscription::read(row, vault)?;
        let warnings = StoredWarnings::read(row, 8)?.shown(caller.creator, creator, subscription.filter().defect());
        Ok(ListedSubscription {
            subscription: subscription.masked(),
            creator,
            warnings,
        })
    };
    rows.iter().map(listed).collect()
}

/// Publishes `report_distributed` for a delivered report. That message is not a report, so its own delivery publishes nothing.
pub(crate) fn tell_distributed(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &str,
    subscription_id: &str,
    report_id: &str,
    now: i64,
) -> Result<(), Refusal> {
    let Some(StoredSubscription { subscription, .. }) = by_name(tx, vault, owner, subscription_id)? else {
        return Ok(());
    };
    let report = tx.query(
        "SELECT data_type, payload, creator, chain FROM distribution_jobs
         JOIN distribution_payloads ON distribution_id = id WHERE id = $1",
        &[report_id.into()],
    )?;
    let Some(report) = report.first() else { return Ok(()) };
    let (kind, payload): (String, String) = (report.get(0)?, report.get(1)?);
    let content: Value = serde_json::from_str(&payload).unwrap_or_default();
    let event = json!({
        "event_id": Uuid::now_v7().to_string(),
        "timestamp": show_time(now),
        "distribution": {
            "topic": kind,
            "routing_key": kind,
            "target_subscribers": [subscription.subscriber_id],
            "delivery_channels": subscription.channels(),
        },
        "report_data": {
            "report_id": report_id,
            "report_type": kind,
            "report_period": content["period"],
            "file_size_bytes": payload.len(),
        },
        "metadata": { "source_service": "distributor", "subscription_id": subscription_id },
    });
    let (payload, chain) = (event.to_string(), stored_chain::read(report, 3)?);
    let event = Event {
        kind: DISTRIBUTED,
        at: now,
        payload: &payload,
        data_subject: None,
        creator: Creator::read(report, 2)?,
        chain: &chain,
    };
    let distribution = NewDistribution {
        creator: event.creator,
        chain: Some(event.chain),
        ..NewDistribution::new(owner, DISTRIBUTED, &payload, now)
    };
    let routing = Audience::of(tx, vault, owner, true, now)?.hear(&event, tx, vault, now)?;
    Ok(routing.distribute(&distribution, tx, now)?)
}

/// The answer of `GET /reporting/delivery/{id}/status`.
///
/// # Errors
/// [`Refusal::NotFound`]
pub(crate) fn delivery_status(tx: &mut dyn Transaction, caller: &Caller, id: &str) -> Result<Value, Refusal> {
    let visible = caller.creator.visible("distribution_jobs");
    let rows = tx.query(
        &format!(
            "SELECT subscription_id, distribution_id, destination_name, distribution_deliveries.status,
             distribution_deliveries.completed_at, attempts, error_message
         FROM distribution_deliveries JOIN distribution_jobs ON distribution_jobs.id = distribution_id
         WHERE distribution_deliveries.id = $1 AND owner = $2 AND subscription_id IS NOT NULL AND {visible}"
        ),
        &[id.into(), (&caller.tenant).into()],
    )?;
    let row = rows
        .first()
        .ok_or_else(|| Refusal::NotFound(format!("no delivery {id:?} of a report")))?;
    Ok(json!({
        "delivery_id": id,
        "subscription_id": row.get::<String>(0)?,
        "report_id": row.get::<String>(1)?,
        "channel": row.get::<String>(2)?,
        "status": row.get::<String>(3)?,
        "delivery_time": time(row, 4)?,
        "retry_count": (row.get::<i64>(5)? - 1).max(0),
        "error_details": row.get::<Option<String>>(6)?,
    }))
}
