//! Reads lb's access log from pieces of any size: whole lines, without colours, and unpacked from the JSON of log
//! drivers.
//!
//! All tools read logs through this module, so that they accept the same forms. Each expensive step is skipped unless a
//! certain byte is present, so plain lines are as fast as without these steps.

use std::borrow::Cow;
use std::fmt;

use anstream::adapter::strip_bytes;
use memchr::memchr;
use serde::Deserialize;
use text::time;

use crate::line::{Line, Request, read};
use crate::lines::Lines;

/// The first byte of colour codes.
const ESCAPE: u8 = 0x1b;
/// Maximum number of characters shown of an unreadable line.
const SHOWN_MAX: usize = 100;

/// Reads lines out of pieces.
#[derive(Debug, Default)]
pub struct Log {
    lines: Lines,
    seen: LineStats,
}

/// Statistics of the lines so far.
#[derive(Debug, Default)]
struct LineStats {
    lines: u64,
    has_read: bool,
    /// The number and beginning of the first line that could not be read. Empty lines do not count.
    first_unread: Option<(u64, String)>,
}

/// The error for a log without a readable line. The text says why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    /// The number of lines so far.
    pub lines: u64,
    /// The number of the first line that is not empty, counted from 1.
    pub number: u64,
    /// Its beginning.
    pub found: String,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { lines, number, found } = self;
        write!(
            f,
            "none of {lines} lines is a request; line {number} is {found:?}; expected lines of lb's access log, such as \
             \"[access] GET /zones 200 1.2ms\" (ACCESS_LOG=text; json and combined are read as well, off logs none)"
        )
    }
}

