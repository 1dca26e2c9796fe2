//! The body of a call whose options are documented for the query.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts as _, Request};
use kv_api::{AcquireQuery, RawValue, ReleaseQuery, RenewQuery, WaitingAcquireQuery};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use service::http::route::{Input, Route};
use service::http::{ApiError, BodyFormat, Query, Warnings, body_text};

use crate::limits::Call;
use crate::wrappers::Search;

/// Records the fields of a JSON or form body as unknown, so that [`crate::Checks`] rejects an option that was sent there.
#[derive(Debug, Clone, Copy)]
pub struct NoBody;

impl<S: Send + Sync> FromRequest<S> for NoBody {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        let warnings = Warnings::of(request.extensions());
        let call = if request.method().is_safe() { Call::List } else { Call::Delete };
        let mut search = Search::default();
        for (name, value) in fields(request, &warnings).await? {
            search.field(call, &name, &value)?;
            warnings.unknown("", &name, &[]);
        }
        Ok(Self)
    }
}

impl Input for NoBody {}

/// The options of a lock call.
pub(crate) trait LockOptions: DeserializeOwned + Send {
    /// Their names.
    const NAMES: &[&str];
    /// The call.
    const CALL: Call;
}

impl LockOptions for AcquireQuery {
    const NAMES: &[&str] = &["ttl_sec", "owner"];
    const CALL: Call = Call::Acquire;
}

impl LockOptions for WaitingAcquireQuery {
    const NAMES: &[&str] = &["ttl_sec", "owner", "wait_sec"];
    const CALL: Call = Call::Acquire;
}

impl LockOptions for RenewQuery {
    const NAMES: &[&str] = &["token", "ttl_sec"];
    const CALL: Call = Call::Renew;
}

impl LockOptions for ReleaseQuery {
    const NAMES: &[&str] = &["token"];
    const CALL: Call = Call::Release;
}

/// Options from the query and from a JSON or form body, where the senders of a POST often put them. Two values for one option give 422.
#[derive(Debug, Clone, Copy)]
pub struct QueryOrBody<T>(pub T);

impl<T: LockOptions, S: Send + Sync> FromRequest<S> for QueryOrBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        let (uri, warnings) = (request.uri().clone(), Warnings::of(request.extensions()));
        warnings.parameters(T::NAMES);
        let (mut options, unknown): (Vec<_>, Vec<_>) =
            fields(request, &warnings).await?.into_iter().partition(|(name, _)| T::NAMES.contains(&name.as_str()));
        let mut search = Search::default();
        for (name, value) in unknown {
            search.field(T::CALL, &name, &value)?;
            warnings.unknown("", &name, T::NAMES);
        }
        if T::CALL == Call::Renew {
            let mut query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
            if !query.any(|(name, _)| name == "token") && !options.iter().any(|(name, _)| name == "token") {
                let detail = "token is missing; a renewal needs the token that acquiring the lock returned";
                return Err(ApiError::invalid(detail).with("field", "token"));
            }
        }
        let (mut parts, ()) = Request::new(()).into_parts();
        parts.uri = if options.is_empty() {
            uri
        } else {
            options.extend(form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()).into_owned());
            options.sort_unstable();
            options.dedup();
            let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(options).finish();
            let merged = format!("/?{query}").parse();
            merged.map_err(|_| ApiError::too_large("the options in the request body are too long"))?
        };
        let Query(options) = Query::from_request_parts(&mut parts, state).await?;
        Ok(Self(options))
    }
}

impl<T: JsonSchema> Input for QueryOrBody<T> {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.query::<T>().errors(&[422])
    }
}

/// The fields of a JSON object or a form, with their values as in a query. A field that is null counts as missing.
async fn fields(request: Request, warnings: &Warnings) -> Result<Vec<(String, String)>, ApiError> {
    let format = BodyFormat::of(request.headers());
    let bytes = Bytes::from_request(request, &()).await;
    let bytes = bytes.map_err(|rejection| ApiError::new(rejection.status(), rejection.body_text()))?;
    parse_fields(format, &bytes, warnings)
}

fn parse_fields(format: BodyFormat, bytes: &[u8], warnings: &Warnings) -> Result<Vec<(String, String)>, ApiError> {
    if matches!(bytes.trim_ascii(), b"" | b"null") {
        return Ok(Vec::new());
    }
    let text = body_text(format, bytes, 0)?;
    let text = text.trim_ascii();
    if text.starts_with(b"{") {
        let object: BTreeMap<String, Option<&RawValue>> =
            serde_json::from_slice(text).map_err(|error| service::http::not_json(text, &error))?;
        let as_text = |json: &str| serde_json::from_str(json).unwrap_or_else(|_| json.to_owned());
        let given = object.into_iter();
        return Ok(given.filter_map(|(name, value)| Some((name, as_text(value?.get())))).collect());
    }
    if text.contains(&b'=') {
        return Ok(form_urlencoded::parse(text).into_owned().collect());
    }
    warnings.add("the request body is ignored; it is neither a JSON object nor a form");
    Ok(Vec::new())
}
