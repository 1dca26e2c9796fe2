//! Documents and inputs in files, and the places of their mistakes.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, ensure};
use api_common::Finding;
use expr::Json;
use service::visible::visible_in_line;
use workflow_document::Located;

use crate::gateway::Rejected;
use crate::screen;

/// Longest file.
const FILE_MAX_BYTES: usize = 1024 * 1024;
/// The file name that stands for standard input.
const STANDARD_INPUT: &str = "-";
/// Most characters that are shown of a line. A JSON file may have only one line.
const EXCERPT_MAX: usize = 100;

/// The text of a file.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) name: String,
    pub(super) text: String,
}

impl Source {
    /// Reads a file or standard input, in any encoding that editors commonly use.
    pub(super) async fn read(file: &Path) -> anyhow::Result<Self> {
        let is_piped = file == Path::new(STANDARD_INPUT);
        let name = if is_piped { "<stdin>".into() } else { file.to_string_lossy() };
        let (name, path) = (visible_in_line(&name).into_owned(), file.to_owned());
        // On a thread of its own, so that Ctrl-C ends the wait for input.
        let reading = tokio::task::spawn_blocking(move || {
            let bytes = if is_piped {
                text::read_all(io::stdin(), FILE_MAX_BYTES)?
            } else {
                text::read_all(File::open(path)?, FILE_MAX_BYTES)?
            };
            anyhow::Ok(text::decode(&bytes, FILE_MAX_BYTES)?.into_owned())
        });
        let text = reading.await?.with_context(|| name.clone())?;
        Ok(Self { name, text })
    }

    /// A finding in the form that editors jump to, above the line that it is about.
    pub(super) fn show(&self, severity: &str, finding: &Finding) -> String {
        let (name, message) = (&self.name, visible_in_line(&finding.message));
        let Some((line, column)) = finding.line.zip(finding.column) else {
            return format!("{name}: {severity}: {message}\n");
        };
        let heading = format!("{name}:{line}:{column}: {severity}: {message}\n");
        let index = |number: u32| number.saturating_sub(1) as usize;
        let Some(text) = self.text.lines().nth(index(line)) else {
            return heading;
        };
        let (excerpt, indent) = excerpt(text, index(column));
        let margin = " ".repeat(line.to_string().len());
        format!("{heading} {line} | {excerpt}\n {margin} | {:indent$}^\n", "")
    }
}

/// The part of a line around the character at `index`, and how many columns precede that character.
fn excerpt(line: &str, index: usize) -> (String, usize) {
    let length = line.chars().count();
    let start = index.saturating_sub(EXCERPT_MAX / 2).min(length.saturating_sub(EXCERPT_MAX));
    let shown = |from: usize, to: usize| {
        let part: String = line.chars().take(to).skip(from).collect();
        visible_in_line(&part.replace('\t', " ")).into_owned()
    };
    let ellipsis = |is_cut| if is_cut { "…" } else { "" };
    let end = start + EXCERPT_MAX;
    let before = format!("{}{}", ellipsis(start > 0), shown(start, index));
    let indent = before.chars().count();
    (before + &shown(index, end) + ellipsis(end < length), indent)
}

/// A JSON or YAML file that has been parsed.
#[derive(Debug)]
pub(super) struct Parsed {
    source: Source,
    located: Located,
}

impl Parsed {
    fn new(source: Source) -> anyhow::Result<Self> {
        match workflow_document::read(&source.text) {
            Ok(located) => {
                // The service gets JSON, so it cannot warn of the file's notation.
                for warning in located.positions.warnings() {
                    screen::complain_verbatim(source.show("warning", warning).trim_end());
                }
                Ok(Self { source, located })
            }
            Err(finding) => {
                screen::complain_verbatim(source.show("error", &finding).trim_end());
                Err(anyhow!("{}: JSON or YAML is expected", source.name))
            }
        }
    }

    pub(super) async fn document(file: &Path) -> anyhow::Result<Self> {
        let parsed = Self::new(Source::read(file).await?)?;
        let name = &parsed.source.name;
        ensure!(parsed.json().is_object(), "{name}: a workflow is an object with id and steps");
        Ok(parsed)
    }

    pub(super) fn json(&self) -> &Json {
        &self.located.json
    }

    /// Shows an error at the place of `field` in this file.
    fn show_at(&self, field: &str, error: &Finding) -> String {
        let (line, column) = self.located.positions.of(field).unzip();
        let placed = Finding { line, column, ..error.clone() };
        self.source.show("error", &placed)
    }
}

/// The value of a flag that takes JSON, `@FILE` or `-`.
#[derive(Debug)]
pub(super) enum Input {
    Inline(Json),
    File(Parsed),
}

