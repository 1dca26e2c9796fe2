//! Reads the `headers` of a call.

use expr::{Json, Template};
use workflow_api::document::HEADERS_MAX;

use super::expressions::{Expressions, fixed_text};
use super::findings::Result;
use crate::definition::CallStep;
use crate::headers::{is_credential, why_forbidden};

/// Each name with the template of its value.
pub(super) fn parse(expressions: &Expressions<'_>) -> Result<Vec<(String, Template)>> {
    let fields = expressions.fields;
    let Some(headers) = fields.typed("headers", "an object of names and values", Json::as_object)? else {
        return Ok(Vec::new());
    };
    if headers.len() > HEADERS_MAX {
        let issue = format!("{} headers; expected at most {HEADERS_MAX}", headers.len());
        return Err(fields.invalid("headers", issue));
    }
    let header = |(name, value): (&String, &Json)| {
        let field = format!("headers.{name}");
        if let Some(issue) = why_forbidden(name) {
            fields.reject(&field, issue);
        } else if headers.keys().any(|other| other < name && other.eq_ignore_ascii_case(name)) {
            fields.reject(&field, "appears twice; the names of headers ignore case");
        }
        if value.is_array() || value.is_object() {
            return Err(fields.unexpected(&field, value, "a text"));
        }
        let text = value.clone().into_text();
        if fixed_text(&text).contains(char::is_control) {
            return Err(fields.invalid(&field, "it has a control character; expected one line"));
        }
        if is_credential(name) && !text.contains("${") {
            let issue = "seems to be a credential, and all who can view workflows can read it here; \
                         a token belongs in the service's token_env";
            fields.warn(&field, issue);
        }
        Ok((name.clone(), expressions.template(&field, &text.into())?))
    };
    let given = headers.iter().filter(|(_, value)| !value.is_null());
    given.map(header).collect::<Vec<_>>().into_iter().collect()
}

/// A credential that a call sends and its undo at the same service does not. The undo would fail when it is needed.
pub(super) fn missing_in_undo(work: &CallStep) -> Option<&str> {
    let undo = &work.compensate.as_ref()?.call;
    let is_sent = |name: &str| undo.headers.iter().any(|(own, _)| own.eq_ignore_ascii_case(name));
    let mut names = work.call.headers.iter().map(|(name, _)| name.as_str());
    names.find(|name| undo.service == work.call.service && is_credential(name) && !is_sent(name))
}
