//! The record of an attempt, so that a person can see why a step hangs or has failed. It is stored as JSON.

use std::ops::Not;

use clock::Timestamp;
use distributor_api::secret::MASK;
use expr::Json;
use serde::{Deserialize, Serialize};
use workflow_api::attempts::{Attempt, AttemptPurpose, ReceivedResponse, SentRequest};
use workflow_document::headers::is_credential;

use super::event::{JobKey, Purpose, Request};
use super::step_state::BODY_MAX;

/// Most bytes that are kept of a path, and of the value of a header.
const LINE_MAX: usize = 2 * 1024;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AttemptRecord {
    pub(crate) job: JobKey,
    #[serde(with = "clock::millis")]
    pub(crate) started_at: Timestamp,
    pub(crate) duration_ms: u64,
    pub(crate) request: SentRequest,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) response: Option<ReceivedResponse>,
    /// The body of the response is left out, because it became the step's result.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) gave_result: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

impl AttemptRecord {
    /// The attempt as the API shows it. `run` and `result` are the step's present ones.
    pub(crate) fn shown(mut self, number: u32, run: u32, result: &Json) -> Attempt {
        if let Some(response) = self.response.as_mut().filter(|_| self.gave_result) {
            // A retry of the workflow discards the result.
            response.is_truncated = self.job.run != run || result.is_null();
            if !response.is_truncated {
                response.body = result.clone();
            }
        }
        Attempt {
            number,
            purpose: match self.job.purpose {
                Purpose::Call | Purpose::Timer => AttemptPurpose::Call,
                Purpose::Poll => AttemptPurpose::Poll,
                Purpose::Undo(_) => AttemptPurpose::Undo,
            },
            started_at: self.started_at,
            duration_ms: self.duration_ms,
            request: self.request,
            response: self.response,
            error: self.error,
        }
    }
}

/// A request as it is shown. It never has the token of its service, which is added only when it is sent.
pub(crate) fn shown_request(request: &Request, idempotency_key: String) -> SentRequest {
    let mut is_truncated = false;
    let mut cut = |mut text: String, bytes: usize| {
        is_truncated |= text.len() > bytes;
        text.truncate(text.floor_char_boundary(bytes));
        text
    };
    let headers = request.headers.iter().map(|(name, value)| {
        let value = if is_credential(name) { MASK } else { value };
        (name.clone(), cut(value.to_owned(), LINE_MAX))
    });
    let headers = headers.chain([("Idempotency-Key".to_owned(), idempotency_key)]).collect();
    let (mut path, mut body) = (request.path.clone(), Json::Null);
    if let Some(parameters) = &request.parameters {
        if request.method == "GET" {
            let query = query_of(parameters);
            if !query.is_empty() {
                path = format!("{path}{}{query}", if path.contains('?') { '&' } else { '?' });
            }
        } else {
            let text = parameters.to_string();
            body = if text.len() > BODY_MAX { cut(text, BODY_MAX).into() } else { parameters.clone() };
        }
    }
    SentRequest {
        service: request.service.clone(),
        method: request.method.clone(),
        path: cut(path, LINE_MAX),
        headers,
        body,
        is_truncated,
    }
}

fn query_of(parameters: &Json) -> String {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.extend_pairs(query_pairs(parameters)).finish()
}

/// The parameters of a `GET` as the names and values of its query.
pub(crate) fn query_pairs(parameters: &Json) -> impl Iterator<Item = (&str, String)> {
    let fields = parameters.as_object().into_iter().flatten();
    let given = fields.filter(|(_, value)| !value.is_null());
    given.map(|(name, value)| (name.as_str(), value.clone().into_text()))
}

/// A response as it is shown, given its decoded body.
pub(crate) fn shown_response(status: u16, text: &str) -> ReceivedResponse {
    let is_truncated = text.len() > BODY_MAX;
    let body = match &text[..text.floor_char_boundary(BODY_MAX)] {
        beginning if is_truncated => beginning.into(),
        "" => Json::Null,
        text => text.parse().unwrap_or_else(|_| text.into()),
    };
    ReceivedResponse { status, body, is_truncated }
}
