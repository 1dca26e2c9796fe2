//! The document of an item, for clients that draw it like any workflow.

use expr::Json;

/// The fields that belong to a `for_each` as a whole, and not to the step that it repeats.
const OF_WHOLE: [&str; 8] =
    ["for_each", "max_parallel", "output", "depends_on", "join", "condition", "optional", "on_failure"];

/// The steps that each item of the step with this index runs, as a document.
#[must_use]
pub fn item_document(document: &Json, step: usize) -> Json {
    let document = document.get("workflow").unwrap_or(document);
    let steps = document["steps"].as_array();
    let mut step = steps.and_then(|steps| steps.get(step)).cloned().unwrap_or_default();
    let steps = step.get("steps").filter(|steps| !steps.is_null()).cloned();
    let steps = steps.unwrap_or_else(|| {
        if let Some(fields) = step.as_object_mut() {
            fields.retain(|name, _| !OF_WHOLE.contains(&name.as_str()));
        }
        Json::Array(vec![step])
    });
    let id = document.get("id").or(document.get("name")).cloned();
    Json::object([("id", id.unwrap_or_default()), ("steps", steps)])
}
