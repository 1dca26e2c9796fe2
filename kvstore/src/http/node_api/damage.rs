//! `POST /internal/damage`

use axum::response::Response;
use register::damage::{DamageReply, DamageRequest};
use service::http::ApiError;

use super::admission::{admit, compare_ring, rejection};
use super::identity::Addressed;
use super::limits::{MAX_ENVELOPE_REQUESTS, page_limit};
use super::wire::{Body, check_key, encode, read, with_commit};

pub(in crate::http) async fn damage(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let request: DamageRequest = read(body)?;
    admit(&node, request.sender, request.epoch, request.clock, request.clock).await?;
    let store = node.store();
    let before = store.progress();
    if let Some(abstain) = request.abstain {
        let count = abstain.keys.len();
        if count > MAX_ENVELOPE_REQUESTS {
            let detail = format!("abstain: {count} keys in one message; at most {MAX_ENVELOPE_REQUESTS} are allowed");
            return Err(ApiError::too_large(detail));
        }
        abstain.keys.iter().try_for_each(check_key)?;
        let marked = store.abstain(request.epoch, abstain).await;
        marked.map_err(|error| rejection(&node, &error))?;
    }
    let (keys, end) = store.damaged_keys(request.after.as_ref(), page_limit(request.limit));
    let reply = DamageReply {
        clock: store.clock().read(),
        standing: store.progress().standing,
        status: store.damage(),
        keys,
        end,
    };
    compare_ring(&node, request.epoch)?;
    with_commit(&before, encode(&reply))
}
