//! Rejects a request whose [`Effect`] would be wider than intended if its unknown parts were ignored.
//!
//! The server checks before the handler runs, and `Query` and `Json` check what they have read. A handler calls
//! [`Warnings::check`] only if it parses by hand, or if its route is undescribed or `checked_by_handler`.

use api_common::restriction;
use axum::body::{Body, HttpBody, to_bytes};
use axum::extract::Request;
use serde_json::value::RawValue;

use super::Warnings;
use super::effect::Effect;
use super::names::{Fields, Kind, Unknown, fields_of};
use super::recipients::Search;
use crate::auth::Principal;
use crate::http::body_text::{BodyFormat, body_text};
use crate::http::error::ApiError;
use crate::http::route::spec::Spec;

/// Largest body that is examined on a route that takes none. A larger one is rejected.
const UNEXPECTED_BODY_MAX_BYTES: usize = 64 << 10;

impl Warnings {
    /// Applies the route's [`Effect`] to the unknown names so far. Call it after the parameters have been declared.
    ///
    /// # Errors
    /// 400 with the first name that cannot be ignored.
    pub fn check(&self) -> Result<(), ApiError> {
        let effect = self.0.lock().effect;
        if effect.only_warns() {
            return Ok(());
        }
        self.parameters(&[]);
        if let Some(unknown) = self.0.lock().unknown.iter().find(|unknown| effect.rejects(unknown)) {
            return Err(unknown.rejection());
        }
        // Rejects a request whose unknown names are too many to be listed.
        self.reject_misspelt(&[])
    }

    /// [`Self::check`] after `json` has been parsed. It also looks inside unknown fields, such as `options`.
    ///
    /// # Errors
    /// As for [`Self::check`].
    pub fn check_json(&self, json: &[u8]) -> Result<(), ApiError> {
        self.check()?;
        let unknown = self.unknown_paths();
        if unknown.is_empty() || self.0.lock().effect.only_warns() {
            return Ok(());
        }
        let mut wrappers = fields_of(json).into_iter().filter(|(name, _)| unknown.contains(name));
        let nested = wrappers.find_map(|(name, value)| dry_run_in(&name, value));
        nested.map_or_else(|| self.check_recipients(&unknown, json), |unknown| Err(unknown.rejection()))
    }

    fn check_recipients(&self, unknown: &[String], json: &[u8]) -> Result<(), ApiError> {
        let notes = self.0.lock();
        if !notes.effect.has_recipients() {
            return Ok(());
        }
        let Some(limit) = Search::new(unknown, &notes.tenant, notes.effect == Effect::Send).first_in(json) else {
            return Ok(());
        };
        // The parser's note knows which field was probably meant.
        let noted = notes.unknown.iter().find(|noted| noted.path == limit.path);
        Err(noted.unwrap_or(&limit).rejection())
    }

    /// Replaces the route's effect, where it depends on the request.
    pub fn set_effect(&self, effect: Effect) {
        self.0.lock().effect = effect;
    }

    /// Declares a conditional header that the handler evaluates.
    pub fn header(&self, name: &str) {
        let is_named = |unknown: &Unknown| unknown.kind == Kind::Header && unknown.path.eq_ignore_ascii_case(name);
        self.0.lock().unknown.retain(|unknown| !is_named(unknown));
    }

    /// Reads the body of a route that takes none, notes what [`Self::check`] must reject in it, and returns it.
    ///
    /// # Errors
    /// 400 if it is too large or incomplete, and the errors of [`body_text`].
    pub async fn unexpected_body(&self, format: BodyFormat, body: Body) -> Result<Body, ApiError> {
        let unreadable =
            |error| ApiError::malformed(format!("body: {error}; this route takes none")).with_field("body");
        let bytes = to_bytes(body, UNEXPECTED_BODY_MAX_BYTES).await.map_err(unreadable)?;
        let text = body_text(format, &bytes, UNEXPECTED_BODY_MAX_BYTES)?;
        let text = text.trim_ascii();
        let field = |name: &str| Unknown::new(Kind::Field, "", name, &[]);
        let names: Vec<Unknown> = match serde_json::from_slice::<Option<Fields<'_>>>(text) {
            Ok(fields) => (fields.into_iter().flatten())
                .map(|(name, value)| dry_run_in(&name, value).unwrap_or_else(|| field(&name)))
                .collect(),
            Err(_) => form_urlencoded::parse(text).map(|(name, _)| field(&name)).collect(),
        };
        self.check_recipients(&Vec::from_iter(names.iter().map(|name| name.path.clone())), text)?;
        let notes = &mut *self.0.lock();
        notes.has_unread_body = !names.is_empty();
        let rejected = names.into_iter().find(|name| notes.effect.rejects(name));
        notes.unknown.extend(rejected);
        Ok(Body::from(bytes.clone()))
    }

    /// Checks what no extractor of the route will read.
    pub(in crate::http) async fn admit(&self, spec: &Spec, mut request: Request) -> Result<Request, ApiError> {
        self.set_effect(spec.effect);
        self.0.lock().is_automatic = spec.is_checked_by_server;
        spec.headers.iter().for_each(|header| self.header(&header.name));
        if spec.effect.has_recipients() {
            let sender = request.extensions().get().cloned().unwrap_or(Principal::OPEN);
            self.0.lock().tenant.clone_from(&sender.tenant);
        }
        let examines_body = spec.effect == Effect::Bulk || !spec.effect.only_warns() && spec.is_checked_by_server;
        if examines_body && spec.body.is_none() && !request.body().is_end_stream() {
            let (head, body) = request.into_parts();
            let body = self.unexpected_body(BodyFormat::of(&head.headers), body).await?;
            request = self.watch_body(Request::from_parts(head, body));
        }
        if spec.is_checked_by_server && spec.queries.is_empty() {
            self.check()?;
        }
        Ok(request)
    }

    /// Whether extractors check what they have read.
    pub(in crate::http) fn is_automatic(&self) -> bool {
        self.0.lock().is_automatic
    }
}

fn dry_run_in(parent: &str, value: &RawValue) -> Option<Unknown> {
    let mut names = fields_of(value.get().as_bytes()).into_keys();
    let name = names.find(|name| restriction::is_dry_run(name))?;
    Some(Unknown::new(Kind::Field, parent, &name, &[]))
}