impl Log {
    /// Reads the lines that end in `piece`, and passes the content and the text of each to `each`. An empty piece means
    /// that the log continues in another file.
    pub fn push(&mut self, piece: &[u8], mut each: impl FnMut(Line<'_>, &[u8])) {
        if piece.is_empty() {
            // The file has ended. If its incomplete last line parses, it lacks only the line feed and is counted now. Otherwise it is kept:
            // the next file has its rest, or a new line that the parser finds behind the fragment.
            if read(self.lines.partial()) != Line::Other {
                self.finish(each);
            }
            return;
        }
        let Self { lines, seen } = self;
        lines.push(piece, |line| seen.line(line, &mut each));
    }

    /// Reads the last line if it has no line feed.
    pub fn finish(&mut self, mut each: impl FnMut(Line<'_>, &[u8])) {
        let Self { lines, seen } = self;
        lines.finish(|line| seen.line(line, &mut each));
    }

    /// Why no line could be read so far. `None` if one could, or if all lines were empty.
    #[must_use]
    pub(crate) fn unreadable(&self) -> Option<Unreadable> {
        let (number, found) = self.seen.first_unread.clone().filter(|_| !self.seen.has_read)?;
        Some(Unreadable { lines: self.seen.lines, number, found })
    }
}

impl LineStats {
    fn line(&mut self, line: &[u8], each: &mut impl FnMut(Line<'_>, &[u8])) {
        self.lines += 1;
        let plain;
        let line = if memchr(ESCAPE, line).is_some() {
            plain = strip_bytes(line).into_vec();
            &plain
        } else {
            line
        };
        let envelope;
        let mut found = read(line);
        if found == Line::Other {
            envelope = Envelope::open(line);
            found = envelope.as_ref().map_or(Line::Other, Envelope::read);
        }
        if found != Line::Other {
            self.has_read = true;
        } else if self.first_unread.is_none() && !line.trim_ascii().is_empty() {
            let text = String::from_utf8_lossy(line);
            self.first_unread = Some((self.lines, text.trim().chars().take(SHOWN_MAX).collect()));
        }
        each(found, line);
    }
}

/// A line inside JSON, as Docker's driver `json-file`, journald and other collectors store it.
#[derive(Deserialize)]
struct Envelope<'a> {
    #[serde(borrow, alias = "MESSAGE", alias = "message")]
    log: Cow<'a, str>,
    /// The time of json-file.
    #[serde(borrow, default)]
    time: Option<Cow<'a, str>>,
    /// The time of journald, in Unix microseconds.
    #[serde(borrow, default, rename = "__REALTIME_TIMESTAMP")]
    journal_time: Option<Cow<'a, str>>,
}

impl<'a> Envelope<'a> {
    fn open(line: &'a [u8]) -> Option<Self> {
        let json = &line[memchr(b'{', line)?..];
        serde_json::from_slice(json).ok()
    }

    fn read(&self) -> Line<'_> {
        let at_ms = || {
            let docker_ms = self.time.as_ref().and_then(|time| time::rfc3339(time.as_bytes()));
            let journal_us = self.journal_time.as_ref().and_then(|time| time.parse::<u64>().ok());
            docker_ms.map(|(ms, _)| ms).or(journal_us.map(|us| us / 1_000))
        };
        match read(self.log.as_bytes()) {
            Line::Request(request) => Line::Request(Request { at_ms: request.at_ms.or_else(at_ms), ..request }),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Log;
    use crate::line::Line;

    /// The path, status and time of each request, and the number of other lines.
    fn requests(pieces: &[&str]) -> (Vec<(String, u16, Option<u64>)>, usize) {
        let (mut log, mut found, mut others) = (Log::default(), Vec::new(), 0);
        let mut each = |line: Line<'_>, _: &[u8]| match line {
            Line::Request(request) => {
                found.push((String::from_utf8_lossy(request.path).into_owned(), request.status, request.at_ms))
            }
            _ => others += 1,
        };
        pieces.iter().for_each(|piece| log.push(piece.as_bytes(), &mut each));
        log.finish(&mut each);
        (found, others)
    }

    const TEXT: &str = "[access] GET /zones 200 2.0ms";
    const JSON: &str = r#"{"bytes":17,"client":"192.0.2.1","method":"GET","ms":2.0,"path":"/zones","request_id":"7f","status":200,"stream":false,"time":1763704765.25,"upstream":null,"upstream_ms":null}"#;

    #[test]
    fn colour_codes_are_stripped() {
        for line in [
            format!("\x1b[36mlb-1  | \x1b[0m{TEXT}"),
            format!("\x1b[36mlb_1  |\x1b[0m {TEXT}\x1b[0m"),
            format!("\x1b[38;5;6mlb-1  |\x1b[m {}", TEXT.replace("access", "\x1b[01;31m\x1b[Kaccess\x1b[m\x1b[K")),
        ] {
            assert_eq!(requests(&[&line]), (vec![("/zones".to_owned(), 200, None)], 0), "{line:?}");
        }
        let line = format!("\x1b[36mlb-1  | \x1b[0m{}", JSON.replace("/zones", "/\x1b[1mzones\x1b[m"));
        assert_eq!(requests(&[&line]).0, [("/zones".to_owned(), 200, Some(1_763_704_765_250))]);
    }

    #[test]
    fn json_envelopes_of_log_drivers_are_unwrapped() {
        let docker = |line: &str| {
            let inside = serde_json::to_string(&format!("{line}\n")).unwrap();
            format!(r#"{{"log":{inside},"stream":"stdout","time":"2025-11-21T05:59:25.123456789Z"}}"#)
        };
        let journal = format!(r#"{{"PRIORITY":"6","MESSAGE":"{TEXT}","__REALTIME_TIMESTAMP":"1763704765123456"}}"#);
        for (line, at_ms) in
            [(docker(TEXT), 1_763_704_765_123), (docker(JSON), 1_763_704_765_250), (journal, 1_763_704_765_123)]
        {
            assert_eq!(requests(&[&line]), (vec![("/zones".to_owned(), 200, Some(at_ms))], 0), "{line}");
        }
    }

    #[test]
    fn a_line_split_by_log_rotation_is_counted_once() {
        let (begin, end) = TEXT.split_at(17);
        let next = "[access] GET /next 200 1.0ms\n";
        let paths =
            |pieces: &[&str]| -> Vec<String> { requests(pieces).0.into_iter().map(|(path, ..)| path).collect() };
        assert_eq!(paths(&[begin, "", end, "\n", next]), ["/zones", "/next"], "its rest is in the other file");
        assert_eq!(paths(&[TEXT, "", next]), ["/zones", "/next"], "only its line feed is missing");
        assert_eq!(paths(&[begin, "", next]), ["/next"], "its rest never came");
    }

    #[test]
    fn a_log_without_a_readable_line_says_why() {
        let unreadable = |text: &str| {
            let mut log = Log::default();
            log.push(text.as_bytes(), |_, _| {});
            log.finish(|_, _| {});
            log.unreadable()
        };
        let nginx = "\n\x1b[1mGET /zones => generated 17 bytes\x1b[m\nmore";
        let reason = unreadable(nginx).unwrap();
        assert_eq!((reason.lines, reason.number), (3, 2));
        let text = reason.to_string();
        assert!(text.contains("line 2 is \"GET /zones => generated") && text.contains("[access] GET"), "{text}");
        assert_eq!(unreadable(&format!("noise\n{TEXT}")), None);
        assert_eq!(unreadable("\n\n"), None);
    }
}
