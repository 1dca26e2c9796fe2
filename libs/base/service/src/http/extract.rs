//! Extractors whose errors name the invalid field, in the common error format.

use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body_text::{BodyFormat, body_text};
use super::error::ApiError;
use super::warnings::{Located, Warnings};

/// A JSON object as the body, in any encoding that [`body_text`] reads. Malformed JSON gives 400, a wrong shape
/// (including an array instead of an object) 422 with the path of the field, too many bytes 413, and a compressed body
/// 415. The content type is ignored, because existing scripts do not always send one. Unknown fields become
/// [`Warnings`].
#[derive(Debug, Clone, Copy)]
pub struct Json<T>(pub T);

impl<T, S> FromRequest<S> for Json<T>
where
    T: DeserializeOwned,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        Self::checked(request, |_, _, _| Ok(())).await
    }
}

impl<T: DeserializeOwned> Json<T> {
    /// Reads the body as the extractor does, then calls `check` with its value, its UTF-8 text and its warnings.
    ///
    /// # Errors
    /// Those of the extractor and of `check`.
    pub async fn checked(
        request: Request,
        check: impl FnOnce(&T, &[u8], &Warnings) -> Result<(), ApiError>,
    ) -> Result<Self, ApiError> {
        let (format, warnings) = (BodyFormat::of(request.headers()), Warnings::of(request.extensions()));
        let bytes = read_body(request).await?;
        // Compressed bodies are rejected, because they could be far larger than the server's limits once unpacked.
        let text = body_text(format, &bytes, 0)?;
        let value = parse_json(&text, &warnings);
        if let Ok(value) = &value {
            check(value, &text, &warnings)?;
        }
        if warnings.is_automatic() {
            warnings.check_json(&text)?;
        }
        value.map(Self)
    }
}

fn read_body(request: Request) -> BoxFuture<'static, Result<Bytes, ApiError>> {
    Box::pin(async {
        let bytes = Bytes::from_request(request, &()).await;
        bytes.map_err(|rejection| match rejection.status() {
            StatusCode::PAYLOAD_TOO_LARGE => ApiError::too_large("the request body is larger than this server accepts"),
            status => ApiError::new(status, rejection.body_text()),
        })
    })
}

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        // axum's `Json` writes through `BytesMut`, which is slower, and compiles each type's serializer a second time.
        json_response(serde_json::to_vec(&self.0))
    }
}

