//! Stores, cancels and replays distributions. A distribution is one payload for one or more receivers.

use std::collections::BTreeSet;
use std::ops::Range;

use jobs::queue::{self, NewJob};
use jobs::{DbError, Priority, Transaction};
use requests::Refusal;
use requests::chain::Chain;
use requests::stored::text;
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use crate::audit;
use crate::batch_progress::{self, Place};
use crate::channels::Configuration;
use crate::creator::Creator;
use crate::destination::DestinationStatus;
use crate::reporting;
use crate::status;
use crate::stored_chain;
use crate::subscriber::Subscriber;
use crate::vault::Vault;

/// How long deliveries are tried, unless the caller says otherwise.
pub(crate) const EXPIRES_AFTER_MS: i64 = 72 * 3_600_000;
/// The default number of retries after a failure.
pub(crate) const RETRIES: u32 = 3;
/// Maximum number of deliveries that one call replays. It keeps the transaction short.
const REPLAY_MAX: i64 = 1_000;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PriorityName {
    Low,
    #[default]
    Normal,
    High,
    Critical,
}

/// A distribution that is to be stored.
#[derive(Debug)]
pub(crate) struct NewDistribution<'a> {
    pub(crate) owner: &'a str,
    pub(crate) tenant_id: &'a str,
    pub(crate) data_type: &'a str,
    pub(crate) priority: PriorityName,
    /// JSON
    pub(crate) payload: &'a str,
    /// When it happened; the `timestamp` that receivers see.
    pub(crate) created_at: i64,
    pub(crate) expires_at: i64,
    pub(crate) max_retries: Option<u32>,
    /// The sealed URL that gets the final status.
    pub(crate) callback: Option<&'a str>,
    /// For a callback: the distribution or batch whose end it reports.
    pub(crate) callback_of: Option<&'a str>,
    /// The idempotency key and the hash of the body.
    pub(crate) key: Option<(&'a str, &'a str)>,
    pub(crate) batch: Option<Place<'a>>,
    /// The subscription whose report it is.
    pub(crate) subscription_id: Option<&'a str>,
    /// The person that the payload is about.
    pub(crate) data_subject: Option<&'a str>,
    /// Decides who sees it.
    pub(crate) creator: Creator,
    /// What led to it.
    pub(crate) chain: Option<&'a Chain>,
}

/// One receiver of a distribution.
#[derive(Debug, Clone)]
pub(crate) struct Receiver {
    /// None if it is not registered.
    pub(crate) destination_id: Option<String>,
    pub(crate) name: String,
    /// The sealed configuration if it is not registered.
    pub(crate) target: Option<String>,
    /// The queue lane of its deliveries: the destination's id, or one for its address.
    pub(crate) lane: String,
    /// Who chose its address.
    pub(crate) creator: Creator,
}

impl Receiver {
    /// Looks up a destination by name. Fails if it is unknown or deprecated.
    pub(crate) fn named(registered: &[Subscriber], name: &str) -> Result<Self, String> {
        match registered.iter().find(|known| known.name == name) {
            None => Err(format!("{name:?} is not registered, and there is no endpoint")),
            Some(known) if known.status == DestinationStatus::Deprecated => Err(format!("{name:?} is deprecated")),
            Some(known) => Ok(known.into()),
        }
    }

    /// A registered destination.
    pub(crate) fn registered(id: &str, name: &str) -> Self {
        Self {
            destination_id: Some(id.to_owned()),
            name: name.to_owned(),
            target: None,
            lane: id.to_owned(),
            creator: Creator::Staff,
        }
    }
}

impl From<&Subscriber> for Receiver {
    fn from(known: &Subscriber) -> Self {
        Self {
            creator: known.creator,
            ..Self::registered(&known.id, &known.name)
        }
    }
}

impl PriorityName {
    fn name(self) -> &'static str {
        match self {
            Self::Low => "low",
            Self::Normal => "normal",
            Self::High => "high",
            Self::Critical => "critical",
        }
    }
}

impl From<PriorityName> for Priority {
    fn from(name: PriorityName) -> Self {
        match name {
            PriorityName::Low => Self::Low,
            PriorityName::Normal => Self::Normal,
            PriorityName::High => Self::High,
            PriorityName::Critical => Self::Critical,
        }
    }
}

/// A receiver that is not registered.
pub(crate) fn unregistered(vault: &Vault, name: &str, configuration: &Configuration) -> Result<Receiver, Refusal> {
    Ok(Receiver {
        destination_id: None,
        name: name.to_owned(),
        target: Some(
            vault
                .seal(&text(configuration))
                .map_err(|error| Refusal::failed(&error))?,
        ),
        lane: configuration.lane(),
        creator: Creator::Staff,
    })
}

