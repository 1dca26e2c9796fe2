//! The `parameters` of a `GET`, which become its query.

use expr::Json;

/// A warning for the first parameter that is a list or an object. Servers do not agree on how a query spells those.
#[must_use]
pub fn nesting_warning(parameters: &Json) -> Option<String> {
    parameters.as_object()?.iter().find_map(|(name, value)| {
        let (kind, advice) = match value {
            Json::Array(_) => ("a list", "use |join(','), repeat the name in the action's query"),
            Json::Object(_) => ("an object", "give each field a parameter of its own"),
            _ => return None,
        };
        let name = format!("{name:.64}");
        Some(format!("has {kind} in {name:?}, which a GET sends as JSON text; {advice}, or confirm it with |tojson"))
    })
}
