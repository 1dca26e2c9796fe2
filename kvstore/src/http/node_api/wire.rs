//! Postcard bodies, and the limits on what a message may contain.

use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use register::Key;
use register::rollback::COMMIT_HEADER;
use serde::Serialize;
use serde::de::DeserializeOwned;
use service::http::ApiError;

use super::limits::MAX_ENVELOPE_BYTES;
use crate::storage::Progress;

/// Longest serialized [`Key`]: a one-letter namespace prefix and the name.
const MAX_KEY_TEXT_BYTES: usize = 1 + kv_api::MAX_KEY_BYTES;

pub(super) type Body = Result<Bytes, BytesRejection>;

/// Capacity that is enough for a short message.
const HEAD_BYTES: usize = 128;

/// Decodes the message in a body.
pub(super) fn read<T: DeserializeOwned>(body: Result<Bytes, BytesRejection>) -> Result<T, ApiError> {
    decode(&read_body(body)?)
}

/// Decodes a message, and the extension that newer senders may append.
pub(super) fn read_extended<T: DeserializeOwned, E: DeserializeOwned>(body: Body) -> Result<(T, Option<E>), ApiError> {
    let body = read_body(body)?;
    let (message, rest) = postcard::take_from_bytes(&body).map_err(|error| malformed(&error))?;
    Ok((message, (!rest.is_empty()).then(|| decode(rest)).transpose()?))
}

fn malformed(error: &dyn std::fmt::Display) -> ApiError {
    ApiError::malformed(format!("the body is not a postcard message: {error}"))
}

pub(super) fn read_body(body: Result<Bytes, BytesRejection>) -> Result<Bytes, ApiError> {
    body.map_err(|rejection| match rejection.status() {
        axum::http::StatusCode::PAYLOAD_TOO_LARGE => {
            ApiError::too_large(format!("the message is larger than {MAX_ENVELOPE_BYTES} bytes"))
        }
        status => ApiError::new(status, rejection.body_text()),
    })
}

pub(super) fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let (message, rest) = postcard::take_from_bytes(body).map_err(|error| malformed(&error))?;
    if rest.is_empty() {
        Ok(message)
    } else {
        Err(malformed(&format!("{} bytes follow the end of the message", rest.len())))
    }
}

pub(super) fn encode<T: Serialize>(message: &T) -> Result<Response, ApiError> {
    encode_before(message, &[])
}

/// Encodes the message and appends `rest`, which is encoded already.
pub(super) fn encode_before<T: Serialize>(message: &T, rest: &[u8]) -> Result<Response, ApiError> {
    let mut bytes = Vec::with_capacity(HEAD_BYTES + rest.len());
    postcard::to_extend(message, &mut bytes).map_err(|error| {
        ApiError::internal(format!("the response cannot be encoded: {error}")).with("outcome", "unknown")
    })?;
    bytes.extend_from_slice(rest);
    Ok(([(CONTENT_TYPE, "application/octet-stream")], bytes).into_response())
}

/// Adds the [`COMMIT_HEADER`], given the node's progress from before the request.
pub(super) fn with_commit(before: &Progress, response: Result<Response, ApiError>) -> Result<Response, ApiError> {
    let header =
        (const { HeaderName::from_static(COMMIT_HEADER) }, format!("{}/{}", before.incarnation, before.commit));
    Ok(([header], response?).into_response())
}

/// A header value that has the stored identity in it. Only damage can make that invalid.
pub(super) fn identity_header(text: &str) -> Result<HeaderValue, ApiError> {
    HeaderValue::try_from(text).map_err(|_| ApiError::internal(format!("the stored identity is damaged: {text:?}")))
}

pub(super) fn check_key(key: &Key) -> Result<(), ApiError> {
    let text = key.as_text();
    // Decoding bypasses the constructors that would check the key.
    if Key::from_text(text).is_none() || text.len() < 2 || text.len() > MAX_KEY_TEXT_BYTES {
        let shown: String = text.chars().take(64).collect();
        let expected = "a namespace (d, l or r) and a name of 1 to 1024 bytes";
        return Err(ApiError::malformed(format!("key {shown:?} with {} bytes: {expected} are expected", text.len())));
    }
    Ok(())
}
