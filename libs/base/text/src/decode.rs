//! Detects the encoding of a text from its first bytes, and converts it to UTF-8.

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Read};

use flate2::bufread::MultiGzDecoder;

use crate::error::{TextError, shown};
use crate::lines::Lines;
use crate::utf16::Utf16;

/// This many bytes are enough to detect the encoding. The longest signature has eight.
const HEAD_BYTES: usize = 512;
const HEAD_MIN_BYTES: usize = 8;

/// Buffers of streams.
const BUFFER_BYTES: usize = 64 << 10;

/// UTF-8's byte-order mark.
const MARK: &[u8] = b"\xEF\xBB\xBF";

/// Known files that are not text: their first bytes, what they are, and what to do.
const NO_TEXT: [(&[u8], &str, &str); 8] = [
    (b"PK\x03\x04", "a ZIP archive or an Excel workbook (.xlsx)", "unpack it, or save the sheet as CSV"),
    (b"\xD0\xCF\x11\xE0", "an old Excel workbook (.xls)", "save the sheet as CSV"),
    (b"\x28\xB5\x2F\xFD", "compressed by zstd", "unpack it first (zstd -d)"),
    (b"\xFD7zXZ\0", "compressed by xz", "unpack it first (xz -d)"),
    (b"BZh", "compressed by bzip2", "unpack it first (bzip2 -d)"),
    (b"%PDF-", "a PDF", "save it as text or CSV"),
    (b"\xFF\xFE\0\0", "UTF-32", "save it as UTF-8"),
    (b"\0\0\xFE\xFF", "UTF-32", "save it as UTF-8"),
];

/// The encoding of a text.
enum Encoding {
    /// UTF-8 or another superset of ASCII, after a byte-order mark of this length.
    Plain(usize),
    Utf16 {
        mark: usize,
        is_big_endian: bool,
    },
    Gzip,
}

fn detect_encoding(head: &[u8]) -> Result<Encoding, TextError> {
    // A short cut for request bodies: no other encoding begins with a brace and another ASCII character.
    if let [b'{', b'\t'..=b'~', ..] = head {
        return Ok(Encoding::Plain(0));
    }
    if let Some((_, what, fix)) = NO_TEXT.into_iter().find(|(first, ..)| head.starts_with(first)) {
        return Err(TextError::NoText { what, fix });
    }
    Ok(match head {
        [0xEF, 0xBB, 0xBF, ..] => Encoding::Plain(MARK.len()),
        [0xFF, 0xFE, ..] => Encoding::Utf16 { mark: 2, is_big_endian: false },
        [0xFE, 0xFF, ..] => Encoding::Utf16 { mark: 2, is_big_endian: true },
        [0x1F, 0x8B, ..] => Encoding::Gzip,
        _ => match unmarked_utf16(&head[..head.len().min(HEAD_BYTES)]) {
            Some(is_big_endian) => Encoding::Utf16 { mark: 0, is_big_endian },
            None => Encoding::Plain(0),
        },
    })
}

/// Detects UTF-16 without a byte-order mark, and its byte order: in every ASCII character the same one of two bytes is
/// 0.
fn unmarked_utf16(head: &[u8]) -> Option<bool> {
    memchr::memchr(0, head)?;
    let (units, _) = head.as_chunks::<2>();
    let all = units.len();
    let [high, low] = [0, 1].map(|side| units.iter().filter(|unit| unit[side] == 0).count());
    match (high, low) {
        (0, zeros) if 2 * zeros >= all => Some(false),
        (zeros, 0) if 2 * zeros >= all => Some(true),
        _ => None,
    }
}

/// Converts a stream to UTF-8 without byte-order marks, and unpacks gzip. The memory does not grow with the length. A
/// plain file that grows can be read further after its end.
///
/// # Errors
/// The errors of `input`, or a [`TextError`] inside an [`io::Error`]. The same applies to reads from the result.
pub fn reader<'a>(input: impl Read + Send + 'a) -> io::Result<Box<dyn BufRead + Send + 'a>> {
    open(Box::new(input), true)
}

fn open<'a>(mut input: Box<dyn Read + Send + 'a>, may_unpack: bool) -> io::Result<Box<dyn BufRead + Send + 'a>> {
    let mut head = vec![0; HEAD_BYTES];
    let mut len = 0;
    // Reads no more than needed, because a pipe may have no more data for a while.
    while len < HEAD_MIN_BYTES {
        match input.read(&mut head[len..]) {
            Ok(0) => break,
            Ok(read) => len += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    head.truncate(len);
    let encoding = detect_encoding(&head)?;
    let mut all = io::Cursor::new(head).chain(input);
    let mut skip = |mark: usize| io::copy(&mut Read::take(&mut all, mark as u64), &mut io::sink());
    Ok(match encoding {
        Encoding::Plain(mark) => {
            skip(mark)?;
            Box::new(BufReader::with_capacity(BUFFER_BYTES, all))
        }
        Encoding::Utf16 { mark, is_big_endian } => {
            skip(mark)?;
            Box::new(BufReader::with_capacity(BUFFER_BYTES, Utf16::new(all, is_big_endian)))
        }
        Encoding::Gzip if may_unpack => {
            let packed = BufReader::with_capacity(BUFFER_BYTES, all);
            open(Box::new(GzipReader(MultiGzDecoder::new(packed))), false)?
        }
        Encoding::Gzip => {
            return Err(TextError::NoText { what: "compressed twice", fix: "unpack it first (gzip -d)" }.into());
        }
    })
}

/// Unpacked data. Its errors say that they come from gzip.
struct GzipReader<R>(MultiGzDecoder<R>);

impl<R: BufRead> Read for GzipReader<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.0.read(out).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                TextError::BrokenGzip(error.to_string()).into()
            }
            _ => error,
        })
    }
}

/// Reads everything that [`reader`] returns.
///
/// # Errors
/// Like [`reader`]. Also if there are more than `max_bytes`.
pub fn read_all(input: impl Read + Send, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let one_more = u64::try_from(max_bytes).unwrap_or(u64::MAX).saturating_add(1);
    reader(input)?.take(one_more).read_to_end(&mut text)?;
    if text.len() > max_bytes {
        return Err(TextError::TooLarge { max_bytes }.into());
    }
    Ok(text)
}

/// Converts bytes to UTF-8 without a byte-order mark, and unpacks gzip. Plain text is neither copied nor checked.
///
/// # Errors
/// If the data is not text, or if there are more than `max_bytes` of it.
pub fn plain(bytes: &[u8], max_bytes: usize) -> Result<Cow<'_, [u8]>, TextError> {
    let text = match detect_encoding(bytes)? {
        Encoding::Plain(mark) => Cow::Borrowed(&bytes[mark..]),
        Encoding::Utf16 { .. } | Encoding::Gzip => Cow::Owned(read_all(bytes, max_bytes)?),
    };
    if text.len() > max_bytes {
        return Err(TextError::TooLarge { max_bytes });
    }
    Ok(text)
}

/// Like [`plain`], but checks that everything is UTF-8.
///
/// # Errors
/// Like [`plain`]. For invalid bytes, the error has their line.
pub fn decode(bytes: &[u8], max_bytes: usize) -> Result<Cow<'_, str>, TextError> {
    match plain(bytes, max_bytes)? {
        Cow::Borrowed(text) => {
            std::str::from_utf8(text).map(Cow::Borrowed).map_err(|error| not_utf8(text, error.valid_up_to()))
        }
        Cow::Owned(text) => String::from_utf8(text)
            .map(Cow::Owned)
            .map_err(|error| not_utf8(error.as_bytes(), error.utf8_error().valid_up_to())),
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
