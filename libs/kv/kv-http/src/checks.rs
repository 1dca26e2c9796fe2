//! The checks that each handler makes before it runs its call.

use std::collections::HashSet;

use axum::extract::FromRequestParts;
use axum::http::header::{IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use axum::http::request::Parts;
use kv_api::{REQUEST_ID_HEADER, ReceivedBatch};
use register::command::Precondition;
use service::http::route::{Input, Route};
use service::http::{ApiError, Warnings};

use crate::limits::Call;
use crate::preconditions::{self, MATCH, NONE_MATCH};

/// Maximum distinct unknown fields in the operations of a batch. Each is compared with all known names.
pub(crate) const IGNORED_NAMES_MAX: usize = 1_000;

/// The fields of an item that look like limits of a put, and the real limits.
const ITEM_FIELDS: [(&str, &str); 2] = [("version", MATCH), ("expires_at_ms", "ttl_sec")];

/// The conditional headers and the unknown names of a request. Use it after the query and the body have been extracted.
#[derive(Debug)]
pub struct Checks {
    /// The request's warnings.
    pub warnings: Warnings,
    precondition: Precondition,
}

impl<S: Sync> FromRequestParts<S> for Checks {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let (warnings, mut precondition) = (Warnings::of(&parts.extensions), Precondition::default());
        let is_change = !parts.method.is_safe();
        // One pass over the few headers of a request costs less than a look-up for each name.
        for name in parts.headers.keys() {
            if name == IF_MATCH {
                warnings.header(MATCH);
                precondition.one_of = Some(preconditions::if_match(&parts.headers, &warnings)?);
            } else if name == IF_NONE_MATCH {
                warnings.header(NONE_MATCH);
                precondition.none_of = Some(preconditions::if_none_match(&parts.headers)?);
            } else if name == IF_UNMODIFIED_SINCE || name == IF_MODIFIED_SINCE && is_change {
                let detail = format!("{name}: values have no modification date; send {MATCH} with a version instead");
                return Err(ApiError::malformed(detail).with("field", name.as_str()));
            } else if is_change && name.as_str() == "idempotency-key" {
                warnings.add(format!(
                    "the header Idempotency-Key is ignored; kvfront applies a change only once if it has a {REQUEST_ID_HEADER}"
                ));
            }
        }
        Ok(Self { warnings, precondition })
    }
}

impl Input for Checks {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.checked_by_handler()
    }
}

impl Checks {
    /// For a call that evaluates `If-Match` and `If-None-Match`. Gives their condition, if the request has one.
    ///
    /// # Errors
    /// 400 for an unknown name that is meant to limit the call.
    pub fn conditional(&self, call: Call) -> Result<Option<Precondition>, ApiError> {
        self.reject_ignored_limits(call)?;
        Ok((self.precondition != Precondition::default()).then(|| self.precondition.clone()))
    }

    /// For any other call.
    ///
    /// # Errors
    /// 400 for a conditional header, and for an unknown name that is meant to limit the call.
    pub fn unconditional(&self, call: Call) -> Result<(), ApiError> {
        let header = match self.precondition {
            Precondition { one_of: Some(_), .. } => MATCH,
            // Caches add this header to reads by themselves, and the full response is always correct.
            Precondition { none_of: Some(_), .. } if !matches!(call, Call::Get | Call::List) => NONE_MATCH,
            _ => return self.reject_ignored_limits(call),
        };
        let detail = format!("{header}: this route takes no conditional header; {}", call.usage());
        Err(ApiError::malformed(detail).with("field", header))
    }

    /// [`Self::unconditional`] for a batch and each of its operations.
    ///
    /// # Errors
    /// Also 422 for an atomic batch, and for a lock that is to wait.
    pub fn batch(&self, batch: &ReceivedBatch) -> Result<(), ApiError> {
        if batch.atomic == Some(true) {
            let detail = "atomic: got true, but each operation of a batch takes effect on its own, so nothing was run; \
                          \"ordered\":true stops at the first that is refused, and a CAS changes one key atomically";
            return Err(ApiError::invalid(detail).with("field", "atomic"));
        }
        self.unconditional(Call::Batch)?;
        let mut seen = HashSet::new();
        for (index, received) in batch.ops.iter().enumerate() {
            let (call, known) = (Call::of(&received.op), received.op.field_names());
            for field in &received.ignored {
                if !seen.insert((call, &field.name, field.is_null)) {
                    continue;
                }
                if seen.len() > IGNORED_NAMES_MAX {
                    let detail = format!("ops: they have more than {IGNORED_NAMES_MAX} different unknown fields");
                    return Err(ApiError::malformed(detail).with("field", "ops"));
                }
                let parent = format!("ops[{index}]");
                if !field.is_null && call == Call::Acquire && field.name == "wait_sec" {
                    let path = format!("{parent}.wait_sec");
                    let detail =
                        format!("{path}: a lock in a batch cannot wait, so nothing was run; use POST /lock/acquire");
                    return Err(ApiError::invalid(detail).with("field", path));
                }
                if !field.is_null && call.is_limit(&field.name) {
                    let usage = format!("this operation takes {}", known.join(", "));
                    return Err(ignored_limit(&format!("{parent}.{}", field.name), &usage));
                }
                self.warnings.unknown(&parent, &field.name, known);
            }
        }
        Ok(())
    }

    fn reject_ignored_limits(&self, call: Call) -> Result<(), ApiError> {
        // If no extractor has declared parameters, the route has none.
        self.warnings.parameters(&[]);
        let mut unknown = self.warnings.unknown_paths();
        // Scripts put back whole items, as a get, a scan or an export returned them. Only these have `key`.
        if call == Call::Put && unknown.iter().any(|name| name == "key") {
            for (field, instead) in ITEM_FIELDS {
                if let Some(at) = unknown.iter().position(|name| name == field) {
                    unknown.remove(at);
                    self.warnings.add(format!("{field} has no effect in a put; use {instead}"));
                }
            }
        }
        match unknown.iter().find(|name| call.is_limit(name)) {
            Some(name) => Err(ignored_limit(name, call.usage())),
            None if unknown.is_empty() => self.warnings.check(),
            // The list of unknown names has a limit, and this rejects a request beyond it.
            None => self.warnings.reject_misspelt(&[]).and_then(|()| self.warnings.check()),
        }
    }
}

pub(crate) fn ignored_limit(path: &str, usage: &str) -> ApiError {
    /// Maximum characters of a name that an error quotes.
    const SHOWN_CHARS: usize = 100;
    let path: String = path.chars().take(SHOWN_CHARS).collect();
    let detail =
        format!("{path:?} is unknown here. Ignoring it would widen the request's effect, so nothing was done; {usage}");
    ApiError::malformed(detail).with("field", path)
}
