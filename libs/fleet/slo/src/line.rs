//! Parses one line of lb's access log, in each of its formats, with or without a log collector's prefix.
//!
//! ```text
//! [access] POST /deliveries 201 12.3ms                                          text; streams end in " stream"
//! {"bytes":17,"ms":12.3,"path":"/deliveries","status":201,"time":1763704765.0,…}    json
//! 192.0.2.1 - - [21/Nov/2025:05:59:25 +0000] "POST /deliveries HTTP/1.1" 201 17 "-" "curl/8"    combined
//! lb-1  | 2025-11-21T05:59:25.123456789Z [access] POST /deliveries 201 12.3ms   behind Compose's prefix and Docker's time
//! ```
//!
//! The parser is written by hand, because monitoring should cost much less than the system that it monitors: about a
//! tenth of a microsecond per line.

use memchr::{memchr, memchr2, memmem, memrchr};
use text::time;

use crate::prefix;

/// Tenths of a millisecond, the unit in lb's log.
pub type Tenths = u32;

/// The content of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Line<'a> {
    /// A completed request.
    Request(Request<'a>),
    /// An event stream or a tunnel that ended. Its duration is not a latency.
    Stream,
    /// Any other line.
    Other,
}

/// A completed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request<'a> {
    /// When the response ended, in Unix milliseconds, if the line has a time.
    pub at_ms: Option<u64>,
    /// Its method.
    pub method: &'a [u8],
    /// Its path, without query.
    pub path: &'a [u8],
    /// Status of the response.
    pub status: u16,
    /// How long it took. The format `combined` does not have this.
    pub took: Option<Tenths>,
}

/// Paths of event streams, which the format `combined` does not mark.
const STREAM_PATHS: [&[u8]; 2] = [b"/events", b"/watch"];

/// Paths that monitors poll.
const PROBE_PATHS: [&[u8]; 5] = [b"/health", b"/health/live", b"/ready", b"/ready/voting", b"/metrics"];

/// The status of a rate-limited request.
pub(crate) const TOO_MANY_REQUESTS: u16 = 429;
/// The status that lb logs if the client disconnected before the response.
pub(crate) const CLIENT_DISCONNECTED: u16 = 499;

/// Whether a status means that the system declined to do the work.
pub(crate) fn is_rejection(status: u16) -> bool {
    (400..CLIENT_DISCONNECTED).contains(&status)
}

impl Request<'_> {
    /// Whether it failed: a response with status 500 or above, or none (499: the client disconnected first).
    #[must_use]
    pub(crate) fn has_failed(&self) -> bool {
        self.status >= CLIENT_DISCONNECTED
    }

    /// Whether it is a health probe that did not fail. A failed one may be the only trace of an outage.
    pub(crate) fn is_passed_probe(&self) -> bool {
        PROBE_PATHS.contains(&self.path) && !self.has_failed()
    }
}

/// Parses a line without its line feed and without colours (see [`crate::log`]).
#[must_use]
pub fn read(line: &[u8]) -> Line<'_> {
    let line = line.trim_ascii_end();
    if has_several_objects(line) {
        return Line::Other;
    }
    let (at_ms, body) = prefix::strip(line);
    let found = match body.first() {
        Some(b'[') => text(body, at_ms),
        Some(b'{') => json(body, at_ms),
        _ => combined(body),
    };
    found.or_else(|| after_any_prefix(line)).unwrap_or(Line::Other)
}

