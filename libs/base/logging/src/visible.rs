//! Makes texts from stores and servers safe for a terminal.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes every character that a terminal would interpret, as in JSON (`\u001b`). Line feeds and tabs stay.
#[must_use]
pub fn visible(text: &str) -> Cow<'_, str> {
    if !text.contains(is_obeyed) {
        return text.into();
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if is_obeyed(c) {
            // Writing to a string cannot fail.
            let _ = write!(shown, "\\u{:04x}", u32::from(c));
        } else {
            shown.push(c);
        }
    }
    shown.into()
}

/// Like [`visible`], for a part of a line: line feeds and tabs are escaped too, so that it cannot start another line or
/// column.
#[must_use]
pub fn visible_in_line(text: &str) -> Cow<'_, str> {
    match visible(text) {
        text if text.contains(['\n', '\t']) => text.replace('\n', "\\n").replace('\t', "\\t").into(),
        text => text,
    }
}

/// Control characters, and those that change the writing direction, which can make a text look like another one.
fn is_obeyed(c: char) -> bool {
    (c.is_control() && !matches!(c, '\n' | '\t')) || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_obeys_is_written_out() {
        let text = "a\x1b]0;title\x07\r\u{9b}31m\x7f\u{202e}b\n\tü 🚁";
        let shown = "a\\u001b]0;title\\u0007\\u000d\\u009b31m\\u007f\\u202eb\n\tü 🚁";
        assert_eq!(visible(text), shown);
        assert_eq!(visible_in_line("a\n\x1bb\tc"), "a\\n\\u001bb\\tc");
        assert!(matches!(visible("plain ü\n"), Cow::Borrowed(_)));
    }
}
