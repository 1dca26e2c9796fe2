//! The document as a page: plain HTML, made here, so that it needs no script and nothing from elsewhere.

use std::fmt::Write;
use std::sync::LazyLock;

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use serde_json::Value;
use service::http::openapi::fields;

use super::DOCUMENT;

/// The Content-Security-Policy: it allows only style sheets from this origin, and no scripts.
const POLICY: &str =
    "default-src 'none'; style-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The page, rendered once. The document always parses, because a test compares it with the code.
static PAGE: LazyLock<Bytes> = LazyLock::new(|| page(&serde_json::from_str(DOCUMENT).unwrap_or_default()).into());

/// `GET /docs`.
pub(crate) async fn docs() -> Response {
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8")),
        (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
        (CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY)),
        (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    ];
    (headers, PAGE.clone()).into_response()
}

fn page(document: &Value) -> String {
    let mut out = String::new();
    let info = &document["info"];
    let title = Html(&info["title"]);
    // Writing to a `String` cannot fail; likewise below.
    let _ = write!(
        out,
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>{title} API</title><link rel=\"stylesheet\" href=\"/dashboard/style.css\">\
         <link rel=\"stylesheet\" href=\"/dashboard/docs.css\"></head><body><main class=\"manual\">\
         <h1>{title} API {}</h1><p>{}</p><p>{}</p>\
         <p><a href=\"/dashboard\">Dashboard</a> · For programs: <a href=\"/openapi.json\">openapi.json</a></p>\n",
        Html(&info["version"]),
        Prose(&info["summary"]),
        Prose(&info["description"]),
    );
    write_contents(&mut out, document);
    out.push_str("<h2 id=\"errors\">Errors of any call</h2>\n<table><tbody>\n");
    // `/health` has no errors of its own, so its errors are those of any call.
    let of_any = &document["paths"]["/health"]["get"]["responses"];
    for (status, response) in fields(of_any).filter(|(_, response)| is_error(response)) {
        write_response(&mut out, document, status, response);
    }
    out.push_str("</tbody></table>\n");
    for tag in document["tags"].as_array().into_iter().flatten() {
        let _ = writeln!(out, "<h2>{}</h2>", Prose(&tag["description"]));
        for (path, method, operation) in operations_of(document, tag) {
            write_operation(&mut out, document, (path, method), operation, of_any);
        }
    }
    out.push_str("<h2 id=\"shapes\">Shapes</h2>\n");
    for (name, schema) in fields(&document["components"]["schemas"]) {
        let _ = writeln!(out, "<h3 id=\"{0}\">{0}</h3>", Escaped(name));
        write_schema(&mut out, schema);
    }
    out.push_str("</main></body></html>\n");
    out
}

/// Path, method and description of the operations under a tag.
fn operations_of<'a>(document: &'a Value, tag: &Value) -> Vec<(&'a str, &'a str, &'a Value)> {
    let all = fields(&document["paths"]).flat_map(|(path, operations)| {
        fields(operations).map(|(method, operation)| (path.as_str(), method.as_str(), operation))
    });
    all.filter(|(.., operation)| operation["tags"][0] == tag["name"])
        .collect()
}

fn write_contents(out: &mut String, document: &Value) {
    out.push_str(
        "<nav aria-label=\"Contents\"><h2>Contents</h2><ul><li><a href=\"#errors\">Errors of any call</a></li>\n",
    );
    for tag in document["tags"].as_array().into_iter().flatten() {
        let _ = write!(out, "<li>{}<ul>", Prose(&tag["description"]));
        for (path, method, operation) in operations_of(document, tag) {
            let (id, call) = (
                Html(&operation["operationId"]),
                format!("{} {path}", method.to_uppercase()),
            );
            let _ = write!(out, "<li><a href=\"#{id}\">{}</a></li>", Escaped(&call));
        }
        out.push_str("</ul></li>\n");
    }
    out.push_str("<li><a href=\"#shapes\">Shapes</a></li></ul></nav>\n");
}

fn write_operation(
    out: &mut String,
    document: &Value,
    (path, method): (&str, &str),
    operation: &Value,
    of_any: &Value,
) {
    let _ = writeln!(
        out,
        "<h3 id=\"{}\"><code>{} {}</code></h3><p>{}</p>",
        Html(&operation["operationId"]),
        Escaped(&method.to_uppercase()),
        Escaped(path),
        Prose(&operation["summary"]),
    );
    out.push_str("<table><tbody>\n");
    if operation["parameters"].get(0).is_some() || operation.get("requestBody").is_some() {
        out.push_str("<tr><th colspan=\"3\">Takes</th></tr>\n");
    }
    for parameter in operation["parameters"].as_array().into_iter().flatten() {
        let _ = writeln!(
            out,
            "<tr><td><code>{}</code> ({})</td><td>{}</td><td>{}</td></tr>",
            Html(&parameter["name"]),
            Html(&parameter["in"]),
            kind(&parameter["schema"]),
            Prose(&parameter["description"]),
        );
    }
    let body = &operation["requestBody"]["content"]["application/json"]["schema"];
    if let Some(name) = name_of(body) {
        let example = &document["components"]["schemas"][name]["examples"][0];
        let _ = writeln!(
            out,
            "<tr><td>body</td><td>{}</td><td><code>{}</code></td></tr>",
            kind(body),
            Escaped(&example.to_string())
        );
    }
    out.push_str("<tr><th colspan=\"3\">Answers</th></tr>\n");
    for (status, response) in fields(&operation["responses"]) {
        if !is_error(response) || of_any.get(status).is_none() {
            write_response(out, document, status, response);
        }
    }
    out.push_str("</tbody></table>\n");
}

