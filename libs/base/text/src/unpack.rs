//! Unpacks gzip, and rejects known kinds of files that are not text.

use std::io::{self, BufRead, BufReader, Read};

use flate2::bufread::MultiGzDecoder;

use crate::error::TextError;

/// The longest signature of a kind of file.
const SIGNATURE_BYTES: u64 = 6;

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

/// Whether data that begins with `head` is gzip.
pub(crate) fn is_gzip(head: &[u8]) -> Result<bool, TextError> {
    match NO_TEXT.into_iter().find(|(signature, ..)| head.starts_with(signature)) {
        Some((_, what, fix)) => Err(TextError::NoText { what, fix }),
        None => Ok(head.starts_with(b"\x1F\x8B")),
    }
}

/// Like [`is_gzip`], for a stream. Also returns the whole stream.
fn peek(mut input: impl Read + Send) -> io::Result<(bool, impl Read + Send)> {
    let mut head = Vec::new();
    input.by_ref().take(SIGNATURE_BYTES).read_to_end(&mut head)?;
    Ok((is_gzip(&head)?, io::Cursor::new(head).chain(input)))
}

/// The bytes of a stream, unpacked.
pub(crate) fn stream<'a>(input: Box<dyn Read + Send + 'a>) -> io::Result<Box<dyn Read + Send + 'a>> {
    let (is_packed, input) = peek(input)?;
    if !is_packed {
        return Ok(Box::new(input));
    }
    let (is_still_packed, unpacked) = peek(GzipReader(MultiGzDecoder::new(BufReader::new(input))))?;
    if is_still_packed {
        return Err(TextError::NoText { what: "compressed twice", fix: "unpack it first (gzip -d)" }.into());
    }
    Ok(Box::new(unpacked))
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
