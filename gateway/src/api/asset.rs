//! A response body that is compressed once, and revalidated by its entity tag.

use std::io::Write;

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY};
use http::{HeaderMap, HeaderValue, StatusCode};

use crate::hash::stable_hash;

/// The suffix of the compressed body's entity tag.
const GZIP_SUFFIX: &str = "-gzip";

/// A body, ready to be sent.
#[derive(Clone)]
pub(crate) struct Asset {
    media_type: &'static str,
    pub(crate) plain: Bytes,
    pub(crate) zipped: Bytes,
    /// Hexadecimal digits that change with the text.
    pub(crate) tag: String,
}

impl Asset {
    pub(crate) fn new(media_type: &'static str, text: String) -> Self {
        let tag = stable_hash(text.as_bytes());
        Self::tagged(media_type, text, tag, Compression::best())
    }

    pub(crate) fn tagged(media_type: &'static str, text: String, tag: String, level: Compression) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), level);
        // Writing to memory cannot fail.
        let _ = encoder.write_all(text.as_bytes());
        Self {
            media_type,
            tag,
            zipped: encoder.finish().map(Bytes::from).unwrap_or_default(),
            plain: Bytes::from(text),
        }
    }

    /// The body, or 304 when the client has it already.
    pub(crate) fn respond(&self, request: &HeaderMap, cache_control: &'static str) -> Response {
        let zip = accepts_gzip(request) && !self.zipped.is_empty();
        let tag = format!("\"{}{}\"", self.tag, if zip { GZIP_SUFFIX } else { "" });
        let mut known = request.get_all(IF_NONE_MATCH).iter().flat_map(tags);
        let is_known = known.any(|one| one == tag);
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.media_type));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static(cache_control));
        headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
        headers.insert(ETAG, HeaderValue::from_str(&tag).expect("hexadecimal digits in quotes are a valid header"));
        if is_known {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        if zip {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        let body = if zip { &self.zipped } else { &self.plain };
        (headers, body.clone()).into_response()
    }
}

/// Whether an `If-Match` matches the asset with this `tag`, in either encoding.
pub(crate) fn matches_tag(condition: &HeaderValue, tag: &str) -> bool {
    tags(condition).any(|one| one == "*" || one.trim_matches('"').trim_end_matches(GZIP_SUFFIX) == tag)
}

/// The entity tags in a header. Proxies that compress make them weak.
fn tags(value: &HeaderValue) -> impl Iterator<Item = &str> {
    let list = value.to_str().unwrap_or_default();
    list.split(',').map(|one| one.trim().trim_start_matches("W/"))
}

/// Whether the client accepts gzip (RFC 9110, §12.5.3). Only what browsers send is supported: the name, with
/// a weight above 0.
fn accepts_gzip(request: &HeaderMap) -> bool {
    let values = request.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|one| {
        let mut parts = one.split(';').map(str::trim);
        let is_gzip = parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        let weight = parts.find_map(|part| part.strip_prefix("q="));
        is_gzip && weight.is_none_or(|weight| weight.parse().is_ok_and(|weight: f32| weight > 0.0))
    })
}
