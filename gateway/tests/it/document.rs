//! The OpenAPI document and the page `/docs` agree with the responses.

use domain::drone::Drone;
use domain::keys;
use domain::zones::ZonesConfig;
use serde_json::{Value, json};

use crate::world::{World, an_order, status_and_json};

/// Checks that `value` has the type and the required fields of `schema`, and no field that it does not name.
fn assert_described(document: &Value, schema: &Value, value: &Value, at: &str) {
    if let Some(reference) = schema["$ref"].as_str() {
        return assert_described(document, document.pointer(&reference[1..]).unwrap(), value, at);
    }
    if schema["anyOf"][1]["type"] == "null" {
        return assert_described(document, &schema["anyOf"][usize::from(value.is_null())], value, at);
    }
    let kinds: &[&str] = match value {
        Value::Null => &["null"],
        Value::Bool(_) => &["boolean"],
        Value::Number(number) if number.is_f64() => &["number"],
        Value::Number(_) => &["number", "integer"],
        Value::String(_) => &["string"],
        Value::Array(_) => &["array"],
        Value::Object(_) => &["object"],
    };
    let allowed = schema["type"].to_string();
    assert!(kinds.iter().any(|kind| allowed.contains(kind)), "{at} is {value}, not {allowed}");
    for name in schema["required"].as_array().into_iter().flatten() {
        assert!(value.get(name.as_str().unwrap()).is_some(), "{at} lacks {name}");
    }
    for item in value.as_array().into_iter().flatten() {
        assert_described(document, &schema["items"], item, at);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        let named = schema.get("properties").map(|properties| &properties[name]);
        if let Some(schema) = named.or(schema.get("additionalProperties")) {
            assert_described(document, schema, field, &format!("{at}.{name}"));
        }
    }
}

/// Their handlers' return types do not tie them to the document.
#[tokio::test]
async fn raw_json_responses_match_their_schemas() {
    let world = World::start().await;
    let drone = Drone::new(1, &ZonesConfig::rome(2, 2).unwrap());
    world.kv.set(&keys::drone(&drone.id), &drone);
    let mut order = an_order();
    order["reference"] = json!("A-1");
    let request = world.client.post(world.url("/deliveries")).body(order.to_string());
    let (_, delivery) = status_and_json(request.header("dronedispatch-chain", "a.1").send().await.unwrap()).await;
    let is_recorded = async || world.get("/playback?at=1e11").await.1["frames"][0]["drones"][0].is_object();
    world.until("the drone is recorded", is_recorded).await;

    let (_, document) = world.get("/openapi.json").await;
    let paths =
        ["/deliveries", "/deliveries?status=pending", "/deliveries/{id}", "/drones", "/playback?at=1e11", "/cluster"];
    for path in paths {
        let (status, body) = world.get(&path.replace("{id}", delivery["id"].as_str().unwrap())).await;
        assert!(status == 200 && body["count"] != 0, "{path}: {body}");
        let response = &document["paths"][path.split('?').next().unwrap()]["get"]["responses"]["200"];
        assert_described(&document, &response["content"]["application/json"]["schema"], &body, path);
    }
}

#[tokio::test]
async fn the_example_of_the_page_gets_the_response_that_is_shown() {
    let world = World::start().await;
    let page = world.client.get(world.url("/docs")).send().await.unwrap();
    let page = page.text().await.unwrap();
    let mut blocks = page.split("<pre><code>").skip(1).map(|rest| rest.split('<').next().unwrap());
    let command: Vec<_> = blocks.next().unwrap().split('\'').collect();
    let shown: Value = serde_json::from_str(blocks.next().unwrap()).unwrap();

    assert_eq!(command[0], "curl 127.0.0.1:8080/deliveries -H ");
    let (header, key) = command[1].split_once(": ").unwrap();
    let request = world.client.post(world.url("/deliveries")).header(header, key);
    // The load balancer adds this header.
    let request = request.header("x-request-id", shown["request_id"].as_str().unwrap());
    let (status, mut got) = status_and_json(request.body(command[3].to_owned()).send().await.unwrap()).await;
    for varying in ["/id", "/timestamp", "/history/0/at"] {
        *got.pointer_mut(varying).unwrap() = shown.pointer(varying).unwrap().clone();
    }
    assert_eq!((status, got), (201, shown));
}
