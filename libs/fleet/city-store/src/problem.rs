//! Why a stored city cannot be used.

use std::fmt::Display;

use domain::zones::ZonesError;
use text::shorten;

/// Longest quotation of stored data in a message, in characters.
const QUOTED_MAX_CHARS: usize = 400;

/// An error in a value of `zones_config`. The text names the field.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum Problem {
    /// It is not an object, or a field is missing or has another type.
    #[error("{}", quoted(.0))]
    Shape(String),
    /// Its parts are inconsistent.
    #[error("{}", quoted(.0))]
    Invalid(#[from] ZonesError),
    /// A chunk is absent.
    #[error("chunks: the key {0} is missing")]
    ChunkMissing(String),
    /// A chunk is not a JSON string.
    #[error("chunks: the value of {0} is not a string")]
    ChunkNotText(String),
    /// The chunks are not those that were stored.
    #[error("chunks.sha256: the keys {0}* have another length or checksum; expected them as they were stored")]
    Checksum(String),
    /// Preparing it panicked.
    #[error("its geometry could not be prepared; the log has the cause")]
    Crashed,
}

impl Problem {
    /// Whether the cause lies in other keys than the head, so that it may end while the head stays the same.
    pub(crate) fn is_in_chunks(&self) -> bool {
        matches!(self, Self::ChunkMissing(_) | Self::ChunkNotText(_) | Self::Checksum(_))
    }

    /// An error of serde with the path of its field.
    pub(crate) fn at(error: &serde_path_to_error::Error<serde_json::Error>) -> Self {
        match error.path().iter().next() {
            Some(_) => Self::Shape(format!("{}: {}", error.path(), error.inner())),
            None => Self::Shape(error.inner().to_string()),
        }
    }
}

/// Stored data goes to logs, terminals and headers, so it is shortened and has no control characters. The end is kept, because it says
/// what was expected.
fn quoted(text: &impl Display) -> String {
    let text = text.to_string().replace(char::is_control, "");
    shorten::middle(&text, QUOTED_MAX_CHARS / 2, QUOTED_MAX_CHARS / 2)
}