fn json_response(body: serde_json::Result<Vec<u8>>) -> Response {
    match body {
        Ok(body) => {
            let mut response = Response::new(body.into());
            let json = const { HeaderValue::from_static("application/json") };
            response.headers_mut().insert(CONTENT_TYPE, json);
            response
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

fn expect_object(bytes: &[u8]) -> Result<(), ApiError> {
    if bytes.is_empty() {
        return Err(ApiError::malformed("the request body is empty; a JSON object is expected"));
    }
    // serde also reads structs from arrays, field by field, which nobody intends.
    if bytes.trim_ascii_start().first() != Some(&b'{') {
        return Err(match serde_json::from_slice::<serde::de::IgnoredAny>(bytes) {
            Ok(_) => ApiError::invalid("the request body is JSON but not an object; a JSON object is expected"),
            Err(error) => not_json(bytes, &error),
        });
    }
    Ok(())
}

fn parse_json<T: DeserializeOwned>(bytes: &[u8], warnings: &Warnings) -> Result<T, ApiError> {
    expect_object(bytes)?;
    warnings.parse("", bytes).map_err(|error| rejection(bytes, error))
}

fn rejection(bytes: &[u8], Located { path, error }: Located<serde_json::Error>) -> ApiError {
    match error.classify() {
        serde_json::error::Category::Data if path.is_empty() => ApiError::invalid(error.to_string()),
        serde_json::error::Category::Data => ApiError::invalid(format!("{path}: {error}")).with_field(path),
        _ => not_json(bytes, &error),
    }
}

/// A 400 for a body that is not JSON or not text.
pub fn not_json(body: &[u8], error: &serde_json::Error) -> ApiError {
    match text::decode(body, body.len()) {
        Ok(_) => ApiError::malformed(format!("the request body is not valid JSON: {error}")),
        Err(error) => ApiError::malformed(format!("the request body is not valid JSON: {error}")),
    }
}

/// Query parameters. A wrong one gives a 422 that names it. Unknown ones become [`Warnings`].
#[derive(Debug, Clone, Copy)]
pub struct Query<T>(pub T);

impl<T, S> FromRequestParts<S> for Query<T>
where
    T: DeserializeOwned,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        if parts.uri.query().is_some() || !parts.method.is_safe() {
            let warnings = Warnings::of(&parts.extensions);
            warnings.parameters_of::<T>();
            if warnings.is_automatic() {
                warnings.check()?;
            }
        }
        axum::extract::Query::from_request_parts(parts, state)
            .await
            .map(|axum::extract::Query(value)| Self(value))
            .map_err(|rejection| {
                let text = rejection.body_text();
                let error = ApiError::invalid(text.as_str());
                match parameter_in(&text) {
                    Some(field) => error.with_field(field),
                    None => error,
                }
            })
    }
}

/// Parameters in the path. An invalid one gives 400.
#[derive(Debug, Clone, Copy)]
pub struct Path<T>(pub T);

impl<T, S> FromRequestParts<S> for Path<T>
where
    T: DeserializeOwned + Send,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        axum::extract::Path::from_request_parts(parts, state)
            .await
            .map(|axum::extract::Path(value)| Self(value))
            .map_err(|rejection| ApiError::malformed(format!("the path cannot be read: {}", rejection.body_text())))
    }
}

/// The parameter that a rejected query is about. axum gives it in no other form than its text, where it stands before the reason
/// (`limit: invalid digit`), or in it (``duplicate field `limit` ``).
fn parameter_in(text: &str) -> Option<&str> {
    let (_, reason) = text.split_once(": ")?;
    match reason.split_once(": ") {
        Some((name, _)) if !name.contains(' ') => Some(name),
        _ => reason.split_once(" field `")?.1.split('`').next(),
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    struct Order {
        #[serde(rename = "origin")]
        _origin: Point,
    }

    #[derive(Debug, Deserialize)]
    struct Point {
        #[serde(rename = "lat")]
        _lat: f64,
    }

    #[test]
    fn a_rejected_query_names_its_parameter_and_not_the_value() {
        for (reason, expected) in [
            ("status: unknown variant `gone`, expected `active`", Some("status")),
            ("limit: invalid digit found in string", Some("limit")),
            ("duplicate field `limit`", Some("limit")),
            ("invalid value: integer `7`, expected a name", None),
        ] {
            let text = format!("Failed to deserialize query string: {reason}");
            assert_eq!(parameter_in(&text), expected);
        }
    }

    #[test]
    fn refusals_have_the_right_status_and_name_the_field() {
        let refuse = |text: &str| parse_json::<Order>(text.as_bytes(), &Warnings::default()).unwrap_err();
        assert_eq!(refuse("").status, 400);
        assert_eq!(refuse("{\"origin\":").status, 400);
        assert_eq!(refuse("{\"origin\":{\"lat\":NaN}}").status, 400);
        assert_eq!(refuse("{\"origin\":{\"lat\":1}} x").status, 400);
        let wrong = refuse("{\"origin\":{\"lat\":\"north\"}}");
        assert_eq!(wrong.status, 422);
        assert!(wrong.detail.contains("origin.lat") && wrong.detail.contains("north"), "{}", wrong.detail);
        assert_eq!(wrong.body()["field"], "origin.lat");
        for no_object in ["[1]", " [{\"lat\":1}]", "null", "\"text\"", "7"] {
            assert_eq!(refuse(no_object).status, 422, "{no_object}");
        }
        assert_eq!(refuse("[1").status, 400);
    }
}
