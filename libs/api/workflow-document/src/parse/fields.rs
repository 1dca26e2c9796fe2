//! Typed access to the fields of a document. Every error and warning names the field, and the step that it belongs to.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use api_common::checks::check_name;
use api_common::nearest;
use error::{Error, Result};
use expr::Json;

use crate::definition::Source;

/// Longest time that a document may ask for.
const TIME_MAX_MS: f64 = 366.0 * 86_400_000.0;
/// Most warnings about one document. Further ones are only counted.
const WARNINGS_MAX: usize = 100;
/// Most characters of a name or value that a message quotes.
const QUOTED_MAX: usize = 100;

/// The warnings about one document.
pub(super) struct Findings {
    source: Source,
    warnings: RefCell<Vec<String>>,
    left_out: Cell<usize>,
}

impl Findings {
    pub(super) fn new(source: Source) -> Self {
        Self {
            source,
            warnings: RefCell::default(),
            left_out: Cell::new(0),
        }
    }

    fn add(&self, text: String) {
        let mut warnings = self.warnings.borrow_mut();
        if warnings.contains(&text) {
            return;
        }
        if warnings.len() < WARNINGS_MAX {
            warnings.push(text);
        } else {
            self.left_out.set(self.left_out.get() + 1);
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let (mut warnings, left_out) = (self.warnings.take(), self.left_out.get());
        warnings.extend((left_out > 0).then(|| format!("{left_out} more warnings are not shown")));
        warnings
    }
}

/// An object in a document. A field that is null counts as absent.
pub(super) struct Fields<'a> {
    object: &'a BTreeMap<String, Json>,
    /// What stands before the names of its fields in messages, such as `steps[2].retry.`.
    prefix: String,
    /// The id of the step that it is, or is part of.
    pub(super) step: Option<&'a str>,
    findings: &'a Findings,
}

impl<'a> Fields<'a> {
    pub(super) fn root(document: &'a Json, findings: &'a Findings) -> Result<Self> {
        let Json::Object(object) = document else {
            let issue = format!("{}; expected an object", shortened(&document.to_string()));
            return Err(Error::invalid("document", issue));
        };
        Ok(Self {
            object,
            prefix: String::new(),
            step: None,
            findings,
        })
    }

    /// The fields of `json`, which is the value of `field`.
    pub(super) fn nested(&self, field: &str, json: &'a Json) -> Result<Self> {
        let Json::Object(object) = json else {
            return Err(self.unexpected(field, json, "an object"));
        };
        Ok(Self {
            object,
            prefix: format!("{}{field}.", self.prefix),
            step: self.step,
            findings: self.findings,
        })
    }

    pub(super) fn source(&self) -> Source {
        self.findings.source
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.object.keys().map(String::as_str)
    }

