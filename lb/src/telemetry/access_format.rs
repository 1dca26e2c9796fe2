//! The formats of an access log line. Paths are logged without their query, which may hold private data.

use std::io::Write;
use std::time::Duration;

use serde_json::json;

use crate::config::AccessFormat;
use crate::http1::head::decimal;
use crate::limits::ACCESS_FIELD_MAX_BYTES;
use crate::telemetry::access_entry::{Entry, ResponseEnd};

/// Appends one line, without a line feed.
pub(crate) fn format(out: &mut Vec<u8>, format: AccessFormat, entry: &Entry, ended: ResponseEnd) {
    // Writing into memory cannot fail.
    let _ = match format {
        AccessFormat::Text => text(out, entry, ended),
        AccessFormat::Json => json_line(out, entry, ended),
        AccessFormat::Combined => combined(out, entry, ended),
        AccessFormat::Off => Ok(()),
    };
}

fn text(out: &mut Vec<u8>, entry: &Entry, ended: ResponseEnd) -> std::io::Result<()> {
    out.extend_from_slice(b"[access] ");
    write_token(out, &entry.method);
    out.push(b' ');
    write_token(out, &entry.path);
    let tenths = tenths_of_ms(ended.took);
    out.push(b' ');
    decimal(out, u64::from(entry.status));
    out.push(b' ');
    decimal(out, tenths / 10);
    out.push(b'.');
    decimal(out, tenths % 10);
    out.extend_from_slice(b"ms");
    if entry.stream {
        out.extend_from_slice(b" stream");
    }
    Ok(())
}

fn json_line(out: &mut Vec<u8>, entry: &Entry, ended: ResponseEnd) -> std::io::Result<()> {
    let mut line = json!({
        "time": ended.at.as_secs_f64(),
        "client": entry.client.to_canonical(),
        "method": escaped(&entry.method),
        "path": escaped(&entry.path),
        "status": entry.status,
        "bytes": entry.bytes,
        "ms": tenths_of_ms(ended.took) as f64 / 10.0,
        "stream": entry.stream,
        "request_id": escaped(&entry.request_id),
        "upstream": entry.upstream.map(|(addr, _)| addr),
        "upstream_ms": entry.upstream.map(|(_, took)| tenths_of_ms(took) as f64 / 10.0),
    });
    if let Some(span) = entry.span.as_ref().and_then(|span| span.context().span) {
        line["trace_id"] = json!(span.trace_id.to_string());
    }
    write!(out, "{line}")
}

fn combined(out: &mut Vec<u8>, entry: &Entry, ended: ResponseEnd) -> std::io::Result<()> {
    write!(out, "{} - - [", entry.client.to_canonical())?;
    timestamp(out, ended.at)?;
    out.extend_from_slice(b"] \"");
    write_token(out, &entry.method);
    out.push(b' ');
    write_token(out, &entry.path);
    let version = if entry.is_http10 { "1.0" } else { "1.1" };
    write!(out, " HTTP/{version}\" {} {} \"", entry.status, entry.bytes)?;
    write_text(out, or_dash(&entry.referer));
    out.extend_from_slice(b"\" \"");
    write_text(out, or_dash(&entry.user_agent));
    out.push(b'"');
    Ok(())
}

fn or_dash(text: &[u8]) -> &[u8] {
    if text.is_empty() { b"-" } else { text }
}

/// Rounds to the nearest tenth.
fn tenths_of_ms(duration: Duration) -> u64 {
    u64::try_from((duration.as_micros() + 50) / 100).unwrap_or(u64::MAX)
}

