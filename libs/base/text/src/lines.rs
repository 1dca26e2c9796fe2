//! Splits text into lines, with any line end.

use std::borrow::Cow;
use std::io::{self, BufRead};

use crate::error::{TextError, shown};

/// Replaces all line ends by LF, for parsers that know no other.
#[must_use]
pub fn with_line_feeds(text: &str) -> Cow<'_, str> {
    if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text.into() }
}

/// A line without its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Line<'a> {
    /// From 1.
    pub number: u64,
    /// Its bytes: UTF-8, unless the file uses an old code page.
    pub bytes: &'a [u8],
    /// Whether it was longer than the limit. The rest is left out.
    pub is_cut: bool,
}

impl<'a> Line<'a> {
    /// The line as text.
    ///
    /// # Errors
    /// When it is not UTF-8.
    pub fn text(&self) -> Result<&'a str, TextError> {
        std::str::from_utf8(self.bytes).map_err(|_| TextError::NotUtf8 { line: self.number, found: shown(self.bytes) })
    }
}

/// The lines of a stream, one at a time. They end with LF, CR LF or CR. Byte-order marks at the start of a line, which
/// appear in concatenated files, are left out.
#[derive(Debug)]
pub struct Lines<R> {
    input: R,
    max_bytes: usize,
    line: Vec<u8>,
    number: u64,
    /// The last line ended with CR. If an LF follows, it belongs to that line end.
    after_cr: bool,
}

impl<R: BufRead> Lines<R> {
    /// Lines of at most `max_bytes`.
    pub fn new(input: R, max_bytes: usize) -> Self {
        Self { input, max_bytes, line: Vec::new(), number: 0, after_cr: false }
    }

    /// The number of lines read so far.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The next line; `None` at the end.
    ///
    /// # Errors
    /// If reading the stream fails.
    pub(crate) fn next_line(&mut self) -> io::Result<Option<Line<'_>>> {
        self.line.clear();
        let (mut is_cut, mut is_any) = (false, false);
        loop {
            let piece = match self.input.fill_buf() {
                Ok(piece) => piece,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            if piece.is_empty() {
                if !is_any {
                    return Ok(None);
                }
                break;
            }
            if std::mem::take(&mut self.after_cr) && piece[0] == b'\n' {
                self.input.consume(1);
                continue;
            }
            is_any = true;
            let end = memchr::memchr2(b'\n', b'\r', piece);
            let part = &piece[..end.unwrap_or(piece.len())];
            let room = self.max_bytes - self.line.len();
            is_cut |= part.len() > room;
            self.line.extend_from_slice(&part[..part.len().min(room)]);
            let used = part.len() + usize::from(end.is_some());
            self.after_cr = end.is_some_and(|end| piece[end] == b'\r');
            self.input.consume(used);
            if end.is_some() {
                break;
            }
        }
        self.number += 1;
        let bytes = self.line.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(&self.line);
        Ok(Some(Line { number: self.number, bytes, is_cut }))
    }
}
