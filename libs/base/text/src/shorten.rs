//! Shortens texts for messages and logs. No function splits a character, and a text within the limit is returned unchanged.

/// Marks what was left out.
const ELLIPSIS: char = '…';

/// The first `max_chars` characters, without an ellipsis.
#[must_use]
pub fn prefix(text: &str, max_chars: usize) -> &str {
    text.char_indices().nth(max_chars).map_or(text, |(end, _)| &text[..end])
}

/// The first `max_chars` characters, followed by an ellipsis if there are more.
#[must_use]
pub fn to_chars(text: &str, max_chars: usize) -> String {
    middle(text, max_chars, 0)
}

/// The first `head_chars` and the last `tail_chars` characters, with an ellipsis for any between them.
#[must_use]
pub fn middle(text: &str, head_chars: usize, tail_chars: usize) -> String {
    let head = prefix(text, head_chars);
    let rest = &text[head.len()..];
    match rest.char_indices().nth_back(tail_chars) {
        Some((at, omitted)) => format!("{head}{ELLIPSIS}{}", &rest[at + omitted.len_utf8()..]),
        None => text.to_owned(),
    }
}

/// At most `max_bytes` bytes, including the ellipsis.
#[must_use]
pub fn to_bytes(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    match max_bytes.checked_sub(ELLIPSIS.len_utf8()) {
        Some(room) => format!("{}{ELLIPSIS}", &text[..text.floor_char_boundary(room)]),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_texts_beyond_the_limit_are_shortened() {
        let text = "äöüß";
        assert_eq!([0, 3, 4].map(|max| prefix(text, max)), ["", "äöü", text]);
        assert_eq!([0, 3, 4].map(|max| to_chars(text, max)), ["…", "äöü…", text]);
        assert_eq!([1, 2, 3].map(|tail| middle(text, 1, tail)), ["ä…ß", "ä…üß", text]);
        assert_eq!([2, 6, 7, 8].map(|max| to_bytes(text, max)), ["", "ä…", "äö…", text]);
    }
}