impl<'a> NewDistribution<'a> {
    /// A distribution with default options, whose `tenant_id` is its owner.
    pub(crate) fn new(owner: &'a str, data_type: &'a str, payload: &'a str, now: i64) -> Self {
        Self {
            owner,
            tenant_id: owner,
            data_type,
            priority: PriorityName::Normal,
            payload,
            created_at: now,
            expires_at: now + EXPIRES_AFTER_MS,
            max_retries: Some(RETRIES),
            callback: None,
            callback_of: None,
            key: None,
            batch: None,
            subscription_id: None,
            data_subject: None,
            creator: Creator::Staff,
            chain: None,
        }
    }

    /// Stores it with a delivery and a job for each receiver. Returns its id.
    pub(crate) fn store(&self, tx: &mut dyn Transaction, receivers: &[Receiver], now: i64) -> Result<String, DbError> {
        let id = Uuid::now_v7().to_string();
        let is_empty = receivers.is_empty();
        tx.execute(
            "INSERT INTO distribution_jobs (id, owner, tenant_id, status, priority, data_type, callback_url, callback_told,
                 callback_of, idempotency_key, body_hash, created_at, completed_at, expires_at, max_retries, batch_id, subscription_id,
                 data_subject, creator, chain)
             VALUES ($1, $2, $3, $4, $5, $6, $7, 0, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19)",
            &[
                (&id).into(),
                self.owner.into(),
                self.tenant_id.into(),
                if is_empty { "completed" } else { "pending" }.into(),
                self.priority.name().into(),
                self.data_type.into(),
                self.callback.into(),
                self.callback_of.into(),
                self.key.map(|(key, _)| key).into(),
                self.key.map(|(_, hash)| hash).into(),
                self.created_at.into(),
                is_empty.then_some(now).into(),
                self.expires_at.into(),
                self.max_retries.map(i64::from).into(),
                self.batch.map(|batch| batch.id).into(),
                self.subscription_id.into(),
                self.data_subject.into(),
                self.creator.into(),
                self.chain.map(stored_chain::column).into(),
            ],
        )?;
        tx.execute(
            "INSERT INTO distribution_payloads VALUES ($1, $2)",
            &[(&id).into(), self.payload.into()],
        )?;
        let is_held = self.batch.is_some_and(|batch| batch.is_sequential);
        for receiver in receivers {
            let delivery = Uuid::now_v7().to_string();
            tx.execute(
                "INSERT INTO distribution_deliveries (id, distribution_id, destination_id, destination_name, target, status, attempts, creator)
                 VALUES ($1, $2, $3, $4, $5, 'pending', 0, $6)",
                &[
                    (&delivery).into(),
                    (&id).into(),
                    receiver.destination_id.as_ref().into(),
                    (&receiver.name).into(),
                    receiver.target.as_ref().into(),
                    receiver.creator.into(),
                ],
            )?;
            // An outage pauses its lane, and must not hold up other tenants who use the same address.
            let lane = match receiver.destination_id {
                Some(_) => receiver.lane.clone(),
                None => format!("{} {}", self.owner, receiver.lane),
            };
            let job = NewJob {
                id: &delivery,
                kind: "deliver",
                body: "",
                lane: &lane,
                priority: self.priority.into(),
                due_at: if is_held { queue::HELD } else { now },
                expires_at: if is_held { queue::HELD } else { self.expires_at },
            };
            queue::enqueue(tx, &job)?;
        }
        Ok(id)
    }
}

/// Recomputes a distribution's status from its deliveries. Its first end sends notifications (see [`Completion`]) and advances its batch.
pub(crate) fn refresh(tx: &mut dyn Transaction, vault: &Vault, id: &str, now: i64) -> Result<(), Refusal> {
    match update(tx, vault, id, now)? {
        Some(batch) => batch_progress::advance(tx, vault, &batch, now),
        None => Ok(()),
    }
}

/// Like [`refresh`], but returns the id of the batch to advance instead of advancing it.
pub(crate) fn update(tx: &mut dyn Transaction, vault: &Vault, id: &str, now: i64) -> Result<Option<String>, Refusal> {
    let Some(ended) = compute_status(tx, id, now)? else {
        return Ok(None);
    };
    ended.tell(tx, vault, now)?;
    Ok(ended.batch_id)
}

/// A distribution that has ended for the first time.
#[derive(Debug)]
struct Completion {
    id: String,
    owner: String,
    tenant_id: String,
    /// Sealed
    callback_url: Option<String>,
    subscription_id: Option<String>,
    batch_id: Option<String>,
    is_completed: bool,
    creator: Creator,
    chain: Chain,
}

