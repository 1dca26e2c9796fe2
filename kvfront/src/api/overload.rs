//! Load shedding for batches: rejects one under overload before it is parsed.
//!
//! Parsing a large batch costs more than rejecting it. Clients that retry without a pause would otherwise keep kvfront busy with nothing but
//! batches that it then rejects.

use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt;
use tokio::time::timeout;

use super::batch::{BATCH_BODY_MAX_BYTES, BATCH_PARALLEL_KEYS};
use super::errors;
use super::state::Api;

/// How long the body of a rejected batch is drained. After that its connection is closed, and the client may miss the rejection.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Lets a batch through only if there is room for the largest possible one, because its size is unknown until it is parsed.
pub(super) async fn reject_batch_when_busy(State(api): State<Api>, request: Request, next: Next) -> Response {
    match api.ops.engine.room_for(BATCH_PARALLEL_KEYS) {
        Ok(()) => next.run(request).await,
        Err(reason) => {
            // Responding before the request is fully read closes the connection, and the client may then miss the response.
            let _ = timeout(DRAIN_TIMEOUT, drain(request.into_body())).await;
            errors::not_started(&reason).into_response()
        }
    }
}

/// Reads and discards the body, up to the size limit of a batch.
async fn drain(mut body: Body) {
    let mut bytes = 0;
    while let Some(Ok(frame)) = body.frame().await {
        bytes += frame.data_ref().map_or(0, bytes::Bytes::len);
        if bytes > BATCH_BODY_MAX_BYTES {
            return;
        }
    }
}
