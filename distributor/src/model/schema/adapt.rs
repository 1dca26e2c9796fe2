//! Rewrites the parts of a schema that the validator would read differently from what their author meant.

use serde_json::{Map, Value};

use super::outline::Outline;

/// Applies `change` to each subschema.
pub(super) fn each(schema: &mut Value, outline: &Outline, change: fn(&mut Map<String, Value>)) {
    // The inner ones come first, because a change can move them.
    for subschema in outline.subschemas.iter().rev() {
        if let Some(Value::Object(keywords)) = schema.pointer_mut(&subschema.pointer) {
            change(keywords);
        }
    }
}

/// Removes an `if` that has neither `then` nor `else`.
pub(super) fn remove_lone_if(keywords: &mut Map<String, Value>) {
    if !keywords.contains_key("then") && !keywords.contains_key("else") {
        keywords.remove("if");
    }
}

/// Makes `[^]]` mean any character but `]`, as it does in most languages and in stored schemas. The validator follows JavaScript, where
/// it means any character and then `]`.
pub(super) fn escape_brackets(keywords: &mut Map<String, Value>) {
    if let Some(Value::String(pattern)) = keywords.get_mut("pattern") {
        *pattern = escaped(pattern);
    }
    if let Some(Value::Object(patterns)) = keywords.get_mut("patternProperties") {
        *patterns = std::mem::take(patterns).into_iter().map(|(pattern, schema)| (escaped(&pattern), schema)).collect();
    }
}

/// Escapes each `]` at the start of a class, if the next bracket would otherwise close nothing.
fn escaped(pattern: &str) -> String {
    let mut brackets = Vec::new();
    let mut letters = pattern.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' => _ = letters.next(),
            '[' | ']' => brackets.push((at, letter)),
            _ => {}
        }
    }
    let mut escaped = pattern.to_owned();
    for three in brackets.array_windows().rev() {
        if let [(open, '['), (first, ']'), (_, ']')] = *three
            && matches!(&pattern[open + 1..first], "" | "^")
        {
            escaped.insert(first, '\\');
        }
    }
    escaped
}
