//! A location in the input files, for messages.

use std::fmt;
use std::sync::Arc;

use text::shorten;

/// Longest piece of a user's text in a message, in characters.
const SHOWN_MAX_CHARS: usize = 80;

/// A file, or a feature in it. The default stands for all files together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Place {
    /// The name of the file.
    pub file: Arc<str>,
    /// The path of the feature, such as `features[3]`; empty for the whole file.
    pub path: String,
    /// The name of the feature.
    pub name: Option<String>,
}

impl Place {
    pub(crate) fn file(name: &str) -> Self {
        let skipped = name.chars().count().saturating_sub(SHOWN_MAX_CHARS);
        let end: String = name.chars().skip(skipped).collect();
        Self { file: excerpt(&end).into(), ..Self::default() }
    }

    /// The entry `index` of the list `list` in the same file.
    pub(crate) fn entry(&self, list: &str, index: usize) -> Self {
        Self { file: Arc::clone(&self.file), path: format!("{list}[{index}]"), name: None }
    }

    pub(crate) fn named(self, name: Option<String>) -> Self {
        Self { name, ..self }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.file.is_empty() { "the files" } else { &self.file })?;
        if !self.path.is_empty() {
            write!(f, ", {}", self.path)?;
        }
        match &self.name {
            Some(name) => write!(f, " \"{}\"", excerpt(name)),
            None => Ok(()),
        }
    }
}

/// The beginning of a user's text, on one line and without control characters.
pub(crate) fn excerpt(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).take(SHOWN_MAX_CHARS).collect();
    shorten::to_chars(&words.join(" "), SHOWN_MAX_CHARS)
}
