//! The filters `tojson` and `urlencode`. minijinja's own would round numbers, escape for HTML, and leave `/` as it is.

use minijinja::Value;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::PrettyFormatter;

use super::value::fields;
use super::{Arguments, Evaluator, invalid};
use crate::syntax::{Node, Step};
use crate::{Json, NoValue};

/// The characters to percent-encode: all but the unreserved ones.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// The widest indentation of `tojson`.
const INDENT: &[u8] = b"        ";

impl Evaluator<'_> {
    /// `value|tojson` or `value|tojson(indent=2)`
    pub(super) fn tojson(&mut self, value: &Value, mut arguments: Arguments) -> Result<Value, NoValue> {
        let indent = arguments.named.remove("indent").or_else(|| arguments.positional.pop());
        let size = self.budget.print(value)?;
        let text = match (arguments.values().next(), indent) {
            (None, None) => self.json_of(value)?.to_string(),
            (None, Some(indent)) if let Some(indent) = indent.as_usize().and_then(|width| INDENT.get(..width)) => {
                self.budget.print_indented(size)?;
                indented(&self.json_of(value)?, indent)
            }
            _ => {
                return Err(invalid(&format!("tojson takes only indent, from 0 to {}", INDENT.len())));
            }
        };
        self.budget.adopt(text.into())
    }

    /// `value|urlencode`. A map becomes a query, without its nulls.
    pub(super) fn urlencode(&mut self, value: &Value, arguments: &Arguments) -> Result<Value, NoValue> {
        arguments.expect_none("urlencode")?;
        if self.is_encoded_later && fields(value).is_some() {
            return Err(invalid("in a URL, |urlencode of an object must be the last operation of its ${…}"));
        }
        self.budget.print(value)?;
        let text = match self.json_of(value)? {
            Json::Object(fields) => {
                let pairs = fields.into_iter().filter(|(_, value)| !value.is_null());
                let pairs = pairs.map(|(name, value)| format!("{}={}", encode(&name), encode(&value.into_text())));
                pairs.collect::<Vec<_>>().join("&")
            }
            json if self.is_encoded_later => json.into_text(),
            json => encode(&json.into_text()),
        };
        self.budget.adopt(text.into())
    }

    /// Evaluates an expression whose value is inserted into a URL, and encodes it exactly once.
    pub(crate) fn url_insertion(&mut self, node: &Node) -> Result<String, NoValue> {
        let is_encoded = matches!(node.steps.last(), Some(Step::Filter(name, _)) if name == "urlencode");
        self.is_encoded_later = !is_encoded;
        let text = self.insertion(node, 0)?.into_text();
        Ok(if is_encoded { text } else { encode(&text) })
    }
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

fn indented(json: &Json, indent: &[u8]) -> String {
    let mut serializer = Serializer::with_formatter(Vec::new(), PrettyFormatter::with_indent(indent));
    json.serialize(&mut serializer).expect("JSON can be written to memory");
    String::from_utf8(serializer.into_inner()).expect("serde_json writes UTF-8")
}
