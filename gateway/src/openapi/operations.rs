//! The API's operations and their responses.

use domain::delivery::DeliveryStatus;
use serde_json::{Value, json};
use service::http::openapi::{Operation, SERVICE_TAG, named};

use crate::cluster::CHAOS_HEADER;
use crate::listing::{AFTER_MAX, LIMIT_DEFAULT, LIMIT_MAX};
use crate::submit::{IDEMPOTENCY_KEY_MAX_BYTES, IDEMPOTENCY_KEY_NAME};

pub(super) fn paths() -> Value {
    json!({
        "/deliveries": {"get": list_deliveries(), "post": create_delivery()},
        "/deliveries/{id}": {"get": get_delivery(), "delete": cancel_delivery()},
        "/deliveries/{id}/route": {"get": Operation::new("getRoute", "deliveries", "A parcel's way round the no-fly zones")
            .with(id("01a1fcdb-cf0a-747f-8ff7-325d53dafb5d"))
            .json(200, "The way, for the zones as they are now", named("Route"))
            .done(&[404, 422])},
        "/track/{id}": {"get": Operation::new("trackDelivery", "deliveries", "One delivery, for its customer")
            .with(json!({"name": "id", "in": "path", "required": true, "schema": {"type": "string", "minLength": 1},
                "description": "The page itself says when there is no such delivery"}))
            .body(200, "A page with status, map and expected time", "text/html", json!({"type": "string"}))
            .done(&[404])},
        "/drones": {"get": Operation::new("listDrones", "fleet", "All drones")
            .json(200, "The fleet", named("Drones"))
            .done(&[])},
        "/drones/{id}": {"get": Operation::new("getDrone", "fleet", "One drone")
            .with(id("drone-1"))
            .json(200, "The drone", named("Drone"))
            .done(&[404, 422])},
        "/zones": {"get": Operation::new("getZones", "fleet", "The grid over Rome")
            .json(200, "The grid", named("Zones"))
            .done(&[])},
        "/stats": {"get": Operation::new("getStats", "watching", "Counts, times, and the newest events")
            .json(200, "The figures", named("Stats"))
            .done(&[])},
        "/events": {"get": events()},
        "/playback": {"get": Operation::new("getPlayback", "watching", "The fleet and the counts at a moment of the last 15 minutes")
            .with(json!({"name": "at", "in": "query", "description": "Unix seconds; by default the oldest moment", "schema": {"type": "number"}}))
            .json(200, "The frame that shows the moment, or else the oldest, and some that follow", named("Playback"))
            .done(&[422])},
        "/cluster": {"get": Operation::new("getCluster", "cluster", "What the KV, the load balancer and RabbitMQ say of themselves")
            .json(200, "Each source's word, or why there is none", named("Cluster"))
            .done(&[])},
        "/cluster/ring": {"get": Operation::new("getRing", "cluster", "Where the KV's keys live")
            .json(200, "kvfront's answer to `GET /ring`; on etcd there is none", json!({"type": "object"}))
            .done(&[404])},
        "/cluster/keys/{key}": {"get": Operation::new("explainKey", "cluster", "What each node of the KV has of a key")
            .with(key())
            .json(200, "kvfront's answer to `GET /explain/{key}`, with the values for deliveries, drones and zones", json!({"type": "object"}))
            .done(&[404, 422])},
        "/chaos": {"get": Operation::new("listChaos", "cluster", "What can be broken, and how it is; 404 unless the system runs with `CHAOS=1`")
            .json(200, "The services", named("Chaos"))
            .done(&[404])},
        "/chaos/{service}/{action}": {"post": break_service()},
        "/health": {"get": Operation::new("getHealth", SERVICE_TAG, "Whether the process answers")
            .json(200, "It does", json!({"type": "object", "required": ["status"], "properties": {"status": {"const": "ok"}}}))
            .done(&[])},
        "/docs": {"get": Operation::new("getDocs", SERVICE_TAG, "This document, for people")
            .body(200, "A page", "text/html", json!({"type": "string"}))
            .done(&[])},
    })
}

