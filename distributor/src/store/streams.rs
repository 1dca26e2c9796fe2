//! The tables `stream_events`, `stream_head` and `streams`.

use api_common::TenantId;
use clock::Timestamp;
use db::{Json, Transaction, params, select};
use distributor_api::{Creator, DistributionId};
use serde::{Deserialize, Serialize};

use super::Result;
use super::creators::hidden_from;
use crate::model::events::event::Event;
use crate::model::messages::gate::{Candidate, Exit, Form};
use crate::model::reports::report::EventRouting;
use crate::model::reports::report_file::notice;
use crate::model::routing::subscription::StoredSubscription;
use crate::model::secrets::vault::{StoredPayload, Vault};
use crate::model::stored::{new_id, null_as_default};
use crate::model::task::SubscriptionKey;
use crate::model::tenants::caller::Caller;

/// Most events that one transaction numbers.
const NUMBERED_MAX: u32 = 1_000;
/// A reader's page ends after this many events, or once it reaches this many bytes.
const PAGE: u32 = 100;
const PAGE_BYTES: u32 = 256 * 1024;

#[derive(Debug, Serialize)]
struct NewEvent<'a> {
    id: String,
    owner: &'a TenantId,
    /// A subscription's id. Empty for the feed of all events.
    feed: &'a str,
    data_type: &'a str,
    happened_at: Timestamp,
    sequence: Option<u32>,
    created_at: Timestamp,
    routing: Json<EventRouting<'a>>,
    payload: StoredPayload,
    data_subject: Option<&'a str>,
    distribution_id: Option<&'a DistributionId>,
    expires_at: Option<Timestamp>,
    #[serde(with = "null_as_default")]
    creator: Creator,
}

/// Adds an event to the feed of a subscription, or without one to the feed of all events. It is stored in the form in which it may
/// leave, or not at all.
pub(crate) fn add(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    subscription: Option<&StoredSubscription>,
    event: &Event<'_>,
    now: Timestamp,
) -> Result<()> {
    let candidate = Candidate::new(event.kind, event.terms);
    let exit = subscription.map_or(Exit::GeneralStream, |_| Exit::SubscriptionStream);
    let payload = match candidate.admit(exit, now) {
        Ok(Form::Whole) => event.payload,
        Ok(_) => &notice(event.distribution_id),
        Err(_) => return Ok(()),
    };
    let row = NewEvent {
        id: new_id(),
        owner,
        feed: subscription.map_or("", |subscription| &subscription.id),
        data_type: event.kind,
        happened_at: event.at,
        sequence: event.sequence,
        created_at: now,
        routing: Json(EventRouting::new(event.kind, subscription.map(|subscription| &subscription.spec), event.terms)),
        payload: vault.seal_payload(payload)?,
        data_subject: event.data_subject,
        distribution_id: event.distribution_id,
        expires_at: candidate.expires_at,
        creator: event.creator,
    };
    tx.insert("stream_events", &row)
}

/// Whether a stream that the reader may read has an event of this distribution.
pub(crate) fn shows(tx: &mut dyn Transaction, reader: &Caller, id: &DistributionId) -> Result<bool> {
    let query =
        "SELECT 1 FROM stream_events WHERE distribution_id = $1 AND owner = $2 AND creator IS DISTINCT FROM $3 LIMIT 1";
    Ok(!tx.query(query, params![id, reader.tenant, hidden_from(reader.creator)])?.is_empty())
}

/// When the feed of all events was opened. None if it is closed.
pub(crate) fn open_since(tx: &mut dyn Transaction, owner: &TenantId, now: Timestamp) -> Result<Option<Timestamp>> {
    tx.query_opt("SELECT opened_at FROM streams WHERE owner = $1 AND open_until > $2", params![owner, now])
}

