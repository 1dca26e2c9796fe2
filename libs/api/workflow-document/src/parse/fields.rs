//! Typed access to the fields of a document. Every error and warning names the field, and the step that it belongs to.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;

use api_common::checks::check_name;
use api_common::{Finding, nearest};
use error::Error;
use expr::{Json, Path};

use super::findings::{Findings, Reported, Result};
use super::synonyms::keyword_hint;
use crate::definition::{Reference, Referent, Source};
use crate::duration;
use crate::inputs::Shape;
use crate::level::Level;
use crate::read::Pointer;
use crate::wording::shortened;
pub(super) use crate::wording::{quoted, suggestion};

/// Stands in for a value that should be an object.
static NO_FIELDS: BTreeMap<String, Json> = BTreeMap::new();

/// What all parts of one document share while it is read.
pub(super) struct Context {
    source: Source,
    level: Level,
    pub(super) errors: RefCell<Findings>,
    pub(super) warnings: RefCell<Findings>,
    /// The declared input. It is read before any expression.
    pub(super) input: OnceCell<Shape>,
    /// The declared items of the `for_each` that is being read.
    pub(super) item: RefCell<Option<Shape>>,
    /// The paths below `input` that expressions read.
    pub(super) input_paths: RefCell<BTreeSet<Path>>,
    pub(super) references: RefCell<Vec<Reference>>,
    pub(super) unknown_names: Cell<usize>,
}

impl Context {
    pub(super) fn new(source: Source, level: Level) -> Self {
        Self {
            source,
            level,
            errors: RefCell::default(),
            warnings: RefCell::default(),
            input: OnceCell::new(),
            item: RefCell::default(),
            input_paths: RefCell::default(),
            references: RefCell::default(),
            unknown_names: Cell::new(0),
        }
    }
}

/// An object in a document. A field that is null counts as absent, and so does one that the document's level does not have.
#[derive(Clone)]
pub(super) struct Fields<'a> {
    object: &'a BTreeMap<String, Json>,
    /// What stands before the names of its fields in messages, such as `steps[2].retry.`.
    prefix: String,
    /// The id of the step that it is, or is part of.
    pub(super) step: Option<&'a str>,
    /// The only names that it has at an earlier level.
    level_names: Option<&'static [&'static str]>,
    /// What findings point at, unless it is their field.
    pointer: Option<Pointer>,
    pub(super) context: &'a Context,
}

impl<'a> Fields<'a> {
    pub(super) fn root(document: &'a Json, context: &'a Context) -> Result<Self> {
        let root = Self {
            object: document.as_object().unwrap_or(&NO_FIELDS),
            prefix: String::new(),
            step: None,
            level_names: context.level.names_in("document"),
            pointer: None,
            context,
        };
        if !document.is_object() {
            return Err(root.unexpected("document", document, "an object"));
        }
        Ok(root)
    }

    /// The fields of `json`, which is the value of `field`.
    pub(super) fn nested(&self, field: &str, json: &'a Json) -> Result<Self> {
        let Json::Object(object) = json else {
            return Err(self.unexpected(field, json, "an object"));
        };
        let path = self.path(field);
        Ok(Self {
            object,
            prefix: format!("{path}."),
            step: self.step,
            level_names: self.context.level.names_in(&path),
            pointer: None,
            context: self.context,
        })
    }

    /// The same object, whose findings point at something other than their field.
    pub(super) fn pointing(&self, pointer: Pointer) -> Self {
        Self { pointer: Some(pointer), ..self.clone() }
    }

    pub(super) fn source(&self) -> Source {
        self.context.source
    }

    /// The name of the field whose value it is; empty for the document.
    pub(super) fn part(&self) -> &str {
        self.prefix.rsplit('.').nth(1).unwrap_or_default()
    }

