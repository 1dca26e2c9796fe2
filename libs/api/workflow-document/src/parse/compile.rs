//! Compiles conditions and templates. Each expression in them is checked alone, so that every mistake is found, and is found where it
//! stands.

use expr::{Condition, Json, Path, Template};
use workflow_api::inputs::InputType;

use super::fields::Fields;
use super::findings::{Reported, Result};
use crate::definition::Source;
use crate::inputs::Shape;
use crate::read::{Pointer, is_in_name, spaces};
use crate::wording::{padded, quoted, suggestion};

/// Most names that an error lists.
const LISTED_MAX: usize = 20;
/// Longest path of a string that a finding keeps, in bytes. Beyond it, the finding points into the whole field.
const BELOW_MAX: usize = 1_000;
/// The filters that are suggested for a misspelt one.
const FILTERS: &str = "abs batch bool capitalize default dictsort first float int items join last length list lower map max min \
    reject rejectattr replace reverse round seconds select selectattr slice sort split string sum title tojson trim unique upper urlencode";

/// An expression in a field.
pub(super) struct Site<'a> {
    pub(super) fields: &'a Fields<'a>,
    field: &'a str,
    /// The path of its string below the field.
    below: &'a str,
    /// The expression as it is written, in a template with its `${` and `}`.
    written: &'a str,
}

/// Checks one path that an expression reads.
pub(super) type CheckPath<'a> = &'a dyn Fn(&Site<'_>, &Path);

impl Site<'_> {
    /// Rejects the expression because of the last of `segments`.
    pub(super) fn reject(&self, segments: &[String], issue: impl std::fmt::Display) {
        self.pointing(segments).reject(self.field, issue);
    }

    pub(super) fn warn(&self, segments: &[String], issue: impl std::fmt::Display) {
        self.pointing(segments).warn(self.field, issue);
    }

    fn pointing(&self, segments: &[String]) -> Fields<'_> {
        let words = [self.written.to_owned(), segments.join(".")].into_iter();
        self.fields.pointing(Pointer::Inside {
            below: self.below.to_owned(),
            words: words.chain(segments.last().cloned()).collect(),
        })
    }

    /// Checks the expression `text`, which may use `names`.
    fn check(&self, text: &str, names: &[&str], check_path: CheckPath<'_>) {
        if self.fields.has_enough_errors() {
            return;
        }
        let compiled = match self.fields.source() {
            Source::Stored => Ok(Condition::stored(text)),
            _ => Condition::new(text, names),
        };
        let paths = compiled.map_or_else(|_| self.explain(text, names), |compiled| compiled.paths());
        for path in paths.iter().take_while(|_| !self.fields.has_enough_errors()) {
            let findings_before = self.fields.finding_count();
            check_path(self, path);
            if self.fields.finding_count() == findings_before {
                self.check_length(path.segments());
            }
        }
    }

    /// Warns of `.length` on what may be a list. The evaluation knows for certain, but by then a step has been skipped.
    fn check_length(&self, path: &[String]) {
        let [root, between @ .., last] = path else { return };
        if last != "length" || !self.written.contains(".length") {
            return;
        }
        let context = self.fields.context;
        let declares = |shape: &Shape| matches!(shape.follow(&path[..path.len() - 1]), Ok(Some(parent)) if parent.kind == InputType::Object);
        let is_field = match root.as_str() {
            "input" => between.is_empty() || context.input.get().is_some_and(declares),
            "item" => between.is_empty() || context.item.borrow().as_ref().is_some_and(declares),
            "steps" => between.is_empty(),
            _ => false,
        };
        if !is_field {
            let advice = "write |length, or ['length'] for the field of an object";
            self.warn(path, format!("reads {}, which a list or text does not have; {advice}", quoted(&path.join("."))));
        }
    }

    /// Reports all mistakes of an expression that does not compile, and returns the paths whose names exist.
    fn explain(&self, text: &str, names: &[&str]) -> Vec<Path> {
        let reject = |segments: &[String], issue: String| {
            self.reject(segments, format!("{}: {issue}", quoted(self.written)));
        };
        let parsed = Condition::stored(text);
        if let Some(defect) = parsed.defect() {
            let (word, hint) = foreign_operator(text).unwrap_or_default();
            let space = spaces::hint(text, |text| Condition::stored(text).defect().is_none()).unwrap_or_default();
            reject(&[word.to_owned()], format!("{defect}{hint}{space}"));
            return Vec::new();
        }
        let mut paths = parsed.paths();
        let mut roots: Vec<&str> = paths.iter().map(|path| path.segments()[0].as_str()).collect();
        roots.extend(names.iter().filter(|name| **name == expr::NOW));
        if let Err(error) = Condition::new(text, &roots) {
            let filter = unknown_filter(text).unwrap_or_default();
            let hint = suggestion(filter, &FILTERS.split_whitespace().collect::<Vec<_>>());
            reject(&[filter.to_owned()], format!("{error}{hint}"));
        }
        paths.retain(|path| {
            let unknown = unknown_name(path.segments(), names);
            if let Some(unknown) = unknown.filter(|_| !self.fields.has_enough_errors()) {
                reject(unknown, no_such_name(unknown, names));
            }
            unknown.is_none()
        });
        paths
    }
}

