//! The request id headers: an idempotency key, so that a retry does not apply a write twice.

use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use kv_api::{REQUEST_ATTEMPT_HEADER, REQUEST_ID_HEADER};
use service::http::ApiError;
use service::http::route::Input;

use crate::model::response::OpError;
use crate::ops::{Attempt, Ops};

/// The request id, not yet validated, and the attempt number.
#[derive(Debug)]
pub(super) struct RequestHeaders {
    id: Option<String>,
    /// True for attempt 1. False for later attempts, and if the header is missing.
    is_first: bool,
}

impl<S: Sync> FromRequestParts<S> for RequestHeaders {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let id = text(&parts.headers, REQUEST_ID_HEADER);
        let is_first = match text(&parts.headers, REQUEST_ATTEMPT_HEADER) {
            None => false,
            Some(attempt) => match attempt.parse::<u32>() {
                Ok(number @ 1..) => number == 1,
                _ => {
                    let problem = format!("got {attempt:?}; a whole number from 1 is expected");
                    let field = REQUEST_ATTEMPT_HEADER;
                    return Err(OpError::Named { field, problem }.into());
                }
            },
        };
        Ok(Self { id, is_first })
    }
}

// The route table describes the headers, because a batch reads them but rejects a request id.
impl Input for RequestHeaders {}

/// A header as text. Invalid UTF-8 becomes replacement characters, which the later parsing rejects.
fn text(headers: &HeaderMap, name: &str) -> Option<String> {
    let value = headers.get(name)?;
    Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
}

impl RequestHeaders {
    /// The attempt of a single write; `None` without a request id.
    pub(super) fn attempt(&self, ops: &Ops) -> Result<Option<Attempt>, OpError> {
        let name = self.id.as_deref();
        name.map(|name| ops.attempt(REQUEST_ID_HEADER, name, self.is_first)).transpose()
    }

    /// The attempt of one operation in a batch, which has its own request id.
    pub(super) fn attempt_in_batch(&self, ops: &Ops, name: Option<&str>) -> Result<Option<Attempt>, OpError> {
        name.map(|name| ops.attempt("request_id", name, self.is_first)).transpose()
    }

    /// Rejects a request id for a whole batch: each operation needs its own.
    pub(super) fn check_batch(&self) -> Result<(), OpError> {
        if self.id.is_some() {
            let problem = "a batch does not accept this header; give a request_id per operation".to_owned();
            let field = REQUEST_ID_HEADER;
            return Err(OpError::Named { field, problem });
        }
        Ok(())
    }
}
