//! Deliveries as the API shows them under `/messages`. Those who see a distribution see its messages.

use std::cmp::Reverse;
use std::ops::Range;

use clock::Timestamp;
use db::{Transaction, params, sql};
use distributor_api::message::{Message, MessageAttempt, MessageList};
use distributor_api::{DeliveryId, LIMIT_MAX};
use error::Error;
use serde::Deserialize;

use super::creators::hidden_from;
use super::lists::View;
use super::lookup::{by_ids, id_list};
use super::{Result, waiting};
use crate::model::lists::{Position, Selection};
use crate::model::messages::message::cursor;
use crate::model::secrets::vault::{StoredPayload, Vault};
use crate::model::tenants::caller::Caller;

/// The `limit` newest messages of a selection between two positions.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    selection: &Selection,
    between: &Range<Position>,
    reference: Option<&str>,
    limit: usize,
    now: Timestamp,
) -> Result<MessageList> {
    // One more shows whether another page follows.
    let mut page = View::open(tx, selection)?.newest(tx, between, reference, limit + 1)?;
    let has_more = page.len() > limit;
    page.truncate(limit);
    let ids: Vec<_> = page.iter().map(|position| position.id.as_str()).collect();
    let mut messages = load(tx, &ids, now)?;
    messages.sort_by_cached_key(|message| Reverse((message.created_at, message.webhook_id.clone())));
    let next = page.last().filter(|_| has_more).map(cursor);
    Ok(MessageList { messages, next })
}

/// A message that the caller may see.
pub(crate) fn get(
    tx: &mut dyn Transaction,
    caller: &Caller,
    id: &DeliveryId,
    now: Timestamp,
) -> error::Result<Message> {
    let visible: Option<DeliveryId> = tx.query_opt(
        "SELECT d.id FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = distribution_id
         WHERE d.id = $1 AND owner = $2 AND j.creator IS DISTINCT FROM $3",
        params![id, caller.tenant, hidden_from(caller.creator)],
    )?;
    let found = load(tx, visible.as_deref().as_slice(), now)?.pop();
    found.ok_or_else(|| Error::not_found(format!("no message {id:?}")))
}

fn load(tx: &mut dyn Transaction, ids: &[&str], now: Timestamp) -> Result<Vec<Message>> {
    let query = sql!(
        "SELECT d.id AS webhook_id, distribution_id, destination_id, destination_name AS destination, data_type AS type,
             j.reference, j.order_id, d.status, attempts, created_at, d.completed_at, response_status, error_message AS error,
             NULL AS waiting
         FROM distribution_deliveries AS d CROSS JOIN distribution_jobs AS j WHERE j.id = distribution_id AND d.id IN ({})",
        id_list()
    );
    let rows = by_ids(tx, query, ids)?;
    let mut messages = rows.iter().map(db::Row::parse).collect::<Result<Vec<Message>>>()?;
    let open = messages.iter().filter(|message| !message.status.has_ended());
    let open: Vec<_> = open.map(|message| message.webhook_id.as_str()).collect();
    let jobs = waiting::circumstances(tx, &open)?;
    for message in &mut messages {
        if let Some(job) = jobs.get(&message.webhook_id) {
            message.waiting = job.waiting(now);
            job.correct(&mut message.status, &mut message.error);
        }
    }
    Ok(messages)
}

/// The last attempts of a message, oldest first.
pub(crate) fn attempts(tx: &mut dyn Transaction, vault: &Vault, id: &DeliveryId) -> Result<Vec<MessageAttempt>> {
    #[derive(Deserialize)]
    struct Response {
        response_body: Option<StoredPayload>,
    }
    let rows = tx.query(
        "SELECT attempt_number, status, started_at, response_time_ms, response_status_code AS response_status, response_body,
             error_message AS error
         FROM distribution_attempts WHERE delivery_id = $1 ORDER BY attempt_number DESC LIMIT $2",
        params![id, LIMIT_MAX],
    )?;
    let attempt = |row: &db::Row| {
        let body = row.parse::<Response>()?.response_body;
        Ok(MessageAttempt { response_body: body.map(|body| vault.open_payload(body)).transpose()?, ..row.parse()? })
    };
    rows.iter().rev().map(attempt).collect()
}
