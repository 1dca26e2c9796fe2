//! The body that a receiver gets.

use std::collections::BTreeMap;

use clock::Timestamp;
use expr::Json;

/// The fields around a payload.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Envelope<'a> {
    pub(crate) kind: &'a str,
    pub(crate) at: Timestamp,
    pub(crate) sequence: Option<u32>,
    /// People read the message, so it leaves out the fields that programs sort by.
    pub(crate) is_for_people: bool,
}

/// The JSON of `timestamp_ms` and `sequence`, each with a comma in front.
pub(crate) fn position_fields(at: Timestamp, sequence: Option<u32>) -> String {
    let sequence = sequence.map_or_else(String::new, |number| format!(r#","sequence":{number}"#));
    format!(r#","timestamp_ms":{}{sequence}"#, at.as_millis())
}

/// Builds the body. The JSON in `payload` is copied verbatim unless fields are renamed, which happens in the order of their old
/// paths. Numbers always keep their digits.
///
/// # Errors
/// Fields are to be renamed, and `Json` cannot represent the payload, such as a text with a lone surrogate.
pub(crate) fn body(
    envelope: Envelope<'_>,
    payload: &str,
    renamed: &BTreeMap<String, String>,
) -> serde_json::Result<String> {
    let (kind, at) = (Json::from(envelope.kind), envelope.at);
    let position = if envelope.is_for_people { String::new() } else { position_fields(at, envelope.sequence) };
    let around = |data: &str| format!(r#"{{"type":{kind},"timestamp":"{at}"{position},"data":{data}}}"#);
    if renamed.is_empty() {
        // Serializing a struct would parse up to a megabyte in each attempt. The payload was validated when it was stored.
        return Ok(around(payload));
    }
    // Parsed separately, so that the envelope does not count towards the payload's nesting.
    let mut body: Json = around("null").parse()?;
    put(&mut body, "data", payload.parse()?);
    rename(&mut body, renamed);
    Ok(body.to_string())
}

/// Applies a field mapping.
pub(crate) fn rename(body: &mut Json, renamed: &BTreeMap<String, String>) {
    for (from, to) in renamed {
        if let Some(value) = take(body, from) {
            put(body, to, value);
        }
    }
}

/// Removes the value at a path such as `data.total`.
fn take(body: &mut Json, path: &str) -> Option<Json> {
    match path.split_once('.') {
        Some((name, rest)) => take(body.as_object_mut()?.get_mut(name)?, rest),
        None => body.as_object_mut()?.remove(path),
    }
}

/// Puts a value at a path, and creates the objects on the way.
fn put(body: &mut Json, path: &str, value: Json) {
    if !body.is_object() {
        *body = Json::Object(BTreeMap::new());
    }
    let Some(fields) = body.as_object_mut() else { return };
    match path.split_once('.') {
        Some((name, rest)) => put(fields.entry(name.to_owned()).or_default(), rest, value),
        None => drop(fields.insert(path.to_owned(), value)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn envelope(kind: &str) -> Envelope<'_> {
        Envelope { kind, at: Timestamp::EPOCH, sequence: None, is_for_people: true }
    }

    #[test]
    fn programs_get_milliseconds_and_the_sequence() {
        let step =
            Envelope { at: Timestamp::from_millis(1_234), sequence: Some(3), is_for_people: false, ..envelope("t") };
        assert_eq!(
            body(step, "1", &BTreeMap::new()).unwrap(),
            r#"{"type":"t","timestamp":"1970-01-01T00:00:01Z","timestamp_ms":1234,"sequence":3,"data":1}"#
        );
        let renamed = BTreeMap::from([("sequence".to_owned(), "n".to_owned())]);
        assert!(body(step, "1", &renamed).unwrap().contains(r#""n":3"#));
    }

    #[test]
    fn renaming_keeps_the_digits_of_numbers() {
        let renamed = BTreeMap::from([("data.id".to_owned(), "id".to_owned())]);
        let payload = r#"{"id":12345678901234567890123,"rest":[1.10,1e400]}"#;
        assert_eq!(
            body(envelope("t"), payload, &renamed).unwrap(),
            r#"{"data":{"rest":[1.10,1e400]},"id":12345678901234567890123,"timestamp":"1970-01-01T00:00:00Z","type":"t"}"#
        );
    }

    #[test]
    fn fields_are_renamed_and_the_rest_stays() {
        let renamed = BTreeMap::from([
            ("data.total".to_owned(), "count".to_owned()),
            ("data.missing".to_owned(), "x".to_owned()),
            ("type".to_owned(), "meta.kind".to_owned()),
        ]);
        let plain = body(envelope("report"), r#"{"total": 1.50}"#, &BTreeMap::new()).unwrap();
        assert_eq!(plain, r#"{"type":"report","timestamp":"1970-01-01T00:00:00Z","data":{"total": 1.50}}"#);
        let body: Value =
            serde_json::from_str(&body(envelope("report"), r#"{"total":7,"x":1}"#, &renamed).unwrap()).unwrap();
        assert_eq!(
            body,
            json!({ "count": 7, "data": { "x": 1 }, "meta": { "kind": "report" }, "timestamp": "1970-01-01T00:00:00Z" })
        );
        let half_a_character = r#""\ud83d""#;
        super::body(envelope("report"), half_a_character, &renamed).unwrap_err();
        super::body(envelope("report"), half_a_character, &BTreeMap::new()).unwrap();
    }
}
