//! Turns the validator's errors into ours, which name the field, its value and what was expected.

use error::Error;
use jsonschema::ValidationError;
use jsonschema::error::ValidationErrorKind::{AnyOf, OneOfNotValid};
use serde_json::Value;
use text::shorten;

/// Most characters of a value, and of an explanation, in an error.
const QUOTED_MAX: usize = 100;
const ISSUE_MAX: usize = 500;
/// Most alternatives whose errors are shown.
const ALTERNATIVES_MAX: usize = 5;

/// The error for a schema that the validator rejects.
pub(super) fn of_schema(schema: &Value, error: &ValidationError<'_>) -> Error {
    let (path, mut issue) = describe(schema, error);
    if issue.contains(r#"is not a "regex""#) {
        issue += ", or is too large; look-around and backreferences are not supported";
    }
    Error::invalid(format!("schema{path}"), issue)
}

/// Where in `root` the error is, such as `.items[2].price`, and what is wrong there.
pub(super) fn describe(root: &Value, error: &ValidationError<'_>) -> (String, String) {
    let causes = causes(error);
    // The alternative that got furthest into the value is most likely the one that was meant.
    let pointers = causes.iter().map(|cause| cause.instance_path().as_str());
    let pointer = pointers.rev().max_by_key(|pointer| pointer.matches('/').count()).unwrap_or_default();
    let mut issues: Vec<String> = Vec::new();
    for cause in causes.iter().filter(|cause| cause.instance_path().as_str() == pointer) {
        let issue = cause.masked_with(quoted(cause.instance())).to_string();
        if !issues.contains(&issue) && issues.len() < ALTERNATIVES_MAX {
            issues.push(issue);
        }
    }
    (field_path(root, pointer), shorten::to_chars(&issues.join(", and "), ISSUE_MAX))
}

/// The error itself or, for `anyOf` and `oneOf`, the first cause of each alternative.
fn causes<'e, 'v>(error: &'e ValidationError<'v>) -> Vec<&'e ValidationError<'v>> {
    let (mut open, mut causes) = (vec![error], Vec::new());
    while let Some(error) = open.pop() {
        match error.kind() {
            AnyOf { context } | OneOfNotValid { context } if context.iter().any(|errors| !errors.is_empty()) => {
                for errors in context.iter().rev() {
                    open.extend(errors.first());
                }
            }
            _ => causes.push(error),
        }
    }
    causes
}

/// A JSON pointer into `root` in the form that other errors use.
pub(super) fn field_path(root: &Value, pointer: &str) -> String {
    let (mut path, mut parent) = (String::new(), root);
    for segment in pointer.split('/').skip(1) {
        let name = segment.replace("~1", "/").replace("~0", "~");
        if let Some(index) = name.parse::<usize>().ok().filter(|_| parent.is_array()) {
            path += &format!("[{index}]");
            parent = &parent[index];
            continue;
        }
        parent = &parent[&name];
        let is_plain = |letter: char| letter.is_alphanumeric() || "_-$".contains(letter);
        if (1..=QUOTED_MAX).contains(&name.len()) && name.chars().all(is_plain) {
            path += &format!(".{name}");
        } else {
            path += &format!("[{}]", quoted(&name.into()));
        }
    }
    path
}

/// The start of a value's JSON.
pub(super) fn quoted(value: &Value) -> String {
    shorten::to_chars(&value.to_string(), QUOTED_MAX)
}
