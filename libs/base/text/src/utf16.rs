//! Converts UTF-16 to UTF-8.

use std::io::{self, Read};

use crate::error::TextError;

/// Bytes that are read at once.
const PIECE_BYTES: usize = 16 << 10;

/// Reads UTF-16 without its mark, and gives UTF-8.
pub(crate) struct Utf16<R> {
    input: R,
    is_big_endian: bool,
    /// Bytes that were read but not converted. Between two pieces, at most half a character remains.
    raw: Vec<u8>,
    /// Converted text. The first `given` bytes were returned already.
    text: String,
    given: usize,
}

impl<R: Read> Utf16<R> {
    pub(crate) fn new(input: R, is_big_endian: bool) -> Self {
        Self { input, is_big_endian, raw: Vec::new(), text: String::new(), given: 0 }
    }

    /// Converts the next piece. Returns false at the end.
    fn fill(&mut self) -> io::Result<bool> {
        let kept = self.raw.len();
        self.raw.resize(kept + PIECE_BYTES, 0);
        let read = self.input.read(&mut self.raw[kept..]);
        self.raw.truncate(kept + *read.as_ref().unwrap_or(&0));
        if read? == 0 {
            return if kept == 0 { Ok(false) } else { Err(TextError::HalfCharacter.into()) };
        }
        let unit = |pair: &[u8]| {
            let pair = [pair[0], pair[1]];
            if self.is_big_endian { u16::from_be_bytes(pair) } else { u16::from_le_bytes(pair) }
        };
        let mut whole = self.raw.len() & !1;
        // A character may be cut between its two units.
        if whole >= 2 && (0xD800..0xDC00).contains(&unit(&self.raw[whole - 2..whole])) {
            whole -= 2;
        }
        self.text = char::decode_utf16(self.raw[..whole].as_chunks::<2>().0.iter().map(|pair| unit(pair)))
            .collect::<Result<_, _>>()
            .map_err(|_| TextError::HalfCharacter)?;
        self.given = 0;
        self.raw.drain(..whole);
        Ok(true)
    }
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.given == self.text.len() {
            if !self.fill()? {
                return Ok(0);
            }
        }
        let read = (&self.text.as_bytes()[self.given..]).read(out)?;
        self.given += read;
        Ok(read)
    }
}
