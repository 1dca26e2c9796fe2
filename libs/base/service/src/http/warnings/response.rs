//! Writes warnings into a response.

use axum::body::{Body, HttpBody, to_bytes};
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::http::error::ApiError;

/// The header that carries one warning. HTTP's own `Warning` is obsolete, and caches may remove it.
pub const WARNING_HEADER: HeaderName = HeaderName::from_static("x-warning");
/// Most bytes of all warnings in headers. nginx rejects a response whose head exceeds 4 KiB.
const HEADERS_MAX_BYTES: usize = 2 * 1024;
/// Longest warning in a header.
const HEADER_MAX_BYTES: usize = 512;
/// A larger body is not copied to add the warnings.
const BODY_MAX_BYTES: usize = 1 << 20;

/// An extension for a response whose body must not get the field `warnings`. It gets the headers alone.
#[derive(Debug, Clone, Copy)]
pub struct FixedBody;

pub(super) async fn with_warnings(response: Response, warnings: Vec<String>) -> Response {
    let (mut head, body) = response.into_parts();
    add_headers(&mut head.headers, &warnings);
    // Services with their own error format build the body anew from this extension.
    if let Some(error) = head.extensions.remove::<ApiError>() {
        head.extensions.insert(error.with_warnings(warnings.clone()));
    }
    let content_type = head.headers.get(CONTENT_TYPE);
    let is_json = content_type.is_some_and(|content_type| content_type.as_bytes().starts_with(b"application/json"));
    let is_small = body.size_hint().exact().is_some_and(|len| len <= BODY_MAX_BYTES as u64);
    if !is_json || !is_small || head.extensions.get::<FixedBody>().is_some() {
        return Response::from_parts(head, body);
    }
    let json = match to_bytes(body, BODY_MAX_BYTES).await {
        Ok(json) => json,
        Err(error) => return ApiError::internal(format!("the response could not be written: {error}")).into_response(),
    };
    let Some(longer) = str::from_utf8(&json).ok().and_then(|json| insert(json, warnings)) else {
        return Response::from_parts(head, json.into());
    };
    head.headers.remove(CONTENT_LENGTH);
    Response::from_parts(head, Body::from(longer))
}

fn add_headers(headers: &mut HeaderMap, warnings: &[String]) {
    let mut len = 0;
    for (at, warning) in warnings.iter().enumerate() {
        let mut text = printable(warning);
        len += WARNING_HEADER.as_str().len() + text.len();
        let is_full = len > HEADERS_MAX_BYTES;
        if is_full {
            text = format!("{} more warnings", warnings.len() - at);
        }
        let value = HeaderValue::try_from(text).expect("printable ASCII is a valid header");
        headers.append(WARNING_HEADER, value);
        if is_full {
            return;
        }
    }
}

/// The text in printable ASCII, shortened for a header.
fn printable(text: &str) -> String {
    let mut ascii = String::new();
    for letter in text.chars() {
        if ascii.len() >= HEADER_MAX_BYTES {
            return ascii + "...";
        }
        match letter {
            ' '..='~' => ascii.push(letter),
            _ => ascii.extend(letter.escape_default()),
        }
    }
    ascii
}

/// The object with the warnings added to its field `warnings`. The rest of the text is copied, so numbers stay as they are.
/// `None` if it is not an object, or if that field is not a list.
fn insert(json: &str, warnings: Vec<String>) -> Option<String> {
    #[derive(Deserialize)]
    struct Object<'a> {
        #[serde(borrow)]
        warnings: Option<&'a RawValue>,
    }

    let json = json.trim();
    let fields = json.strip_prefix('{')?.strip_suffix('}')?;
    let Some(own) = serde_json::from_str::<Object<'_>>(json).ok()?.warnings else {
        let comma = if fields.trim().is_empty() { "" } else { "," };
        return Some(format!(r#"{{{fields}{comma}"warnings":{}}}"#, Value::from(warnings)));
    };
    let mut all: Vec<String> = serde_json::from_str(own.get()).ok()?;
    let new: Vec<String> = warnings.into_iter().filter(|text| !all.contains(text)).collect();
    all.extend(new);
    let start = own.get().as_ptr().addr() - json.as_ptr().addr();
    let (before, after) = (&json[..start], &json[start + own.get().len()..]);
    Some(format!("{before}{}{after}", Value::from(all)))
}