impl Completion {
    /// Sends the status to the `callback_url`, and the event `report_distributed` for a report.
    fn tell(&self, tx: &mut dyn Transaction, vault: &Vault, now: i64) -> Result<(), Refusal> {
        if let Some(callback) = &self.callback_url {
            let status = status::of(tx, &self.owner, &self.id)?.to_string();
            let told = NewDistribution {
                tenant_id: &self.tenant_id,
                callback_of: Some(&self.id),
                creator: self.creator,
                chain: Some(&self.chain),
                ..NewDistribution::new(&self.owner, "distribution.completed", &status, now)
            };
            told.store(tx, &[sealed_callback(vault, callback, self.creator)?], now)?;
        }
        match &self.subscription_id {
            Some(subscription) if self.is_completed => {
                reporting::tell_distributed(tx, vault, &self.owner, subscription, &self.id, now)
            }
            _ => Ok(()),
        }
    }
}

/// The receiver for a sealed callback URL.
pub(crate) fn sealed_callback(vault: &Vault, url: &str, creator: Creator) -> Result<Receiver, Refusal> {
    let url = vault.open_text(url).map_err(DbError::from)?;
    let receiver = unregistered(vault, "callback", &Configuration::post(url))?;
    Ok(Receiver { creator, ..receiver })
}

/// Computes the status of a distribution from those of its deliveries.
fn compute_status(tx: &mut dyn Transaction, id: &str, now: i64) -> Result<Option<Completion>, DbError> {
    // Locks the row, so that two deliveries that end concurrently see each other.
    tx.execute(
        "UPDATE distribution_jobs SET status = status WHERE id = $1",
        &[id.into()],
    )?;
    let rows = tx.query(
        "SELECT status, count(*) FROM distribution_deliveries WHERE distribution_id = $1 GROUP BY status",
        &[id.into()],
    )?;
    let (mut open, mut failed, mut cancelled, mut begun) = (0, 0, 0, 0);
    for row in &rows {
        let count: i64 = row.get(1)?;
        match row.get::<String>(0)?.as_str() {
            "failed" => failed += count,
            "cancelled" => cancelled += count,
            "success" => begun += count,
            "retry" => (open, begun) = (open + count, begun + count),
            _ => open += count,
        }
    }
    let status = match (open, failed, cancelled) {
        (1.., ..) if begun + failed > 0 => "processing",
        (1.., ..) => "pending",
        (_, 1.., _) => "failed",
        (_, _, 1..) => "cancelled",
        _ => "completed",
    };
    let completed_at = (open == 0).then_some(now);
    let rows = tx.query(
        "UPDATE distribution_jobs SET status = $2, completed_at = $3 WHERE id = $1
         RETURNING callback_told, owner, tenant_id, callback_url, subscription_id, batch_id, creator, chain",
        &[id.into(), status.into(), completed_at.into()],
    )?;
    let Some(row) = rows.first() else { return Ok(None) };
    if open > 0 || row.get::<i64>(0)? != 0 {
        return Ok(None);
    }
    let ended = Completion {
        id: id.to_owned(),
        owner: row.get(1)?,
        tenant_id: row.get(2)?,
        callback_url: row.get(3)?,
        subscription_id: row.get(4)?,
        batch_id: row.get(5)?,
        is_completed: status == "completed",
        creator: Creator::read(row, 6)?,
        chain: stored_chain::read(row, 7)?,
    };
    if ended.callback_url.is_none() && ended.subscription_id.is_none() && ended.batch_id.is_none() {
        // There is no callback, subscription or batch to notify.
        return Ok(None);
    }
    tx.execute(
        "UPDATE distribution_jobs SET callback_told = 1 WHERE id = $1",
        &[id.into()],
    )?;
    Ok(Some(ended))
}

/// Notes what happened to a distribution in the audit log.
fn note_about(tx: &mut dyn Transaction, id: &str, action: &str, now: i64) -> Result<(), DbError> {
    let owners = tx.query("SELECT owner FROM distribution_jobs WHERE id = $1", &[id.into()])?;
    let Some(owner) = owners.first() else { return Ok(()) };
    audit::note(
        tx,
        &owner.get::<String>(0)?,
        action,
        ("distribution", id),
        &json!({}),
        now,
    )
}

/// The deliveries of a distribution of `owner`, with their statuses.
///
/// # Errors
/// [`Refusal::NotFound`]
fn deliveries(tx: &mut dyn Transaction, owner: &str, id: &str) -> Result<Vec<(String, String)>, Refusal> {
    let known = tx.query(
        "SELECT id FROM distribution_jobs WHERE id = $1 AND owner = $2",
        &[id.into(), owner.into()],
    )?;
    if known.is_empty() {
        return Err(Refusal::NotFound(format!("no distribution {id:?}")));
    }
    let rows = tx.query(
        "SELECT id, status FROM distribution_deliveries WHERE distribution_id = $1",
        &[id.into()],
    )?;
    Ok(rows
        .iter()
        .map(|row| Ok((row.get(0)?, row.get(1)?)))
        .collect::<Result<_, DbError>>()?)
}

