//! Parses the parts that all of Consul's requests share.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use futures_util::StreamExt as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use service::auth::{Guard, KvAccess, Principal};
use service::http::{BodyFormat, Effect, Warnings};

use super::auth::Credentials;
use crate::adapter::Adapter;
use crate::error::{Error, Result};
use crate::keys::Keys;
use crate::model::session::SessionId;

/// The parameters of every route.
const COMMON_PARAMETERS: [&str; 8] = ["dc", "ns", "partition", "token", "index", "wait", "stale", "consistent"];
/// An oversized body is still read up to this size. Closing the connection instead could keep the error from its client.
const MAX_DISCARDED_BYTES: usize = 64 << 20;

/// The state of the handlers.
#[derive(Clone)]
pub(super) struct Api {
    pub(super) adapter: Arc<Adapter>,
    pub(super) guard: Option<Arc<dyn Guard>>,
}

/// A request for this data centre. It keeps no reference to the connection's buffer, because it may wait for minutes.
pub(super) struct Call {
    pub(super) api: Api,
    pub(super) principal: Principal,
    /// The access that its method implies.
    pub(super) access: KvAccess,
    pub(super) credentials: Option<Credentials>,
    /// Still percent-encoded.
    pub(super) path: String,
    parameters: Vec<(String, String)>,
    pub(super) warnings: Warnings,
    body: Body,
}

impl FromRequest<Api> for Call {
    type Rejection = Error;

    async fn from_request(request: Request, api: &Api) -> Result<Self> {
        let (mut head, body) = request.into_parts();
        let query = head.uri.query().unwrap_or_default();
        let mut call = Self {
            api: api.clone(),
            principal: head.extensions.remove().unwrap_or(Principal::OPEN),
            access: if head.method.is_safe() { KvAccess::Read } else { KvAccess::Write },
            credentials: None,
            path: head.uri.path().to_owned(),
            parameters: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            warnings: Warnings::of(&head.extensions),
            body,
        };
        if call.has("index") {
            call.credentials = api.guard.clone().map(|guard| Credentials::new(guard, &head.headers));
        }
        call.check_datacenter("dc", call.text("dc"))?;
        for (parameter, header) in [("ns", "x-consul-namespace"), ("partition", "x-consul-partition")] {
            check_default(parameter, call.text(parameter))?;
            check_default(
                header,
                head.headers.get(header).map(|value| String::from_utf8_lossy(value.as_bytes())).as_deref(),
            )?;
        }
        Ok(call)
    }
}

/// Rejects a namespace or partition. Ignoring it would mix keys that the client means to keep apart.
pub(super) fn check_default(field: &str, name: Option<&str>) -> Result<()> {
    match name {
        None | Some("" | "default") => Ok(()),
        Some(name) => Err(Error::Unsupported(format!(
            "{field}: got {name:?}; there are no namespaces or partitions, so use a key prefix"
        ))),
    }
}

impl Call {
    pub(super) fn keys(&self) -> &Keys {
        &self.api.adapter.keys
    }

    pub(super) fn check_datacenter(&self, field: &str, name: Option<&str>) -> Result<()> {
        let own = &self.api.adapter.options.datacenter;
        match name.filter(|name| !name.is_empty() && name != own) {
            None => Ok(()),
            Some(other) => Err(Error::Unsupported(format!(
                "{field}: got {other:?}; the only data centre is {own:?} (CONSUL_DATACENTER)"
            ))),
        }
    }

    /// IDs are opaque to clients, so one that is not a UUID names an unknown session.
    pub(super) fn session_id(&self, field: &str, text: &str) -> Result<SessionId> {
        if text.is_empty() {
            return Err(Error::invalid(field, text, "a session's ID"));
        }
        Ok(text.parse().map(SessionId).unwrap_or_else(|_| {
            self.warnings.add(format!("{field}: no session has this ID, because it is not a UUID"));
            SessionId::UNKNOWN
        }))
    }

