//! Turns a request's body into UTF-8, by what its headers say.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, StatusCode};
use text::TextError;

use super::error::ApiError;

/// How a body is compressed, according to its `Content-Encoding`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Packed {
    /// Not at all.
    #[default]
    No,
    /// By gzip.
    Gzip,
    /// In an unsupported format.
    Other,
}

/// How the body of a request with these headers is compressed.
#[must_use]
pub fn packed(headers: &HeaderMap) -> Packed {
    match headers.get(CONTENT_ENCODING).map(|value| value.as_bytes().trim_ascii()) {
        None => Packed::No,
        Some(name) if name.is_empty() || name.eq_ignore_ascii_case(b"identity") => Packed::No,
        Some(name) if name.eq_ignore_ascii_case(b"gzip") || name.eq_ignore_ascii_case(b"x-gzip") => Packed::Gzip,
        Some(_) => Packed::Other,
    }
}

/// What the headers of a request say about its body.
#[derive(Debug, Clone, Copy, Default)]
pub struct BodyFormat {
    packed: Packed,
    /// Other charsets are ignored, because many clients declare a default that they do not use.
    utf16: Option<&'static Encoding>,
}

impl BodyFormat {
    /// Reads `Content-Encoding` and `Content-Type`.
    #[must_use]
    pub fn of(headers: &HeaderMap) -> Self {
        // Most requests have no parameter, and need no parser.
        let with_parameters = headers.get(CONTENT_TYPE).filter(|kind| kind.as_bytes().contains(&b';'));
        let declared = with_parameters.and_then(|kind| text::declared_charset(kind.to_str().ok()?));
        Self { packed: packed(headers), utf16: declared.filter(|charset| [UTF_16LE, UTF_16BE].contains(charset)) }
    }

    /// The encoding of a body without a byte-order mark.
    #[must_use]
    pub fn charset(self) -> &'static Encoding {
        self.utf16.unwrap_or(UTF_8)
    }
}

/// The text of a body as UTF-8. Clients also send byte-order marks and UTF-16. A body compressed with gzip may have
/// `unpacked_max_bytes`, and 0 refuses it.
///
/// # Errors
/// 415 for an unsupported compression, 413 for too many bytes, 400 for damaged data.
pub fn body_text(format: BodyFormat, body: &[u8], unpacked_max_bytes: usize) -> Result<Cow<'_, [u8]>, ApiError> {
    let BodyFormat { packed, utf16 } = format;
    let takes_gzip = unpacked_max_bytes > 0;
    let is_gzip = packed == Packed::Gzip || body.starts_with(b"\x1F\x8B");
    if packed == Packed::Other || (is_gzip && !takes_gzip) {
        let (expected, takes) = if takes_gzip { ("gzip or none", "gzip") } else { ("none", "identity") };
        let detail = format!("the request body is compressed (Content-Encoding); expected {expected} here");
        return Err(ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail)
            .with_header(ACCEPT_ENCODING, HeaderValue::from_static(takes)));
    }
    // The length was checked before. UTF-16 becomes at most half as long again in UTF-8.
    let max_bytes = if is_gzip { unpacked_max_bytes } else { body.len().saturating_mul(2) };
    let text = match utf16 {
        Some(charset) => text::decode_as(body, charset, max_bytes).map(|text| text.into_owned().into_bytes().into()),
        None => text::plain(body, max_bytes),
    };
    text.map_err(|error| match error {
        TextError::TooLarge { .. } => ApiError::too_large(format!("the request body: {error}")),
        TextError::NoText { .. } | TextError::UnmarkedUtf16 => {
            ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("the request body: {error}"))
        }
        _ => ApiError::malformed(format!("the request body: {error}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_are_read_as_editors_save_them() {
        let text = r#"{"origin":{"lat":41.9}}"#;
        let marked = format!("\u{FEFF}{text}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (kind, body) in [
            ("application/json", text.as_bytes()),
            ("text/plain; charset=ISO-8859-1", text.as_bytes()),
            ("application/json", marked.as_bytes()),
            ("application/json", &utf16),
            ("application/json; charset=utf-8", &utf16),
            ("application/json; charset=utf-16", &utf16[2..]),
        ] {
            let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(kind))]);
            let plain = body_text(BodyFormat::of(&headers), body, 0).unwrap();
            assert_eq!(*plain, *text.as_bytes());
        }
    }

    #[test]
    fn packed_bodies_are_refused_by_name_where_they_are_not_taken() {
        let header = |value: &'static str| HeaderMap::from_iter([(CONTENT_ENCODING, HeaderValue::from_static(value))]);
        assert_eq!(packed(&HeaderMap::new()), Packed::No);
        assert_eq!(packed(&header("Identity")), Packed::No);
        assert_eq!(packed(&header("GZIP")), Packed::Gzip);
        let gzip = b"\x1F\x8B\x08\0\0\0\0\0";
        for (packed, body, max, status) in [
            (packed(&header("br")), &b"{}"[..], 100, 415),
            (Packed::Gzip, gzip, 0, 415),
            // gzip is refused even without the header.
            (Packed::No, gzip, 0, 415),
            (Packed::Gzip, gzip, 100, 400),
        ] {
            let error = body_text(BodyFormat { packed, utf16: None }, body, max).unwrap_err();
            assert_eq!(error.status, status, "{packed:?}: {}", error.detail);
            assert!(error.detail.contains("expected"), "{}", error.detail);
        }
    }
}
