//! Converts text to UTF-8. A byte-order mark decides the encoding, then a declared charset, and otherwise it is UTF-8.

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use mime::Mime;

use crate::error::{TextError, shown};
use crate::lines::Lines;
use crate::unpack;

/// The buffer of a stream.
const BUFFER_BYTES: usize = 64 << 10;

/// Converts a stream to UTF-8 without a byte-order mark, and unpacks gzip. The memory does not grow with the length.
///
/// # Errors
/// The errors of `input`, or a [`TextError`] inside an [`io::Error`]. The same applies to reads from the result.
pub fn reader<'a>(input: impl Read + Send + 'a) -> io::Result<Box<dyn BufRead + Send + 'a>> {
    let saved = unpack::stream(Box::new(input))?;
    let text = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(saved);
    Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, text)))
}

/// Like [`plain`], for all of a stream.
///
/// # Errors
/// The errors of `input`, or those of [`plain`] inside an [`io::Error`].
pub fn read_all(input: impl Read + Send, max_bytes: usize) -> io::Result<Vec<u8>> {
    let saved = unpack::all(Box::new(input), max_bytes)?;
    Ok(without_mark(saved.into(), max_bytes)?.into_owned())
}

/// Unpacks gzip, and converts text with a byte-order mark to UTF-8 without one. Other text is neither copied nor checked.
///
/// # Errors
/// If the data is not text, or if there are more than `max_bytes` of it.
pub fn plain(bytes: &[u8], max_bytes: usize) -> Result<Cow<'_, [u8]>, TextError> {
    without_mark(unpack::bytes(bytes, max_bytes)?, max_bytes)
}

/// Like [`plain`], but checks that everything is UTF-8.
///
/// # Errors
/// Like [`plain`]. For invalid bytes, the error has their line.
pub fn decode(bytes: &[u8], max_bytes: usize) -> Result<Cow<'_, str>, TextError> {
    decode_as(bytes, UTF_8, max_bytes)
}

/// Like [`decode`], but text without a byte-order mark is in the encoding `declared`.
///
/// # Errors
/// Like [`decode`].
pub fn decode_as<'a>(
    bytes: &'a [u8],
    declared: &'static Encoding,
    max_bytes: usize,
) -> Result<Cow<'a, str>, TextError> {
    let text = match unpack::bytes(bytes, max_bytes)? {
        Cow::Borrowed(saved) => convert(saved, declared)?,
        Cow::Owned(saved) => convert(&saved, declared)?.into_owned().into(),
    };
    (text.len() <= max_bytes).ok_or(TextError::TooLarge { max_bytes })?;
    Ok(text)
}

/// The encoding that the value of a `Content-Type` header declares, if it names a known one.
#[must_use]
pub fn declared_charset(content_type: &str) -> Option<&'static Encoding> {
    let kind: Mime = content_type.parse().ok()?;
    Encoding::for_label_no_replacement(kind.get_param(mime::CHARSET)?.as_str().as_bytes())
}

fn without_mark(saved: Cow<'_, [u8]>, max_bytes: usize) -> Result<Cow<'_, [u8]>, TextError> {
    let text = match Encoding::for_bom(&saved) {
        Some((encoding, _)) => convert(&saved, encoding)?.into_owned().into_bytes().into(),
        None => reject_wide(&saved).map(|()| saved)?,
    };
    (text.len() <= max_bytes).ok_or(TextError::TooLarge { max_bytes })?;
    Ok(text)
}

fn convert<'a>(saved: &'a [u8], declared: &'static Encoding) -> Result<Cow<'a, str>, TextError> {
    let (text, encoding, is_malformed) = declared.decode(saved);
    reject_wide(text.as_bytes())?;
    match is_malformed {
        false => Ok(text),
        true if encoding == UTF_8 => Err(not_utf8(saved, Encoding::utf8_valid_up_to(saved))),
        true => Err(TextError::Malformed(encoding.name())),
    }
}

/// UTF-16 without a mark can be valid UTF-8, and a parser would then complain of something else.
fn reject_wide(text: &[u8]) -> Result<(), TextError> {
    match text {
        [0, 1..=255, ..] | [1..=255, 0, ..] => {
            Err(TextError::NoText { what: "binary data, or UTF-16 without a byte-order mark", fix: "save it as UTF-8" })
        }
        _ => Ok(()),
    }
}

/// The error for the first line of `bytes` that is not UTF-8.
fn not_utf8(bytes: &[u8], valid_up_to: usize) -> TextError {
    let before = &bytes[..valid_up_to];
    let begin = memchr::memrchr2(b'\n', b'\r', before).map_or(0, |end| end + 1);
    let rest = &bytes[begin..];
    let line = &rest[..memchr::memchr2(b'\n', b'\r', rest).unwrap_or(rest.len())];
    let mut lines = Lines::new(before, usize::MAX);
    // Reading from memory cannot fail.
    while matches!(lines.next_line(), Ok(Some(_))) {}
    TextError::NotUtf8 { line: lines.number() + u64::from(begin == valid_up_to), found: shown(line) }
}
