//! One request of a command, and its errors in words for people.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use http_client::header::HeaderMap;
use http_client::{Error, Method, StatusCode, header};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use service::http::WARNING_HEADER;
use service::visible::visible_in_line;

use super::Gateway;
use crate::screen;

/// Most characters that are quoted of an error response which is not one of ours.
const QUOTED_CHARS_MAX: usize = 300;
const UNKNOWN_OUTCOME: &str = "; the request may have taken effect";

/// A response that is not a success.
#[derive(Debug, thiserror::Error)]
#[error("{request} returned {status}: {reason}")]
pub(crate) struct Rejected {
    request: String,
    reason: String,
    pub(crate) status: StatusCode,
    /// Null unless it is JSON.
    pub(crate) body: Value,
}

impl Rejected {
    fn new(request: String, status: StatusCode, bytes: &[u8]) -> Self {
        let body: Value = serde_json::from_slice(bytes).unwrap_or_default();
        let mut reason = match body["detail"].as_str() {
            Some(detail) => detail.to_owned(),
            None if bytes.is_empty() => "no reason was given".to_owned(),
            None => String::from_utf8_lossy(bytes).chars().take(QUOTED_CHARS_MAX).collect(),
        };
        if status == StatusCode::UNAUTHORIZED {
            reason += "; set API_KEY or API_KEY_FILE";
        }
        if body["outcome"] == "unknown" {
            reason += UNKNOWN_OUTCOME;
        }
        let reason = visible_in_line(&reason).into_owned();
        Self { request, reason, status, body }
    }
}

/// The status of the response that caused an error; `None` if there was none, or it was a success.
pub(crate) fn status_of(error: &anyhow::Error) -> Option<StatusCode> {
    error.downcast_ref::<Rejected>().map(|rejected| rejected.status)
}

#[must_use]
pub(crate) struct Request<'a> {
    gateway: &'a Gateway,
    /// Boxed, to keep the futures of the commands small.
    http: Box<http_client::Request<'a>>,
    /// The method and the URL, for messages.
    name: String,
    is_read: bool,
}

impl<'a> Request<'a> {
    pub(super) fn new(gateway: &'a Gateway, method: Method, path: &str) -> Self {
        let Gateway { base, shown, prefix, .. } = gateway;
        let route = path.split('?').next().unwrap_or_default();
        Self {
            gateway,
            name: format!("{method} {shown}{prefix}{route}"),
            is_read: method == Method::GET,
            http: Box::new(gateway.client.request(method, format!("{base}{prefix}{path}"))),
        }
    }

    pub(crate) fn json(mut self, body: &impl Serialize) -> Self {
        *self.http = self.http.json(body);
        self
    }

    /// Sets a body that is JSON already.
    pub(crate) fn json_text(mut self, body: String) -> Self {
        *self.http = self.http.header(header::CONTENT_TYPE, "application/json").body(body.into());
        self
    }

    pub(crate) fn header(mut self, name: &'static str, value: &str) -> Self {
        *self.http = self.http.header(name, value.as_bytes());
        self
    }

    pub(crate) fn timeout(mut self, timeout: Duration) -> Self {
        *self.http = self.http.timeout(timeout);
        self
    }

    /// Sends it once, and parses the response. Any status but a success is a [`Rejected`].
    pub(crate) async fn send<T: DeserializeOwned>(self) -> anyhow::Result<T> {
        Ok(self.send_for_status().await?.1)
    }

    /// As [`Self::send`], with the status of the success.
    pub(crate) async fn send_for_status<T: DeserializeOwned>(self) -> anyhow::Result<(StatusCode, T)> {
        let (status, _, body) = self.parsed().await?;
        Ok((status, body))
    }

    /// As [`Self::send`], with the `ETag` of the response.
    pub(crate) async fn send_for_tag<T: DeserializeOwned>(self) -> anyhow::Result<(String, T)> {
        let name = self.name.clone();
        let (_, headers, body) = self.parsed().await?;
        let tag = headers.get(header::ETAG).and_then(|tag| tag.to_str().ok());
        Ok((tag.with_context(|| format!("the response to {name} has no ETag; upgrade the gateways"))?.to_owned(), body))
    }

    async fn parsed<T: DeserializeOwned>(self) -> anyhow::Result<(StatusCode, HeaderMap, T)> {
        let name = self.name.clone();
        let (status, headers, body) = self.response().await?;
        let body = serde_json::from_slice(&body).with_context(|| format!("the response to {name} cannot be read"))?;
        Ok((status, headers, body))
    }

    pub(super) async fn bytes(self) -> anyhow::Result<Vec<u8>> {
        Ok(self.response().await?.2)
    }

    async fn response(self) -> anyhow::Result<(StatusCode, HeaderMap, Vec<u8>)> {
        let no_response = |error: Error| {
            let is_unknown = !self.is_read && matches!(error, Error::Timeout | Error::Broken(_));
            let outcome = if is_unknown { UNKNOWN_OUTCOME } else { "" };
            anyhow!("no response from {}: {error}{outcome}", self.gateway.shown)
        };
        let response = self.http.send().await.map_err(no_response)?;
        if self.gateway.prints_warnings {
            for warning in response.headers().get_all(WARNING_HEADER) {
                screen::complain(&format!("warning: {}", String::from_utf8_lossy(warning.as_bytes())));
            }
        }
        let (status, headers) = (response.status(), response.headers().clone());
        let body = response.bytes().await.map_err(no_response)?;
        if !status.is_success() {
            bail!(Rejected::new(self.name, status, &body));
        }
        Ok((status, headers, body))
    }
}