/// Compiles the condition in `field`, which may use `names`.
pub(super) fn condition(
    fields: &Fields<'_>,
    field: &str,
    names: &[&str],
    check_path: CheckPath<'_>,
) -> Result<Option<Condition>> {
    let Some(text) = fields.typed(field, "an expression in a text", Json::as_str)? else {
        return Ok(None);
    };
    let site = Site { fields, field, below: "", written: text };
    site.check(text, names, check_path);
    let condition = Condition::stored(text);
    match condition.defect() {
        Some(_) if fields.source() != Source::Stored => return Err(Reported),
        Some(defect) => fields.warn(field, format!("cannot be evaluated: {defect}")),
        None if text.contains("${") => {
            let issue = "has ${…}, which is not filled in here; write the expression without it";
            fields.warn(field, issue);
        }
        None => {}
    }
    Ok(Some(condition))
}

/// Compiles `json`, which stands in `field` and may use `names`.
pub(super) fn template(
    fields: &Fields<'_>,
    field: &str,
    json: &Json,
    names: &[&str],
    check_path: CheckPath<'_>,
) -> Result<Template> {
    let errors_before = fields.error_count();
    for_each_string(json, &mut String::new(), &mut |below, text| {
        let below = if below.len() <= BELOW_MAX { below } else { "" };
        if has_stray_space(field, text) {
            let site = Site { fields, field, below, written: text.trim() };
            site.warn(&[], padded(text));
        }
        for (written, expression) in placeholders(text).take_while(|_| !fields.has_enough_errors()) {
            let site = Site { fields, field, below, written };
            match expression {
                Some(expression) => site.check(expression, names, check_path),
                None if fields.source() == Source::Stored => {}
                None => site.reject(&[], format!("{} has a ${{ without its }}", quoted(text))),
            }
        }
    });
    let template = Template::stored(json);
    match template.defect() {
        None => {}
        Some(defect) if fields.source() == Source::Stored => {
            fields.warn(field, format!("cannot be evaluated: {defect}"))
        }
        Some(_) if fields.error_count() > errors_before => return Err(Reported),
        Some(defect) => return Err(fields.invalid(field, defect)),
    }
    Ok(template)
}

/// Whether white space around `text`, such as the line break that ends a block in YAML, changes its meaning.
fn has_stray_space(field: &str, text: &str) -> bool {
    match field {
        // It is only shown to people.
        "question" => false,
        // They are compared exactly.
        "event" | "key" | "business_key" | "data_subject" => text != text.trim(),
        // A single expression would keep the type of its value.
        _ => text != text.trim() && placeholders(text).next().is_some_and(|(written, _)| written == text.trim()),
    }
}