/// Whether JSON requests were joined, as by `jq -s`. One of them must not pass for the whole line.
fn has_several_objects(line: &[u8]) -> bool {
    let has_status = |part: &[u8]| memmem::find(part, br#""status":"#).is_some();
    memchr(b'}', line).is_some_and(|end| has_status(&line[end..]) && has_status(&line[..end]))
}

/// Whether a line that [`read`] does not understand is a damaged request, and not just some other message.
pub(crate) fn is_damaged(line: &[u8]) -> bool {
    // The start of each format, and that of JSON inside a log driver's JSON.
    const MARKS: [&[u8]; 4] = [b"[access]", b" - - [", br#"{"bytes":"#, br#"{\"bytes\":"#];
    // Fragments of a line without its start: the middle of JSON and of `combined`, and the zeros of a sparse file or of UTF-16. The first
    // is from JSON that was spread over several lines.
    const FRAGMENTS: [&[u8]; 4] = [br#" "ms": "#, br#","stream":false,"#, b" HTTP/1.1\" ", b"\0"];
    MARKS.iter().chain(&FRAGMENTS).any(|mark| memmem::find(line, mark).is_some())
        || ends_like_text(line)
        || has_several_objects(line)
}

/// Whether a line ends with a status and a latency.
fn ends_like_text(line: &[u8]) -> bool {
    let mut words = line.trim_ascii_end().rsplit(|byte| *byte == b' ');
    let took = words.next().and_then(|word| word.strip_suffix(b"ms"));
    took.and_then(tenths).is_some() && words.next().and_then(status_of).is_some()
}

/// Finds a request behind any other text, such as the prefix of another collector or an interrupted line. The start
/// marks never appear inside a request, so the last one begins it.
fn after_any_prefix(line: &[u8]) -> Option<Line<'_>> {
    let last = |mark: &[u8]| memmem::rfind(line, mark);
    let behind =
        |at: usize, read: fn(&[u8], Option<u64>) -> Option<Line<'_>>| read(&line[at..], prefix::time(&line[..at]));
    let found = last(b"[access] ").and_then(|at| behind(at, text));
    let found = found.or_else(|| behind(last(b"{\"")?, json));
    found.or_else(|| {
        let client_end = last(b" - - [")?;
        let client_from = memrchr(b' ', &line[..client_end]).map_or(0, |space| space + 1);
        combined(&line[client_from..])
    })
}

fn text(body: &[u8], at_ms: Option<u64>) -> Option<Line<'_>> {
    let rest = body.strip_prefix(b"[access] ")?;
    let (rest, is_stream) = match rest.strip_suffix(b" stream") {
        Some(rest) => (rest, true),
        None => (rest, false),
    };
    let rest = rest.strip_suffix(b"ms")?;
    let took_from = memrchr(b' ', rest)?;
    let took = tenths(&rest[took_from + 1..])?;
    let rest = &rest[..took_from];
    let status_from = memrchr(b' ', rest)?;
    let status = status_of(&rest[status_from + 1..])?;
    let rest = &rest[..status_from];
    let path_from = memchr(b' ', rest)?;
    let (method, path) = (&rest[..path_from], &rest[path_from + 1..]);
    if method.is_empty() || path.is_empty() || memchr(b' ', path).is_some() {
        return None;
    }
    let request = Request { at_ms, method, path, status, took: Some(took) };
    Some(if is_stream { Line::Stream } else { Line::Request(request) })
}

fn combined(body: &[u8]) -> Option<Line<'_>> {
    const TIME_LEN: usize = 26;
    let client_end = memchr(b' ', body)?;
    let rest = body[client_end..].strip_prefix(b" - - [")?;
    let at_ms = time::common_log(rest.get(..TIME_LEN)?)?;
    let rest = rest[TIME_LEN..].strip_prefix(b"] \"")?;
    let request_end = memchr(b'"', rest)?;
    let (request, rest) = (&rest[..request_end], rest[request_end + 1..].strip_prefix(b" ")?);
    let status = status_of(&rest[..memchr(b' ', rest)?])?;
    let path_from = memchr(b' ', request)?;
    let path_end = memrchr(b' ', request).filter(|end| *end > path_from)?;
    let (method, path) = (&request[..path_from], &request[path_from + 1..path_end]);
    if STREAM_PATHS.contains(&path) {
        return Some(Line::Stream);
    }
    Some(Line::Request(Request { at_ms: Some(at_ms), method, path, status, took: None }))
}

/// The members of a JSON line that are used.
#[derive(Default)]
struct Members<'a> {
    time: Option<&'a [u8]>,
    method: Option<&'a [u8]>,
    path: Option<&'a [u8]>,
    status: Option<&'a [u8]>,
    ms: Option<&'a [u8]>,
    stream: Option<&'a [u8]>,
}

