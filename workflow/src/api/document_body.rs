//! A request body that is JSON or YAML.

use api_common::{Finding, Mistakes, restriction};
use axum::body::Bytes;
use axum::extract::{FromRequest, Request};
use error::Error;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use service::http::route::Input;
use service::http::{ApiError, BodyFormat, body_text};
use workflow_document::{Located, decode, read, read_yaml};

/// The body, or its syntax error. The format is recognized by the text, because curl and scripts do not always declare it.
pub(super) struct DocumentBody(pub(super) Result<Located, Finding>);

impl<S: Send + Sync> FromRequest<S> for DocumentBody {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        let format = BodyFormat::of(request.headers());
        let content_type = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let content_type = content_type.unwrap_or_default().to_ascii_lowercase();
        let bytes = Bytes::from_request(request, &()).await.map_err(|rejection| {
            if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE {
                return ApiError::too_large("the request body is larger than this server accepts");
            }
            ApiError::new(rejection.status(), rejection.body_text())
        })?;
        if bytes.is_empty() {
            return Err(ApiError::malformed("the request body is empty; a JSON object is expected"));
        }
        let read = if content_type.contains("yaml") { read_yaml } else { read };
        let located = decode(&body_text(format, &bytes, 0)?).and_then(|text| read(&text));
        let may_be_joined = !bytes.contains(&b'\n') && !bytes.trim_ascii_start().starts_with(b"{");
        Ok(Self(located.map_err(|mut error| {
            if may_be_joined {
                error.message += ". The body has no line breaks; send a file with curl --data-binary, not -d";
            }
            error
        })))
    }
}

impl Input for DocumentBody {}

impl DocumentBody {
    /// # Errors
    /// 400 unless the body is an object without unsupported conditions.
    pub(super) fn object(self) -> Result<Located, ApiError> {
        let located = self.0.map_err(|error| {
            let issue = error.message.trim_start_matches("document: ");
            let place = error.line.zip(error.column);
            let place = place.map(|(line, column)| format!(" (line {line}, column {column})"));
            Error::invalid("document", format!("{issue}{}", place.unwrap_or_default()))
                .with_cause(Mistakes(vec![error]))
        })?;
        if !located.json.is_object() {
            return Err(ApiError::invalid("the request body is not an object; a JSON or YAML object is expected"));
        }
        reject_restrictions(&located.json)?;
        Ok(located)
    }
}

/// Rejects a condition or a misspelt `dry_run` at the top of a body. The shared check does not see the fields of documents.
pub(super) fn reject_restrictions(body: &expr::Json) -> error::Result<()> {
    let mut names = body.as_object().into_iter().flat_map(|fields| fields.keys());
    let issue = "unknown field; this request takes no condition, and a dry run only as \"dry_run\". Nothing was done";
    let found = names.find(|name| *name != "dry_run" && restriction::is_field(name));
    found.map_or(Ok(()), |name| Err(Error::invalid(name, issue)))
}