/// Calls `visit` with the path and the text of each string.
fn for_each_string(json: &Json, path: &mut String, visit: &mut dyn FnMut(&str, &str)) {
    let parts: Vec<(String, &Json)> = match json {
        Json::String(text) => return visit(path, text),
        Json::Array(items) => (0_usize..).map(|index| format!("[{index}]")).zip(items).collect(),
        Json::Object(fields) => fields.iter().map(|(name, value)| (format!(".{name}"), value)).collect(),
        _ => return,
    };
    let length = path.len();
    for (segment, part) in parts {
        path.push_str(&segment);
        for_each_string(part, path, visit);
        path.truncate(length);
    }
}

/// Each `${…}` of a text, and the expression in it. One that is not closed has none.
pub(super) fn placeholders(mut text: &str) -> impl Iterator<Item = (&str, Option<&str>)> {
    std::iter::from_fn(move || {
        let begun = &text[text.find("${")?..];
        let inside = &begun["${".len()..];
        let expression = expr::expression_end(inside).map(|end| &inside[..end]);
        let written;
        (written, text) = begun.split_at(expression.map_or(begun.len(), |expression| expression.len() + "${}".len()));
        Some((written, expression))
    })
}

/// The beginning of a path that is not among `names`. A name such as `steps.a` limits the fields of `steps`.
fn unknown_name<'a>(path: &'a [String], names: &[&str]) -> Option<&'a [String]> {
    if names.contains(&path[0].as_str()) {
        return None;
    }
    let dotted = names.iter().filter_map(|name| name.split_once('.'));
    let fields: Vec<&str> = dotted.filter(|(root, _)| *root == path[0]).map(|(_, field)| field).collect();
    if fields.is_empty() {
        return path.get(..1);
    }
    path.get(..2).filter(|start| !fields.contains(&start[1].as_str()))
}

fn no_such_name(unknown: &[String], names: &[&str]) -> String {
    let last = unknown[unknown.len() - 1].as_str();
    let steps: Vec<&str> = names.iter().filter_map(|name| name.strip_prefix("steps.")).collect();
    let roots: Vec<&str> = names.iter().filter_map(|name| name.split('.').next()).collect();
    let hint = match unknown {
        [_, _] => suggestion(last, &steps),
        _ if last.eq_ignore_ascii_case("null") => "; for null, write none".to_owned(),
        _ if steps.contains(&last) => format!("; did you mean \"steps.{last}\"?"),
        _ => suggestion(last, &roots),
    };
    let unknown = quoted(&unknown.join("."));
    if hint.is_empty() {
        let expected = names[..names.len().min(LISTED_MAX)].join(", ");
        return format!("there is no {unknown}; expected {expected}");
    }
    format!("there is no {unknown}{hint}")
}

/// The first word after a `|` that is not a filter.
fn unknown_filter(expression: &str) -> Option<&str> {
    let after_bars = expression.split('|').skip(1);
    let mut words = after_bars.filter_map(|rest| rest.trim_start().split(|letter| !is_in_name(letter)).next());
    words.find(|word| !word.is_empty() && Condition::new(&format!("0|{word}"), &[]).is_err())
}

/// An operator of another language in an expression with a syntax error, and the hint for it.
fn foreign_operator(expression: &str) -> Option<(&'static str, &'static str)> {
    let operators = [
        ("&&", "; for &&, write and"),
        ("||", "; for ||, write or"),
        ("===", "; for ===, write =="),
        (" = ", "; to compare, write =="),
        (" ? ", "; for a ? b : c, write b if a else c"),
    ];
    let found = operators.into_iter().find(|(operator, _)| expression.contains(operator));
    found.map(|(operator, hint)| (operator.trim(), hint))
}