/// Appends a field so that it stays one token on one line: quotes, backslashes and everything but printable ASCII are
/// percent-encoded.
fn write_token(out: &mut Vec<u8>, raw: &[u8]) {
    escape(out, raw, |byte| byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\\'));
}

/// Like [`write_token`], but spaces are allowed.
fn write_text(out: &mut Vec<u8>, raw: &[u8]) {
    escape(out, raw, |byte| (byte.is_ascii_graphic() || byte == b' ') && !matches!(byte, b'"' | b'\\'));
}

fn escape(out: &mut Vec<u8>, raw: &[u8], is_plain: impl Fn(u8) -> bool) {
    let shown = &raw[..raw.len().min(ACCESS_FIELD_MAX_BYTES)];
    for &byte in shown {
        if is_plain(byte) {
            out.push(byte);
        } else {
            let _ = write!(out, "%{byte:02X}");
        }
    }
    if shown.len() < raw.len() {
        out.extend_from_slice(b"...");
    }
}

fn escaped(raw: &[u8]) -> String {
    let mut out = Vec::with_capacity(raw.len());
    write_token(&mut out, raw);
    out.into_iter().map(char::from).collect()
}

/// `21/Nov/2025:05:59:25 +0000`
fn timestamp(out: &mut Vec<u8>, at: Duration) -> std::io::Result<()> {
    let at = jiff::Timestamp::from_second(at.as_secs().cast_signed()).unwrap_or(jiff::Timestamp::MAX);
    write!(out, "{}", at.strftime("%d/%b/%Y:%H:%M:%S +0000"))
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use proptest::prelude::{ProptestConfig, any, prop};
    use proptest::{prop_assert, proptest};

    use super::*;

    fn entry(path: &str, stream: bool) -> Entry {
        let mut entry = Entry::new(IpAddr::from([192, 0, 2, 1]));
        entry.method.extend_from_slice(b"POST");
        entry.path.extend_from_slice(path.as_bytes());
        entry.user_agent.extend_from_slice(b"curl/8 \"x\"");
        entry.request_id.extend_from_slice(b"7f");
        entry.status = 201;
        entry.bytes = 17;
        entry.stream = stream;
        entry.upstream = Some(("127.0.0.1:8000".parse().unwrap(), Duration::from_micros(9_960)));
        entry
    }

    fn line(kind: AccessFormat, entry: &Entry) -> String {
        let mut out = Vec::new();
        let ended = ResponseEnd { took: Duration::from_micros(12_340), at: Duration::from_secs(1_763_704_765) };
        format(&mut out, kind, entry, ended);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn each_format_is_the_documented_one() {
        let order = entry("/deliveries", false);
        assert_eq!(line(AccessFormat::Text, &order), "[access] POST /deliveries 201 12.3ms");
        assert_eq!(line(AccessFormat::Text, &entry("/events", true)), "[access] POST /events 201 12.3ms stream");
        assert_eq!(
            line(AccessFormat::Combined, &order),
            "192.0.2.1 - - [21/Nov/2025:05:59:25 +0000] \"POST /deliveries HTTP/1.1\" 201 17 \"-\" \"curl/8 %22x%22\""
        );
        let json: serde_json::Value = serde_json::from_str(&line(AccessFormat::Json, &order)).unwrap();
        assert_eq!(json["path"], "/deliveries");
        assert_eq!((&json["status"], &json["ms"]), (&json!(201), &json!(12.3)));
        assert_eq!(json["time"], 1_763_704_765.0);
        assert_eq!(
            (&json["request_id"], &json["upstream"], &json["upstream_ms"]),
            (&json!("7f"), &json!("127.0.0.1:8000"), &json!(10.0))
        );
    }

    /// The SLO tools read each format.
    #[test]
    fn the_slo_parser_reads_each_format() {
        use slo::line::{Line, Request, read};
        let order = entry("/deliveries", false);
        for (kind, at_ms, took) in [
            (AccessFormat::Text, None, Some(123)),
            (AccessFormat::Json, Some(1_763_704_765_000), Some(123)),
            (AccessFormat::Combined, Some(1_763_704_765_000), None),
        ] {
            let expected = Request { at_ms, method: b"POST", path: b"/deliveries", status: 201, took };
            assert_eq!(read(line(kind, &order).as_bytes()), Line::Request(expected), "{kind:?}");
            let events = line(kind, &entry("/events", true));
            assert_eq!(read(events.as_bytes()), Line::Stream, "{kind:?}");
        }
    }

    #[test]
    fn long_paths_are_shortened() {
        let line = line(AccessFormat::Text, &entry(&"x".repeat(5000), false));
        assert!(line.len() < ACCESS_FIELD_MAX_BYTES + 60 && line.contains("x... 201"), "{line}");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(300))]

        #[test]
        fn an_escaped_token_is_printable_ascii_without_spaces(raw in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut out = Vec::new();
            write_token(&mut out, &raw);
            prop_assert!(out.iter().all(|byte| byte.is_ascii_graphic() && *byte != b'"' && *byte != b'\\'));
        }

        #[test]
        fn the_slo_parser_reads_lines_with_any_path(path in prop::collection::vec(any::<u8>(), 1..60)) {
            let mut order = entry("", false);
            order.path = path;
            for kind in [AccessFormat::Text, AccessFormat::Json, AccessFormat::Combined] {
                let line = line(kind, &order);
                prop_assert!(matches!(slo::line::read(line.as_bytes()), slo::line::Line::Request(_)), "{line}");
            }
        }
    }
}
