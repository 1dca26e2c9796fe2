//! Stores the result of a call in a database whose encoding lacks some of its characters.
//!
//! A request with such a character is rejected, but a call has had its effect. So the character is written as `\uXXXX`. JSON reads
//! back unchanged, and other text stays legible. Characters that the encoding has are kept, so keys still match their rows.

use std::collections::BTreeSet;

use crate::value::Value;

/// The characters of a single-byte encoding beyond ASCII.
pub(super) struct Charset(pub(super) BTreeSet<char>);

impl Charset {
    /// The value with JSON's escapes in place of the characters that the encoding lacks.
    pub(super) fn escape(&self, value: &Value) -> Value {
        let Value::Text(text) = value else { return value.clone() };
        let mut escaped = String::with_capacity(text.len());
        for letter in text.chars() {
            // A zero byte would become U+FFFD, which the encoding lacks too.
            if (letter.is_ascii() && letter != '\0') || self.0.contains(&letter) {
                escaped.push(letter);
            } else {
                escaped.extend(letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
            }
        }
        escaped.into()
    }
}
