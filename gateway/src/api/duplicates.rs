//! Warns of duplicate fields in orders and reports. These are parsed as a `Value`, which silently keeps the last one.

use std::collections::HashSet;
use std::fmt;

use kv_api::RawValue;
use serde::de::{Deserializer as _, MapAccess, Visitor};
use service::http::Warnings;

/// Warns of each `known` field that `json` repeats, and of repeated coordinates in those fields. Unknown fields have their own warning.
pub(crate) fn warn_of_duplicates(json: &[u8], known: &[&str], warnings: &Warnings) {
    Object { parent: None, known, warnings }.scan(json);
}

struct Object<'a> {
    parent: Option<&'a str>,
    known: &'a [&'a str],
    warnings: &'a Warnings,
}

impl Object<'_> {
    fn scan(self, json: &[u8]) {
        if json.trim_ascii_start().starts_with(b"{") {
            // The body's parser reports malformed JSON.
            let _ = serde_json::Deserializer::from_slice(json).deserialize_map(self);
        }
    }
}

impl<'de> Visitor<'de> for Object<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let mut seen = HashSet::new();
        while let Some((key, value)) = entries.next_entry::<String, &RawValue>()? {
            let Some(&name) = self.known.iter().find(|&&name| name == key) else {
                continue;
            };
            if !seen.insert(name) {
                let path = self.parent.map_or(key, |parent| format!("{parent}.{name}"));
                self.warnings.add(format!("duplicate field {path:?}; only its last value is used"));
            }
            if self.parent.is_none() {
                let point = Object { parent: Some(name), known: &["lat", "lon"], ..self };
                point.scan(value.get().as_bytes());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_repeated_known_field_gets_one_warning() {
        for (json, path) in [
            (r#" {"weight":1,"weight":2,"weight":3}"#, Some("weight")),
            (r#"{"weight":1,"\u0077eight":2}"#, Some("weight")),
            (r#"{"from": {"lat":1,"lon":2,"lat":3}}"#, Some("from.lat")),
            (r#"{"from":{"lat":1},"to":{"lat":1}}"#, None),
            (r#"{"note":1,"note":{"lat":1,"lat":2}}"#, None),
            ("[1,1]", None),
        ] {
            let warnings = Warnings::default();
            warn_of_duplicates(json.as_bytes(), &["from", "to", "weight"], &warnings);
            let expected = path.map(|path| format!("duplicate field \"{path}\"; only its last value is used"));
            assert_eq!(warnings.texts(), expected.as_slice(), "{json}");
        }
    }
}
