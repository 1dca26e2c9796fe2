//! Standard output, redrawn in place on a terminal.
//!
//! Much of the text comes from stores and servers, and so from anybody. On a terminal, control characters are escaped
//! ([`visible`]). A file or a pipe gets every byte unchanged.

use std::borrow::Cow;
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};

use serde_json::Value;
use service::secrets::hide_passwords;
use service::visible::{visible, visible_in_line};

/// Moves the cursor to the top of the terminal.
const HOME: &str = "\x1b[H";
/// Clears the rest of the line and begins the next.
const END_OF_LINE: &str = "\x1b[K\n";
/// Clears everything below.
const END_OF_SCREEN: &str = "\x1b[J";

/// Writes to standard output.
///
/// # Errors
/// If nobody reads any more. A tool that runs for ever should then end ([`is_closed`]).
pub fn print(text: &str) -> io::Result<()> {
    write(&if io::stdout().is_terminal() { visible(text) } else { text.into() })
}

/// Writes the final output of a tool. A closed pipe is not an error, because the exit code has the result too.
///
/// # Errors
/// If standard output cannot be written for another reason, such as a full disk.
pub fn answer(text: &str) -> io::Result<()> {
    match print(text) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Writes a stored text. A file or a pipe gets exactly its bytes. On a terminal, the last line is ended as well.
///
/// # Errors
/// Like [`answer`].
pub fn value(text: &str) -> io::Result<()> {
    let is_ended = text.ends_with('\n') || !io::stdout().is_terminal();
    answer(&if is_ended { text.into() } else { Cow::from(format!("{text}\n")) })
}

/// A stored name as part of a line. On a terminal, it cannot begin a new line.
#[must_use]
pub fn name(text: &str) -> Cow<'_, str> {
    if io::stdout().is_terminal() { visible_in_line(text) } else { text.into() }
}

/// Shows the latest state of something that changes. On a terminal it replaces the last output, elsewhere it follows
/// it.
///
/// # Errors
/// Like [`print`].
pub(crate) fn redraw(text: &str) -> io::Result<()> {
    if io::stdout().is_terminal() {
        // The text is overwritten instead of cleared first, which would flicker.
        let text = visible(text).replace('\n', END_OF_LINE);
        write(&format!("{HOME}{text}{END_OF_SCREEN}"))
    } else {
        print(&format!("{text}\n"))
    }
}

/// Writes a line to standard error.
pub fn complain(line: &str) {
    let line = hide_passwords(line);
    let line = if io::stderr().is_terminal() { service::wrap::for_stderr(&visible(&line)).into() } else { line };
    // If standard error is closed, nobody would read the line anyway.
    let _ = writeln!(io::stderr(), "{line}");
}

/// Like [`complain`], for lines whose columns matter, so they are not wrapped.
pub(crate) fn complain_verbatim(lines: &str) {
    // If standard error is closed, nobody would read them anyway.
    let _ = writeln!(io::stderr(), "{}", visible(lines));
}

/// Whether this is the error of [`print`] for a closed pipe, as `head` causes.
#[must_use]
pub(crate) fn is_closed(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<io::Error>();
    error.is_some_and(|error| error.kind() == ErrorKind::BrokenPipe)
}

fn write(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// Objects as a table with these fields as its columns. `at` and fields that end with `_at` are Unix seconds.
#[must_use]
pub(crate) fn table(items: &[Value], fields: &[&str]) -> String {
    let cell = |item: &Value, field: &str| match &item[field] {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => visible_in_line(text).into_owned(),
        Value::Array(texts) => texts.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","),
        time if field == "at" || field.ends_with("_at") => {
            text::time::show(time.as_u64().unwrap_or(0).saturating_mul(1_000)).replace(".000", "")
        }
        other => other.to_string(),
    };
    let mut rows: Vec<Vec<String>> = vec![fields.iter().map(|field| field.to_uppercase()).collect()];
    rows.extend(items.iter().map(|item| fields.iter().map(|field| cell(item, field)).collect()));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<_> = (0..fields.len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells: Vec<_> = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}")).collect();
        format!("{}\n", cells.join("  ").trim_end())
    };
    rows.iter().map(line).collect()
}
