//! What a workflow expects as its input, and the check of the input with which it starts.

use std::collections::{BTreeMap, BTreeSet};

use api_common::{Finding, nearest};
use error::Result;
use expr::{Json, Path};
use workflow_api::inputs::InputType;

use crate::size::{INPUT_MAX, check_size};
use crate::wording::{finding, quoted, shortened, suggestion};

/// The fields of the input that a trigger gives.
pub(crate) const OF_EVENT: &[&str] = &["id", "event", "key", "data"];
/// Most errors, and most warnings, about one input.
const FINDINGS_MAX: usize = 50;
/// Most pairs of names that one check compares to find misspellings.
const COMPARISONS_MAX: usize = 20_000;
/// Most names that a message lists.
const LISTED_MAX: usize = 20;

/// What a document says about its input.
#[derive(Debug, Clone, Default)]
pub struct Inputs {
    /// The whole input, if the document has `inputs`.
    pub(crate) declared: Option<Shape>,
    /// The paths below `input` that expressions read.
    pub(crate) read: BTreeSet<Path>,
    pub(crate) has_trigger: bool,
}

/// A declared input, or a part of one.
#[derive(Debug, Clone)]
pub(crate) struct Shape {
    pub(crate) kind: InputType,
    pub(crate) is_required: bool,
    pub(crate) default: Option<Json>,
    /// Of an object. Without them, it may have any.
    pub(crate) properties: Option<BTreeMap<String, Self>>,
    pub(crate) items: Option<Box<Self>>,
}

/// An input with which a workflow can start.
#[derive(Debug)]
pub struct Prepared {
    /// With the defaults filled in.
    pub input: Json,
    pub warnings: Vec<String>,
}

/// An input with its defaults, and what is wrong with it.
#[derive(Debug, Default)]
pub(crate) struct Checked {
    pub(crate) input: Json,
    pub(crate) errors: Vec<Finding>,
    pub(crate) warnings: Vec<Finding>,
    /// The length of the defaults that were filled in.
    added_bytes: usize,
    comparisons: usize,
}

impl Inputs {
    pub(crate) fn check(&self, mut input: Json) -> Checked {
        let mut checked = Checked::default();
        if let Some(shape) = &self.declared {
            if input.is_null() {
                input = Json::Object(BTreeMap::new());
            }
            let undeclared = if self.has_trigger { OF_EVENT } else { &[] };
            checked.value(shape, "input", &mut input, Some(undeclared));
        } else {
            checked.undeclared(&self.read, &input);
        }
        // The limit of an event's data leaves no room for its name and key.
        let max_bytes = if self.has_trigger { 2 * INPUT_MAX } else { INPUT_MAX };
        if let Err(error) = check_size("input", &input, max_bytes) {
            checked.reject("input", error.issue());
        }
        Checked { input, ..checked }
    }
}

impl Shape {
    pub(crate) fn of(kind: InputType) -> Self {
        Self { kind, is_required: true, default: None, properties: None, items: None }
    }

    /// Checks a value that stands in `field`, and fills in its defaults.
    pub(crate) fn check(&self, field: &str, mut input: Json) -> Checked {
        let mut checked = Checked::default();
        checked.value(self, field, &mut input, None);
        Checked { input, ..checked }
    }

    /// The shape of what `path` reads, whose first segment names this value. `None` if that is not declared.
    ///
    /// # Errors
    /// The path can never have a value: the index of its wrong segment, and the issue.
    pub(crate) fn follow(&self, path: &[String]) -> Result<Option<&Self>, (usize, String)> {
        let mut shape = self;
        for (depth, name) in path.iter().enumerate().skip(1) {
            let is_index = name.parse::<i64>().is_ok();
            let wrong = |has: &str| {
                let (read, parent) = (quoted(&path[..=depth].join(".")), shortened(&path[..depth].join(".")));
                (depth, format!("reads {read}, but {parent} {has}"))
            };
            let next = match (shape.kind, &shape.properties) {
                (InputType::Object, Some(properties)) => {
                    Some(properties.get(name).ok_or_else(|| wrong(&only(name, properties)))?)
                }
                (InputType::Object | InputType::Any, _) => None,
                (InputType::Array | InputType::String, _) if is_index => shape.items.as_deref(),
                (kind, _) => {
                    let is_length = matches!(name.as_str(), "length" | "size" | "count");
                    let hint = if is_length { "; write |length" } else { "" };
                    return Err(wrong(&format!("is {}{hint}", expected(kind))));
                }
            };
            let Some(next) = next else { return Ok(None) };
            shape = next;
        }
        Ok(Some(shape))
    }
}

/// Says which names an object has, since `name` is not among them.
fn only(name: &str, properties: &BTreeMap<String, Shape>) -> String {
    let names: Vec<&str> = properties.keys().map(String::as_str).collect();
    if names.is_empty() {
        return "is declared without fields".to_owned();
    }
    let more = if names.len() > LISTED_MAX { ", …" } else { "" };
    let listed = names[..names.len().min(LISTED_MAX)].join(", ");
    format!("has only {listed}{more}{}", suggestion(name, &names))
}

impl Checked {
    fn reject(&mut self, field: &str, issue: &str) {
        if self.errors.len() < FINDINGS_MAX {
            self.errors.push(finding(field, format!("{field}: {issue}")));
        }
    }