impl Input {
    /// `others` are the files that the command reads too.
    pub(super) async fn read(flag: &str, value: Option<&str>, others: &[PathBuf]) -> anyhow::Result<Option<Self>> {
        let file = value.and_then(|value| value.strip_prefix('@').or((value == STANDARD_INPUT).then_some(value)));
        let files = others.iter().map(PathBuf::as_path).chain(file.map(Path::new));
        let piped = files.filter(|file| *file == Path::new(STANDARD_INPUT)).count();
        ensure!(piped <= 1, "standard input (-) can be read only once");
        Ok(match (file, value) {
            (Some(file), _) => {
                let source = Source::read(file.as_ref()).await.context(flag.to_owned())?;
                // An empty pipe usually means that the program before it has failed.
                ensure!(!source.text.trim().is_empty(), "{flag}: {} is empty", source.name);
                Some(Self::File(Parsed::new(source)?))
            }
            // Not YAML, in which a file name without its @ would be a valid string.
            (None, Some(text)) => Some(Self::Inline(text.parse().with_context(|| {
                format!("{flag}: JSON is expected, such as '{{\"n\":5}}', or @FILE, or - for standard input")
            })?)),
            (None, None) => None,
        })
    }

    pub(super) fn json(&self) -> &Json {
        match self {
            Self::Inline(json) => json,
            Self::File(parsed) => parsed.json(),
        }
    }

    /// Shows an error if it is about the input.
    pub(super) fn show(&self, error: &Finding) -> Option<String> {
        let below = error.field.strip_prefix("input")?;
        if !(below.is_empty() || below.starts_with(['.', '['])) {
            return None;
        }
        Some(match self {
            Self::Inline(_) => format!("--input: error: {}\n", visible_in_line(&error.message)),
            Self::File(parsed) => parsed.show_at(below.trim_start_matches('.'), error),
        })
    }
}

/// Prints the mistakes for which the service has rejected a request, each at its place in the files.
pub(super) fn explain(error: &anyhow::Error, document: Option<&Parsed>, input: Option<&Input>) {
    let Some(Rejected { body, .. }) = error.downcast_ref() else {
        return;
    };
    let errors: &Vec<Finding> = &serde_json::from_value(body["details"]["errors"].clone()).unwrap_or_default();
    // A check of the text also knows the place inside an expression.
    let checked = document.map(|document| workflow_document::check(&document.source.text, None).errors);
    let in_document = |mistake: &Finding| {
        Some(match checked.iter().flatten().find(|own| own.message == mistake.message) {
            Some(own) => document?.source.show("error", own),
            None => document?.show_at(&mistake.field, mistake),
        })
    };
    for mistake in errors {
        let shown = input.and_then(|input| input.show(mistake)).or_else(|| in_document(mistake));
        let shown = shown.unwrap_or_else(|| format!("error: {}", visible_in_line(&mistake.message)));
        screen::complain_verbatim(shown.trim_end());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_is_below_its_character_in_any_line() {
        let long = format!("{}X{}", "é".repeat(500), "b".repeat(500));
        for (line, index) in [("a: X", 3), ("\t\u{1b}[2J X", 6), ("X", 0), (&long, 500), (&long[..1001], 500)] {
            let (shown, indent) = excerpt(line, index);
            assert_eq!(shown.chars().nth(indent), Some('X'), "{shown}");
            assert!(shown.chars().count() <= EXCERPT_MAX + 2 && !shown.contains(char::is_control));
        }
        assert_eq!(excerpt("ab", 9), ("ab".to_owned(), 2));
    }

    #[tokio::test]
    async fn inputs_keep_their_digits_and_show_their_mistakes() {
        const JSON: &str = r#"{"n":12345678901234567890123,"price":1.10}"#;
        let file = tempfile::NamedTempFile::new().unwrap();
        let flag = format!("@{}", file.path().display());
        let read = async |value: &str| Input::read("--input", Some(value), &["-".into()]).await;
        assert_eq!(read(JSON).await.unwrap().unwrap().json().to_string(), JSON);
        for wrong in [&flag, &flag[1..], "-", "{n:5}"] {
            read(wrong).await.unwrap_err();
        }
        std::fs::write(&file, JSON).unwrap();
        assert_eq!(Parsed::document(file.path()).await.unwrap().json().to_string(), JSON);

        std::fs::write(&file, "\u{feff}n: 12345678901234567890123\r\nprice: 1.10\r\n").unwrap();
        let input = read(&flag).await.unwrap().unwrap();
        assert_eq!(input.json().to_string(), JSON);
        let about = |field: &str| Finding {
            field: field.to_owned(),
            step: None,
            message: "wrong".to_owned(),
            line: Some(1),
            column: Some(1),
        };
        let shown = input.show(&about("input.price")).unwrap();
        assert!(shown.contains(":2:") && shown.contains("wrong\n 2 | price: 1.10\n"), "{shown}");
        assert_eq!(input.show(&about("inputs.price")), None);
    }
}
