//! Reads the responses of services, and classifies them as results of attempts.

use std::borrow::Cow;

use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};
use expr::Json;
use http::Method;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use mime::Mime;
use outbound::meaning::{Class, Effect, Meaning};
use outbound::{BodyEnd, Reply};
use service::http::{Packed, WARNING_HEADER, packed};
use text::TextError;
use workflow_document::size::check_size;

use crate::model::attempt::AttemptResult;
use crate::model::event::Purpose;
use crate::model::state::WARNINGS_MAX;

/// Longest result of a step, in bytes.
const RESULT_MAX: usize = 256 * 1024;
/// Longest body that is read, also after unpacking: the longest result in UTF-16, with its byte-order mark.
pub(super) const BODY_MAX_BYTES: usize = 2 * RESULT_MAX + 2;
/// Characters of a body that an error quotes, and of a warning in a header.
const QUOTED_MAX: usize = 300;

/// Why a body cannot be a result.
#[derive(Debug, thiserror::Error)]
enum BodyError {
    #[error("the response: {0}")]
    Text(#[from] TextError),
    #[error("the response has Content-Encoding {0:?}; expected gzip or none")]
    Compression(String),
    #[error(
        "the response is not JSON in {0}, which its Content-Type names; expected a byte-order mark, or the right charset"
    )]
    WrongCharset(&'static str),
    #[error("the response has more than {RESULT_MAX} bytes")]
    TooLarge,
    #[error(transparent)]
    Limit(#[from] error::Error),
}

/// Classifies a response as the result of an attempt.
pub(crate) fn classify(method: &Method, reply: &Reply, end: &BodyEnd) -> AttemptResult {
    let meaning = Meaning::of(method, reply.status);
    let error = || {
        // PostgreSQL cannot store NUL in a text.
        let quoted: String = readable(reply).chars().filter(|c| *c != '\0').take(QUOTED_MAX).collect();
        format!("{}: {quoted}", reply.status_text())
    };
    let is_outcome_unknown = || {
        meaning.effect == Effect::Unknown
            || readable(reply).parse::<Json>().is_ok_and(|body| body["outcome"] == "unknown")
    };
    match meaning.class {
        Class::Success => match interruption(reply, end) {
            Some(why) => AttemptResult::Incomplete(format!("{}: {why}", reply.status_text())),
            None => result(reply).map_or_else(|error| AttemptResult::Unusable(error.to_string()), AttemptResult::Done),
        },
        Class::SeeOther => AttemptResult::Redirected(reply.status_text()),
        Class::Blocked | Class::NotFound => AttemptResult::MaybeRejected(error()),
        Class::SlowRequest => AttemptResult::Failed(error()),
        Class::Conflict => AttemptResult::Conflict(error()),
        Class::Gone | Class::Rejected => AttemptResult::Rejected(error()),
        Class::Outage => AttemptResult::Unavailable {
            error: error(),
            retry_after: reply.retry_after(),
            may_have_acted: is_outcome_unknown(),
        },
        // The lost part of a body may have said that the outcome is unknown.
        Class::ServerError if !is_outcome_unknown() && interruption(reply, end).is_none() => {
            AttemptResult::Failed(error())
        }
        Class::ServerError | Class::GatewayTimeout | Class::ResponseTimeout => AttemptResult::Unclear(error()),
    }
}

/// Like [`classify`], for an undo.
pub(crate) fn classify_undo(method: &Method, reply: &Reply, end: &BodyEnd) -> AttemptResult {
    match Meaning::of(method, reply.status).class {
        Class::NotFound | Class::Gone => AttemptResult::NothingToUndo(reply.status_text()),
        _ => classify(method, reply, end),
    }
}

/// Why a part of the body is missing, if one is. A JSON object or array that parses is complete, however the connection ended.
fn interruption<'a>(reply: &Reply, end: &'a BodyEnd) -> Option<&'a str> {
    let parsed = || readable(reply).parse::<Json>();
    match end {
        BodyEnd::Complete => None,
        BodyEnd::Closed => (is_meant_as_json(reply) && parsed().is_err_and(|error| error.is_eof()))
            .then_some("the connection was closed before the end of the JSON"),
        BodyEnd::Interrupted(_) if matches!(parsed(), Ok(Json::Object(_) | Json::Array(_))) => None,
        BodyEnd::Interrupted(why) => Some(why),
    }
}

/// The body as text for people, even if it cannot be decoded.
pub(crate) fn readable(reply: &Reply) -> Cow<'_, str> {
    decode(reply).unwrap_or_else(|_| String::from_utf8_lossy(&reply.body))
}

/// The first warnings in the headers of a response, as warnings of the step.
pub(crate) fn warnings(reply: &Reply, service: &str, purpose: Purpose) -> Vec<String> {
    let prefix = if matches!(purpose, Purpose::Undo(_)) { "compensate: " } else { "" };
    let headers = reply.headers.get_all(WARNING_HEADER).iter().take(WARNINGS_MAX);
    headers
        .map(|header| {
            let text: String = String::from_utf8_lossy(header.as_bytes()).chars().take(QUOTED_MAX).collect();
            format!("{prefix}the service {service:?} warns: {text}")
        })
        .collect()
}