    fn warn(&mut self, field: &str, issue: &str) {
        let warning = finding(field, format!("{field} {issue}"));
        if self.warnings.len() < FINDINGS_MAX && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    fn nearest<'a>(&mut self, name: &str, known: &[&'a str]) -> Option<&'a str> {
        self.comparisons += known.len();
        (self.comparisons <= COMPARISONS_MAX).then(|| nearest(name, known))?
    }

    /// `undeclared` is given for the whole input, and has the fields that it may have beside the declared ones.
    fn value(&mut self, shape: &Shape, field: &str, value: &mut Json, undeclared: Option<&[&str]>) {
        if self.errors.len() >= FINDINGS_MAX || self.added_bytes > INPUT_MAX {
            return;
        }
        if !has_type(value, shape.kind) {
            let is_quoted = |text: &str| text.parse().is_ok_and(|inner| has_type(&inner, shape.kind));
            let hint = match &*value {
                Json::String(text) if is_quoted(text) => ", without quotes",
                Json::Number(_) | Json::Bool(_) if shape.kind == InputType::String => ", in quotes",
                _ => "",
            };
            let (given, expected) = (shortened(&value.to_string()), expected(shape.kind));
            return self.reject(field, &format!("{given}; expected {expected}{hint}"));
        }
        match (value, &shape.properties, &shape.items) {
            (Json::Object(fields), Some(properties), _) => self.object(properties, field, fields, undeclared),
            (Json::Array(values), _, Some(item)) => {
                for (index, value) in values.iter_mut().enumerate() {
                    self.value(item, &format!("{field}[{index}]"), value, None);
                }
            }
            _ => {}
        }
    }

    fn object(
        &mut self,
        properties: &BTreeMap<String, Shape>,
        path: &str,
        fields: &mut BTreeMap<String, Json>,
        undeclared: Option<&[&str]>,
    ) {
        let names = properties.keys().map(String::as_str);
        let absent: Vec<&str> = names.filter(|name| !fields.contains_key(*name)).collect();
        let mut misspelt = Vec::new();
        let is_expected = |name: &str| properties.contains_key(name) || undeclared.unwrap_or_default().contains(&name);
        for name in fields.keys().filter(|name| !is_expected(name)) {
            let field = format!("{path}.{}", shortened(name));
            match self.nearest(name, &absent) {
                // Nested objects often come from other systems, and have further fields with similar names.
                Some(meant) if undeclared.is_none() && !properties[meant].is_required => {
                    self.warn(&field, &format!("is not declared; did you mean {meant:?}?"));
                }
                Some(meant) => {
                    self.reject(&field, &format!("is not declared; did you mean {meant:?}?"));
                    misspelt.push(meant);
                }
                None if undeclared.is_some() => self.warn(&field, "is not declared in inputs"),
                None => {}
            }
        }
        for (name, shape) in properties {
            let field = || format!("{path}.{name}");
            if let Some(value) = fields.get_mut(name).filter(|value| !value.is_null()) {
                self.value(shape, &field(), value, None);
            } else if let Some(default) = &shape.default {
                self.added_bytes += name.len() + default.to_string().len();
                fields.insert(name.clone(), default.clone());
            } else if shape.is_required && !misspelt.contains(&name.as_str()) {
                self.reject(&field(), &format!("missing; expected {}", expected(shape.kind)));
            }
        }
    }

    /// Without a declaration any input is allowed. But a condition on a missing field is false without an error.
    fn undeclared(&mut self, read: &BTreeSet<Path>, input: &Json) {
        let kind = match input {
            Json::Null => return,
            Json::Object(_) => return read.iter().for_each(|path| self.misspelt(path, read, input)),
            Json::String(text) if text.trim_start().starts_with('{') => "a text (is its JSON encoded twice?)",
            Json::String(_) => "a text",
            Json::Array(_) => "a list",
            Json::Number(_) => "a number",
            Json::Bool(_) => "a boolean",
        };
        self.warn("input", &format!("is {kind}, not an object, so every input.NAME is missing"));
    }

    /// Warns if the input lacks `path`, but has a similar field that no expression reads.
    fn misspelt(&mut self, path: &Path, read: &BTreeSet<Path>, input: &Json) {
        let (segments, mut value, mut depth) = (path.segments(), input, 1);
        while let Some(inner) = segments.get(depth).and_then(|name| value.get(name)) {
            (value, depth) = (inner, depth + 1);
        }
        let (Some(name), Some(fields)) = (segments.get(depth), value.as_object()) else {
            return;
        };
        if self.comparisons > COMPARISONS_MAX {
            return;
        }
        let given: Vec<&str> = fields.keys().map(String::as_str).collect();
        let Some(similar) = self.nearest(name, &given) else {
            return;
        };
        self.comparisons += read.len();
        let parent = &segments[..depth];
        let is_read = |other: &Path| {
            let rest = other.segments().strip_prefix(parent);
            rest.and_then(<[String]>::first).is_some_and(|name| name == similar)
        };
        if !read.iter().any(is_read) {
            let field = shortened(&format!("{}.{similar}", parent.join(".")));
            let missing = quoted(&segments[..=depth].join("."));
            self.warn(&field, &format!("is given, but the document reads {missing}, which is missing"));
        }
    }
}

fn has_type(value: &Json, kind: InputType) -> bool {
    match kind {
        InputType::String => value.is_string(),
        InputType::Number => value.is_number(),
        InputType::Integer => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        InputType::Boolean => value.as_bool().is_some(),
        InputType::Array => value.is_array(),
        InputType::Object => value.is_object(),
        InputType::Any => true,
    }
}

fn expected(kind: InputType) -> &'static str {
    match kind {
        InputType::String => "a string",
        InputType::Number => "a number",
        InputType::Integer => "an integer",
        InputType::Boolean => "a boolean",
        InputType::Array => "an array",
        InputType::Object => "an object",
        InputType::Any => "a value",
    }
}
