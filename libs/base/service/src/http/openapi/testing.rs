//! Checks that the tests of all documents share.

use std::collections::BTreeSet;
use std::fmt::Debug;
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

/// The calls that a document describes, such as `GET /health`.
#[must_use]
pub fn described(document: &Document) -> BTreeSet<String> {
    let paths = fields(&document.json["paths"]);
    paths.flat_map(|(path, operations)| fields(operations).map(move |(method, _)| call(method, path))).collect()
}

/// The calls that an axum router, or a service around it, has routes for. HEAD is left out, because every GET route has
/// it.
///
/// It is for documents made with [`Document::new`]; a derived one cannot miss a route. axum lists its routes only in its
/// debug text: for each route number first the methods, then the path.
///
/// # Panics
/// If that text has an unexpected format.
#[must_use]
pub fn served(router: &impl Debug) -> BTreeSet<String> {
    let text = format!("{router:?}");
    let (routes, _) = text.split_once("fallback_router").expect("a router's debug text");
    let entries = || routes.split("RouteId(").filter_map(|entry| entry.split_once("): "));
    let mut calls = BTreeSet::new();
    for (id, entry) in entries() {
        let Some((_, methods)) = entry.split_once("allow_header: Bytes(b\"") else {
            continue;
        };
        let (methods, _) = methods.split_once('"').expect("the methods end");
        let path = entries().find_map(|(other, entry)| {
            let path = entry.strip_prefix('"')?.split('"').next()?;
            (other == id).then_some(path)
        });
        let path = path.expect("the route has a path").replace("{*", "{");
        let methods = methods.split(',').filter(|&method| method != "HEAD");
        calls.extend(methods.map(|method| call(method, &path)));
    }
    assert!(!calls.is_empty(), "no routes in {text}");
    calls
}

fn call(method: &str, path: &str) -> String {
    format!("{} {path}", method.to_uppercase())
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::{get, post};

    use super::*;

    #[test]
    fn routes_are_found_in_a_router() {
        let router: Router = Router::new()
            .route("/a", get(|| async {}).post(|| async {}))
            .merge(Router::new().route("/b/{*rest}", post(|| async {})))
            .fallback(|| async {});
        let expected = ["GET /a", "POST /a", "POST /b/{rest}"].map(str::to_owned);
        assert_eq!(served(&router), BTreeSet::from(expected));
    }
}
