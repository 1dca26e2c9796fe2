//! Optional request bodies.

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, Request};
use domain::control::requests::{NOTE_MAX_CHARS, Note};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use service::http::{ApiError, Json, Warnings};

/// The body as [`Json`] reads it, or the default if it is empty.
pub(super) async fn optional<T: DeserializeOwned + Default>(request: Request) -> Result<T, ApiError> {
    let (head, body) = request.into_parts();
    let bytes = Bytes::from_request(Request::from_parts(head.clone(), body), &()).await;
    let bytes = bytes.map_err(|rejection| ApiError::new(rejection.status(), rejection.body_text()))?;
    if bytes.is_empty() {
        return Ok(T::default());
    }
    let Json(value) = Json::from_request(Request::from_parts(head, Body::from(bytes)), &()).await?;
    Ok(value)
}

/// The reason for taking a drone or the fleet out of service, shortened if necessary. An invalid body must not prevent the stop, so it
/// only gets a warning.
pub(super) async fn stop_reason(request: Request) -> Option<Note> {
    #[derive(Default, Deserialize)]
    struct Stop {
        reason: Option<Value>,
    }
    let warnings = Warnings::of(request.extensions());
    let unreadable = |error: ApiError| warnings.add(format!("the body is ignored: {}", error.detail));
    let reason = optional::<Stop>(request).await.map_err(unreadable).ok()?.reason?;
    let Some(text) = reason.as_str() else {
        warnings.add("reason is ignored: got a value that is not a string; expected a short text");
        return None;
    };
    let line: String = text.trim().replace(char::is_control, " ").chars().take(NOTE_MAX_CHARS).collect();
    let note = line.parse().ok();
    if let Err(error) = text.parse::<Note>() {
        warnings
            .add(format!("reason is {}: {error}", if note.is_some() { "shortened to one line" } else { "ignored" }));
    }
    note
}