    pub(super) fn get(&self, field: &str) -> Option<&'a Json> {
        self.object.get(field).filter(|json| !json.is_null())
    }

    /// Whether a field asks for something: it is there, and is not `false`.
    pub(super) fn is_set(&self, field: &str) -> bool {
        self.get(field).is_some_and(|json| json.as_bool() != Some(false))
    }

    fn in_step(&self, issue: impl Display) -> String {
        match self.step {
            Some(step) => format!("{issue} (step {step:?})"),
            None => issue.to_string(),
        }
    }

    /// The error for a mistake that no release has accepted.
    pub(super) fn invalid(&self, field: &str, issue: impl Display) -> Error {
        Error::invalid(format!("{}{}", self.prefix, shortened(field)), self.in_step(issue))
    }

    /// Rejects a mistake that stored documents may have. For those it is a warning.
    pub(super) fn reject(&self, field: &str, issue: impl Display) -> Result<()> {
        if self.source() != Source::Stored {
            return Err(self.invalid(field, issue));
        }
        self.warn(field, issue);
        Ok(())
    }

    /// Adds a warning. `issue` continues a sentence that begins with the field's name.
    pub(super) fn warn(&self, field: &str, issue: impl Display) {
        let text = format!("{}{} {}", self.prefix, shortened(field), self.in_step(issue));
        self.findings.add(text);
    }

    pub(super) fn unexpected(&self, field: &str, given: &Json, expected: &str) -> Error {
        self.invalid(field, format!("{}; expected {expected}", shortened(&given.to_string())))
    }

    pub(super) fn missing(&self, field: &str, expected: &str) -> Error {
        let misspelt = self
            .names()
            .find(|name| *name != field && nearest(name, &[field]).is_some());
        let hint = misspelt.map(|name| format!("; is {} misspelt?", quoted(name)));
        self.invalid(
            field,
            format!("missing; expected {expected}{}", hint.unwrap_or_default()),
        )
    }

    /// Adds the place in the document to the error of a general check.
    pub(super) fn locate(&self, error: Error) -> Error {
        match error.field() {
            Some(field) => self.invalid(field, error.issue()),
            None => error,
        }
    }

    /// Reads a field with `read`, which gives `None` for a value that is not as `expected`.
    pub(super) fn typed<T>(
        &self,
        field: &str,
        expected: &str,
        read: impl Fn(&'a Json) -> Option<T>,
    ) -> Result<Option<T>> {
        let read = |json: &'a Json| read(json).ok_or_else(|| self.unexpected(field, json, expected));
        self.get(field).map(read).transpose()
    }

    pub(super) fn string(&self, field: &str) -> Result<Option<&'a str>> {
        self.typed(field, "a text", Json::as_str)
    }

    pub(super) fn required(&self, field: &str, expected: &str) -> Result<&'a str> {
        let text = self.typed(field, expected, Json::as_str)?;
        text.ok_or_else(|| self.missing(field, expected))
    }

    pub(super) fn strings(&self, field: &str, expected: &str) -> Result<Option<Vec<&'a str>>> {
        self.typed(field, expected, |json| {
            json.as_array()?.iter().map(Json::as_str).collect()
        })
    }

    pub(super) fn object(&self, field: &str) -> Result<Option<Self>> {
        self.get(field).map(|json| self.nested(field, json)).transpose()
    }

    /// Checks a name that is used in URLs.
    pub(super) fn name(&self, field: &str, name: &str) -> Result<String> {
        check_name(field, name).map_err(|error| self.locate(error))?;
        Ok(name.to_owned())
    }

    /// Reads one of several words. The first is the default.
    pub(super) fn choice<T: Copy>(&self, field: &str, choices: &[T], name: fn(T) -> &'static str) -> Result<T> {
        let words: Vec<&str> = choices.iter().copied().map(name).collect();
        let position = |json: &Json| words.iter().position(|word| json.as_str() == Some(word));
        let chosen = self.typed(field, &words.join(" or "), position)?;
        Ok(choices[chosen.unwrap_or(0)])
    }

    /// Reads `300s`, `5m`, `24h`, `30d` or a number of seconds.
    pub(super) fn duration(&self, field: &str) -> Result<Option<Duration>> {
        self.typed(
            field,
            "a time of at most 366 days, such as 300s, 5m, 24h or 30d",
            duration,
        )
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the range is checked"
)]
pub(super) fn duration(json: &Json) -> Option<Duration> {
    let ms = match json {
        Json::String(text) => text::time::duration_ms(text)?,
        number => number.as_f64()? * 1e3,
    };
    (1.0..=TIME_MAX_MS)
        .contains(&ms)
        .then(|| Duration::from_millis(ms as u64))
}

/// A user's text in quotes, for a message.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", shortened(text))
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(QUOTED_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The end of a message that names the known name nearest to `name`. Empty if none is near.
pub(super) fn suggestion(name: &str, known: &[&str]) -> String {
    nearest(name, known).map_or_else(String::new, |near| format!("; did you mean {near:?}?"))
}
