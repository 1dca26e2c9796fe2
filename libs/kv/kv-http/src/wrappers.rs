//! Conditions and expiries inside an unknown field, as in `"options":{"cas":0}`.

use std::collections::{BTreeMap, HashSet};

use axum::extract::{FromRequest, Request};
use kv_api::{CasRequest, IncrRequest, PutBody, RawValue, ReceivedBatch, ReceivedOp};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use service::http::route::{Input, Route};
use service::http::{ApiError, Json, Warnings};

use crate::checks::{IGNORED_NAMES_MAX, ignored_limit};
use crate::limits::Call;

/// Maximum levels of objects and arrays that are searched in an unknown field. Each level parses its text again.
const DEPTH_MAX: usize = 4;

/// The JSON body of a call that changes keys.
pub(crate) trait ChangeBody: DeserializeOwned + Send {
    /// The call.
    const CALL: Call;

    /// Its operations, if it is a batch.
    fn ops(&self) -> &[ReceivedOp] {
        &[]
    }
}

impl ChangeBody for PutBody {
    const CALL: Call = Call::Put;
}

impl ChangeBody for CasRequest {
    const CALL: Call = Call::Cas;
}

impl ChangeBody for IncrRequest {
    const CALL: Call = Call::Incr;
}

impl ChangeBody for ReceivedBatch {
    const CALL: Call = Call::Batch;

    fn ops(&self) -> &[ReceivedOp] {
        &self.ops
    }
}

/// Like [`Json`], but a condition or an expiry inside an unknown field gives 400.
#[derive(Debug, Clone, Copy)]
pub struct CheckedJson<T>(pub T);

impl<T: ChangeBody, S: Send + Sync> FromRequest<S> for CheckedJson<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        let check = |body: &T, text: &[u8], warnings: &Warnings| {
            let unknown = warnings.unknown_paths();
            // Only a request with unknown fields is parsed twice.
            if unknown.is_empty() && body.ops().iter().all(|op| op.ignored.is_empty()) {
                return Ok(());
            }
            Search::default().body(body, text, &unknown)
        };
        Json::checked(request, check).await.map(|Json(body)| Self(body))
    }
}

impl<T: JsonSchema> Input for CheckedJson<T> {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.request::<T>().errors(&[422])
    }
}

/// The search through one request, with the names that it has found harmless.
#[derive(Debug, Default)]
pub(crate) struct Search(HashSet<(Call, String)>);

impl Search {
    fn body<T: ChangeBody>(&mut self, body: &T, json: &[u8], unknown: &[String]) -> Result<(), ApiError> {
        // These fields hold the user's data, and are listed as unknown if the query repeats their names.
        let is_wrapper = |name: &String| unknown.contains(name) && !["ops", "value", "old", "new"].contains(&&**name);
        let fields = fields_of(json);
        for (name, value) in fields.iter().filter(|(name, _)| is_wrapper(name)) {
            self.field(T::CALL, name, value.get())?;
        }
        let ops = fields.get("ops").map(|ops| items_of(ops.get())).unwrap_or_default();
        for (index, (received, op)) in body.ops().iter().zip(ops).enumerate() {
            let known = received.op.field_names();
            for (name, value) in fields_of(op.get().as_bytes()) {
                if name != "value" && !known.contains(&name.as_str()) {
                    self.field(Call::of(&received.op), &format!("ops[{index}].{name}"), value.get())?;
                }
            }
        }
        Ok(())
    }

    /// Rejects a limit of `call` in `json`, the value of the unknown field at `path`.
    pub(crate) fn field(&mut self, call: Call, path: &str, json: &str) -> Result<(), ApiError> {
        match self.find(call, json, DEPTH_MAX)? {
            Some(below) => Err(ignored_limit(&format!("{path}{below}"), call.usage())),
            None => Ok(()),
        }
    }

    /// The path of the first limit within `json`.
    fn find(&mut self, call: Call, json: &str, depth: usize) -> Result<Option<String>, ApiError> {
        if depth == 0 || !json.starts_with(['{', '[']) {
            return Ok(None);
        }
        for (index, item) in items_of(json).into_iter().enumerate() {
            if let Some(below) = self.find(call, item.get(), depth - 1)? {
                return Ok(Some(format!("[{index}]{below}")));
            }
        }
        for (name, value) in fields_of(json.as_bytes()) {
            if value.get() != "null" && self.0.insert((call, name.clone())) && call.is_limit(&name) {
                return Ok(Some(format!(".{name}")));
            }
            if self.0.len() > IGNORED_NAMES_MAX {
                let detail = format!("the request has more than {IGNORED_NAMES_MAX} different unknown fields");
                return Err(ApiError::malformed(detail));
            }
            if let Some(below) = self.find(call, value.get(), depth - 1)? {
                return Ok(Some(format!(".{name}{below}")));
            }
        }
        Ok(None)
    }
}

/// Empty for anything but an object.
fn fields_of(json: &[u8]) -> BTreeMap<String, &RawValue> {
    serde_json::from_slice(json).unwrap_or_default()
}

/// Empty for anything but an array.
fn items_of(json: &str) -> Vec<&RawValue> {
    serde_json::from_str(json).unwrap_or_default()
}