/// Whether this is one of the errors that the document describes in one place.
fn is_error(response: &Value) -> bool {
    response.get("$ref").is_some()
}

fn write_response(out: &mut String, document: &Value, status: &str, response: &Value) {
    let response = match name_of(response) {
        Some(name) => &document["components"]["responses"][name],
        None => response,
    };
    let content = fields(&response["content"]).next();
    let (media_type, schema) = content.map_or(("", &Value::Null), |(name, content)| {
        (name.as_str(), &content["schema"])
    });
    let _ = writeln!(
        out,
        "<tr><td>{}</td><td>{} {}</td><td>{}</td></tr>",
        Escaped(status),
        Escaped(if media_type == "application/json" {
            ""
        } else {
            media_type
        }),
        kind(schema),
        Prose(&response["description"]),
    );
}

fn write_schema(out: &mut String, schema: &Value) {
    out.push_str("<table><tbody>\n");
    let required = schema["required"].as_array();
    for (name, field) in fields(&schema["properties"]) {
        let must = required.is_some_and(|names| names.iter().any(|one| one == name));
        let _ = writeln!(
            out,
            "<tr><td><code>{}</code>{}</td><td>{}</td><td>{}</td></tr>",
            Escaped(name),
            if must { "" } else { " (optional)" },
            kind(field),
            Prose(&field["description"]),
        );
    }
    out.push_str("</tbody></table>\n");
}

/// A short description of a schema's type, in HTML.
fn kind(schema: &Value) -> String {
    if let Some(name) = name_of(schema) {
        return format!("<a href=\"#{0}\">{0}</a>", Escaped(name));
    }
    if let Some(allowed) = schema["enum"].as_array() {
        let names: Vec<String> = allowed
            .iter()
            .map(|one| format!("<code>{}</code>", Html(one)))
            .collect();
        return names.join(", ");
    }
    let mut text = match &schema["type"] {
        Value::Array(types) => types
            .iter()
            .map(|one| Html(one).to_string())
            .collect::<Vec<_>>()
            .join(" or "),
        one => Html(one).to_string(),
    };
    if schema["type"] == "array" {
        let _ = write!(text, " of {}", kind(&schema["items"]));
    }
    for (limit, words) in [
        ("minimum", "from"),
        ("exclusiveMinimum", "above"),
        ("maximum", "to"),
        ("maxLength", "up to"),
        ("default", "default"),
    ] {
        if let Some(value) = schema.get(limit) {
            let _ = write!(text, " {words} {}", Html(value));
        }
    }
    text
}

fn name_of(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

/// A value as text of a page: nothing for null, texts without quotes.
struct Html<'a>(&'a Value);

/// A description, whose parts between backticks become code. The document uses no other Markdown.
struct Prose<'a>(&'a Value);

impl std::fmt::Display for Prose<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut parts = self.0.as_str().unwrap_or_default().split('`').map(Escaped).enumerate();
        parts.try_for_each(|(index, part)| {
            if index % 2 == 0 {
                part.fmt(f)
            } else {
                write!(f, "<code>{part}</code>")
            }
        })
    }
}

/// Text that cannot become markup.
struct Escaped<'a>(&'a str);

impl std::fmt::Display for Html<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Value::Null => Ok(()),
            Value::String(text) => Escaped(text).fmt(f),
            other => Escaped(&other.to_string()).fmt(f),
        }
    }
}

impl std::fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for c in self.0.chars() {
            match c {
                '&' => f.write_str("&amp;")?,
                '<' => f.write_str("&lt;")?,
                '>' => f.write_str("&gt;")?,
                '"' => f.write_str("&quot;")?,
                c => f.write_char(c)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_operation_and_shape_is_on_the_page() {
        let page = std::str::from_utf8(&PAGE).unwrap();
        let document: Value = serde_json::from_str(DOCUMENT).unwrap();
        for (path, operations) in fields(&document["paths"]) {
            for (method, _) in fields(operations) {
                assert!(
                    page.contains(&format!("<code>{} {path}</code>", method.to_uppercase())),
                    "{path}"
                );
            }
        }
        for (name, _) in fields(&document["components"]["schemas"]) {
            assert!(page.contains(&format!("id=\"{name}\"")), "{name}");
        }
        assert!(!page.contains("http://") && !page.contains("https://") && !page.contains("<script"));
        assert_eq!(page.matches("<table>").count(), page.matches("</table>").count());
    }

    #[test]
    fn text_does_not_become_markup() {
        assert_eq!(
            Prose(&json!("<a> `<b>`")).to_string(),
            "&lt;a&gt; <code>&lt;b&gt;</code>"
        );
        assert_eq!(Html(&json!("<b>&\"")).to_string(), "&lt;b&gt;&amp;&quot;");
        assert_eq!(
            kind(&json!({"type": "integer", "minimum": 1, "maximum": 9})),
            "integer from 1 to 9"
        );
    }
}
