//! The schema of the keys by which workflows and events are found.

use api_common::checks::KEY_MAX;
use schemars::JsonSchema;

use crate::ids::LINE_PATTERN;

#[derive(Debug, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[expect(dead_code, reason = "it is only described, never built")]
pub(crate) enum SearchKey {
    Text(#[schemars(length(min = 1, max = KEY_MAX), pattern(LINE_PATTERN))] String),
    Number(f64),
}
