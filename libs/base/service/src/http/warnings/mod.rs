//! Warnings about the parts of a request that had no effect, such as a misspelt field.
//!
//! [`Json`](super::Json) and [`Query`](super::Query) note unknown names by themselves, and handlers add more through
//! [`Warnings`]. The response carries them in the header `X-Warning`, and in the field `warnings` if its body is a JSON object.

mod check;
mod effect;
mod names;
mod recipients;
mod response;
#[cfg(test)]
mod tests;
mod watch;

use std::convert::Infallible;
use std::sync::Arc;

use api_common::restriction;
use axum::body::{Body, HttpBody};
use axum::extract::{FromRequestParts, Request};
use axum::response::Response;
use http::Extensions;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http_body_util::BodyExt;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

pub use self::effect::Effect;
use self::names::{Kind, Unknown};
pub use self::response::{FixedBody, WARNING_HEADER};
use self::watch::Trail;
use super::error::ApiError;

/// Most warnings in one response.
const WARNINGS_MAX: usize = 100;
/// Most different unknown names that are examined in one request.
const UNKNOWN_MAX: usize = 1_000;
/// Clients send `{}` or `null` where they have nothing to say.
const EMPTY_BODY_MAX_BYTES: u64 = 4;

/// The warnings of one request. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Warnings(Arc<Mutex<Notes>>);

#[derive(Debug, Default)]
struct Notes {
    unknown: Vec<Unknown>,
    others: Vec<String>,
    /// The query, until a handler has declared its parameters.
    query: Option<String>,
    has_unread_body: bool,
    effect: Effect,
    is_automatic: bool,
    /// The sender's, on routes that send or route messages.
    tenant: String,
}

/// An error of a deserializer, and the path of the value that caused it. The path is empty at the top.
pub(super) struct Located<E> {
    pub(super) path: String,
    pub(super) error: E,
}

impl Warnings {
    /// Adds a warning. It names the field or parameter, and says what happened instead.
    pub fn add(&self, warning: impl Into<String>) {
        let (warning, others) = (warning.into(), &mut self.0.lock().others);
        if others.len() <= WARNINGS_MAX && !others.contains(&warning) {
            others.push(warning);
        }
    }

    /// Notes an unknown field, for parsers that are written by hand. `parent` is the path of its object, and empty at the top.
    pub fn unknown(&self, parent: &str, name: &str, known: &[&str]) {
        let unknown = &mut self.0.lock().unknown;
        if unknown.len() <= UNKNOWN_MAX {
            unknown.push(Unknown::new(Kind::Field, parent, name, known));
        }
    }

    /// Notes each field of `object` that is not among the `known` ones. `parent` is the path of the object.
    pub fn fields(&self, parent: &str, object: &Value, known: &[&str]) {
        let names = object.as_object().into_iter().flat_map(|fields| fields.keys());
        for name in names.filter(|name| !known.contains(&name.as_str())) {
            self.unknown(parent, name, known);
        }
    }

    /// Declares all query parameters of the route, and notes the others. Only the first call counts.
    pub fn parameters(&self, known: &[&str]) {
        let notes = &mut *self.0.lock();
        let Some(query) = notes.query.take() else { return };
        let names = form_urlencoded::parse(query.as_bytes()).map(|(name, _)| name);
        for name in names.filter(|name| !known.contains(&&**name)).take(UNKNOWN_MAX + 1) {
            let unknown = Unknown::new(Kind::Parameter, "", &name, known);
            if !notes.unknown.contains(&unknown) {
                notes.unknown.push(unknown);
            }
        }
    }

    /// Declares the fields of `T` as the route's parameters. A type without fixed names, such as a map, takes any.
    pub(super) fn parameters_of<T: DeserializeOwned>(&self) {
        match api_common::field_names::<T>() {
            Some(known) => self.parameters(known),
            None => self.0.lock().query = None,
        }
    }

