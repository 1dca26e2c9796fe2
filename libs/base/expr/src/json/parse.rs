//! Parses JSON text. serde_json validates it and decodes strings; this module only splits valid text into its values.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::de::Error as _;
use serde_json::Error;
use serde_json::value::RawValue;

use super::{Json, NESTING_MAX, Number};

impl FromStr for Json {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::from_raw(serde_json::from_str(text)?, NESTING_MAX)
    }
}

impl Json {
    pub(crate) fn from_raw(raw: &RawValue, nesting_max: usize) -> Result<Self, Error> {
        let rest = raw.get();
        Reader { rest, nesting_max }.value(0)
    }
}

struct Reader<'a> {
    /// The unread part of valid JSON.
    rest: &'a str,
    nesting_max: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, depth: usize) -> Result<Json, Error> {
        match self.peek() {
            Some(b'[' | b'{') if depth == self.nesting_max => {
                Err(Error::custom(format_args!("arrays and objects nest more than {depth} levels deep")))
            }
            Some(b'[') => {
                self.take(1);
                let mut items = Vec::new();
                while !self.closes() {
                    items.push(self.value(depth + 1)?);
                }
                Ok(Json::Array(items))
            }
            Some(b'{') => {
                self.take(1);
                let mut fields = BTreeMap::new();
                while !self.closes() {
                    fields.insert(self.string()?, self.value(depth + 1)?);
                }
                Ok(Json::Object(fields))
            }
            Some(b'"') => self.string().map(Json::String),
            _ => Ok(self.literal()),
        }
    }

    /// Skips white space and separators, and returns the first byte of the next token.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.rest.as_bytes().first() {
                Some(b' ' | b'\t' | b'\n' | b'\r' | b',' | b':') => self.take(1),
                next => return next.copied(),
            };
        }
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest;
        token
    }

    /// Consumes the end of an array or object, if that is next.
    fn closes(&mut self) -> bool {
        let is_end = matches!(self.peek(), Some(b']' | b'}'));
        if is_end {
            self.take(1);
        }
        is_end
    }

    fn string(&mut self) -> Result<String, Error> {
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter();
        let string = strings.next().transpose()?;
        self.take(strings.byte_offset());
        Ok(string.unwrap_or_default())
    }

    fn literal(&mut self) -> Json {
        let is_end = |byte: u8| matches!(byte, b',' | b']' | b'}') || byte.is_ascii_whitespace();
        let length = self.rest.bytes().position(is_end).unwrap_or(self.rest.len());
        match self.take(length) {
            "null" => Json::Null,
            "true" => Json::Bool(true),
            "false" => Json::Bool(false),
            number => Json::Number(Number::from_valid(number)),
        }
    }
}
