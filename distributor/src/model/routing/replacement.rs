//! Filters and destinations' templates see what a rule's template has made of a payload. This finds the fields that they miss.

use std::cell::OnceCell;

use expr::{Condition, Json, Path};

use super::diagnostics::Diagnostics;
use crate::model::events::fields::{in_payload, json_has};

/// The fields among an expression's `paths` that a template or its result lacks.
pub(crate) fn left_out(paths: &[Path], result: &Json) -> Vec<String> {
    let read = in_payload(paths).map(|names| names.join("."));
    read.filter(|path| !json_has(result, path)).collect()
}

/// The warning for a field that is [`left_out`].
pub(crate) fn warning(field: &str, path: &str, rule: &str) -> String {
    format!(
        "{field} reads data.{path}, but sees the result of the template of {rule}, which has no such field; add it to that template"
    )
}

/// A payload before and after a template. Each is parsed when it is first needed.
pub(crate) struct Replacement<'a>([(&'a str, OnceCell<Json>); 2]);

impl<'a> Replacement<'a> {
    pub(crate) fn new(before: &'a str, after: &'a str) -> Self {
        Self([before, after].map(|payload| (payload, OnceCell::new())))
    }

    /// Warns of what the condition in `field` would have seen without the template.
    pub(crate) fn check(&self, field: &str, condition: &Condition, diagnostics: &mut Diagnostics) {
        let [before, after] = self
            .0
            .each_ref()
            .map(|(payload, parsed)| move || parsed.get_or_init(|| payload.parse().unwrap_or(Json::Null)));
        for path in left_out(&condition.paths(), after()).iter().filter(|path| json_has(before(), path)) {
            // Customers read these warnings, and do not see the names of rules.
            diagnostics.add(warning(field, path, "a rule"));
        }
    }
}
