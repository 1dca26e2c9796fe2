//! JSON with `${…}` in its texts.

use std::cell::Cell;

use minijinja::value::ValueKind;
use minijinja::{Expression, Value};
use serde_json::Map;

use crate::{NoExpression, Values, compile};

/// Most bytes that one template inserts.
const INSERTED_MAX: usize = 1024 * 1024;

/// JSON in whose texts `${…}` stands for the value of an expression. A text that is one `${…}` becomes the value itself, so
/// numbers stay numbers. Inside a longer text it becomes text.
#[derive(Debug)]
pub struct Template(Node);

#[derive(Debug)]
enum Node {
    Fixed(serde_json::Value),
    Value(Expression<'static, 'static>),
    Text(Vec<Piece>),
    List(Vec<Self>),
    Object(Vec<(String, Self)>),
}

#[derive(Debug)]
enum Piece {
    Plain(String),
    Value(Expression<'static, 'static>),
}

/// Why a template could not be filled in.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoValue(pub(crate) String);

impl Template {
    /// Compiles a template that may use `names`. Other names are refused.
    ///
    /// # Errors
    /// [`NoExpression`], for the first invalid expression.
    pub fn new(json: &serde_json::Value, names: &[&str]) -> Result<Self, NoExpression> {
        Node::new(json, names).map(Self)
    }

    /// Fills in the values.
    ///
    /// # Errors
    /// An expression cannot be evaluated, as with a division by zero, or the inserted values exceed 1 MiB.
    pub fn fill(&self, values: &Values) -> Result<serde_json::Value, NoValue> {
        self.0.fill(&values.0, &Cell::new(0))
    }

    /// Fills in the values of a text. `insert` says how each of them is written, for example percent-encoded.
    ///
    /// # Errors
    /// As [`Self::fill`], or the template is not a string.
    pub fn fill_text(&self, values: &Values, insert: impl Fn(&str) -> String) -> Result<String, NoValue> {
        let inserted = Cell::new(0);
        let written = |expression| Ok(insert(&as_text(evaluate_counted(expression, &values.0, &inserted)?)));
        match &self.0 {
            Node::Fixed(serde_json::Value::String(text)) => Ok(text.clone()),
            Node::Value(expression) => written(expression),
            Node::Text(pieces) => pieces
                .iter()
                .map(|piece| match piece {
                    Piece::Plain(plain) => Ok(plain.clone()),
                    Piece::Value(expression) => written(expression),
                })
                .collect(),
            _ => Err(NoValue("it is no text".to_owned())),
        }
    }
}

impl Node {
    fn new(json: &serde_json::Value, names: &[&str]) -> Result<Self, NoExpression> {
        Ok(match json {
            serde_json::Value::String(text) => Self::of_text(text, names)?,
            serde_json::Value::Array(items) => {
                let items = items.iter().map(|item| Self::new(item, names));
                Self::List(items.collect::<Result<_, _>>()?)
            }
            serde_json::Value::Object(fields) => {
                let field = |(name, value): (&String, _)| Ok((name.clone(), Self::new(value, names)?));
                Self::Object(fields.iter().map(field).collect::<Result<_, _>>()?)
            }
            fixed => Self::Fixed(fixed.clone()),
        })
    }

    fn of_text(text: &str, names: &[&str]) -> Result<Self, NoExpression> {
        let (mut pieces, mut rest) = (Vec::new(), text);
        while let Some((plain, begun)) = rest.split_once("${") {
            let end = end_of(begun).ok_or_else(|| NoExpression(format!("{text:?} has a ${{ without its }}")))?;
            if !plain.is_empty() {
                pieces.push(Piece::Plain(plain.to_owned()));
            }
            pieces.push(Piece::Value(compile(&begun[..end], names)?));
            rest = &begun[end + 1..];
        }
        if !rest.is_empty() {
            pieces.push(Piece::Plain(rest.to_owned()));
        }
        Ok(match pieces.pop() {
            None => Self::Fixed(text.into()),
            Some(Piece::Value(only)) if pieces.is_empty() => Self::Value(only),
            Some(last) => {
                pieces.push(last);
                Self::Text(pieces)
            }
        })
    }

    fn fill(&self, values: &Value, inserted: &Cell<usize>) -> Result<serde_json::Value, NoValue> {
        let evaluate = |expression: &Expression<'_, '_>| evaluate_counted(expression, values, inserted);
        Ok(match self {
            Self::Fixed(json) => json.clone(),
            Self::Value(expression) => evaluate(expression)?,
            Self::Text(pieces) => {
                let piece = |piece: &Piece| match piece {
                    Piece::Plain(plain) => Ok(plain.clone()),
                    Piece::Value(expression) => evaluate(expression).map(as_text),
                };
                pieces.iter().map(piece).collect::<Result<String, _>>()?.into()
            }
            Self::List(items) => items
                .iter()
                .map(|item| item.fill(values, inserted))
                .collect::<Result<_, _>>()?,
            Self::Object(fields) => {
                let field = |(name, value): &(String, Self)| Ok((name.clone(), value.fill(values, inserted)?));
                serde_json::Value::Object(fields.iter().map(field).collect::<Result<Map<_, _>, _>>()?)
            }
        })
    }
}

