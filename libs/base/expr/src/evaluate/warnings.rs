//! Warnings of results that the author of an expression probably did not intend.

use minijinja::Value;
use text::shorten;

use super::Evaluator;
use super::budget::VISIT;
use super::value::{fields, items, parse_number, rounded};
use crate::language::Operator;
use crate::outcome::quote;
use crate::syntax::{Comparison, Node, Start, Step};
use crate::{NoValue, Warning};

/// Most warnings of one evaluation.
const WARNINGS_MAX: usize = 5;
/// Most characters of a number that a warning shows.
const SHOWN_MAX: usize = 40;
/// Most bytes of a text that is examined for being a number or a misspelt name.
const EXAMINED_MAX: usize = 64;
/// Names that are shorter resemble each other by chance.
const NAME_MIN: usize = 3;
/// Units that one evaluation spends on the search for similar names, so that absent fields cannot use up its budget.
pub(super) const SEARCH_MAX: usize = 64 * 1024;

/// What other languages call the length of a list or text.
const LENGTHS: [&str; 4] = ["length", "len", "size", "count"];

const CONVERT: &str = "convert it with |float or |int";

impl Evaluator<'_> {
    pub(super) fn warn(&mut self, message: impl FnOnce() -> String) {
        if self.warnings.len() < WARNINGS_MAX {
            let warning = Warning(message());
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
    }

    /// Whether `value` counts as true.
    pub(crate) fn holds(&mut self, value: &Value) -> bool {
        if value.as_str().is_some_and(|text| text.eq_ignore_ascii_case("false")) {
            let text = show(value);
            self.warn(|| {
                format!("the text {text} counts as true, like any text that is not empty; compare it with ==")
            });
        }
        value.is_true()
    }

    pub(super) fn warn_of_arithmetic(&mut self, operator: Operator, left: &Value, right: &Value) {
        let (symbol, effect) = match operator {
            Operator::Multiply if is_numeric_text(left) || is_numeric_text(right) => ('*', "repeated, not multiplied"),
            Operator::Add if is_numeric_text(left) && is_numeric_text(right) => ('+', "joined, not added"),
            _ => return,
        };
        self.warn(|| format!("{} {symbol} {}: text is {effect}; {CONVERT}", show(left), show(right)));
    }

    /// For the keys by which `filter` orders a list.
    pub(super) fn warn_of_text_order(&mut self, filter: &str, keys: &[Value]) {
        let mut numeric = keys.iter().filter(|key| is_numeric_text(key) || rounded(key).is_number());
        if numeric.nth(1).is_some()
            && let Some(text) = keys.iter().find(|key| is_numeric_text(key))
        {
            self.warn(|| {
                let text = show(text);
                format!("{filter} orders {text} as text, not as a number; convert it with |float or |int, as in map('float')")
            });
        }
    }

    /// For values that are not equal.
    pub(super) fn warn_of_unequal_types(&mut self, left: &Value, right: &Value) {
        for (text, other) in [(left, right), (right, left)] {
            if rounded(other).is_number() && number_in(text).is_some_and(|number| number == rounded(other)) {
                self.warn(|| format!("the text {} is not equal to the number {}; {CONVERT}", show(text), show(other)));
            } else if let Some(word) = text.as_str()
                && other.kind() == minijinja::value::ValueKind::Bool
                && word.eq_ignore_ascii_case(if other.is_true() { "true" } else { "false" })
            {
                let (text, other) = (show(text), other.is_true());
                self.warn(|| format!("the text {text} is not equal to the boolean {other}; compare it with {text}"));
            }
        }
    }

    /// For a `key` that `value` does not have. Lists and texts have properties in other languages, but not here.
    pub(super) fn warn_of_property(&mut self, value: &Value, key: &Value, is_optional: bool) {
        let Some(name) = key.as_str() else { return };
        let is_length = LENGTHS.iter().any(|length| name.eq_ignore_ascii_case(length));
        let is_list = items(value).is_some();
        let advice = if is_length && (is_list || value.as_str().is_some()) {
            "write |length"
        } else if is_list && !is_optional {
            "choose an item, as in [0], or use a filter such as |first or |map"
        } else {
            return;
        };
        let kind = if is_list { "list" } else { "text" };
        self.warn(|| format!("a {kind} has no field {}; {advice}", quote(name)));
    }

    /// For a `key` that `object` does not have.
    pub(super) fn warn_of_typo(&mut self, object: &Value, key: &Value) -> Result<(), NoValue> {
        let (Some(fields), Some(name)) = (fields(object), key.as_str().filter(|name| is_examined(name))) else {
            return Ok(());
        };
        for known in fields.keys() {
            let known = known
                .as_str()
                .filter(|known| known.len().abs_diff(name.len()) <= size_of::<char>() && is_examined(known));
            let units = VISIT + known.map_or(0, |known| known.len() * name.len());
            let Some(left) = self.search_left.checked_sub(units) else {
                break;
            };
            self.search_left = left;
            self.budget.spend(units)?;
            if let Some(known) = known.filter(|known| is_typo(name, known)) {
                self.warn(|| format!("there is no field {}; did you mean {}?", quote(name), quote(known)));
                break;
            }
        }
        Ok(())
    }
}

/// Whether the expression shows that its author expects what step `index` would warn of: a missing field, or repeated zeros.
pub(super) fn is_deliberate(node: &Node, index: usize) -> bool {
    let is_lookup = |step: &Step| matches!(step, Step::Field(_) | Step::Item(_));
    if !is_lookup(&node.steps[index]) {
        let is_zero = matches!(&node.start, Start::Constant(text) if text.as_str() == Some("0"));
        return index == 0 && is_zero;
    }
    match node.steps[index..].iter().find(|step| !is_lookup(step)) {
        Some(Step::Test(name, _)) => tests_presence(name),
        Some(Step::Filter(name, _)) => matches!(name.as_str(), "default" | "d"),
        Some(Step::Compare(others)) => matches!(
            others.as_slice(),
            [(Comparison::Equal | Comparison::NotEqual, Node { start: Start::Constant(other), .. })] if other.is_none()
        ),
        _ => false,
    }
}

pub(super) fn tests_presence(test: &str) -> bool {
    matches!(test, "defined" | "undefined" | "none")
}

/// A text or a number, as a warning quotes it.
pub(super) fn show(value: &Value) -> String {
    match value.as_str() {
        Some(text) => quote(text),
        None if rounded(value).is_number() => shorten::to_chars(&value.to_string(), SHOWN_MAX),
        None => value.kind().to_string(),
    }
}

fn number_in(value: &Value) -> Option<Value> {
    value.as_str().filter(|text| text.len() <= EXAMINED_MAX).and_then(parse_number)
}

fn is_numeric_text(value: &Value) -> bool {
    number_in(value).is_some()
}

fn is_examined(name: &str) -> bool {
    name.len() <= EXAMINED_MAX && name.chars().count() >= NAME_MIN
}

fn is_typo(name: &str, known: &str) -> bool {
    // `line1` and `line2` are different fields.
    let is_numbered = name.trim_end_matches(char::is_numeric) == known.trim_end_matches(char::is_numeric);
    !is_numbered && (name.to_lowercase() == known.to_lowercase() || strsim::osa_distance(name, known) == 1)
}
