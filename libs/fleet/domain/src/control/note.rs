//! The reason that an operator gives for an action.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Longest [`Note`], in characters. The stop of the fleet is copied into every drone's record.
pub const NOTE_MAX_CHARS: usize = 200;

/// An operator's words: one line that is not blank.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(inline, extend("minLength" = 1, "maxLength" = NOTE_MAX_CHARS))]
pub struct Note(String);

/// Why a text is not a valid [`Note`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoteError {
    /// Nothing but white space.
    #[error("got a blank text; expected a few words")]
    Blank,
    /// More than [`NOTE_MAX_CHARS`].
    #[error("got {0} characters; expected at most {NOTE_MAX_CHARS}")]
    Long(usize),
    /// A line break, a NUL or the like.
    #[error("got the control character {}; expected one line of text", .0.escape_default())]
    Control(char),
}

impl FromStr for Note {
    type Err = NoteError;

    fn from_str(text: &str) -> Result<Self, NoteError> {
        let text = text.trim();
        match (text.chars().count(), text.chars().find(|found| found.is_control())) {
            (0, _) => Err(NoteError::Blank),
            (chars, _) if chars > NOTE_MAX_CHARS => Err(NoteError::Long(chars)),
            (_, Some(control)) => Err(NoteError::Control(control)),
            _ => Ok(Self(text.to_owned())),
        }
    }
}

impl TryFrom<String> for Note {
    type Error = NoteError;

    fn try_from(text: String) -> Result<Self, NoteError> {
        text.parse()
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
