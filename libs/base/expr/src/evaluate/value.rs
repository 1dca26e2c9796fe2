//! The values that the evaluator handles: minijinja's scalars and functions, lists, tuples, maps, [`Exact`] and [`Group`].
//! None of them is lazy, so the cost of walking one is known from its size.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use minijinja::Value;
use minijinja::value::{Enumerator, Object, ObjectRepr, Tuple, ValueKind};

use crate::json::NESTING_MAX;
use crate::{NoValue, Number};

/// How deep a value may nest: a document, and room for what services and expressions wrap around it.
pub(crate) const DEPTH_MAX: usize = NESTING_MAX + 32;

pub(crate) type Map = BTreeMap<Value, Value>;

/// A number whose text would change if it were parsed and written again, such as `1.10`. It is passed on and printed as that text.
/// Whatever computes or compares must take [`rounded`] instead.
#[derive(Debug)]
pub(super) struct Exact {
    pub(super) text: Number,
    rounded: Value,
}

impl Object for Exact {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn is_true(self: &Arc<Self>) -> bool {
        self.rounded.is_true()
    }

    fn render(self: &Arc<Self>, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.text.as_str())
    }
}

/// An item of what `groupby` returns: the pair of `grouper` and `list`.
#[derive(Debug)]
pub(super) struct Group(pub(super) Vec<Value>);

impl Object for Group {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let index = match key.as_str() {
            Some("grouper") => 0,
            Some("list") => 1,
            _ => key.as_usize()?,
        };
        self.0.get(index).cloned()
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Seq(self.0.len())
    }

    fn render(self: &Arc<Self>, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut tuple = formatter.debug_tuple("");
        for item in &self.0 {
            tuple.field(item);
        }
        tuple.finish()
    }
}

/// Converts a number of the data.
pub(crate) fn number(number: &Number) -> Value {
    let text = number.as_str();
    if let Some(integer) = integer(text).filter(|_| text != "-0") {
        return integer;
    }
    let float: f64 = text.parse().expect("every JSON number parses as a float");
    if serde_json::Number::from_f64(float).is_some_and(|written| written.to_string() == text) {
        return float.into();
    }
    Value::from_object(Exact { text: number.clone(), rounded: float.into() })
}

/// Parses an integer of up to 128 bits.
pub(super) fn integer(text: &str) -> Option<Value> {
    (text.parse::<u64>().map(Value::from))
        .or_else(|_| text.parse::<i64>().map(Value::from))
        .or_else(|_| text.parse::<i128>().map(Value::from))
        .or_else(|_| text.parse::<u128>().map(Value::from))
        .ok()
}

pub(super) fn exact(value: &Value) -> Option<&Exact> {
    value.downcast_object_ref()
}

/// The value itself, or the float nearest to it if it is [`Exact`].
pub(super) fn rounded(value: &Value) -> Value {
    exact(value).map_or(value, |exact| &exact.rounded).clone()
}

/// The items of a list, tuple or group.
pub(super) fn items(value: &Value) -> Option<&[Value]> {
    let object = value.as_object()?;
    (object.downcast_ref::<Vec<Value>>().map(Vec::as_slice))
        .or_else(|| object.downcast_ref::<Tuple>().map(|tuple| &**tuple))
        .or_else(|| object.downcast_ref::<Group>().map(|group| group.0.as_slice()))
}

pub(crate) fn fields(value: &Value) -> Option<&Map> {
    value.downcast_object_ref()
}

/// The items of a sequence, or the values of a map.
pub(super) fn children(value: &Value) -> impl Iterator<Item = &Value> {
    let values = fields(value).into_iter().flat_map(Map::values);
    items(value).unwrap_or_default().iter().chain(values)
}

pub(super) fn is_container(value: &Value) -> bool {
    matches!(value.kind(), ValueKind::Seq | ValueKind::Map)
}

/// A container of the same type whose [`children`] are converted. Any other value stays.
pub(super) fn map_children(
    value: &Value,
    convert: &mut dyn FnMut(&Value) -> Result<Value, NoValue>,
) -> Result<Value, NoValue> {
    if !is_container(value) {
        return Ok(value.clone());
    }
    let mut converted = Vec::with_capacity(value.len().unwrap_or(0));
    for child in children(value) {
        converted.push(convert(child)?);
    }
    Ok(if let Some(fields) = fields(value) {
        Value::from_pairs(fields.keys().cloned().zip(converted))
    } else if value.is_tuple() {
        Tuple::from(converted).into()
    } else if value.downcast_object_ref::<Group>().is_some() {
        Value::from_object(Group(converted))
    } else {
        Value::from_object(converted)
    })
}

/// Fails for minijinja's invalid value, which stands for an error in data or in a lazy sequence.
pub(super) fn check_valid(value: &Value) -> Result<(), NoValue> {
    match value.kind() {
        ValueKind::Invalid => Err(NoValue(value.to_string())),
        _ => Ok(()),
    }
}

/// Parses a decimal number such as `5.00`, `-3`, `007` or `1e3`, with white space around it.
pub(super) fn parse_number(text: &str) -> Option<Value> {
    let text = text.trim();
    // Rust also parses "inf" and "NaN".
    let is_decimal = text.ends_with(|last: char| last.is_ascii_digit() || last == '.');
    integer(text).or_else(|| text.parse::<f64>().ok().filter(|_| is_decimal).map(Value::from))
}
