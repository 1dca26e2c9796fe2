use std::collections::BTreeMap;

use axum::body::to_bytes;
use axum::response::IntoResponse;
use http::StatusCode;
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use serde_json::json;
use serde_json::value::RawValue;

use super::*;
use crate::auth::Right;
use crate::http::{Json, Query, Routes, Server, route};
use crate::metrics::Metrics;
use crate::{Shutdown, Tasks};

#[derive(Debug, Deserialize, schemars::JsonSchema)]
struct Stop {
    #[serde(default, alias = "latitude")]
    lat: f64,
}

#[derive(Debug, Deserialize)]
struct Trip {
    weight: u8,
    #[serde(default)]
    stops: Vec<Option<Stop>>,
    #[serde(default)]
    named: BTreeMap<String, Stop>,
    #[serde(default)]
    destinations: Vec<String>,
    data: Option<Box<RawValue>>,
}

#[derive(Debug, Deserialize, schemars::JsonSchema)]
struct Page {
    limit: Option<u8>,
}

async fn trip(warnings: Warnings, Query(page): Query<Page>, Json(trip): Json<Trip>) -> Result<Response, ApiError> {
    warnings.reject_misspelt(&["destinations"])?;
    let stops = trip.stops.iter().flatten().chain(trip.named.values());
    let read = json!([page.limit, trip.weight, stops.map(|stop| stop.lat).sum::<f64>(), trip.destinations]);
    let data = trip.data.as_deref().map_or("null", RawValue::get);
    let body = format!(r#"{{"read":{read},"warnings":["own"],"data":{data}}}"#);
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

/// The status, the warnings in headers, and the body.
async fn post(target: &str, body: &str) -> (StatusCode, Vec<String>, String) {
    send(http::Request::post(target), body).await
}

async fn send(request: http::request::Builder, body: &str) -> (StatusCode, Vec<String>, String) {
    let described = [Effect::Read, Effect::Stop, Effect::Change, Effect::Bulk].map(|effect| {
        let bare = route::post(&format!("/{effect:?}/bare"), Right::Public, async || Json(1));
        let typed =
            route::post(&format!("/{effect:?}/typed"), Right::Public, async |_: Query<Page>, _: Json<Stop>| Json(1));
        [bare.effect(effect), typed.effect(effect).header::<String>("If-Match", "")]
    });
    let routes = Routes::new()
        .group("effects", described.into_iter().flatten())
        .post("/trip", Right::Public, trip)
        .post("/list", Right::Public, async || Json([1]))
        .post("/empty", Right::Public, async || Json(json!({})));
    let router = Server::new(Tasks::new(Shutdown::new()), Metrics::new("test"), 1 << 20, None).router(routes);
    let request = request.body(Body::from(body.to_owned())).unwrap();
    let (head, body) = TowerToHyperService::new(router).call(request).await.unwrap().into_parts();
    let headers = head.headers.get_all(WARNING_HEADER).iter();
    let headers = headers.map(|value| value.to_str().unwrap().to_owned()).collect();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    (head.status, headers, String::from_utf8(body.to_vec()).unwrap())
}

#[tokio::test]
async fn a_correct_request_gets_no_warning() {
    let body = r#"{"weight":1,"stops":[{"latitude":2}],"data":{"any":{"thing":1}}}"#;
    let (status, headers, body) = post("/trip?limit=3", body).await;
    assert_eq!((status, headers), (StatusCode::OK, vec![]));
    assert!(body.starts_with(r#"{"read":[3,1,2.0,[]],"warnings":["own"],"#), "{body}");
    assert_eq!(post("/empty?", "{}").await, (StatusCode::OK, vec![], "{}".to_owned()));
}

#[tokio::test]
async fn unknown_names_are_reported_with_path_and_nearest_name() {
    let body =
        r#"{"weight":1,"stops":[null,{"lt":1,"lat":2}],"named":{"a":{"x":1}},"data":12345678901234567890123.10}"#;
    let (status, headers, body) = post("/trip?limt=1&limt=2", body).await;
    let expected = [
        r#"unknown parameter "limt" is ignored; did you mean "limit"?"#,
        r#"unknown field "stops[1].lt" is ignored; did you mean "lat"?"#,
        r#"unknown field "named.a.x" is ignored; expected one of lat, latitude"#,
    ];
    assert_eq!((status, headers), (StatusCode::OK, expected.map(str::to_owned).into()));
    let warnings = json!([&["own"][..], &expected].concat());
    let whole = format!(r#"{{"read":[null,1,2.0,[]],"warnings":{warnings},"data":12345678901234567890123.10}}"#);
    assert_eq!(body, whole);
}

#[tokio::test]
async fn a_route_without_query_or_body_says_that_it_ignored_them() {
    let (_, headers, body) = post("/list?force=1", r#"{"reason":"x"}"#).await;
    let expected = ["the request body is ignored; this route takes none", r#"unknown parameter "force" is ignored"#];
    assert_eq!((headers, body.as_str()), (expected.map(str::to_owned).into(), "[1]"));
    let (_, _, body) = post("/empty?force=1", "").await;
    assert_eq!(body, json!({"warnings": [expected[1]]}).to_string());
}

#[tokio::test]
async fn an_error_names_the_misspelt_field_that_caused_it() {
    let (status, _, body) = post("/trip", r#"{"wieght":1}"#).await;
    assert_eq!(status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(body.contains("missing field") && body.contains("wieght"), "{body}");
}

#[tokio::test]
async fn a_misspelt_limit_is_rejected_however_many_unknown_fields_precede_it() {
    let (status, headers, body) = post("/trip", r#"{"weight":1,"destination":["a"]}"#).await;
    assert_eq!((status, headers), (StatusCode::BAD_REQUEST, vec![]));
    assert!(body.contains(r#"did you mean \"destinations\"?"#), "{body}");
    let many: String = (0..2_000).map(|n| format!(r#""x{n}":0,"#)).collect();
    let (status, ..) = post("/trip", &format!(r#"{{"weight":1,{many}"destination":["a"]}}"#)).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn an_extra_field_in_every_item_gets_one_warning() {
    let body = json!({"weight": 1, "stops": vec![json!({"note": "x"}); 2_000]});
    let (status, headers, _) = post("/trip", &body.to_string()).await;
    assert_eq!((status, headers.len()), (StatusCode::OK, 1), "{headers:?}");
}

#[tokio::test]
async fn headers_stay_short_and_printable() {
    let name = "ü\\r\\n".repeat(500);
    let many: String = (0..90).map(|n| format!(r#""{n}{name}":0,"#)).collect();
    let (status, headers, body) = post("/trip", &format!(r#"{{{many}"weight":1}}"#)).await;
    assert_eq!(status, StatusCode::OK);
    assert!(headers.concat().len() < 2_100, "{headers:?}");
    assert!(headers.last().unwrap().ends_with(" more warnings"));
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!(body["warnings"].as_array().unwrap().len(), 91);
}

#[tokio::test]
async fn the_effect_decides_between_a_warning_and_a_rejection() {
    let (restriction, other) = (&["Change", "Bulk"][..], &["Bulk"][..]);
    for (query, header, body, rejecting) in [
        ("dry_run", "accept", "{}", restriction),
        ("dry-rnu=1", "accept", "{}", restriction),
        ("version=3", "accept", "{}", restriction),
        ("", "if-none-match", "{}", restriction),
        ("", "x-dry-run", "{}", restriction),
        ("", "accept", r#"{"isDryRun":true}"#, restriction),
        ("", "accept", "\u{feff}{\"ifStatus\":1}", restriction),
        ("", "accept", r#"{"a":1,"options":{"validate_only":true}}"#, restriction),
        ("drone=1", "accept", "{}", other),
        ("", "accept", r#"{"version":1,"iface":1,"rerun":1,"dry_ice":1,"expected_at":1}"#, other),
    ] {
        for effect in ["Read", "Stop", "Change", "Bulk"] {
            for route in ["bare", "typed"] {
                let target = format!("/{effect}/{route}?{query}");
                let (status, warnings, text) = send(http::Request::post(&target).header(header, "*"), body).await;
                let is_right = if rejecting.contains(&effect) {
                    status == 400 && text.contains("nothing was done")
                } else {
                    status == 200 && !warnings.is_empty()
                };
                assert!(is_right, "{target} {header} {body}: {status} {text}");
            }
        }
    }
}

#[tokio::test]
async fn a_bulk_route_takes_only_what_it_declares_and_empty_bodies() {
    let declared = http::Request::post("/Bulk/typed?limit=1").header("if-match", "*");
    let accepted = (StatusCode::OK, vec![], "1".to_owned());
    assert_eq!(send(declared, r#"{"lat":1}"#).await, accepted);
    for body in ["", "\n", "{ }", "null"] {
        assert_eq!(post("/Bulk/bare?", body).await, accepted, "{body}");
    }
    for body in ["7", "[]", "a=1", "{", &" ".repeat(100_000)] {
        assert_eq!(post("/Bulk/bare", body).await.0, 400, "{body:.9}");
    }
    assert_eq!(post("/Change/bare", "a=1&dry_run=1").await.0, 400);
}

#[test]
fn an_error_has_the_path_that_serde_path_to_error_finds() {
    use std::collections::BTreeMap;

    #[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    #[serde(deny_unknown_fields)]
    struct Point {
        x: u8,
        y: u8,
    }
    #[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    enum Shape {
        Empty,
        Dot(Point),
        Line(Point, Point),
        Circle { radius: u8 },
    }
    #[derive(Deserialize, Default, PartialEq)]
    #[serde(default)]
    struct Drawing {
        points: Vec<Option<Point>>,
        pair: (u8, u8),
        named: BTreeMap<String, Shape>,
        numbered: BTreeMap<u8, Point>,
        counts: BTreeMap<Shape, u8>,
    }
    for json in [
        r#"{"pair":[1,2],"pair":[1,2]}"#,
        r#"{"pair":[1]}"#,
        r#"{"other":{"a":1},"pair":[1,-2]}"#,
        r#"{"points":3}"#,
        r#"{"points":[null,{"x":1}]}"#,
        r#"{"points":[{"x":1,"x":1}]}"#,
        r#"{"points":[{"x":1,"y":2},{"x":1,"y":"2"}]}"#,
        r#"{"points":[{"x":1,"ž":2}]}"#,
        r#"{"points":[[1,300]]}"#,
        r#"{"named":{"ä":"Empty","b":"Square"}}"#,
        r#"{"named":{"a":{"Empty":1}}}"#,
        r#"{"named":{"a":"Dot"}}"#,
        r#"{"named":{"a":{"Dot":{"x":true}}}}"#,
        r#"{"named":{"a":{"Line":[[1,2],{}]}}}"#,
        r#"{"named":{"a":{"Circle":{"radius":1}},"b":{"Circle":{"radius":-1}}}}"#,
        r#"{"numbered":{"7":{"x":null}}}"#,
    ] {
        let mut reader = serde_json::Deserializer::from_str(json);
        let expected = serde_path_to_error::deserialize::<_, Drawing>(&mut reader).err().unwrap();
        let found = Warnings::default().parse::<Drawing>("", json.as_bytes()).err().unwrap();
        assert_eq!(found.path, expected.path().to_string().trim_start_matches('.'), "{json}");
        assert_eq!(found.error.to_string(), expected.inner().to_string());
    }
    // That crate writes `?` for a key that is an enum.
    let found = Warnings::default().parse::<Drawing>("", br#"{"counts":{"Empty":"1"}}"#);
    assert_eq!(found.err().unwrap().path, "counts.Empty");
}

#[tokio::test]
async fn no_encoding_hides_a_condition_from_a_route_without_a_body() {
    let wide = |text: &str| -> String { text.chars().flat_map(|letter| [letter, '\0']).collect() };
    let declared = || http::Request::post("/Change/bare").header(CONTENT_TYPE, "application/json; charset=utf-16");
    let condition = r#"{"validate_only":true}"#;
    let rejection = post("/Change/bare", condition).await;
    assert!(rejection.0.is_client_error(), "{rejection:?}");
    assert_eq!(send(declared(), &wide(condition)).await, rejection);
    assert_eq!(post("/Change/bare", &wide(condition)).await.0, StatusCode::UNSUPPORTED_MEDIA_TYPE);
    assert_eq!(send(declared(), &wide("{}")).await.0, StatusCode::OK);
}