/// Opens the feed of all events, or extends its collection period.
pub(crate) fn keep_open(tx: &mut dyn Transaction, owner: &TenantId, until: Timestamp, now: Timestamp) -> Result<()> {
    tx.send(
        "INSERT INTO streams (owner, opened_at, open_until, begins_after)
         VALUES ($1, $2, $3, (SELECT position FROM stream_head)) ON CONFLICT (owner) DO UPDATE SET
             opened_at = CASE WHEN streams.open_until > $2 THEN streams.opened_at ELSE excluded.opened_at END,
             begins_after = CASE WHEN streams.open_until > $2 THEN streams.begins_after ELSE excluded.begins_after END,
             open_until = excluded.open_until",
        params![owner, now, until],
    )
}

pub(crate) fn has_unnumbered(tx: &mut dyn Transaction) -> Result<bool> {
    let query = "SELECT 1 FROM stream_events WHERE position IS NULL LIMIT 1";
    Ok(!tx.query(query, &[])?.is_empty())
}

/// Numbers some new events. Returns the newest number, and whether there may be more without one.
pub(crate) fn number(tx: &mut dyn Transaction) -> Result<(i64, bool)> {
    // One writer at a time assigns numbers.
    let head: i64 = tx.lock("SELECT position FROM stream_head", &[])?.unwrap_or(0);
    let numbers: Vec<i64> = tx.query_as(
        "UPDATE stream_events SET position = new.position
         FROM (SELECT id, $1 + row_number() OVER (ORDER BY id) AS position
               FROM (SELECT id FROM stream_events WHERE position IS NULL ORDER BY id LIMIT $2) AS oldest) AS new
         WHERE stream_events.id = new.id RETURNING stream_events.position",
        params![head, NUMBERED_MAX],
    )?;
    // Use the highest number and not the row count, because some events may have been deleted meanwhile.
    let newest = numbers.iter().copied().fold(head, i64::max);
    tx.send("UPDATE stream_head SET position = $1", params![newest])?;
    Ok((newest, !numbers.is_empty()))
}

/// The newest number.
pub(crate) fn head(tx: &mut dyn Transaction) -> Result<i64> {
    Ok(tx.query_opt("SELECT position FROM stream_head", &[])?.unwrap_or(0))
}

/// The lowest number from which a feed is complete. None if no events are kept.
pub(crate) fn oldest(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    feed: Option<&SubscriptionKey>,
) -> Result<Option<i64>> {
    let kept: Option<i64> = tx.query_one("SELECT min(position) FROM stream_events", &[])?;
    if feed.is_some() {
        return Ok(kept);
    }
    Ok(kept.max(tx.query_opt("SELECT begins_after + 1 FROM streams WHERE owner = $1", params![owner])?))
}

#[derive(Debug, Deserialize)]
pub(crate) struct EventRow {
    pub(crate) position: i64,
    pub(crate) data_type: String,
    pub(crate) happened_at: Timestamp,
    pub(crate) sequence: Option<u32>,
    pub(crate) expires_at: Option<Timestamp>,
    /// JSON, like `payload`.
    pub(crate) routing: String,
    pub(crate) payload: StoredPayload,
}

/// The next events of a feed that the reader may see.
pub(crate) fn page(
    tx: &mut dyn Transaction,
    reader: &Caller,
    feed: Option<&SubscriptionKey>,
    after: i64,
) -> Result<Vec<EventRow>> {
    let query = select!(
        EventRow,
        "FROM (SELECT *, sum(length(payload)) OVER (ORDER BY position) - length(payload) AS bytes_before FROM (
                 SELECT * FROM stream_events WHERE owner = $1 AND feed = $2 AND position > $3 AND creator IS DISTINCT FROM $4
                 ORDER BY position LIMIT $5) AS next) AS page
         WHERE bytes_before < $6 ORDER BY position"
    );
    let (feed, hidden) = (feed.map_or("", |feed| feed), hidden_from(reader.creator));
    tx.query_as(query, params![reader.tenant, feed, after, hidden, PAGE, PAGE_BYTES])
}