/// Evaluates an expression, and adds its size to the bytes that were `inserted` so far.
fn evaluate_counted(
    expression: &Expression<'_, '_>,
    values: &Value,
    inserted: &Cell<usize>,
) -> Result<serde_json::Value, NoValue> {
    let value = evaluate(expression, values)?;
    inserted.set(inserted.get() + length(&value));
    if inserted.get() > INSERTED_MAX {
        return Err(NoValue(format!("its values have more than {INSERTED_MAX} bytes")));
    }
    Ok(value)
}

/// The approximate size of a value as JSON, in bytes.
fn length(value: &serde_json::Value) -> usize {
    match value {
        serde_json::Value::String(text) => text.len() + 2,
        serde_json::Value::Array(items) => items.iter().map(|item| length(item) + 1).sum::<usize>() + 1,
        serde_json::Value::Object(fields) => {
            fields
                .iter()
                .map(|(name, value)| name.len() + length(value) + 4)
                .sum::<usize>()
                + 1
        }
        _ => 4,
    }
}

/// Formats a value for insertion into a string. Null becomes the empty string.
fn as_text(value: serde_json::Value) -> String {
    match value {
        serde_json::Value::Null => String::new(),
        serde_json::Value::String(text) => text,
        value => value.to_string(),
    }
}

/// The offset of the `}` that closes an expression. Braces in string literals and nested braces are skipped.
fn end_of(begun: &str) -> Option<usize> {
    let (mut depth, mut quote, mut is_escaped) = (0, None, false);
    for (at, letter) in begun.char_indices() {
        match (letter, quote) {
            _ if is_escaped => is_escaped = false,
            ('\\', Some(_)) => is_escaped = true,
            (_, Some(open)) if letter == open => quote = None,
            (_, Some(_)) => {}
            ('\'' | '"', None) => quote = Some(letter),
            ('{', None) => depth += 1,
            ('}', None) if depth == 0 => return Some(at),
            ('}', None) => depth -= 1,
            _ => {}
        }
    }
    None
}

fn evaluate(expression: &Expression<'_, '_>, values: &Value) -> Result<serde_json::Value, NoValue> {
    let fail = |error: &dyn std::fmt::Display| NoValue(error.to_string());
    let value = expression.eval(values.clone()).map_err(|error| fail(&error))?;
    if value.kind() == ValueKind::Undefined {
        return Ok(serde_json::Value::Null);
    }
    serde_json::to_value(&value).map_err(|error| fail(&error))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_keep_their_type_unless_they_are_part_of_a_text() {
        let values = Values::new(&json!({ "data": { "n": 5, "name": "Anna", "tags": ["a", 1.5], "none": null } }));
        for (template, filled) in [
            (json!("${data.n}"), json!(5)),
            (json!("${data.n} parcels for ${data.name}"), json!("5 parcels for Anna")),
            (json!("${data.missing.deeper}"), json!(null)),
            (json!("<${data.missing}${data.none}>"), json!("<>")),
            (json!("tags: ${data.tags}"), json!("tags: [\"a\",1.5]")),
            (json!(["${data.tags}", 7, "plain"]), json!([["a", 1.5], 7, "plain"])),
            (json!({ "a": { "b": "${data.n * 2}" } }), json!({ "a": { "b": 10 } })),
            (json!("${ {'}': data.n}['}'] }"), json!(5)),
            (json!("$5 and {x}"), json!("$5 and {x}")),
        ] {
            assert_eq!(
                Template::new(&template, &["data"]).unwrap().fill(&values),
                Ok(filled),
                "{template}"
            );
        }
        let path = Template::new(&json!("deliveries/${data.name}"), &["data"]).unwrap();
        let path = path.fill_text(&values, |text| text.to_uppercase());
        assert_eq!(path, Ok("deliveries/ANNA".to_owned()));
        let broken = Template::new(&json!("${data.n / 0}"), &["data"]).unwrap();
        assert!(broken.fill(&values).is_err());
        let long = Values::new(&json!({ "data": "x".repeat(200_000) }));
        let many = Template::new(&json!(vec!["${data}"; 10_000]), &["data"]).unwrap();
        assert!(many.fill(&long).unwrap_err().to_string().contains("bytes"));
        let text = Template::new(&json!("${data}".repeat(10)), &["data"]).unwrap();
        assert!(
            text.fill_text(&long, str::to_owned)
                .unwrap_err()
                .to_string()
                .contains("bytes")
        );
        for (template, why) in [
            ("${data.n", "without its"),
            ("${date.n}", "\"date\""),
            ("${}", "syntax"),
        ] {
            let error = Template::new(&json!([template]), &["data"]).unwrap_err().to_string();
            assert!(error.contains(why), "{template}: {error}");
        }
    }
}
