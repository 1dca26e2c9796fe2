//! Reads orders in JSON: one after the other, in an array, or in a response of `GET /deliveries` (`{"items":[…]}`).

use std::borrow::Cow;

use serde_json::{Map, Value};

use crate::fields::{Fields, set};
use crate::{BadLine, Notes};

/// Whether the text begins like JSON, apart from comments.
pub(crate) fn is_json(text: &str) -> bool {
    Cursor::new(text).next_char().is_some_and(|first| matches!(first, '{' | '['))
}

/// A position in the text.
struct Cursor<'a> {
    text: &'a str,
    at: usize,
    line: u64,
}

impl<'a> Cursor<'a> {
    fn new(text: &'a str) -> Self {
        Self { text, at: 0, line: 1 }
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn advance(&mut self, len: usize) {
        let lines = memchr::memchr_iter(b'\n', &self.text.as_bytes()[self.at..self.at + len]).count();
        self.line += lines as u64;
        self.at += len;
    }

    /// The next character that is neither blank nor in a comment. A comment begins with `#` and ends with the line.
    /// Byte-order marks, which appear in concatenated files, count as blanks.
    fn next_char(&mut self) -> Option<char> {
        loop {
            let rest = self.rest();
            let text = rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{FEFF}');
            self.advance(rest.len() - text.len());
            if !text.starts_with('#') {
                return text.chars().next();
            }
            self.advance(text.find('\n').unwrap_or(text.len()));
        }
    }

    /// Parses the value at this position.
    fn value(&mut self) -> Result<Value, BadLine> {
        let mut values = serde_json::Deserializer::from_str(self.rest()).into_iter::<Value>();
        match values.next() {
            Some(Ok(value)) => {
                let len = values.byte_offset();
                self.advance(len);
                Ok(value)
            }
            Some(Err(error)) => {
                let text = error.to_string();
                let cause = text.split(" at line ").next().unwrap_or_default();
                // A value without an end is reported where it begins.
                let (line, found) = if error.is_eof() {
                    (self.line, cause.to_owned())
                } else {
                    let line = self.line + (error.line() as u64).saturating_sub(1);
                    (line, format!("{cause} (column {})", error.column()))
                };
                Err(BadLine::new(line, "order", &found, "an object in JSON"))
            }
            None => Err(BadLine::new(self.line, "order", "nothing", "an object in JSON")),
        }
    }
}

pub(crate) fn read(
    text: &str,
    fields: &mut Fields<'_>,
    each: &mut impl FnMut(u64, Value) -> Result<(), BadLine>,
) -> Result<Notes, BadLine> {
    let mut cursor = Cursor::new(text);
    let mut in_array = false;
    while let Some(first) = cursor.next_char() {
        let line = cursor.line;
        match first {
            '[' if !in_array => in_array = true,
            ',' if in_array => {}
            ']' if in_array => in_array = false,
            _ => {
                match cursor.value()? {
                    Value::Object(order) => match order.get("items") {
                        Some(Value::Array(items)) => {
                            for item in items {
                                each(line, canonical(fields, line, item)?)?;
                            }
                        }
                        _ => each(line, canonical(fields, line, &Value::Object(order))?)?,
                    },
                    other => return Err(BadLine::new(line, "order", &other.to_string(), "an object in JSON")),
                }
                continue;
            }
        }
        cursor.advance(1);
    }
    if in_array {
        return Err(BadLine::new(cursor.line, "order", "the end of the file", "`]`: the list has no end"));
    }
    Ok(Notes { fields: fields.unused.clone(), above: Vec::new() })
}

/// Converts an order to the field names of the API.
fn canonical(fields: &mut Fields<'_>, line: u64, order: &Value) -> Result<Value, BadLine> {
    let Value::Object(order) = order else {
        return Err(BadLine::new(line, "order", &order.to_string(), "an object in JSON"));
    };
    // Places are nested objects. Their fields are named by both names together.
    let mut flat: Vec<(Cow<'_, str>, &Value)> = Vec::with_capacity(order.len() + 2);
    for (name, value) in order.iter().filter(|(_, value)| !value.is_null()) {
        match value {
            Value::Object(place) => {
                let end = fields.end(name).unwrap_or(name);
                flat.extend(place.iter().map(|(axis, value)| (format!("{end}.{axis}").into(), value)));
            }
            _ if ["origin", "destination"].contains(&name.as_str()) => {
                let expected = "an object with \"lat\" and \"lon\"";
                return Err(BadLine::new(line, name, &value.to_string(), expected));
            }
            _ => flat.push((name.into(), value)),
        }
    }
    let names: Vec<&str> = flat.iter().map(|(name, _)| &**name).collect();
    let mut found = Map::new();
    for (field, (_, value)) in fields.of(line, &names)?.into_iter().zip(&flat) {
        if let Some(field) = field {
            set(&mut found, field, (*value).clone());
        }
    }
    Ok(Value::Object(found))
}