impl Members<'_> {
    fn is_complete(&self) -> bool {
        let Self { time, method, path, status, ms, stream } = self;
        [time, method, path, status, ms, stream].iter().all(|member| member.is_some())
    }
}

fn json(body: &[u8], docker_ms: Option<u64>) -> Option<Line<'_>> {
    let members = members(body)?;
    let status = status_of(members.status?)?;
    let took = tenths(members.ms?)?;
    if members.stream == Some(b"true") {
        return Some(Line::Stream);
    }
    let at_ms = members.time.and_then(unix_ms).or(docker_ms);
    let (method, path) = (members.method?, members.path?);
    Some(Line::Request(Request { at_ms, method, path, status, took: Some(took) }))
}

/// Parses a flat JSON object with strings, numbers, `true`, `false` and `null`. lb writes nothing else.
fn members(body: &[u8]) -> Option<Members<'_>> {
    let mut found = Members::default();
    let mut rest = skip_spaces(body.strip_prefix(b"{")?);
    loop {
        let (name, after) = string(rest)?;
        rest = skip_spaces(skip_spaces(after).strip_prefix(b":")?);
        let value;
        if rest.first() == Some(&b'"') {
            (value, rest) = string(rest)?;
        } else {
            let end = memchr2(b',', b'}', rest)?;
            value = rest[..end].trim_ascii_end();
            rest = &rest[end..];
        }
        match name {
            b"time" => found.time = Some(value),
            b"method" => found.method = Some(value),
            b"path" => found.path = Some(value),
            b"status" => found.status = Some(value),
            b"ms" => found.ms = Some(value),
            b"stream" => found.stream = Some(value),
            _ => {}
        }
        if found.is_complete() {
            return Some(found); // the rest does not matter, and is a fifth of a line
        }
        rest = skip_spaces(rest);
        match rest.split_first()? {
            (b',', more) => rest = skip_spaces(more),
            (b'}', _) => return Some(found),
            _ => return None,
        }
    }
}