    /// Declares the route's own parameters. Others cause a warning, or an error if they must not be ignored.
    pub(super) fn accept(&self, own: &[&str]) -> Result<()> {
        if !self.parameters.is_empty() {
            self.warnings.parameters(&[own, &COMMON_PARAMETERS].concat());
            self.reject_misspelt(&["cas", "acquire", "release"])?;
        }
        self.warnings.check().map_err(|error| Error::Invalid(error.detail))
    }

    /// [`Self::accept`] for a change that takes no body.
    pub(super) async fn accept_without_body(&mut self, effect: Effect, own: &[&str]) -> Result<()> {
        self.warnings.set_effect(effect);
        let body = self.warnings.unexpected_body(BodyFormat::default(), std::mem::take(&mut self.body)).await;
        self.body = body.map_err(|error| Error::Invalid(error.detail))?;
        self.accept(own)
    }

    /// Rejects an unknown parameter or field that resembles one of these.
    pub(super) fn reject_misspelt(&self, names: &[&str]) -> Result<()> {
        self.warnings.reject_misspelt(names).map_err(|error| Error::Invalid(error.detail))
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn non_empty(&self, name: &str) -> Option<&str> {
        self.text(name).filter(|text| !text.is_empty())
    }

    /// As in Consul, a switch is on if it is present, whatever its value.
    pub(super) fn has(&self, name: &str) -> bool {
        self.text(name).is_some()
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>> {
        let parse = |text: &str| text.parse().map_err(|_| Error::invalid(name, text, "an unsigned 64-bit integer"));
        self.text(name).map(parse).transpose()
    }

    pub(super) fn at_most_one_of(&self, names: &[&str]) -> Result<()> {
        match names.iter().filter(|name| self.has(name)).count() {
            0 | 1 => Ok(()),
            _ => Err(Error::Invalid(format!("Conflicting flags: at most one of {} is expected", names.join(", ")))),
        }
    }

    pub(super) async fn body(&mut self, max_bytes: usize) -> Result<Vec<u8>> {
        let (mut chunks, mut body, mut bytes) = (std::mem::take(&mut self.body).into_data_stream(), Vec::new(), 0);
        while bytes <= MAX_DISCARDED_BYTES
            && let Some(chunk) = chunks.next().await
        {
            let chunk = chunk.map_err(|error| Error::Invalid(format!("cannot read the request body: {error}")))?;
            bytes += chunk.len();
            if bytes <= max_bytes {
                body.extend_from_slice(&chunk);
            }
        }
        if bytes > max_bytes {
            // Consul's text, in which Terraform looks for "too large".
            return Err(Error::TooLarge(format!("Request body({bytes} bytes) too large, max size: {max_bytes} bytes")));
        }
        Ok(body)
    }

    /// Parses the body as Go does: names match in any letter case, and `null` is an absent field. `T` has lower-case names. An empty body is `{}`.
    /// `is_list` says whether `T` is one, because serde would also read a struct from a list.
    pub(super) async fn json<T: DeserializeOwned>(&mut self, max_bytes: usize, is_list: bool) -> Result<T> {
        let invalid = |problem: String| Error::Invalid(format!("Request decode failed: {problem:.300}"));
        let body = self.body(max_bytes).await?;
        let text: &[u8] = match body.trim_ascii() {
            b"null" if is_list => b"[]",
            b"" | b"null" => b"{}",
            _ => &body,
        };
        let value = normalized(serde_json::from_slice(text).map_err(|error| invalid(error.to_string()))?);
        if value.is_array() != is_list {
            return Err(invalid(format!("a JSON {} is expected", if is_list { "array" } else { "object" })));
        }
        let mut track = serde_path_to_error::Track::new();
        let parsed = self.warnings.deserialize("", serde_path_to_error::Deserializer::new(&value, &mut track));
        self.warnings.check_json(text).map_err(|error| Error::Invalid(error.detail))?;
        parsed.map_err(|error| invalid(format!("{}: {error}", track.path())))
    }
}

fn normalized(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(normalized).collect(),
        Value::Object(fields) => {
            let present = fields.into_iter().filter(|(_, value)| !value.is_null());
            present.map(|(name, value)| (name.to_ascii_lowercase(), normalized(value))).collect()
        }
        other => other,
    }
}
