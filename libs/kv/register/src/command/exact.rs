//! Equality of JSON texts without rounding: numbers by their exact value, objects without order.

use std::sync::Arc;

use serde_json::Value;

/// A JSON text that others are compared with. `80` equals `80.0` and `8e1`, and every digit of a number counts.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ExactJson {
    text: Arc<str>,
    /// `None` if it is nested too deeply to be parsed. It then equals only the same text.
    comparable: Option<Arc<Value>>,
}

impl ExactJson {
    /// `text` must be JSON.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self { text: text.into(), comparable: comparable(text).map(Arc::new) }
    }

    /// Whether the JSON text `other` has the same value.
    #[must_use]
    pub fn equals(&self, other: &str) -> bool {
        *self.text == *other || self.comparable.is_some() && self.comparable.as_deref() == comparable(other).as_ref()
    }
}

/// Parses JSON with each number as a string in normal form, because [`Value`] would round it. A first letter keeps strings and numbers
/// apart.
fn comparable(json: &str) -> Option<Value> {
    let (mut tagged, mut rest) = (String::with_capacity(2 * json.len()), json);
    while let Some(start) = rest.find(|c| matches!(c, '"' | '-' | '0'..='9')) {
        let (before, token) = rest.split_at(start);
        tagged.push_str(before);
        let content;
        if let Some(string) = token.strip_prefix('"') {
            let mut is_escaped = false;
            let end = string.bytes().position(|byte| {
                let is_end = byte == b'"' && !is_escaped;
                is_escaped = byte == b'\\' && !is_escaped;
                is_end
            })?;
            (content, rest) = string.split_at(end + 1);
            tagged.extend(["\"s", content]);
        } else {
            let end = token.find(|c| !matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'));
            (content, rest) = token.split_at(end.unwrap_or(token.len()));
            tagged.extend(["\"n", normal_form(content).as_deref().unwrap_or(content), "\""]);
        }
    }
    tagged.push_str(rest);
    serde_json::from_str(&tagged).ok()
}

/// A number as its significant digits and a power of ten. `None` if the exponent has more than 64 bits.
fn normal_form(number: &str) -> Option<String> {
    let (sign, number) = number.split_at(usize::from(number.starts_with('-')));
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    let significant = digits.trim_matches('0');
    if significant.is_empty() {
        return Some("0".to_owned());
    }
    let point_shift = digits.trim_end_matches('0').len() as i128 - whole.len() as i128;
    let exponent = i128::from(exponent.parse::<i64>().ok()?) - point_shift;
    Some(format!("{sign}{significant}e{exponent}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelling_does_not_count() {
        for (a, b) in [
            ("80", "80.0"),
            ("800", "8E+2"),
            ("0.05", "50e-3"),
            ("0", "-0.0e7"),
            ("12345678901234567890123", "1.2345678901234567890123e22"),
            ("1e999", "10e998"),
            (r#"{"a":[1,true],"é":"\"1\\"}"#, r#"{ "\u00e9": "\"1\\", "a": [1.0, true] }"#),
        ] {
            assert!(ExactJson::new(a).equals(b) && ExactJson::new(b).equals(a), "{a} {b}");
        }
    }

    #[test]
    fn every_digit_counts() {
        for (a, b) in [
            ("12345678901234567890123", "12345678901234567890124"),
            ("1.000000000000000001", "1.000000000000000002"),
            ("9007199254740993", "9007199254740992.0"),
            ("1e-999", "0"),
            ("1e99999999999999999999", "1e99999999999999999998"),
            ("-1", "1"),
            ("10", "1"),
            ("1", r#""1""#),
            ("1", r#""n1e0""#),
            (r#""1.0""#, r#""1""#),
            (r#"{"a":1}"#, r#"{"a":1,"b":null}"#),
            ("[1,2]", "[2,1]"),
        ] {
            assert!(!ExactJson::new(a).equals(b) && !ExactJson::new(b).equals(a), "{a} {b}");
        }
    }

    #[test]
    fn deep_nesting_is_compared_as_text() {
        let nested = |inner: &str| format!("{}{inner}{}", "[".repeat(100_000), "]".repeat(100_000));
        let expected = ExactJson::new(&nested("1"));
        assert!(expected.equals(&nested("1")));
        assert!(!expected.equals(&nested("2")));
    }
}
