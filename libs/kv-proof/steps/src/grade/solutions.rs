//! Finds the solutions in a submitted file: one script, several in a row, or links, as plain text or HTML.

use std::fs::File;
use std::path::Path;

use anyhow::ensure;
use scenario::{Challenge, MAX_SCRIPT_BYTES};

use super::{html, link};
use crate::files;

/// Room for dozens of the largest scripts.
const MAX_FILE_BYTES: usize = 1 << 20;
/// Scripts and links in one file. Each costs a run.
const MAX_SOLUTIONS: usize = 200;

/// At least one script, or the reason why a link has none.
pub(super) fn read(path: &Path, built_in: &[Challenge]) -> anyhow::Result<Vec<anyhow::Result<String>>> {
    // A link could lead to another student's file, and a pipe would block.
    ensure!(path.symlink_metadata()?.is_file(), "expected a regular file or a readable folder");
    ensure!(!is_zip(path), "expected a script, found a ZIP archive; unpack it");
    // Files that were joined have a byte-order mark each.
    let mut text = text::with_line_feeds(&files::read(File::open(path)?, MAX_FILE_BYTES)?).replace('\u{feff}', "");
    if text.trim_start().starts_with('<') {
        text = html::to_text(&text, link::MARKER);
    }
    ensure!(!text.trim().is_empty(), "the file is empty");
    if is_script(&text) {
        return Ok(vec![Ok(text)]);
    }

    let (mut lines, mut queries) = (text.lines().collect::<Vec<_>>(), Vec::new());
    for line in &mut lines {
        if line.contains(link::MARKER) && !is_script(line) {
            queries.extend(link::queries(std::mem::take(line)));
        }
    }
    let starts: Vec<_> = (0..lines.len()).filter(|at| is_header(lines[*at])).collect();
    let count = starts.len() + queries.len();
    ensure!(count <= MAX_SOLUTIONS, "expected at most {MAX_SOLUTIONS} scripts and links, found {count}");
    let mut solutions = Vec::new();
    for (index, &start) in starts.iter().enumerate() {
        let section = &lines[start..starts.get(index + 1).copied().unwrap_or(lines.len())];
        // "Challenge 1" above a link is only a heading.
        if queries.is_empty() || section[1..].iter().any(|line| !line.trim().is_empty()) {
            // Empty lines in front keep the file's line numbers in errors.
            let script = section.join("\n");
            let padding = start.min(MAX_SCRIPT_BYTES.saturating_sub(script.len()));
            solutions.push(Ok("\n".repeat(padding) + &script));
        }
    }
    for (index, query) in queries.iter().enumerate() {
        // HTML has a link twice, as the address and as the text, which may be shortened.
        let is_shortened = queries.iter().any(|other| other != query && other.starts_with(query));
        if !is_shortened && !queries[..index].contains(query) {
            solutions.push(link::script(query, built_in));
        }
    }
    Ok(if solutions.is_empty() { vec![Ok(text)] } else { solutions })
}

pub(super) fn is_zip(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("zip"))
}

fn is_script(text: &str) -> bool {
    Challenge::named_in(text).is_ok()
}

/// Whether this is a line `challenge NAME`.
fn is_header(line: &str) -> bool {
    matches!(Challenge::named_in(line), Ok(Some(_)))
}
