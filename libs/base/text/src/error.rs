//! Errors about data that is not text.

use std::io;

/// Longest part of a line that is shown, characters.
const SHOWN_MAX: usize = 60;

/// Why data cannot be read as text, and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// Another kind of file.
    #[error("this is {what}; expected text: {fix}")]
    NoText {
        /// What it is.
        what: &'static str,
        /// What to do.
        fix: &'static str,
    },
    /// Bytes that are not UTF-8, where that matters.
    #[error(
        "line {line}: \"{found}\" is not UTF-8; expected text saved as UTF-8 (not as ANSI or in another Windows code page)"
    )]
    NotUtf8 {
        /// Its line, from 1.
        line: u64,
        /// The line's text; � stands for what cannot be read.
        found: String,
    },
    /// One of its first two bytes is zero.
    #[error("this is binary data, or UTF-16 without a byte-order mark; expected UTF-8, or UTF-16 with such a mark")]
    UnmarkedUtf16,
    /// Bytes that are not valid in this other encoding.
    #[error("{0} text with an incomplete or invalid character; expected valid {0}, or UTF-8")]
    Malformed(&'static str),
    /// Damaged or cut off.
    #[error("gzip data that cannot be unpacked ({0}); expected a whole file")]
    BrokenGzip(String),
    /// Too large, perhaps only after unpacking.
    #[error("more than {max_bytes} bytes of text; expected at most that")]
    TooLarge {
        /// The limit.
        max_bytes: usize,
    },
}

/// The beginning of a line, for messages.
pub(crate) fn shown(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(&line[..line.len().min(4 * SHOWN_MAX)]);
    text.chars().filter(|c| !c.is_control()).take(SHOWN_MAX).collect()
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

impl From<io::Error> for TextError {
    /// For reads from memory, which fail only with errors of this crate.
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|error| Self::BrokenGzip(error.to_string()))
    }
}
