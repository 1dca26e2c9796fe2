//! `GET /docs`: the four OpenAPI documents as one page. It is plain HTML, and needs no script and no other server.

use std::sync::LazyLock;

use axum::response::Response;
use domain::zones::ZonesConfig;
use http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use serde_json::Value;
use service::http::openapi::fields;

use super::example::Places;
use super::html::{code, items, markdown, row, table, text};
use super::schema::{kind, notes, referenced, rows};
use crate::dashboard::page::{Page, escaped};

/// The gateway's own document.
pub(crate) const DOCUMENT: &str = include_str!("../../../docs/openapi.json");

/// The Content-Security-Policy: it allows only style sheets from this origin, and no scripts.
const POLICY: &str =
    "default-src 'none'; style-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

static HTML: LazyLock<String> = LazyLock::new(|| page(&apis()));

/// One of the APIs on the page.
struct Api {
    name: &'static str,
    /// Begins its anchors, because the documents share names of operations and schemas.
    prefix: &'static str,
    /// Where it is served, in HTML.
    served: &'static str,
    document: Value,
}

fn apis() -> [Api; 4] {
    let parse = |document| serde_json::from_str(document).expect("tests compare the documents with generated JSON");
    [
        Api {
            name: "Gateway",
            prefix: "",
            served: "The load balancer, port 8080. Document: <a href=\"/openapi.json\"><code>/openapi.json</code></a>.",
            document: parse(DOCUMENT),
        },
        Api {
            name: "Key-value store",
            prefix: "kv-",
            served: "kvfront, port 9000; not the load balancer. Document: <code>/openapi.json</code> on that port.",
            document: parse(include_str!("../../../docs/kv-openapi.json")),
        },
        Api {
            name: "Distributor",
            prefix: "distributor-",
            served: "The load balancer, port 8080, for the paths below <code>/api/v1</code>. The distributor's own port, \
                8300, for all paths. Document: <code>/api/v1/openapi.json</code>.",
            document: parse(include_str!("../../../docs/distributor-openapi.json")),
        },
        Api {
            name: "Workflows",
            prefix: "workflow-",
            served: "The load balancer, port 8080, for <code>workflows</code>, <code>workflow-definitions</code>, \
                <code>events</code>, <code>services</code> and <code>metrics/performance</code> below <code>/api/v1</code>. The workflow service's own port, \
                8400, for all paths. Document: <code>/api/v1/workflows/openapi.json</code>.",
            document: parse(include_str!("../../../docs/workflow-openapi.json")),
        },
    ]
}

/// The page, with example places in the present city.
pub(crate) struct Reference {
    is_closed: bool,
    last: Mutex<Option<(Places, Page)>>,
}

impl Reference {
    pub(crate) fn new(is_closed: bool) -> Self {
        let last = Mutex::new(None);
        Self { is_closed, last }
    }

    /// `GET /docs`.
    pub(crate) fn respond(&self, city: &ZonesConfig, request: &HeaderMap) -> Response {
        let places = Places::of(city, self.is_closed);
        let mut last = self.last.lock();
        last.take_if(|(shown, _)| *shown != places);
        let render = || (places, Page::new(places.fill(&HTML), HeaderValue::from_static(POLICY)));
        last.get_or_insert_with(render).1.respond(request)
    }
}

fn page(apis: &[Api]) -> String {
    let all = |render: fn(&Api) -> String| apis.iter().map(render).collect::<String>();
    let overview = |api: &Api| {
        let link = format!("<a href=\"#{}api\">{}</a>", api.prefix, api.name);
        row(&link, &markdown(&api.document["info"]["summary"]), api.served)
    };
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>DroneDispatch API</title><link rel=\"stylesheet\" href=\"/dashboard/style.css\">\
         <link rel=\"stylesheet\" href=\"/dashboard/docs.css\"></head><body><main class=\"manual\">\
         <h1>DroneDispatch API {version}</h1>\n{example}<h2 id=\"apis\">The four APIs</h2>\n{overview}\
         <nav aria-label=\"Contents\"><h2>Contents</h2><p><a href=\"#example\">Place an order</a></p>\
         <p><a href=\"#apis\">The four APIs</a></p>\n{contents}</nav>\n{references}</main></body></html>\n",
        version = env!("CARGO_PKG_VERSION"),
        example = include_str!("example.html"),
        overview = table("Where they are served, with the default ports", &all(overview)),
        contents = all(Api::contents),
        references = all(Api::reference),
    )
}

impl Api {
    /// Pairs of `METHOD /path`, escaped for HTML, and its operation.
    fn operations(&self) -> impl Iterator<Item = (String, &Value)> {
        fields(&self.document["paths"]).flat_map(|(path, operations)| {
            fields(operations).map(move |(method, it)| (escaped(&format!("{} {path}", method.to_uppercase())), it))
        })
    }

    /// Renders each tag with `heading`, followed by its operations.
    fn by_tag(&self, heading: fn(&Value) -> String, render: impl Fn(&str, &Value) -> String) -> String {
        let mut out = String::new();
        for tag in items(&self.document["tags"]) {
            out += &heading(tag);
            let operations = self.operations().filter(|(_, it)| it["tags"][0] == tag["name"]);
            out.extend(operations.map(|(call, operation)| render(&call, operation)));
        }
        out
    }