/// Parses a JSON string at the beginning of `text`. Returns its content, with escapes unchanged, and the remaining
/// text. It works byte by byte, because most strings are short.
fn string(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let inside = text.strip_prefix(b"\"")?;
    let mut at = 0;
    loop {
        match inside.get(at)? {
            b'"' => return Some((&inside[..at], &inside[at + 1..])),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

fn skip_spaces(text: &[u8]) -> &[u8] {
    text.trim_ascii_start()
}

/// A status: three digits.
fn status_of(text: &[u8]) -> Option<u16> {
    match text {
        [a, b, c] if text.iter().all(u8::is_ascii_digit) => {
            Some(u16::from(a - b'0') * 100 + u16::from(b - b'0') * 10 + u16::from(c - b'0'))
        }
        _ => None,
    }
}

/// Converts milliseconds with decimals to tenths, rounded half up. Values that are too large become the largest number.
fn tenths(text: &[u8]) -> Option<Tenths> {
    let (whole, decimals) = decimal(text)?;
    let digit = |at: usize| u64::from(decimals.get(at).map_or(0, |byte| byte - b'0'));
    let tenths = whole.saturating_mul(10).saturating_add(digit(0) + u64::from(digit(1) >= 5));
    Some(Tenths::try_from(tenths).unwrap_or(Tenths::MAX))
}

/// Converts a Unix time in seconds, milliseconds, microseconds or nanoseconds to whole milliseconds.
fn unix_ms(text: &[u8]) -> Option<u64> {
    /// The year 5138 in seconds, and 1973 in milliseconds.
    const SECONDS_END: u64 = 100_000_000_000;
    let (whole, decimals) = decimal(text).filter(|(whole, _)| *whole < u64::MAX)?;
    if whole >= SECONDS_END {
        return [whole, whole / 1_000, whole / 1_000_000].into_iter().find(|ms| *ms < 1_000 * SECONDS_END);
    }
    let mut ms = whole.checked_mul(1_000)?;
    for (byte, unit) in decimals.iter().zip([100, 10, 1]) {
        ms = ms.checked_add(u64::from(byte - b'0') * unit)?;
    }
    Some(ms)
}

/// Splits a decimal number into its whole part and its decimals. `1.`, `.5` and exponents are not accepted.
fn decimal(text: &[u8]) -> Option<(u64, &[u8])> {
    let (whole, decimals) = match memchr(b'.', text) {
        Some(dot) => (&text[..dot], Some(&text[dot + 1..])),
        None => (text, None),
    };
    let is_number = |digits: &[u8]| !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
    if !is_number(whole) || !decimals.is_none_or(is_number) {
        return None;
    }
    let whole =
        whole.iter().fold(0_u64, |number, byte| number.saturating_mul(10).saturating_add(u64::from(byte - b'0')));
    Some((whole, decimals.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{ProptestConfig, any, prop};
    use proptest::proptest;

    use super::{Line, Request, is_damaged, read};

    #[test]
    fn a_time_has_any_usual_unit() {
        for time in ["1798934400.123", "1798934400123", "1798934400123.4", "1798934400123456", "1798934400123456789"] {
            assert_eq!(super::unix_ms(time.as_bytes()), Some(1_798_934_400_123), "{time}");
        }
    }

    fn request(at_ms: Option<u64>, took: Option<u32>) -> Line<'static> {
        Line::Request(Request { at_ms, method: b"POST", path: b"/deliveries", status: 201, took })
    }

    /// Lines in the formats that lb's own tests check (`lb/src/telemetry/access_format.rs`).
    const JSON: &str = r#"{"bytes":17,"client":"192.0.2.1","method":"POST","ms":12.3,"path":"/deliveries","request_id":"7f","status":201,"stream":false,"time":1763704765.25,"upstream":"127.0.0.1:8000","upstream_ms":10.0}"#;
    const COMBINED: &str = r#"192.0.2.1 - - [21/Nov/2025:05:59:25 +0000] "POST /deliveries HTTP/1.1" 201 17 "-" "curl/8 %22x%22 | [access]""#;
    const TEXT: &str = "[access] POST /deliveries 201 12.3ms";

    #[test]
    fn joined_or_multi_line_json_counts_as_damaged() {
        let one = r#"{"method":"GET","ms":3.0,"path":"/}","status":200}"#;
        assert!(matches!(read(one.as_bytes()), Line::Request(_)));
        let one = one.replace("/}", "/");
        for line in [format!("[{one},{one}]"), one.repeat(2), r#"  "ms": 3.0,"#.to_owned()] {
            assert!(read(line.as_bytes()) == Line::Other && is_damaged(line.as_bytes()), "{line}");
        }
    }

    #[test]
    fn each_format_is_parsed_with_and_without_a_prefix() {
        for prefix in ["", "lb-1  | ", "lb_1         | ", "demo_lb_1 | "] {
            for end in ["", "\r", " "] {
                let line = |body: &str| format!("{prefix}{body}{end}");
                assert_eq!(read(line(TEXT).as_bytes()), request(None, Some(123)));
                assert_eq!(read(line(JSON).as_bytes()), request(Some(1_763_704_765_250), Some(123)));
                assert_eq!(read(line(COMBINED).as_bytes()), request(Some(1_763_704_765_000), None));
                let with_time = line(&format!("2025-11-21T05:59:25.5Z {TEXT}"));
                assert_eq!(read(with_time.as_bytes()), request(Some(1_763_704_765_500), Some(123)));
            }
        }
        let ipv6 = COMBINED.replace("192.0.2.1", "2001:db8::1");
        assert_eq!(read(ipv6.as_bytes()), request(Some(1_763_704_765_000), None));
    }

    #[test]
    fn prefixes_of_log_collectors_are_skipped() {
        const TIME: Option<u64> = Some(1_763_704_765_500);
        for (prefix, at_ms) in [
            ("demo_lb.1.x7k2@node-1    | ", None),
            ("Nov 21 05:59:25 host lb[123]: ", None),
            ("2025-11-21T05:59:25.5+0000 host lb[123]: ", TIME),
            ("<134>1 2025-11-21T05:59:25.5Z host lb 123 - - ", TIME),
            ("[pod/lb-7d9f/lb] ", None),
            ("[pod/lb-7d9f/lb] 2025-11-21T05:59:25.5Z ", TIME),
            ("2025-11-21T05:59:25.500000001Z stdout F ", TIME),
            ("2025-11-21T05:59:25.5Z lb-1  | ", TIME),
            ("lb.log:17:", None),
            ("\u{FEFF}", None),
            ("[access] GET /broken 20", None),
            ("lb-1  | {\"bytes\":17,\"cli", None),
            ("192.0.2.1 - - [21/Nov/2025:05:59:25 +0000] \"GET /broken", None),
        ] {
            let read = |body: &str| match read(format!("{prefix}{body}").as_bytes()) {
                Line::Request(found) => (found.path == b"/deliveries").then_some((found.at_ms, found.took)),
                _ => None,
            };
            assert_eq!(read(TEXT), Some((at_ms, Some(123))), "{prefix}");
            assert_eq!(read(JSON), Some((Some(1_763_704_765_250), Some(123))), "{prefix}");
            assert_eq!(read(COMBINED), Some((Some(1_763_704_765_000), None)), "{prefix}");
        }
    }

    #[test]
    fn a_client_disconnect_counts_as_a_failure() {
        let failed = |status: u16| match read(format!("[access] GET /x {status} 5000.0ms").as_bytes()) {
            Line::Request(request) => request.has_failed(),
            _ => panic!("no request"),
        };
        assert_eq!([200, 404, 429, 499, 500, 503].map(failed), [false, false, false, true, true, true]);
    }

    #[test]
    fn streams_are_not_counted_as_requests() {
        for line in [
            "[access] GET /events 200 51234.1ms stream",
            "lb-1 | [access] GET /events 200 51234.1ms stream",
            &JSON.replace("\"stream\":false", "\"stream\":true"),
            &COMBINED.replace("/deliveries", "/events"),
        ] {
            assert_eq!(read(line.as_bytes()), Line::Stream, "{line}");
        }
        assert!(matches!(read(b"[access] GET /x/stream 200 1.0ms"), Line::Request(_)));
    }

    #[test]
    fn malformed_and_unrelated_lines_are_not_requests() {
        for line in [
            "",
            "lb_1  | starting",
            "[access] GET /x 200",
            "[access] GET /x 20 1.0ms",
            "[access] GET /x 2000 1.0ms",
            "[access] GET /x y 200 1.0ms",
            "[access]  /x 200 1.0ms",
            "[access] GET /x 200 1.0.0ms",
            "[access] GET /x 200 .ms",
            "[access] GET /x 200 -1ms",
            "{}",
            "{\"status\":200}",
            "{\"status\":200,\"ms\":1.0,\"path\":\"/x\",\"method\":\"GET\"",
            "{\"level\":\"INFO\",\"message\":\"listening\"}",
            "192.0.2.1 - - [21/Nov/2025] \"GET / HTTP/1.1\" 200 1",
        ] {
            assert_eq!(read(line.as_bytes()), Line::Other, "{line}");
        }
    }

    #[test]
    fn latencies_are_rounded_and_saturate() {
        let took = |text: &str| match read(format!("[access] GET /x 200 {text}ms").as_bytes()) {
            Line::Request(request) => request.took,
            _ => None,
        };
        assert_eq!((took("0.0"), took("7"), took("7.25")), (Some(0), Some(70), Some(73)));
        assert_eq!(took("99999999999999999999.9"), Some(u32::MAX));
        let spaced = JSON.replace(":201", " : 201 ").replace("{", "{ ").replace("\"7f\"", "\"a\\\"b\\\\\"");
        assert_eq!(read(spaced.as_bytes()), request(Some(1_763_704_765_250), Some(123)));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn arbitrary_bytes_cause_no_panic(line in prop::collection::vec(any::<u8>(), 0..120), cut in 0..200_usize, kind in 0..3_usize) {
            let _ = read(&line);
            let whole = [TEXT, JSON, COMBINED][kind].as_bytes();
            let mut mixed = whole[..cut.min(whole.len())].to_vec();
            mixed.extend(line);
            let _ = read(&mixed);
        }
    }
}