    /// Deserializes the part of a request at `path`, and notes its unknown fields.
    ///
    /// # Errors
    /// Those of the deserializer.
    pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        &self,
        path: &str,
        deserializer: D,
    ) -> Result<T, D::Error> {
        let mut trail = Trail::below(path);
        let result = T::deserialize(trail.watch(deserializer));
        self.end_trail(trail);
        result
    }

    /// Returns the path at which reading stopped. The names are kept after an error too: a misspelt field explains a missing one.
    fn end_trail(&self, mut trail: Trail) -> String {
        if !trail.unknown.is_empty() {
            let unknown = &mut self.0.lock().unknown;
            unknown.append(&mut trail.unknown);
            unknown.truncate(UNKNOWN_MAX + 1);
        }
        trail.into_unfinished_path()
    }

    /// [`deserialize`](Self::deserialize) for JSON text.
    ///
    /// # Errors
    /// The text is not JSON, or has another shape.
    pub fn from_str<'de, T: Deserialize<'de>>(&self, path: &str, json: &'de str) -> serde_json::Result<T> {
        self.parse(path, json.as_bytes()).map_err(|located| located.error)
    }

    pub(super) fn parse<'de, T: Deserialize<'de>>(
        &self,
        path: &str,
        json: &'de [u8],
    ) -> Result<T, Located<serde_json::Error>> {
        let mut reader = serde_json::Deserializer::from_slice(json);
        let mut trail = Trail::below(path);
        let result = T::deserialize(trail.watch(&mut reader));
        let path = self.end_trail(trail);
        let result = result.and_then(|value| reader.end().map(|()| value));
        result.map_err(|error| Located { path, error })
    }

    /// Rejects a request that probably misspells one of `limits`: fields or parameters without which it would do more than
    /// its sender wants.
    ///
    /// # Errors
    /// 400 with the unknown name and the known one. 400 also if the unknown names are too many to be checked.
    pub fn reject_misspelt(&self, limits: &[&str]) -> Result<(), ApiError> {
        let unknown = &self.0.lock().unknown;
        let is_limit = |name: &&Unknown| name.nearest.as_deref().is_some_and(|name| limits.contains(&name));
        let Some(misspelt) = unknown.iter().find(is_limit) else {
            if unknown.len() > UNKNOWN_MAX {
                let detail = format!("the request has more than {UNKNOWN_MAX} unknown fields or parameters");
                return Err(ApiError::malformed(detail));
            }
            return Ok(());
        };
        Err(misspelt.rejection())
    }

    /// The paths of the unknown fields and parameters so far, such as `options.destinations`. A field that repeats in the items
    /// of a list is named once. The list is complete if [`reject_misspelt`](Self::reject_misspelt) succeeds.
    #[must_use]
    pub fn unknown_paths(&self) -> Vec<String> {
        let notes = self.0.lock();
        let names = notes.unknown.iter().filter(|name| name.kind != Kind::Header);
        names.map(|name| name.path.clone()).collect()
    }

    /// The warnings so far.
    #[must_use]
    pub fn texts(&self) -> Vec<String> {
        let notes = self.0.lock();
        let unknown = notes.unknown.iter().map(Unknown::to_string);
        let mut texts: Vec<String> = notes.others.iter().cloned().chain(unknown).collect();
        if texts.len() > WARNINGS_MAX {
            texts.truncate(WARNINGS_MAX);
            texts.push(format!("only the first {WARNINGS_MAX} warnings are shown"));
        }
        texts
    }

    /// The warnings of the request with these extensions. Outside a [`Server`](super::Server) they reach nobody.
    #[must_use]
    pub fn of(extensions: &Extensions) -> Self {
        extensions.get().cloned().unwrap_or_default()
    }

    /// Starts collecting for a request.
    pub(super) fn begin(request: &mut Request) -> Self {
        let effect = Effect::of(request.method());
        let mut unknown = Vec::new();
        // Caches add conditions to reads by themselves.
        if effect != Effect::Read {
            let names = request.headers().keys().map(http::HeaderName::as_str);
            let conditions = names.filter(|name| restriction::is_header(name));
            unknown.extend(conditions.map(|name| Unknown::new(Kind::Header, "", name, &[])));
        }
        let warnings = Self(Arc::new(Mutex::new(Notes {
            unknown,
            effect,
            query: request.uri().query().map(str::to_owned),
            ..Notes::default()
        })));
        request.extensions_mut().insert(warnings.clone());
        warnings
    }

    /// Makes the response warn of a body that the handler does not read.
    pub(super) fn watch_body(&self, request: Request) -> Request {
        if request.body().size_hint().lower() <= EMPTY_BODY_MAX_BYTES {
            return request;
        }
        self.0.lock().has_unread_body = true;
        let warnings = self.clone();
        request.map(|body| Body::new(body.inspect_frame(move |_| warnings.0.lock().has_unread_body = false)))
    }

    /// Adds the warnings to the response.
    pub(super) async fn finish(self, response: Response) -> Response {
        let (has_query, has_unread_body) = {
            let notes = self.0.lock();
            (notes.query.is_some(), notes.has_unread_body)
        };
        // A failed request may have ended before its query or body was read. The query of a page is for its scripts.
        if (has_query || has_unread_body) && response.status().is_success() && !is_page(&response) {
            self.parameters(&[]);
            if has_unread_body {
                self.add("the request body is ignored; this route takes none");
            }
        }
        // The name that caused a rejection was not ignored.
        if let Some(field) = response.extensions().get::<ApiError>().and_then(ApiError::field) {
            let is_cause = |name: &Unknown| {
                let rest = field.strip_prefix(&name.path);
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
            };
            self.0.lock().unknown.retain(|name| !is_cause(name));
        }
        let texts = self.texts();
        if texts.is_empty() {
            return response;
        }
        // Boxed, so that the future of every other request stays small.
        Box::pin(response::with_warnings(response, texts)).await
    }
}

fn is_page(response: &Response) -> bool {
    let content_type = response.headers().get(CONTENT_TYPE);
    content_type.is_some_and(|content_type| content_type.as_bytes().starts_with(b"text/html"))
}

impl<S: Sync> FromRequestParts<S> for Warnings {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.extensions))
    }
}
