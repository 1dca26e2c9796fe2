use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::document::named;
use super::{About, Document};
use crate::auth::Right;
use crate::http::route::{Route, get, post, put};
use crate::http::{ApiError, Created, Effect, Json, Path, Query, Routes};

/// A note, as [`create`] takes
/// it, with [links](Kind), `[code]` and [a page](https://example.com/).
///
/// - one
///   item
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Note {
    #[serde(default)]
    text: Option<String>,
    size: u32,
    kind: Kind,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Folder {
    notes: Vec<Note>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Plain,
    /// Read it first.
    Urgent,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Filter {
    /// Only this kind.
    kind: Option<Kind>,
    #[schemars(range(min = 1, max = 10))]
    limit: u64,
}

#[derive(JsonSchema)]
struct Error {}

async fn create(State(()): State<()>, Json(folder): Json<Folder>) -> Result<Created<Folder>, ApiError> {
    Ok(Created(folder))
}

async fn find(_: Path<(String, u8)>, _: Query<Filter>) -> (StatusCode, Json<Kind>) {
    (StatusCode::OK, Json(Kind::Plain))
}

async fn untyped() -> Response {
    ().into_response()
}

fn document(routes: &Routes) -> Value {
    let about =
        About { title: "Notes", version: "1", summary: "", description: "", tags: &[("notes", "")], errors: &[] };
    Document::derive::<Error>(&about, [routes.table()]).json
}

fn document_of(route: Route<()>) -> Value {
    document(&Routes::new().group("notes", [route]))
}

#[test]
fn bodies_follow_from_the_signature_in_each_direction() {
    let document = document_of(post("/folders", Right::Admin, create).doc("create", "Create"));
    let (operation, schemas) = (&document["paths"]["/folders"]["post"], &document["components"]["schemas"]);
    let schema = |body: &Value| body["content"]["application/json"]["schema"].clone();
    assert_eq!(schema(&operation["requestBody"]), named("Folder"));
    assert_eq!(schema(&operation["responses"]["201"]), named("FolderOutput"));
    assert!(operation["responses"]["200"].is_null() && operation["responses"]["413"].is_object());
    assert_eq!(schemas["FolderOutput"]["properties"]["notes"]["items"], named("NoteOutput"));

    let (request, response) = (&schemas["Note"], &schemas["NoteOutput"]);
    assert_eq!(request["required"], json!(["size", "kind"]));
    assert_eq!(response["required"], json!(["text", "size", "kind"]));
    assert_eq!(request["additionalProperties"], false);
    assert!(response["additionalProperties"].is_null());
    let size = json!({"type": "integer", "minimum": 0, "maximum": u32::MAX});
    let expected = json!({"text": {"type": ["string", "null"]}, "size": size, "kind": named("Kind")});
    assert_eq!(request["properties"], expected);
    assert_eq!(response["properties"]["kind"], named("Kind"));
    let kind = json!({"type": "string", "enum": ["plain", "urgent"], "description": "- `urgent`: Read it first."});
    assert_eq!(schemas["Kind"], kind);
    assert_eq!(
        request["description"],
        "A note, as `create` takes it, with links, `[code]` and [a page](https://example.com/).\n\n- one item"
    );
}

#[test]
fn the_body_of_a_bulk_route_allows_no_other_fields() {
    let route = post("/folders", Right::Admin, create).doc("create", "Create");
    let document = document_of(route.effect(Effect::Bulk));
    let body = &document["paths"]["/folders"]["post"]["requestBody"]["content"]["application/json"];
    let expected = json!({"$ref": "#/components/schemas/Folder", "unevaluatedProperties": false});
    assert_eq!(body["schema"], expected);
}

#[test]
fn parameters_statuses_and_prefixes_are_described() {
    let route = put("/{folder}/{*page}", Right::Admin, find)
        .doc("find", "Find")
        .example("folder", "inbox")
        .required_header::<String>("X-Sure", "Any value")
        .returns(202, "Later");
    let routes = Routes::new().group("notes", [route]);
    let hidden = Routes::new().get("/page", Right::Public, untyped).hidden();
    let document = document(&hidden.nest("/v1", routes.id_suffix("V1")));
    assert!(document["paths"]["/page"].is_null());
    let operation = &document["paths"]["/v1/{folder}/{page}"]["put"];
    assert_eq!(operation["operationId"], "findV1");
    assert!(operation["responses"]["200"].is_null() && operation["responses"]["202"].is_object());
    let expected = json!([
        {"name": "folder", "in": "path", "required": true, "example": "inbox", "schema": {"type": "string", "minLength": 1}},
        {"name": "page", "in": "path", "required": true, "schema": {"type": "integer", "minimum": 0, "maximum": 255}},
        {"name": "kind", "in": "query", "description": "Only this kind.\n\n- `urgent`: Read it first.",
            "schema": {"type": "string", "enum": ["plain", "urgent"]}},
        {"name": "limit", "in": "query", "required": true, "schema": {"type": "integer", "minimum": 1, "maximum": 10}},
        {"name": "X-Sure", "in": "header", "required": true, "description": "Any value", "schema": {"type": "string"}},
    ]);
    assert_eq!(operation["parameters"], expected);
}

#[test]
#[should_panic(expected = "GET /page is not described")]
fn an_undescribed_route_fails() {
    document(&Routes::new().get("/page", Right::Public, untyped));
}

#[test]
#[should_panic(expected = "GET /page has no response")]
fn a_route_without_a_response_fails() {
    document_of(get("/page", Right::Public, untyped).doc("page", "Page"));
}

#[test]
#[should_panic(expected = "two types claim the schema name Folder")]
fn a_name_collision_between_request_and_response_fails() {
    #[derive(JsonSchema)]
    #[schemars(rename = "Folder")]
    struct Other {}

    let route = post("/folders", Right::Admin, untyped).doc("create", "Create");
    document_of(route.request::<Folder>().response::<Other>(200, "Done"));
}
