//! Breaks messages between words for a terminal, which would otherwise break them in the middle of a word.

use std::io::stderr;

use terminal_size::{Width, terminal_size_of};

/// Marks the continuation of a line.
const INDENT: &str = "  ";

/// The text for standard error. A file or a pipe gets it unchanged, so that scripts find each message on one line.
#[must_use]
pub fn for_stderr(text: &str) -> String {
    match terminal_size_of(stderr()) {
        Some((Width(columns), _)) => wrapped(text, columns.into()),
        None => text.to_owned(),
    }
}

/// The text in lines of at most `columns` characters. A longer word, such as a path, stays whole so that it can be copied.
#[must_use]
pub fn wrapped(text: &str, columns: usize) -> String {
    let lines: Vec<String> = text.split('\n').map(|line| wrapped_line(line, columns)).collect();
    lines.join("\n")
}

fn wrapped_line(line: &str, columns: usize) -> String {
    let (mut out, mut used) = (String::new(), 0);
    for word in line.split_inclusive(' ') {
        if used > INDENT.len() && used + word.trim_end().chars().count() > columns {
            out.truncate(out.trim_end().len());
            out.extend(["\n", INDENT]);
            used = INDENT.len();
        }
        out.push_str(word);
        used += word.chars().count();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::wrapped;

    #[test]
    fn lines_break_between_words() {
        assert_eq!(wrapped("error: così è too long", 13), "error: così è\n  too long");
        assert_eq!(wrapped("see /a/very/long/path now", 8), "see\n  /a/very/long/path\n  now");
        assert_eq!(wrapped("a:\n  b  c\n", 8), "a:\n  b  c\n");
    }
}