/// Why a result is text although it begins like JSON. Steps that read its fields get nothing.
pub(crate) fn json_error(result: &Json) -> Option<serde_json::Error> {
    let text = result.as_str().filter(|text| begins_like_json(text.as_bytes()))?;
    text.parse::<Json>().err()
}

fn begins_like_json(text: &[u8]) -> bool {
    matches!(text.trim_ascii_start().first(), Some(b'{' | b'['))
}

/// Parses a body. An empty body is null, and a body that is not JSON becomes a string.
fn result(reply: &Reply) -> Result<Json, BodyError> {
    let text = match decode(reply) {
        Ok(text) => text,
        // A step may call for a PDF or an image only for the effect, and must not fail for that.
        Err(BodyError::Text(
            TextError::NoText { .. } | TextError::NotUtf8 { .. } | TextError::UnmarkedUtf16 | TextError::Malformed(_),
        )) if !is_meant_as_json(reply) => String::from_utf8_lossy(&reply.body),
        Err(error) => return Err(error),
    };
    if text.trim_ascii().is_empty() {
        return Ok(Json::Null);
    }
    let result = text.parse().unwrap_or_else(|_| Json::String(text.into_owned()));
    check_size("the response", &result, RESULT_MAX)?;
    Ok(result)
}

fn content_type(reply: &Reply) -> Option<&str> {
    reply.headers.get(CONTENT_TYPE)?.to_str().ok()
}

fn is_meant_as_json(reply: &Reply) -> bool {
    let kind = content_type(reply).and_then(|kind| kind.parse::<Mime>().ok());
    kind.is_some_and(|kind| kind.subtype() == mime::JSON || kind.suffix() == Some(mime::JSON))
        || text::plain(&reply.body, BODY_MAX_BYTES).is_ok_and(|text| begins_like_json(&text))
}

