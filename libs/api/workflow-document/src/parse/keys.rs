//! Reads `business_key` and `data_subject`.

use api_common::checks::{KEY_MAX, is_line};
use expr::{Json, Path, Template};

use super::compile::{self, Site};
use super::expressions::check_input;
use super::fields::Fields;
use super::findings::Result;
use crate::wording::quoted;

/// Reads the template of a key. It is filled in before any step runs, so it can read only `input`.
pub(super) fn template(fields: &Fields<'_>, field: &str) -> Result<Option<Template>> {
    let expected = format!("a template such as ${{input.order}}, a number, or 1 to {KEY_MAX} characters in one line");
    let text = fields.typed(field, &expected, |json| match json {
        Json::String(text) if text.contains("${") || is_line(text, KEY_MAX) => Some(text.as_str()),
        Json::Number(number) => Some(number.as_str()),
        _ => None,
    })?;
    let Some(text) = text else { return Ok(None) };
    if !text.contains("${") && text.contains("input.") {
        let issue = format!("{} is a fixed text; write an expression as ${{…}}", quoted(text));
        fields.warn(field, issue);
    }
    let check = |site: &Site<'_>, path: &Path| check_input(site, path, fields.get("trigger").is_some());
    compile::template(fields, field, &text.into(), &["input"], &check).map(Some)
}
