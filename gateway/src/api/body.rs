//! Reads the body of a request within a size and a time.

use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use futures_util::StreamExt;
use http::StatusCode;
use service::http::ApiError;
use tokio::time::timeout;

/// Up to this size an oversized body is read and discarded. Closing the connection earlier could keep the client from seeing the response.
const DISCARD_MAX_BYTES: usize = 8 << 20;

/// The limits on the request body of one route.
pub(crate) struct BodyLimit {
    /// The name of the body in errors, such as `an order`.
    pub(crate) what: &'static str,
    pub(crate) max_bytes: usize,
    /// Longest time a client may take to send it.
    pub(crate) timeout: Duration,
}

impl BodyLimit {
    /// The bytes of `body`.
    ///
    /// # Errors
    /// 413 if it is too large, 408 if it arrives too slowly, 400 if it is cut off.
    pub(crate) async fn read(&self, body: Body) -> Result<Vec<u8>, ApiError> {
        timeout(self.timeout, self.collect(body)).await.unwrap_or_else(|_| {
            let detail = format!("the request body did not arrive within {} s", self.timeout.as_secs());
            Err(ApiError::new(StatusCode::REQUEST_TIMEOUT, detail))
        })
    }

    async fn collect(&self, body: Body) -> Result<Vec<u8>, ApiError> {
        let read_max_bytes = self.max_bytes.max(DISCARD_MAX_BYTES);
        if self.max_bytes >= DISCARD_MAX_BYTES && body.size_hint().lower() > self.max_bytes as u64 {
            return Err(self.too_large());
        }
        let (mut kept, mut len) = (Vec::new(), 0_usize);
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            let chunk =
                chunk.map_err(|error| ApiError::malformed(format!("the request body could not be read: {error}")))?;
            len = len.saturating_add(chunk.len());
            if len <= self.max_bytes {
                kept.extend_from_slice(&chunk);
            } else if len > read_max_bytes {
                break;
            }
        }
        if len > self.max_bytes {
            return Err(self.too_large());
        }
        Ok(kept)
    }

    fn too_large(&self) -> ApiError {
        let Self { what, max_bytes, .. } = self;
        ApiError::too_large(format!("the request body is larger than {max_bytes} bytes, the limit for {what}"))
    }
}
