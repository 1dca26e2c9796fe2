//! The keys by which a workflow is found: what it is about, and which person.

use api_common::checks::{KEY_MAX, is_line};
use error::{Error, Result};
use expr::{Json, Template, Values};
use serde::{Deserialize, Serialize};
use workflow_document::definition::Definition;

/// Most characters of a value that an error quotes.
const QUOTED_MAX: usize = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Keys {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) business_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) data_subject: Option<String>,
}

impl Keys {
    /// Takes the keys out of a start request. Those of an unwrapped document stay in it, because they are its templates.
    pub(crate) fn take(body: &mut Json) -> Result<Self> {
        let is_document = body["workflow_definition_id"].is_null() && body.get("workflow").is_none();
        let Some(fields) = body.as_object_mut().filter(|_| !is_document) else {
            return Ok(Self::default());
        };
        let mut take = |field| optional_key(field, &fields.remove(field).unwrap_or_default());
        Ok(Self { business_key: take("business_key")?, data_subject: take("data_subject")? })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.business_key.is_none() && self.data_subject.is_none()
    }

    /// Fills in the missing keys from the document's templates. Returns warnings: a workflow also runs without a key.
    pub(crate) fn fill(&mut self, definition: &Definition, input: &Json) -> Vec<String> {
        let mut warnings = Vec::new();
        for (field, key, template) in [
            ("business_key", &mut self.business_key, &definition.business_key),
            ("data_subject", &mut self.data_subject, &definition.data_subject),
        ] {
            let (None, Some(template)) = (&key, template) else {
                continue;
            };
            match render(field, template, input) {
                Ok(text) => *key = Some(text),
                Err(error) => warnings.push(format!("{field} of the document is ignored: {}", error.issue())),
            }
        }
        warnings
    }

    /// Takes the missing keys from a parent or an event.
    pub(crate) fn inherit(&mut self, from: Self) {
        self.business_key = self.business_key.take().or(from.business_key);
        self.data_subject = self.data_subject.take().or(from.data_subject);
    }
}

fn render(field: &str, template: &Template, input: &Json) -> Result<String> {
    let value = template.render(&Values::object([("input", Values::from_json(input))]));
    key(field, &value.result.map_err(|error| Error::invalid(field, error.to_string()))?)
}

/// Reads a key. A number is treated as its digits.
pub(crate) fn key(field: &str, value: &Json) -> Result<String> {
    let text = match value {
        Json::String(text) => text.as_str(),
        Json::Number(number) => number.as_str(),
        _ => "",
    };
    if is_line(text, KEY_MAX) {
        return Ok(text.to_owned());
    }
    let shown: String = value.to_string().chars().take(QUOTED_MAX).collect();
    let issue = format!("{shown}; expected a number, or 1 to {KEY_MAX} characters in one line");
    Err(Error::invalid(field, issue))
}

/// Like [`key`], but null is no key.
pub(crate) fn optional_key(field: &str, value: &Json) -> Result<Option<String>> {
    (!value.is_null()).then(|| key(field, value)).transpose()
}
