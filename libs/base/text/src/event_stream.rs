//! Parses Server-Sent Events: the part of the WHATWG HTML standard (section 9.2) that our servers use.
//!
//! Lines end with LF or CRLF, and an event has at most one line of data.

use memchr::memchr;

/// The fields of one event. A keep-alive comment has none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Event<'a> {
    /// The id after which a later stream can resume.
    pub id: Option<&'a str>,
    /// The field `event`.
    pub kind: Option<&'a str>,
    /// The payload.
    pub data: Option<&'a str>,
}

impl<'a> Event<'a> {
    /// Parses the lines of one event. Comments and unknown fields are ignored.
    #[must_use]
    pub fn parse(text: &'a str) -> Self {
        let mut event = Self::default();
        for line in text.lines() {
            let (field, value) = line.split_once(':').unwrap_or((line, ""));
            let value = Some(value.strip_prefix(' ').unwrap_or(value));
            match field {
                "id" => event.id = value,
                "event" => event.kind = value,
                "data" => event.data = value,
                _ => {}
            }
        }
        event
    }
}

/// An event exceeds the limit of its [`Splitter`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an event is longer than {0} bytes")]
pub struct EventTooLong(usize);

/// Splits a stream that arrives in chunks of any size into events, each of which ends with an empty line.
#[derive(Debug)]
pub struct Splitter {
    max_bytes: usize,
    bytes: Vec<u8>,
    /// End of the events that were taken.
    taken: usize,
    /// End of the bytes that were searched for the end of an event.
    searched: usize,
}

impl Splitter {
    /// A splitter that buffers at most `max_bytes`.
    #[must_use]
    pub const fn new(max_bytes: usize) -> Self {
        Self { max_bytes, bytes: Vec::new(), taken: 0, searched: 0 }
    }

    /// Adds a chunk. Take all complete events first, or they count towards the limit.
    ///
    /// # Errors
    /// [`EventTooLong`]
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), EventTooLong> {
        self.bytes.drain(..self.taken);
        self.searched -= self.taken;
        self.taken = 0;
        if self.bytes.len() + chunk.len() > self.max_bytes {
            return Err(EventTooLong(self.max_bytes));
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    /// Takes the text of the next complete event, for [`Event::parse`].
    pub fn take(&mut self) -> Option<String> {
        while let Some(at) = memchr(b'\n', &self.bytes[self.searched..]) {
            self.searched += at + 1;
            let event = &self.bytes[self.taken..self.searched];
            if event.ends_with(b"\n\n") || event.ends_with(b"\n\r\n") {
                self.taken = self.searched;
                return Some(String::from_utf8_lossy(event).into_owned());
            }
        }
        self.searched = self.bytes.len();
        None
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{prop_assert_eq, proptest};

    use super::*;

    fn split(text: &str, chunk_lengths: &[usize]) -> Vec<String> {
        let (mut splitter, mut events, mut rest) = (Splitter::new(10_000), Vec::new(), text.as_bytes());
        for len in chunk_lengths.iter().cycle() {
            let (chunk, after) = rest.split_at(rest.len().min(*len));
            splitter.push(chunk).unwrap();
            events.extend(std::iter::from_fn(|| splitter.take()));
            rest = after;
            if rest.is_empty() {
                break;
            }
        }
        events
    }

    proptest! {
        #[test]
        fn events_are_whole_for_any_chunks(
            events in vec("[a-zü{}: ]{1,30}(\r?\n[a-z]{1,9}){0,2}\r?\n\r?\n", 1..8),
            lengths in vec(1..=40_usize, 8),
        ) {
            prop_assert_eq!(split(&events.concat(), &lengths), events);
        }
    }

    #[test]
    fn fields_are_the_same_for_any_chunks() {
        let text = "id: 1-80\nevent: position\ndata: {}\n\n: comment\n\nid: 1-81\r\nevent:change\r\ndata: {\"key\":\"a: b\"}\r\n\r\nid: 2";
        let expected =
            [["1-80", "position", "{}"].map(Some), [None; 3], ["1-81", "change", "{\"key\":\"a: b\"}"].map(Some)];
        for len in 1..text.len() {
            let texts = split(text, &[len]);
            let events = texts.iter().map(|text| Event::parse(text));
            let fields: Vec<_> = events.map(|event| [event.id, event.kind, event.data]).collect();
            assert_eq!(fields, expected, "chunks of {len}");
        }
    }

    #[test]
    fn an_endless_event_is_rejected() {
        let mut splitter = Splitter::new(100);
        splitter.push(&[b'x'; 60]).unwrap();
        assert!(splitter.take().is_none());
        assert_eq!(splitter.push(&[b'x'; 60]), Err(EventTooLong(100)));
    }
}
