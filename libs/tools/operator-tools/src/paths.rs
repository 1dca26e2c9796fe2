//! Users' text in the paths and queries of requests.

use kv_api::encode_key;

/// A path with the parameters that have a value.
pub(crate) fn with_query(path: &str, parameters: &[(&str, Option<&str>)]) -> String {
    let given = parameters.iter().filter_map(|(name, value)| Some(format!("{name}={}", encode_key((*value)?))));
    let query = given.collect::<Vec<_>>().join("&");
    format!("{path}{}{query}", if query.is_empty() { "" } else { "?" })
}

/// Value parser: a name or id that becomes a segment of a path.
pub(crate) fn name(text: &str) -> Result<String, &'static str> {
    match text {
        // URLs resolve dots even if they are encoded.
        "" | "." | ".." => Err("a name or an id is expected"),
        _ => Ok(text.to_owned()),
    }
}
