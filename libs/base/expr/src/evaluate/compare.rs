//! Comparisons and tests.

use std::cmp::Ordering;

use jiff::SignedDuration;
use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use minijinja::Value;
use minijinja::value::ValueKind;

use super::budget::CALL;
use super::value::{fields, is_container, items, parse_number, rounded};
use super::warnings::show;
use super::{Arguments, Evaluator, failure, invalid};
use crate::NoValue;
use crate::syntax::Comparison;

/// Most bytes of a time.
const TIME_MAX: usize = 64;

impl Evaluator<'_> {
    pub(super) fn compare(&mut self, comparison: Comparison, left: &Value, right: &Value) -> Result<bool, NoValue> {
        Ok(match comparison {
            Comparison::Equal | Comparison::NotEqual => {
                let is_equal = self.equals(left, right)?;
                if !is_equal {
                    self.warn_of_unequal_types(left, right);
                }
                is_equal == (comparison == Comparison::Equal)
            }
            Comparison::Less => self.order(left, "<", right)?.is_lt(),
            Comparison::LessOrEqual => self.order(left, "<=", right)?.is_le(),
            Comparison::Greater => self.order(left, ">", right)?.is_gt(),
            Comparison::GreaterOrEqual => self.order(left, ">=", right)?.is_ge(),
            Comparison::In | Comparison::NotIn => {
                let no_container = || invalid(&format!("`in` cannot search {}", rounded(right).kind()));
                self.contains(right, left)?.ok_or_else(no_container)? == (comparison == Comparison::In)
            }
        })
    }

    /// `value is name(arguments)`
    pub(super) fn test(&mut self, name: &str, value: &Value, mut arguments: Arguments) -> Result<bool, NoValue> {
        self.budget.spend(CALL)?;
        if arguments.named.is_empty() {
            match (name, comparison_named(name), arguments.positional.as_slice()) {
                ("none", _, []) => return Ok(value.is_none() || value.is_undefined()),
                ("in", _, [container]) => return Ok(self.contains(container, value)?.unwrap_or(false)),
                (_, Some(comparison), [other]) => return self.compare(comparison, value, other),
                (_, Some(_), _) | ("in", ..) => return Err(invalid(&format!("the test {name} takes one argument"))),
                _ => {}
            }
        } else {
            return Err(invalid("tests take no named arguments"));
        }
        let mut value = value.clone();
        for operand in [&mut value].into_iter().chain(&mut arguments.positional) {
            match name {
                "startingwith" | "endingwith" => drop(self.budget.print(operand)?),
                "defined" | "undefined" | "string" => {}
                _ => {
                    self.budget.read_text(operand)?;
                    *operand = rounded(operand);
                }
            }
        }
        let arguments = arguments.after(Some(value));
        self.state().perform_test(name, &arguments).map_err(failure)
    }

    fn equals(&mut self, left: &Value, right: &Value) -> Result<bool, NoValue> {
        let (left, right) = self.comparable(left, right)?;
        Ok(left == right)
    }

    fn order(&mut self, left: &Value, symbol: &str, right: &Value) -> Result<Ordering, NoValue> {
        let (plain_left, plain_right) = self.comparable(left, right)?;
        let is_text_or_number = |value: &Value| matches!(value.kind(), ValueKind::String | ValueKind::Number);
        if is_text_or_number(&plain_left) && is_text_or_number(&plain_right) {
            match (self.as_number(&plain_left)?, self.as_number(&plain_right)?) {
                (Some(left), Some(right)) => return Ok(left.cmp(&right)),
                (None, Some(_)) => self.warn_of_text(left, [left, right], symbol),
                (Some(_), None) => self.warn_of_text(right, [left, right], symbol),
                // Dates and names are meant to be compared as text.
                (None, None) => {
                    if let Some((left, right)) = parse_time(left).zip(parse_time(right)) {
                        return Ok(left.cmp(&right));
                    }
                }
            }
        }
        Ok(plain_left.cmp(&plain_right))
    }

    /// Pays for comparing two values, and returns them in the form that minijinja compares.
    fn comparable(&mut self, left: &Value, right: &Value) -> Result<(Value, Value), NoValue> {
        let has_children = |value: &Value| is_container(value) && value.is_true();
        if has_children(left) && has_children(right) {
            return Ok((self.budget.round_all(left)?, self.budget.round_all(right)?));
        }
        if let (Some(left), Some(right)) = (left.as_str(), right.as_str()) {
            self.budget.spend(left.len().min(right.len()))?;
        }
        let plain = |value: &Value| {
            if value.is_undefined() { Value::from(()) } else { rounded(value) }
        };
        Ok((plain(left), plain(right)))
    }

    /// A number itself, or the number that a text holds.
    fn as_number(&mut self, value: &Value) -> Result<Option<Value>, NoValue> {
        self.budget.read_text(value)?;
        Ok(value.as_str().map_or_else(|| Some(value.clone()), parse_number))
    }

    fn warn_of_text(&mut self, text: &Value, operands: [&Value; 2], symbol: &str) {
        let consequence = if operands.iter().all(|operand| operand.as_str().is_some()) {
            "both are compared as text"
        } else {
            "it counts as greater than any number"
        };
        self.warn(|| {
            let ([left, right], text) = (operands.map(show), show(text));
            format!("{left} {symbol} {right}: the text {text} is not a number, so {consequence}")
        });
    }

    /// Whether `wanted` is in `container`; `None` if that cannot contain anything.
    fn contains(&mut self, container: &Value, wanted: &Value) -> Result<Option<bool>, NoValue> {
        if let Some(text) = container.as_str() {
            self.budget.spend(text.len())?;
            self.budget.print(wanted)?;
            return Ok(Some(text.contains(&wanted.to_string())));
        }
        if let Some(fields) = fields(container) {
            return Ok(Some(fields.contains_key(&self.budget.round_all(wanted)?)));
        }
        let Some(items) = items(container) else {
            return Ok(container.is_undefined().then_some(false));
        };
        for item in items {
            self.budget.spend(super::budget::SLOT)?;
            if self.equals(item, wanted)? {
                return Ok(Some(true));
            }
        }
        for item in items {
            self.warn_of_unequal_types(item, wanted);
        }
        Ok(Some(false))
    }
}

fn comparison_named(test: &str) -> Option<Comparison> {
    Some(match test {
        "eq" | "equalto" | "==" => Comparison::Equal,
        "ne" | "!=" => Comparison::NotEqual,
        "lt" | "lessthan" | "<" => Comparison::Less,
        "le" | "<=" => Comparison::LessOrEqual,
        "gt" | "greaterthan" | ">" => Comparison::Greater,
        "ge" | ">=" => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

/// Unix time 0. Times count from it, because jiff's `Timestamp` ends before `9999-12-31`, which people write for "never".
pub(super) const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// The Unix time in a text such as `2026-12-01T09:30:00+02:00`. It must have a zone.
pub(super) fn parse_time(value: &Value) -> Option<SignedDuration> {
    let has_shape = |text: &&str| text.len() <= TIME_MAX && text.as_bytes().get(13) == Some(&b':');
    let pieces = Pieces::parse(value.as_str().filter(has_shape)?).ok()?;
    let local = pieces.date().to_datetime(pieces.time()?);
    Some(local.duration_since(EPOCH) - SignedDuration::from_secs(pieces.to_numeric_offset()?.seconds().into()))
}