    /// The names of all its fields, known or not.
    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.object.keys().map(String::as_str)
    }

    /// False for a name that came after the document's level.
    pub(super) fn level_has(&self, field: &str) -> bool {
        self.level_names.is_none_or(|names| names.contains(&field))
    }

    pub(super) fn get(&self, field: &str) -> Option<&'a Json> {
        self.written(field).filter(|_| self.level_has(field))
    }

    /// A field that need not be part of the language.
    pub(super) fn written(&self, field: &str) -> Option<&'a Json> {
        self.object.get(field).filter(|json| !json.is_null())
    }

    /// Whether a field asks for something: it is there, and is not `false`.
    pub(super) fn is_set(&self, field: &str) -> bool {
        self.level_has(field) && self.is_written(field)
    }

    /// Like [`is_set`](Self::is_set), for a field that need not be part of the language.
    pub(super) fn is_written(&self, field: &str) -> bool {
        self.written(field).is_some_and(|json| json.as_bool() != Some(false))
    }

    pub(super) fn error_count(&self) -> usize {
        self.context.errors.borrow().count()
    }

    pub(super) fn finding_count(&self) -> usize {
        self.error_count() + self.context.warnings.borrow().count()
    }

    /// Whether further errors would not be shown. Long loops stop then.
    pub(super) fn has_enough_errors(&self) -> bool {
        self.context.errors.borrow().is_full()
    }

    fn path(&self, field: &str) -> String {
        format!("{}{}", self.prefix, shortened(field))
    }

    fn record(&self, findings: &RefCell<Findings>, field: &str, issue: &str, pointer: Pointer) {
        let field = self.path(field);
        let message = match self.step {
            Some(step) => format!("{field}{issue} (step {})", quoted(step)),
            None => format!("{field}{issue}"),
        };
        let finding = Finding { field, step: self.step.map(str::to_owned), message, line: None, column: None };
        findings.borrow_mut().add(finding, self.pointer.clone().unwrap_or(pointer));
    }

    /// Records a mistake that no release has accepted.
    pub(super) fn invalid(&self, field: &str, issue: impl Display) -> Reported {
        self.record(&self.context.errors, field, &format!(": {issue}"), Pointer::Value);
        Reported
    }

    /// Records a mistake that stored documents may have. For those it is a warning.
    pub(super) fn reject(&self, field: &str, issue: impl Display) {
        if self.source() == Source::Stored {
            self.warn(field, issue);
        } else {
            self.record(&self.context.errors, field, &format!(": {issue}"), Pointer::Name);
        }
    }

    /// Adds a warning. `issue` continues a sentence that begins with the field's name.
    pub(super) fn warn(&self, field: &str, issue: impl Display) {
        self.record(&self.context.warnings, field, &format!(" {issue}"), Pointer::Name);
    }

    /// Notes that `field` names something that only the server knows.
    pub(super) fn refer(&self, field: &str, referent: Referent) {
        self.context.references.borrow_mut().push(Reference {
            referent,
            field: self.path(field),
            step: self.step.map(str::to_owned),
        });
    }

    pub(super) fn unexpected(&self, field: &str, given: &Json, expected: &str) -> Reported {
        self.invalid(field, format!("{}; expected {expected}", shortened(&given.to_string())))
    }

    /// Records that a field is missing. If it is misspelt, the error replaces the warning about the unknown name.
    pub(super) fn missing(&self, field: &str, expected: &str) -> Reported {
        let is_misspelt = |name: &&str| *name != field && nearest(name, &[field]).is_some();
        let Some(name) = self.names().find(is_misspelt) else {
            return self.invalid(field, format!("missing; expected {expected}"));
        };
        let path = self.path(name);
        let is_other = |(warning, _): &(Finding, Pointer)| warning.field != path;
        self.context.warnings.borrow_mut().kept.retain(is_other);
        let issue = format!("missing; expected {expected}; is {} misspelt?", quoted(name));
        self.pointing(Pointer::Other(path)).invalid(field, issue)
    }

    /// Records the error of a general check, with its place in the document.
    #[expect(clippy::needless_pass_by_value, reason = "it is called in map_err")]
    pub(super) fn locate(&self, error: Error) -> Reported {
        self.invalid(error.field().unwrap_or("value"), error.issue())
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
        self.typed(field, expected, |json| json.as_array()?.iter().map(Json::as_str).collect())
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
        let Some(given) = self.get(field) else {
            return Ok(choices[0]);
        };
        let chosen = words.iter().position(|word| given.as_str() == Some(word));
        chosen.map(|chosen| choices[chosen]).ok_or_else(|| {
            let hint = keyword_hint(given.as_str().unwrap_or_default(), &words);
            self.unexpected(field, given, &format!("{}{hint}", words.join(" or ")))
        })
    }

    /// Reads a duration such as `1h30m`, or a number of seconds.
    pub(super) fn duration(&self, field: &str) -> Result<Option<Duration>> {
        let read = |json| duration::positive(json).map_err(|issue| self.invalid(field, issue));
        self.get(field).map(read).transpose()
    }
}