    fn contents(&self) -> String {
        let Self { name, prefix, .. } = self;
        let link = |anchor: &str, label: &str| format!("<li><a href=\"#{prefix}{anchor}\">{label}</a></li>\n");
        let operations = self.by_tag(
            |tag| format!("<li class=\"tag\">{}</li>", text(&tag["name"])),
            |call, operation| link(&text(&operation["operationId"]), call),
        );
        let open = if prefix.is_empty() { " open" } else { "" };
        let general = link("api", "Overview") + &link("errors", "Common errors") + &link("shapes", "Schemas");
        format!("<details{open}><summary>{name}</summary><ul>{general}{operations}</ul></details>\n")
    }

    fn reference(&self) -> String {
        let Self { name, prefix, served, document } = self;
        let errors = self.operations().next().map_or_else(String::new, |(_, any)| self.responses(any, true));
        let operations = self.by_tag(
            |tag| format!("<h3>{}</h3>{}", text(&tag["name"]), markdown(&tag["description"])),
            |call, operation| self.operation(call, operation),
        );
        let mut out = format!(
            "<h2 id=\"{prefix}api\">{name}</h2><p><strong>Served by:</strong> {served}</p>{}\
             <h3 id=\"{prefix}errors\">Common errors</h3>{}{operations}<h3 id=\"{prefix}shapes\">Schemas</h3>\n",
            markdown(&document["info"]["description"]),
            table("Any operation may return these", &errors),
        );
        for (name, schema) in fields(&document["components"]["schemas"]) {
            let (name, kind) = (escaped(name), kind(schema, prefix));
            out += &format!("<h4 id=\"{prefix}{name}\">{name}</h4>{}", notes(schema));
            if kind != "object" {
                out += &format!("<p>Type: {kind}</p>");
            }
            out += &table("Fields", &rows(schema, "", prefix));
        }
        out
    }

    fn operation(&self, call: &str, operation: &Value) -> String {
        let mut request = String::new();
        let optional = |part: &Value| if part["required"] == true { "" } else { ", optional" };
        for parameter in items(&operation["parameters"]) {
            let (name, location) = (code(&parameter["name"]), text(&parameter["in"]));
            let name = format!("{name} <small>{location}{}</small>", optional(parameter));
            request += &row(&name, &kind(&parameter["schema"], self.prefix), &notes(parameter));
        }
        if let Some(body) = operation.get("requestBody") {
            let schema = &body["content"]["application/json"]["schema"];
            let named = referenced(schema).map_or(schema, |name| &self.document["components"]["schemas"][name]);
            request += &self.body(&format!("body{}", optional(body)), body, &notes(named));
        }
        format!(
            "<h4 id=\"{}{}\"><code>{call}</code></h4>{}{}{}{}",
            self.prefix,
            text(&operation["operationId"]),
            markdown(&operation["summary"]),
            markdown(&operation["description"]),
            table("Request", &request),
            table("Responses", &self.responses(operation, false)),
        )
    }

    /// The rows of an operation's responses: either the errors that all operations have, or the others.
    fn responses(&self, operation: &Value, common: bool) -> String {
        let mut out = String::new();
        for (status, response) in fields(&operation["responses"]) {
            let error = referenced(response).map(|name| &self.document["components"]["responses"][name]);
            let mut operations = fields(&self.document["paths"]).flat_map(|(_, methods)| fields(methods));
            let is_common_error = error.is_some() && operations.all(|(_, it)| it["responses"].get(status).is_some());
            if common != is_common_error {
                continue;
            }
            let response = error.unwrap_or(response);
            out += &self.body(&escaped(status), response, &notes(response));
            for (name, header) in fields(&response["headers"]) {
                let name = format!("<code>{}</code> <small>header of {}</small>", escaped(name), escaped(status));
                out += &row(&name, &kind(&header["schema"], self.prefix), &notes(header));
            }
        }
        out
    }

    /// The row of a request body or a response, and those of its fields if its schema has no name.
    fn body(&self, name: &str, body: &Value, notes: &str) -> String {
        match fields(&body["content"]).next() {
            Some((media_type, content)) if media_type == "application/json" => {
                let schema = &content["schema"];
                row(name, &kind(schema, self.prefix), notes) + &rows(schema, "", self.prefix)
            }
            Some((media_type, _)) => row(name, &escaped(media_type), notes),
            None => row(name, "no body", notes),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_page_has_every_operation_and_schema_and_only_local_links() {
        let apis = apis();
        let page = page(&apis);
        let values = |attribute| page.split(attribute).skip(1).map(|rest| rest.split('"').next().unwrap());
        let mut anchors = BTreeSet::new();
        for id in values(" id=\"") {
            assert!(anchors.insert(id), "{id} occurs twice");
        }
        for api in &apis {
            for (call, operation) in api.operations() {
                let id = text(&operation["operationId"]);
                assert!(page.contains(&format!("id=\"{}{id}\"><code>{call}</code>", api.prefix)), "{call}");
            }
            for (name, _) in fields(&api.document["components"]["schemas"]) {
                assert!(anchors.contains(format!("{}{name}", api.prefix).as_str()), "{name}");
            }
        }
        for released in ["errors", "shapes", "createDelivery", "Delivery"] {
            assert!(anchors.contains(released), "{released}");
        }
        for link in values(" href=\"") {
            assert!(link.strip_prefix('#').map_or(link.starts_with('/'), |id| anchors.contains(id)), "{link}");
        }
        assert!(!page.contains("<script") && !page.contains(" src=") && !page.contains('`'));
        assert_eq!(page.matches("<table>").count(), page.matches("</table>").count());
    }
}