fn decode(reply: &Reply) -> Result<Cow<'_, str>, BodyError> {
    if reply.body.len() > BODY_MAX_BYTES {
        return Err(BodyError::TooLarge);
    }
    // Some servers put a charset or a word such as `binary` into this header, and send a plain body.
    let is_unreadable = || {
        matches!(text::decode(&reply.body, BODY_MAX_BYTES), Err(TextError::NotUtf8 { .. } | TextError::UnmarkedUtf16))
    };
    if packed(&reply.headers) == Packed::Other && is_unreadable() {
        let name = String::from_utf8_lossy(reply.headers[CONTENT_ENCODING].as_bytes());
        return Err(BodyError::Compression(name.into_owned()));
    }
    let declared = content_type(reply).and_then(text::declared_charset);
    let text = text::decode_as(&reply.body, declared.unwrap_or(UTF_8), BODY_MAX_BYTES)?;
    // Nearly any bytes are valid UTF-16, but only in the right byte order do they begin like JSON, with ASCII.
    if let Some(charset) = declared.filter(|charset| [UTF_16LE, UTF_16BE].contains(charset))
        && text.starts_with(|first: char| !first.is_ascii())
        && is_meant_as_json(reply)
    {
        return Err(BodyError::WrongCharset(charset.name()));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::time::Duration;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use http::StatusCode;

    use super::*;

    const ORDER: &str = r#"{"id":12345678901234567890123,"name":"Müller €","price":1.10}"#;

    fn classified(status: u16, headers: &[(&str, &str)], body: &[u8]) -> AttemptResult {
        classify(&Method::POST, &reply(status, headers, body), &BodyEnd::Complete)
    }

    fn reply(status: u16, headers: &[(&str, &str)], body: &[u8]) -> Reply {
        let header = |(name, value): &(&str, &str)| (name.parse().unwrap(), value.parse().unwrap());
        Reply {
            status: StatusCode::from_u16(status).unwrap(),
            headers: headers.iter().map(header).collect(),
            body: body.to_vec().into(),
            took: Duration::ZERO,
        }
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn json_is_the_same_in_every_encoding() {
        let marked = format!("\u{FEFF}{ORDER}");
        let windows = encoding_rs::WINDOWS_1252.encode(ORDER).0.into_owned();
        for (kind, body) in [
            ("application/json", ORDER.into()),
            ("application/json", marked.clone().into_bytes()),
            ("application/json", utf16(&marked, u16::to_le_bytes)),
            ("text/plain; charset=utf-16be", utf16(ORDER, u16::to_be_bytes)),
            ("application/json; charset=utf-16", utf16(&marked, u16::to_be_bytes)),
            ("application/json", gzip(marked.as_bytes())),
            ("application/json; charset=ISO-8859-1", windows.clone()),
            ("application/json;charset=\"windows-1252\"", gzip(&windows)),
            ("application/json; charset=ISO-8859-1", marked.clone().into_bytes()),
        ] {
            match classified(200, &[("content-type", kind)], &body) {
                AttemptResult::Done(result) => assert_eq!(result.to_string(), ORDER, "{kind}"),
                other => panic!("{kind}: {other:?}"),
            }
        }
        let japanese = encoding_rs::SHIFT_JIS.encode("\"東京\"").0;
        let read = classified(200, &[("content-type", "application/json; charset=Shift_JIS")], &japanese);
        assert_eq!(read, AttemptResult::Done("東京".into()));
    }

    #[test]
    fn an_unreadable_body_says_why() {
        let (json, packed) = (("content-type", "application/json"), gzip(ORDER.as_bytes()));
        for (header, body, why) in [
            (("content-type", "text/html"), b"{\"name\":\"M\xFCller\"}".to_vec(), "not UTF-8"),
            (("content-type", "application/json; charset=utf-8"), b"\"M\xFCller\"".to_vec(), "not UTF-8"),
            (("content-type", "application/json; charset=Shift_JIS"), b"\"\x81\"".to_vec(), "Shift_JIS text with"),
            (json, utf16(ORDER, u16::to_le_bytes), "without a byte-order mark"),
            (("content-type", "application/json; charset=utf-16"), utf16(ORDER, u16::to_be_bytes), "JSON in UTF-16LE"),
            (("content-type", "application/json; charset=utf-16"), b"{\"a\":12}".to_vec(), "JSON in UTF-16LE"),
            (json, packed[..packed.len() - 9].to_vec(), "gzip"),
            (json, gzip(&vec![b' '; 4 * BODY_MAX_BYTES]), "more than"),
            (json, vec![b' '; BODY_MAX_BYTES + 1], "more than"),
            (("content-encoding", "br"), b"\x8B\x00\x80{}\x03".to_vec(), "Content-Encoding \"br\""),
        ] {
            match classified(200, &[header], &body) {
                AttemptResult::Unusable(error) => assert!(error.contains(why), "{error}"),
                other => panic!("{why}: {other:?}"),
            }
        }
    }

    #[test]
    fn other_bodies_are_text_or_null() {
        assert_eq!(classified(200, &[], b"OK"), AttemptResult::Done("OK".into()));
        assert_eq!(classified(200, &[], b"\xEF\xBB\xBF\r\n"), AttemptResult::Done(Json::Null));
        assert_eq!(classified(200, &[], b"%PDF-1.7"), AttemptResult::Done("%PDF-1.7".into()));
        let binary = classified(200, &[("content-encoding", "binary")], b"%PDF-\xE2");
        assert_eq!(binary, AttemptResult::Done("%PDF-\u{FFFD}".into()));
        assert!(json_error(&r#"{"score":NaN}"#.into()).is_some() && json_error(&"OK".into()).is_none());
    }

    #[test]
    fn a_body_is_a_result_only_if_it_is_whole() {
        let cut = BodyEnd::Interrupted("cut".to_owned());
        for (body, end, is_whole) in [
            (ORDER, &BodyEnd::Closed, true),
            (ORDER, &cut, true),
            ("[ok] stored", &BodyEnd::Closed, true),
            ("", &BodyEnd::Closed, true),
            (&ORDER[..9], &BodyEnd::Closed, false),
            (&ORDER[..9], &cut, false),
            ("12", &cut, false),
            ("", &cut, false),
        ] {
            match classify(&Method::POST, &reply(201, &[], body.as_bytes()), end) {
                AttemptResult::Done(_) if is_whole => {}
                AttemptResult::Incomplete(_) if !is_whole => {}
                other => panic!("{body:?}, {end:?}: {other:?}"),
            }
        }
    }

    #[test]
    fn every_status_has_the_effect_of_the_shared_table() {
        for status in 200..600 {
            let effect = match classified(status, &[], b"") {
                AttemptResult::Done(_) | AttemptResult::Redirected(_) => Effect::Done,
                AttemptResult::Unclear(_) | AttemptResult::Unavailable { may_have_acted: true, .. } => Effect::Unknown,
                _ => Effect::NotDone,
            };
            assert_eq!(effect, Meaning::of_write(status.try_into().unwrap()).effect, "{status}");
        }
    }

    #[test]
    fn errors_are_decoded_too() {
        let body = utf16("\u{FEFF}no stock", u16::to_le_bytes);
        assert_eq!(classified(400, &[], &body), AttemptResult::Rejected("400 Bad Request: no stock".to_owned()));
        let unknown = gzip(br#"{"outcome":"unknown"}"#);
        assert!(matches!(classified(500, &[], &unknown), AttemptResult::Unclear(_)));
        let dates = [("date", "Tue, 01 Dec 2026 09:30:00 GMT"), ("retry-after", "Tue, 01 Dec 2026 09:32:00 GMT")];
        let AttemptResult::Unavailable { retry_after, may_have_acted, .. } = classified(503, &dates, &unknown) else {
            panic!("503 means unavailable");
        };
        assert_eq!((retry_after, may_have_acted), (Some(Duration::from_mins(2)), true));
    }
}