fn create_delivery() -> Value {
    let key = json!({
        "name": IDEMPOTENCY_KEY_NAME,
        "in": "header",
        "description": "The first order with a key is answered with 201, every repetition within a day with 200 and the same id; another order under \
            the same key with 422",
        "schema": {"type": "string", "minLength": 1, "maxLength": IDEMPOTENCY_KEY_MAX_BYTES, "pattern": "^[!-~]+$"},
    });
    Operation::new("createDelivery", "deliveries", "Order a delivery")
        .with(key)
        .takes(named("Order"))
        .json(
            201,
            "Stored on two nodes; it will end as delivered, failed or cancelled",
            named("Delivery"),
        )
        .json(
            200,
            "Had been ordered before under this key; its record as it is now",
            named("Delivery"),
        )
        .header(201, "Location", "The delivery")
        .header(200, "Location", "The delivery")
        .done(&[415, 422])
}

fn list_deliveries() -> Value {
    let limit = json!({
        "name": "limit",
        "in": "query",
        "schema": {"type": "integer", "minimum": 1, "maximum": LIMIT_MAX, "default": LIMIT_DEFAULT},
    });
    let status = json!({
        "name": "status",
        "in": "query",
        "description": "Only deliveries in this state. Such a list may be short, even empty, and still have a `next`",
        "schema": {"type": "string", "enum": DeliveryStatus::ALL.map(DeliveryStatus::name)},
    });
    let after = json!({
        "name": "after",
        "in": "query",
        "description": "The `next` of the list before",
        "schema": {"type": "string", "maxLength": AFTER_MAX},
    });
    Operation::new("listDeliveries", "deliveries", "Deliveries, newest first")
        .with(limit)
        .with(status)
        .with(after)
        .json(200, "Some of them", named("Deliveries"))
        .done(&[422])
}

fn get_delivery() -> Value {
    Operation::new("getDelivery", "deliveries", "One delivery")
        .with(id("01a1fcdb-cf0a-747f-8ff7-325d53dafb5d"))
        .json(200, "Its record", named("Delivery"))
        .done(&[404, 422])
}

fn cancel_delivery() -> Value {
    Operation::new("cancelDelivery", "deliveries", "Cancel what is not yet picked up")
        .with(id("01a1fcdb-cf0a-747f-8ff7-325d53dafb5d"))
        .json(
            200,
            "It is cancelled, now or before, and its drone free",
            named("Delivery"),
        )
        .done(&[404, 409, 422])
}

fn events() -> Value {
    let last = json!({
        "name": "Last-Event-ID",
        "in": "header",
        "description": "The id of the last event that was got: what was missed follows, or a snapshot",
        "schema": {"type": "string"},
    });
    let after =
        json!({"name": "after", "in": "query", "description": "As `Last-Event-ID`", "schema": {"type": "string"}});
    Operation::new("getEvents", "watching", "What happens, as it happens")
        .with(last)
        .with(after)
        .body(
            200,
            "Server-Sent Events: `snapshot` (`at`, `drones`, `deliveries`, `cluster`), then `drones` and `deliveries` (`at`, `items`) and `cluster`",
            "text/event-stream",
            json!({"type": "string"}),
        )
        .done(&[422])
}

fn id(example: &str) -> Value {
    json!({"name": "id", "in": "path", "required": true, "schema": {"type": "string", "minLength": 1, "maxLength": 200}, "example": example})
}

fn key() -> Value {
    let schema = json!({"type": "string", "minLength": 1, "maxLength": kv_api::MAX_KEY_BYTES});
    json!({"name": "key", "in": "path", "required": true, "schema": schema, "example": "drone:drone-1"})
}

fn break_service() -> Value {
    let name = |name: &str, example: &str| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string", "pattern": "^[A-Za-z0-9_-]+$"}, "example": example});
    let header = json!({
        "name": CHAOS_HEADER,
        "in": "header",
        "required": true,
        "description": "Any value, so that nobody breaks things by accident",
        "schema": {"type": "string"},
    });
    Operation::new("breakService", "cluster", "Break a service, or mend it")
        .with(name("service", "kvstore-1"))
        .with(name("action", "stop"))
        .with(header)
        .json(200, "How the service is", named("ChaosService"))
        .done(&[404, 409, 422])
}
