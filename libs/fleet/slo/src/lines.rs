//! Assembles whole lines from pieces of any size.

use memchr::memchr_iter;

/// The longest line that is stored while its end is missing, in bytes. lb's lines are below 4 KiB, so a longer line is
/// not from lb.
pub(crate) const LINE_MAX_BYTES: usize = 64 << 10;

/// Joins lines that were split between two pieces.
#[derive(Debug)]
pub struct Lines {
    /// Longest line.
    max_bytes: usize,
    /// The beginning of an incomplete line.
    partial: Vec<u8>,
    /// The current line is too long, and the rest of it is skipped.
    skipping: bool,
}

impl Default for Lines {
    fn default() -> Self {
        Self::with_max(LINE_MAX_BYTES)
    }
}

impl Lines {
    /// Creates a reader with another limit than [`LINE_MAX_BYTES`].
    #[must_use]
    pub(crate) fn with_max(max_bytes: usize) -> Self {
        Self { max_bytes, partial: Vec::new(), skipping: false }
    }

    /// Passes every line that ends in `piece` to `each`, without its line feed. Lines that were split between pieces
    /// are cut at the limit.
    pub fn push(&mut self, piece: &[u8], mut each: impl FnMut(&[u8])) {
        let mut rest = piece;
        if !self.partial.is_empty() || self.skipping {
            let Some(end) = memchr::memchr(b'\n', rest) else {
                self.append_partial(rest);
                return;
            };
            self.append_partial(&rest[..end]);
            each(&self.partial);
            self.partial.clear();
            self.skipping = false;
            rest = &rest[end + 1..];
        }
        let mut from = 0;
        for end in memchr_iter(b'\n', rest) {
            each(skip_zeros(&rest[from..end]));
            from = end + 1;
        }
        self.append_partial(&rest[from..]);
    }

    /// Passes the last line to `each`, if it has no line feed.
    pub(crate) fn finish(&mut self, mut each: impl FnMut(&[u8])) {
        if !self.partial.is_empty() {
            each(&self.partial);
        }
        self.partial.clear();
        self.skipping = false;
    }

    /// The beginning of an incomplete line.
    pub(crate) fn partial(&self) -> &[u8] {
        &self.partial
    }

    fn append_partial(&mut self, part: &[u8]) {
        let part = if self.partial.is_empty() { skip_zeros(part) } else { part };
        let room = self.max_bytes - self.partial.len();
        self.partial.extend_from_slice(&part[..part.len().min(room)]);
        self.skipping = self.partial.len() == self.max_bytes;
    }
}

/// Removes zeros at the start. They appear when a log is truncated while its program does not write in append mode.
fn skip_zeros(line: &[u8]) -> &[u8] {
    &line[line.iter().take_while(|byte| **byte == 0).count()..]
}

#[cfg(test)]
mod tests {
    use super::{LINE_MAX_BYTES, Lines};

    fn cut(text: &[u8], len: usize) -> Vec<Vec<u8>> {
        let (mut lines, mut all) = (Lines::default(), Vec::new());
        for piece in text.chunks(len) {
            lines.push(piece, |line| all.push(line.to_vec()));
        }
        lines.finish(|line| all.push(line.to_vec()));
        all
    }

    #[test]
    fn lines_are_the_same_however_they_are_cut() {
        let text = b"one\n\nthree\nno end";
        for len in 1..=text.len() {
            assert_eq!(cut(text, len), [&b"one"[..], b"", b"three", b"no end"], "pieces of {len}");
        }
        assert!(cut(b"", 1).is_empty());
    }

    #[test]
    fn an_overlong_line_is_truncated() {
        let mut text = vec![b'x'; 3 * LINE_MAX_BYTES];
        text.extend_from_slice(b"\nnext\n");
        let lines = cut(&text, 1_000);
        assert_eq!((lines[0].len(), lines[1].as_slice()), (LINE_MAX_BYTES, &b"next"[..]));
    }

    #[test]
    fn leading_zero_bytes_do_not_count_towards_the_limit() {
        let mut text = vec![0; 3 * LINE_MAX_BYTES];
        text.extend_from_slice(b"next\n");
        assert_eq!(cut(&text, 1_000), [b"next"]);
    }
}
