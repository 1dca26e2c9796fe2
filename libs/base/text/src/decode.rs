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
    reader_as(Box::new(input), UTF_8)
}

fn reader_as<'a>(
    input: Box<dyn Read + Send + 'a>,
    declared: &'static Encoding,
) -> io::Result<Box<dyn BufRead + Send + 'a>> {
    let mut decoder = DecodeReaderBytesBuilder::new();
    if declared == UTF_8 {
        decoder.utf8_passthru(true).strip_bom(true);
    } else {
        decoder.encoding(Some(declared)).bom_override(true);
    }
    let mut text = BufReader::with_capacity(BUFFER_BYTES, decoder.build(unpack::stream(input)?));
    reject_wide(text.fill_buf()?)?;
    Ok(Box::new(text))
}

/// Reads everything that [`reader`] returns.
///
/// # Errors
/// Like [`reader`]. Also if there are more than `max_bytes`.
pub fn read_all(input: impl Read + Send, max_bytes: usize) -> io::Result<Vec<u8>> {
    read_all_as(Box::new(input), UTF_8, max_bytes)
}

/// It stops at the limit, because a few packed bytes can stand for gigabytes.
fn read_all_as(input: Box<dyn Read + Send + '_>, declared: &'static Encoding, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    reader_as(input, declared)?.take((max_bytes as u64).saturating_add(1)).read_to_end(&mut text)?;
    check_length(&text, max_bytes)?;
    Ok(text)
}

/// Unpacks gzip, and converts text with a byte-order mark to UTF-8 without one. Other text is neither copied nor checked.
///
/// # Errors
/// If the data is not text, or if there are more than `max_bytes` of it.
pub fn plain(bytes: &[u8], max_bytes: usize) -> Result<Cow<'_, [u8]>, TextError> {
    if unpack::is_gzip(bytes)? {
        return Ok(read_all(bytes, max_bytes)?.into());
    }
    if Encoding::for_bom(bytes).is_some() {
        return Ok(decode(bytes, max_bytes)?.into_owned().into_bytes().into());
    }
    reject_wide(bytes)?;
    check_length(bytes, max_bytes)?;
    Ok(bytes.into())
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
    if unpack::is_gzip(bytes)? {
        let text = String::from_utf8(read_all_as(Box::new(bytes), declared, max_bytes)?);
        return text.map(Cow::Owned).map_err(|error| not_utf8(error.as_bytes()));
    }
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or((declared, 0));
    let saved = &bytes[mark_bytes..];
    if encoding == UTF_8 {
        reject_wide(saved)?;
    }
    let malformed = || if encoding == UTF_8 { not_utf8(saved) } else { TextError::Malformed(encoding.name()) };
    let text = encoding.decode_without_bom_handling_and_without_replacement(saved).ok_or_else(malformed)?;
    check_length(text.as_bytes(), max_bytes)?;
    Ok(text)
}

/// The encoding that the value of a `Content-Type` header declares, if it names a known one.
#[must_use]
pub fn declared_charset(content_type: &str) -> Option<&'static Encoding> {
    let kind: Mime = content_type.parse().ok()?;
    Encoding::for_label_no_replacement(kind.get_param(mime::CHARSET)?.as_str().as_bytes())
}

fn check_length(text: &[u8], max_bytes: usize) -> Result<(), TextError> {
    (text.len() <= max_bytes).ok_or(TextError::TooLarge { max_bytes })
}

/// UTF-16 without a mark can be valid UTF-8, and a parser would then complain of something else.
fn reject_wide(text: &[u8]) -> Result<(), TextError> {
    match text {
        [0, 1..=255, ..] | [1..=255, 0, ..] => Err(TextError::UnmarkedUtf16),
        _ => Ok(()),
    }
}

/// The error for the first line of `bytes` that is not UTF-8.
fn not_utf8(bytes: &[u8]) -> TextError {
    let valid_up_to = Encoding::utf8_valid_up_to(bytes);
    let before = &bytes[..valid_up_to];
    let begin = memchr::memrchr2(b'\n', b'\r', before).map_or(0, |end| end + 1);
    let rest = &bytes[begin..];
    let line = &rest[..memchr::memchr2(b'\n', b'\r', rest).unwrap_or(rest.len())];
    let mut lines = Lines::new(before, usize::MAX);
    // Reading from memory cannot fail.
    while matches!(lines.next_line(), Ok(Some(_))) {}
    TextError::NotUtf8 { line: lines.number() + u64::from(begin == valid_up_to), found: shown(line) }
}
