//! Finds characters that look like a space, or like nothing, but are ordinary text to JSON and YAML. They come with text that is
//! copied from a web page or a chat.

use api_common::Finding;

use super::Located;
use super::positions::Mark;

const ZERO_WIDTH: [char; 5] = ['\u{200B}', '\u{200E}', '\u{200F}', '\u{2060}', '\u{FEFF}'];

fn is_false_space(letter: char) -> bool {
    !letter.is_ascii() && (letter.is_whitespace() || ZERO_WIDTH.contains(&letter))
}

fn repaired(text: &str) -> String {
    text.replace(ZERO_WIDTH, "").replace(is_false_space, " ")
}

/// The end of an error about `text`, if it would be valid without its false spaces.
pub(crate) fn hint(text: &str, is_valid: impl Fn(&str) -> bool) -> Option<String> {
    let letter = text.chars().find(|letter| is_false_space(*letter))?;
    is_valid(&repaired(text)).then(|| format!("; it has {}", advice(letter)))
}

/// Names the character, and says what to do.
pub(super) fn advice(letter: char) -> String {
    let code = format!("U+{:04X}", u32::from(letter));
    match letter {
        _ if ZERO_WIDTH.contains(&letter) => format!("an invisible character ({code}); remove it"),
        '\u{A0}' | '\u{2007}' | '\u{202F}' => format!("a no-break space ({code}); replace it with an ordinary space"),
        _ => format!("a special space ({code}); replace it with an ordinary space"),
    }
}

/// The offset of the first false space that is next to syntax or at an end of `text`. One between words is probably meant.
pub(super) fn misplaced(text: &str) -> Option<(usize, char)> {
    let mut found = text.char_indices().filter(|(_, letter)| is_false_space(*letter));
    found.find(|(at, letter)| {
        let (before, after) = (text[..*at].trim_end_matches(' '), &text[at + letter.len_utf8()..]);
        before.is_empty()
            || before.ends_with(['-', ':', ',', '[', ']', '{', '"', '\''])
            || after.is_empty()
            || after.trim_start_matches(' ').starts_with('#')
    })
}

/// Reads `text`. A syntax error that disappears with the false spaces is reported as one of them.
pub(super) fn read_with(read: fn(String) -> Result<Located, Finding>, text: String) -> Result<Located, Finding> {
    let Some(first) = text.char_indices().find(|(_, letter)| is_false_space(*letter)) else {
        return read(text);
    };
    read(text.clone()).map_err(|error| {
        if read(repaired(&text)).is_err_and(|remaining| remaining.line <= error.line) {
            return error;
        }
        // A parser may notice it some lines later.
        let lines = text.lines().zip(1..).take(error.line.unwrap_or(1) as usize);
        let suspects = lines.filter_map(|(content, line)| {
            let (at, letter) = misplaced(content)?;
            Some((Mark { line, column: 1 }.after(&content[..at]), letter))
        });
        let (at, letter) = suspects.last().unwrap_or_else(|| (Mark::START.after(&text[..first.0]), first.1));
        at.error(format!("it has {}", advice(letter)))
    })
}
