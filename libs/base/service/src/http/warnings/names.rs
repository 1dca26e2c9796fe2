//! Unknown names, and the known name that was probably meant.

use std::fmt;

/// Most characters of an unknown name that are compared and shown.
const NAME_MAX_CHARS: usize = 80;
/// Most known names that a warning lists.
const LISTED_MAX: usize = 12;
/// A shorter name is not taken as an abbreviation, as `ttl` is for `ttl_sec`.
const ABBREVIATION_MIN_CHARS: usize = 3;

/// The known name that `name` most likely stands for, if one is close: a typo, another case or separator, a singular, or a
/// name with a missing or an extra ending.
#[must_use]
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = letters(name);
    let distance = |candidate: &&'a str| {
        let other = letters(candidate);
        let shorter = name.chars().count().min(other.chars().count());
        let edits = strsim::osa_distance(&name, &other);
        let is_typo = edits <= (shorter + 1) / 3;
        let is_abbreviation =
            shorter >= ABBREVIATION_MIN_CHARS && (name.starts_with(&other) || other.starts_with(&name));
        (is_typo || is_abbreviation).then_some((edits, *candidate))
    };
    let closest = known.iter().filter_map(distance).min_by_key(|(edits, _)| *edits);
    closest.map(|(_, candidate)| candidate)
}

fn letters(name: &str) -> String {
    let letters = name.chars().filter(|letter| letter.is_alphanumeric());
    letters.take(NAME_MAX_CHARS).flat_map(char::to_lowercase).collect()
}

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

fn shortened(text: &str) -> String {
    match text.char_indices().nth(NAME_MAX_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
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

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn close_names_are_found_and_others_are_not() {
        let known = ["destinations", "data", "data_type", "ttl_sec", "weight", "id", "lon"];
        for (typed, meant) in [
            ("destination", "destinations"),
            ("destination_ids", "destinations"),
            ("dataType", "data_type"),
            ("TTL", "ttl_sec"),
            ("ttl_seconds", "ttl_sec"),
            ("wieght", "weight"),
            ("weight_kg", "weight"),
            ("ID", "id"),
            ("long", "lon"),
        ] {
            assert_eq!(nearest(typed, &known), Some(meant), "{typed}");
        }
        for other in ["", "_", "x", "note", "description", "customer", "idle"] {
            assert_eq!(nearest(other, &known), None, "{other}");
        }
    }
}
