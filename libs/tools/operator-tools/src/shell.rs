//! Commands that people paste into a shell.

use std::borrow::Cow;

use service::visible::visible_in_line;

/// The word, in quotes if a shell would split or expand it.
#[must_use]
pub fn quoted(word: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.into();
    }
    format!("'{}'", visible_in_line(word).replace('\'', r"'\''")).into()
}
