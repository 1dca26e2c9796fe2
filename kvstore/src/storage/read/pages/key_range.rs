//! The bounds of a list in key order.

use rusqlite::types::ValueRef;

/// The range of keys that a list covers.
pub(super) struct KeyRange<'a> {
    pub(super) low: &'a str,
    /// `low` itself is excluded.
    pub(super) low_is_excluded: bool,
    /// The first key beyond the range; none if the range has no upper end.
    pub(super) high: Option<String>,
    pub(super) reverse: bool,
}

impl<'a> KeyRange<'a> {
    pub(super) fn new(prefix: &'a str, after: Option<&'a str>, reverse: bool) -> Self {
        // Text is compared byte by byte. For UTF-8 this is the order of code points.
        let (mut low, mut high, mut low_is_excluded) = (prefix, successor(prefix), false);
        match after {
            Some(after) if !reverse && after >= prefix => (low, low_is_excluded) = (after, true),
            Some(after) if reverse && high.as_deref().is_none_or(|high| after < high) => high = Some(after.to_owned()),
            _ => {}
        }
        Self { low, low_is_excluded, high, reverse }
    }

    /// The key at which the list starts. SQLite sorts every text below a blob.
    pub(super) fn start(&self) -> ValueRef<'_> {
        match &self.high {
            _ if !self.reverse => self.low.into(),
            Some(high) => high.as_str().into(),
            None => [0_u8][..].into(),
        }
    }

    /// The statements for the keys from [`Self::start`] on, and for those in the opposite direction.
    pub(super) fn sql(&self) -> (&'static str, &'static str) {
        const FROM: &str = "SELECT key FROM keys WHERE key >= ? ORDER BY key";
        const ABOVE: &str = "SELECT key FROM keys WHERE key > ? ORDER BY key";
        const DOWN_FROM: &str = "SELECT key FROM keys WHERE key <= ? ORDER BY key DESC";
        const BELOW: &str = "SELECT key FROM keys WHERE key < ? ORDER BY key DESC";
        match (self.reverse, self.low_is_excluded) {
            (true, _) => (BELOW, FROM),
            (false, true) => (ABOVE, DOWN_FROM),
            (false, false) => (FROM, BELOW),
        }
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        key >= self.low && self.high.as_deref().is_none_or(|high| key < high)
    }

    /// Whether `key` comes after `previous` in the list's order.
    pub(super) fn is_in_order(&self, previous: &str, key: &str) -> bool {
        if self.reverse { key < previous } else { key > previous }
    }
}

/// The smallest text above every text that starts with `prefix`; none if there is no such text.
fn successor(prefix: &str) -> Option<String> {
    let mut text = prefix.to_owned();
    while let Some(last) = text.pop() {
        // Surrogates are not characters, so the next character may be further away than the next number.
        let next = (u32::from(last) + 1..=u32::from(char::MAX)).find_map(char::from_u32);
        if let Some(next) = next {
            text.push(next);
            return Some(text);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn successors() {
        assert_eq!(successor("da"), Some("db".to_owned()));
        assert_eq!(successor("d\u{D7FF}"), Some("d\u{E000}".to_owned()));
        assert_eq!(successor("d\u{10FFFF}"), Some("e".to_owned()));
        assert_eq!(successor("\u{10FFFF}"), None);
        assert_eq!(successor(""), None);
    }

    proptest! {
        #[test]
        fn the_successor_parts_texts_with_the_prefix_from_those_above(prefix in ".{0,3}", rest in ".{0,3}", other in ".{0,4}") {
            if let Some(successor) = successor(&prefix) {
                let with_prefix = format!("{prefix}{rest}");
                prop_assert!(with_prefix < successor);
                prop_assert!(other.starts_with(&prefix) || other < prefix || other >= successor);
            }
        }
    }
}