/// Cancels the waiting deliveries and returns their number. Attempts in flight continue, because they may arrive.
pub(crate) fn cancel(tx: &mut dyn Transaction, vault: &Vault, owner: &str, id: &str, now: i64) -> Result<u64, Refusal> {
    deliveries(tx, owner, id)?;
    let cancelled = cancel_waiting(tx, id, now)?;
    if cancelled == 0 {
        return Err(Refusal::Conflict(
            "no delivery waits: all have ended, or are under way".to_owned(),
        ));
    }
    note_about(tx, id, "cancel", now)?;
    refresh(tx, vault, id, now)?;
    Ok(cancelled)
}

/// Cancels the deliveries that wait. The caller brings the status of the distribution up to date.
pub(crate) fn cancel_waiting(tx: &mut dyn Transaction, id: &str, now: i64) -> Result<u64, DbError> {
    let rows = tx.query(
        "SELECT id FROM distribution_deliveries WHERE distribution_id = $1",
        &[id.into()],
    )?;
    let mut cancelled = 0;
    for row in &rows {
        let delivery: String = row.get(0)?;
        if queue::cancel(tx, &delivery)? {
            cancelled += tx.execute(
                "UPDATE distribution_deliveries SET status = 'cancelled', completed_at = $2 WHERE id = $1",
                &[delivery.into(), now.into()],
            )?;
        }
    }
    Ok(cancelled)
}

/// Releases a distribution that was held in a sequential batch. Its timeout starts now.
pub(crate) fn release(tx: &mut dyn Transaction, id: &str, now: i64) -> Result<(), DbError> {
    let rows = tx.query(
        "SELECT distribution_deliveries.id, expires_at - created_at
         FROM distribution_deliveries JOIN distribution_jobs ON distribution_jobs.id = distribution_id WHERE distribution_id = $1",
        &[id.into()],
    )?;
    for row in &rows {
        queue::release(tx, &row.get::<String>(0)?, now, now + row.get::<i64>(1)?)?;
    }
    Ok(())
}

/// Retries a destination's deliveries that failed in a period, under their old ids. Returns their number, at most [`REPLAY_MAX`].
pub(crate) fn replay_to(
    tx: &mut dyn Transaction,
    vault: &Vault,
    destination: &str,
    between: Range<i64>,
    now: i64,
) -> Result<u64, Refusal> {
    let rows = tx.query(
        "SELECT id, distribution_id FROM distribution_deliveries
         WHERE destination_id = $1 AND status = 'failed' AND completed_at >= $2 AND completed_at < $3
         ORDER BY completed_at LIMIT $4",
        &[
            destination.into(),
            between.start.into(),
            between.end.into(),
            REPLAY_MAX.into(),
        ],
    )?;
    let failed = rows.iter().map(|row| Ok((row.get(0)?, row.get(1)?)));
    try_again(tx, vault, &failed.collect::<Result<Vec<_>, DbError>>()?, now)
}

/// Retries failed deliveries, given as (delivery id, distribution id). Returns the number retried.
fn try_again(tx: &mut dyn Transaction, vault: &Vault, failed: &[(String, String)], now: i64) -> Result<u64, Refusal> {
    let mut replayed = 0;
    for (id, _) in failed {
        // Another replay may have been faster.
        if queue::replay(tx, id, now, now + EXPIRES_AFTER_MS)? {
            replayed += tx.execute(
                "UPDATE distribution_deliveries SET status = 'retry', completed_at = NULL WHERE id = $1",
                &[id.into()],
            )?;
        }
    }
    let distributions: BTreeSet<&str> = failed.iter().map(|(_, distribution)| distribution.as_str()).collect();
    for id in distributions {
        note_about(tx, id, "replay", now)?;
        refresh(tx, vault, id, now)?;
    }
    Ok(replayed)
}

/// Tries the failed deliveries again, under their old ids. Returns how many there were.
pub(crate) fn replay(tx: &mut dyn Transaction, vault: &Vault, owner: &str, id: &str, now: i64) -> Result<u64, Refusal> {
    let found = deliveries(tx, owner, id)?.into_iter();
    let failed: Vec<(String, String)> = found
        .filter(|(_, status)| status == "failed")
        .map(|(delivery, _)| (delivery, id.to_owned()))
        .collect();
    if failed.is_empty() {
        return Err(Refusal::Conflict("no delivery has failed".to_owned()));
    }
    try_again(tx, vault, &failed, now)
}
