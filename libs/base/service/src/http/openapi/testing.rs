//! Checks that the tests of all documents share.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::{Document, fields};

/// Compares a document with the stored file, and writes the file again if `UPDATE_GOLDEN` is set. Also checks that
/// every reference and tag exists and that every operation has a unique id.
///
/// # Panics
/// If a check fails.
pub fn check(document: &Document, file: &Path) {
    let name = file.display();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(file, &document.text).expect("the file can be written");
    }
    let golden = std::fs::read_to_string(file).unwrap_or_default();
    assert!(
        golden == document.text,
        "{name} differs from the code; regenerate it with UPDATE_GOLDEN=1, and review the difference"
    );
    let mut references = BTreeSet::new();
    gather_references(&document.json, &mut references);
    assert!(!references.is_empty());
    for reference in references {
        let pointer = reference.strip_prefix('#').expect("all are within the document");
        assert!(document.json.pointer(pointer).is_some(), "{reference}");
    }
    let mut names = BTreeSet::new();
    for (path, operations) in fields(&document.json["paths"]) {
        for (method, operation) in fields(operations) {
            let (id, tag) = (&operation["operationId"], &operation["tags"][0]);
            assert!(names.insert(id.to_string()), "{method} {path}: the id {id} is taken");
            let mut tags = document.json["tags"].as_array().into_iter().flatten();
            assert!(tags.any(|it| it["name"] == *tag), "{method} {path}: unknown tag {tag}");
        }
    }
}

fn gather_references<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
    match value {
        Value::Object(fields) => {
            found.extend(fields.get("$ref").and_then(Value::as_str));
            fields.values().for_each(|value| gather_references(value, found));
        }
        Value::Array(items) => items.iter().for_each(|value| gather_references(value, found)),
        _ => {}
    }
}
