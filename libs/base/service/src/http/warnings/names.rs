//! Unknown names, and the known name that was probably meant.

use std::fmt;

use api_common::nearest;
use text::shorten;

/// Most characters of an unknown name that are shown.
const NAME_MAX_CHARS: usize = 80;
/// Most known names that a warning lists.
const LISTED_MAX: usize = 12;

/// Where an unknown name was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Field,
    Parameter,
}

/// A field or query parameter that the server does not know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unknown {
    kind: Kind,
    /// The path of the field, with its name at the end.
    pub(super) path: String,
    pub(super) nearest: Option<String>,
    /// The known names, if none is close and they are few.
    expected: Option<String>,
}

impl Unknown {
    /// `parent` is the path of the enclosing object, and empty at the top.
    pub(super) fn new(kind: Kind, parent: &str, name: &str, known: &[&str]) -> Self {
        let nearest = nearest(name, known).map(str::to_owned);
        let is_listed = nearest.is_none() && (1..=LISTED_MAX).contains(&known.len());
        let dot = if parent.is_empty() { "" } else { "." };
        Self {
            kind,
            path: format!("{}{dot}{}", shortened(parent), shortened(name)),
            nearest,
            expected: is_listed.then(|| known.join(", ")),
        }
    }

    /// `unknown field "PATH"`
    pub(super) fn title(&self) -> String {
        let kind = match self.kind {
            Kind::Field => "field",
            Kind::Parameter => "parameter",
        };
        format!("unknown {kind} {:?}", self.path)
    }
}

/// Ends with three dots, because warnings are sent in a header, which is ASCII.
fn shortened(text: &str) -> String {
    let shown = shorten::prefix(text, NAME_MAX_CHARS);
    let dots = if shown.len() < text.len() { "..." } else { "" };
    format!("{shown}{dots}")
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is ignored", self.title())?;
        match (&self.nearest, &self.expected) {
            (Some(nearest), _) => write!(f, "; did you mean {nearest:?}?"),
            (None, Some(expected)) => write!(f, "; expected one of {expected}"),
            (None, None) => Ok(()),
        }
    }
}
