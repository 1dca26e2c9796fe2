//! `POST /internal/refill`

use axum::response::Response;
use register::repair::refill::messages::{RefillRequest, Step};
use serde::Serialize;
use service::http::ApiError;

use super::admission::{admit, compare_ring, rejection};
use super::identity::Addressed;
use super::limits::MAX_ENVELOPE_REQUESTS;
use super::wire::{Body, check_key, encode, read, with_commit};
use crate::node::Node;
use crate::storage::StoreError;

pub(in crate::http) async fn refill(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let RefillRequest { clock, sender, epoch, step } = read(body)?;
    admit(&node, sender, epoch, clock, clock).await?;
    let store = node.store();
    let before = store.progress();
    let response = match step {
        Step::Probe => respond(&node, Ok(())),
        Step::Bar(bar) => respond(&node, store.set_bar(epoch, bar).await),
        Step::List(range) => {
            let listing = store.list_for_refill(range).await;
            compare_ring(&node, epoch)?;
            respond(&node, listing)
        }
        Step::Copy { incarnation, records } => {
            let count = records.len();
            if count > MAX_ENVELOPE_REQUESTS {
                let detail = format!("records: {count} in one message; at most {MAX_ENVELOPE_REQUESTS} are allowed");
                return Err(ApiError::too_large(detail));
            }
            records.iter().try_for_each(|(key, ..)| check_key(key))?;
            respond(&node, store.store_copies(epoch, incarnation, records).await)
        }
        Step::Advance { incarnation, from, to } => {
            respond(&node, node.advance_refill(incarnation, epoch, from.as_ref(), to))
        }
    };
    with_commit(&before, response)
}

fn respond(node: &Node, result: Result<impl Serialize, StoreError>) -> Result<Response, ApiError> {
    encode(&(node.store().clock().read(), result.map_err(|error| rejection(node, &error))?))
}
