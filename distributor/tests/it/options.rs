//! A destination's filter, masks and template, and how all its options are set, read and removed.

use reqwest::Method;
use serde_json::{Value, json};

use super::mail_server::{MailServer, Security};
use super::receiver::Receiver;
use super::service::Distributor;

const MASK: &str = "********";

/// The registration of `shop`, with further fields. Those of `configuration` are added to its endpoint.
pub(crate) fn shop(endpoint: &str, mut fields: Value) -> Value {
    (fields["name"], fields["configuration"]["endpoint"]) = (json!("shop"), json!(endpoint));
    fields.as_object_mut().unwrap().entry("protocol").or_insert(json!("REST"));
    fields
}

/// Registers [`shop`]. Returns its path.
pub(crate) async fn register(distributor: &Distributor, endpoint: &str, fields: Value) -> String {
    let (status, answer) = distributor.call(Method::POST, "/destinations/register", shop(endpoint, fields)).await;
    assert_eq!(status, 201, "{answer}");
    format!("/destinations/{}", answer["destination_id"].as_str().unwrap())
}

pub(crate) async fn patch(distributor: &Distributor, path: &str, change: Value) -> Value {
    let (status, answer) = distributor.call(Method::PATCH, path, change).await;
    assert_eq!(status, 200, "{answer}");
    answer
}

/// Asserts that a request is rejected with an error that contains `expected`.
pub(crate) async fn assert_rejected(
    distributor: &Distributor,
    method: Method,
    path: &str,
    body: Value,
    expected: &str,
) {
    let (status, answer) = distributor.call(method, path, body).await;
    assert!(matches!(status, 400 | 422) && answer.to_string().contains(expected), "{expected}: {status} {answer}");
}

/// Returns the number of receivers.
async fn publish(distributor: &Distributor, payload: Value) -> usize {
    let body = json!({ "data_type": "parcel", "payload": payload });
    let (status, answer) = distributor.call(Method::POST, "/distribution/submit", body).await;
    assert_eq!(status, 202, "{answer}");
    let status = distributor.status(answer["distribution_id"].as_str().unwrap(), "completed").await;
    status["destinations"].as_array().unwrap().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_option_is_read_back_changed_alone_and_removed() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let transform =
        json!({ "field_mapping": { "n": "m" }, "template": { "n": "${data.n}" }, "masked_fields": ["data.a"] });
    let options = json!({
        "filter": "data.n > 1", "ordered": true, "rate_limit": { "requests": 5, "window_seconds": 60 },
        "transform_config": transform, "configuration": { "events": ["parcel"], "endpoints": [receiver.url() + "2"] },
    });
    let path = register(&distributor, &receiver.url(), options.clone()).await;
    patch(&distributor, &path, distributor.get(&path).await).await;
    patch(&distributor, &path, json!({ "description": "The shop" })).await;
    let stored = distributor.get(&path).await;
    for field in ["/filter", "/ordered", "/rate_limit", "/transform_config", "/configuration/endpoints"] {
        assert_eq!(stored.pointer(field), options.pointer(field), "{field}");
    }

    patch(&distributor, &path, json!({ "transform_config": { "masked_fields": ["data.b"] } })).await;
    let mut expected = transform;
    expected["masked_fields"] = json!(["data.b"]);
    assert_eq!(distributor.get(&path).await["transform_config"], expected);
    // A client that knows only field mappings must not remove the masks.
    let cleared = distributor.call(Method::PUT, &path, json!({ "transform_config": {} })).await;
    expected["field_mapping"] = json!({});
    assert_eq!((cleared.0, &distributor.get(&path).await["transform_config"]), (200, &expected));

    let removal = json!({
        "filter": null, "ordered": false, "rate_limit": null,
        "transform_config": { "template": null, "masked_fields": null }, "configuration": { "endpoints": null },
    });
    patch(&distributor, &path, removal).await;
    let stored = distributor.get(&path).await;
    assert_eq!(
        (&stored["filter"], &stored["rate_limit"], &stored["ordered"]),
        (&Value::Null, &Value::Null, &json!(false))
    );
    assert!(stored["configuration"]["endpoints"].is_null(), "{stored}");
    publish(&distributor, json!({ "n": 0, "b": 1 })).await;
    assert_eq!(receiver.received()[0].body["data"], json!({ "n": 0, "b": 1 }));
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_options_are_rejected_by_name() {
    let distributor = Distributor::start().await;
    let url = Receiver::start().await.url();
    for (fields, expected) in [
        (json!({ "filter": "weight > 5" }), "weight"),
        (json!({ "filter": "" }), "filter"),
        (json!({ "filters": "data.weight > 5" }), "did you mean"),
        (json!({ "masked_fields": ["data.email"] }), "transform_config.masked_fields"),
        (json!({ "transform_config": { "mask": ["data.email"] } }), "transform_config.masked_fields"),
        (json!({ "transform_config": { "masked_fields": ["email"] } }), "masked_fields[0]"),
        (json!({ "transform_config": { "template": "${data." } }), "transform_config.template"),
        (json!({ "rate_limit": { "requests": 0 } }), "rate_limit.requests"),
        (json!({ "rate_limit": { "requests": 1, "window_seconds": 0 } }), "rate_limit.window_seconds"),
        (json!({ "rate_limit": { "requests": 1, "window": 60 } }), "window_seconds"),
        (json!({ "configuration": { "endpoints": [&url, "no URL"] } }), "configuration.endpoints[1]"),
        (json!({ "configuration": { "endpoints": vec![&url; 10] } }), "at most 9"),
        (json!({ "protocol": "SLACK", "configuration": { "endpoints": [&url] } }), "REST"),
    ] {
        assert_rejected(&distributor, Method::POST, "/destinations/register", shop(&url, fields), expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_selects_events_and_says_when_it_fails() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let fields = json!({ "filter": "10 // data.parts > 2", "configuration": { "events": ["parcel"] } });
    let path = register(&distributor, &receiver.url(), fields).await;
    distributor.register("all", &Receiver::start().await.url(), &["parcel"]).await;
    for (parts, receivers) in [(1, 2), (5, 1), (0, 1)] {
        assert_eq!(publish(&distributor, json!({ "parts": parts })).await, receivers, "{parts}");
    }
    let warnings = distributor.get(&path).await["delivery_warnings"].to_string();
    assert!(warnings.contains("filter cannot be evaluated"), "{warnings}");
    let named = distributor.submit("shop", json!({ "parts": 5 }), json!({})).await;
    distributor.status(&named, "completed").await;
    assert_eq!(receiver.received().len(), 2, "a message that names it is not filtered");

    let changed = patch(&distributor, &path, json!({ "configuration": { "events": [] } })).await;
    assert!(changed["warnings"].to_string().contains("filter has no effect"), "{changed}");
    assert!(distributor.get(&path).await["delivery_warnings"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_template_nor_a_mapping_reveals_a_masked_field() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let masks = json!({ "masked_fields": ["data.email", "data.items.price"], "field_mapping": { "data.email": "to" } });
    let path = register(&distributor, &receiver.url(), json!({ "transform_config": masks })).await;
    let payload = json!({ "email": "anna@shop.example", "items": [{ "sku": "A", "price": 7 }, { "price": 9 }] });
    let items = json!([{ "sku": "A", "price": MASK }, { "price": MASK }]);
    distributor.submit("shop", payload.clone(), json!({})).await;
    let body = &receiver.wait_for(1).await[0].body;
    assert_eq!((&body["to"], &body["data"]), (&json!(MASK), &json!({ "items": items })));

    let template = json!({ "text": "${type} for ${payload.email|upper}", "data": { "email": "${data.items}" } });
    patch(&distributor, &path, json!({ "transform_config": { "template": template } })).await;
    distributor.submit("shop", payload, json!({})).await;
    let body = &receiver.wait_for(2).await[1].body;
    assert_eq!(*body, json!({ "text": format!("report for {MASK}"), "data": {}, "to": items }));
}

#[tokio::test(flavor = "multi_thread")]
async fn masks_hold_in_text_for_people() {
    let server = MailServer::start(Security::Plain).await;
    let smtp = format!("--smtp-url=smtp://{}", server.address);
    let distributor = Distributor::start_with(&["--allow-nets=127.0.0.0/8", &smtp]).await;
    let slack = Receiver::start().await;
    let fields = json!({ "protocol": "SLACK", "transform_config": { "masked_fields": ["data.phone"] } });
    let path = register(&distributor, &slack.url(), fields).await;
    let send = async || {
        let id = distributor.submit("shop", json!({ "phone": "555-0100" }), json!({})).await;
        distributor.status(&id, "completed").await;
    };
    send().await;
    patch(&distributor, &path, json!({ "protocol": "EMAIL", "configuration": { "endpoint": "ops@shop.example" } }))
        .await;
    send().await;
    for text in [slack.received()[0].text.clone(), server.mails()[0].join("\n")] {
        assert!(text.contains(MASK) && !text.contains("555-0100"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_cannot_be_transformed_fails_until_it_is_replayed() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let transform = json!({ "masked_fields": ["data.email"], "template": { "share": "${10 // data.parts}" } });
    let path = register(&distributor, &receiver.url(), json!({ "transform_config": transform })).await;
    // Half a surrogate pair is valid in a submission, but no text.
    let unreadable = r#"{"data_type":"x","payload":{"email":"anna","x":"\ud83d"},"destinations":[{"name":"shop"}]}"#;
    let request = reqwest::Client::builder().no_proxy().build().unwrap();
    let request = request.post(format!("http://{}/api/v1/distribution/submit", distributor.address()));
    let accepted: Value = request.body(unreadable).send().await.unwrap().json().await.unwrap();
    let unmasked = accepted["distribution_id"].as_str().unwrap();
    let unfilled = distributor.submit("shop", json!({ "parts": 0 }), json!({})).await;
    let file = json!({ "file_name": "a.txt", "content_base64": "YW5uYQ==", "destinations": [{ "name": "shop" }] });
    let file = distributor.post_ok("/reporting/files", file).await;
    for (id, expected) in [
        (unmasked, "can be masked"),
        (file["report_id"].as_str().unwrap(), "cannot be applied"),
        (&unfilled, "template cannot be filled in"),
    ] {
        distributor.status(id, "failed").await;
        assert!(distributor.error_of(id).await.contains(expected));
    }
    assert!(receiver.received().is_empty());

    patch(&distributor, &path, json!({ "transform_config": { "template": ["${data.parts}"] } })).await;
    let replay = format!("/distribution/{unfilled}/replay");
    assert_eq!(distributor.call(Method::POST, &replay, Value::Null).await.0, 200);
    assert_eq!(receiver.wait_for(1).await[0].text, "[0]");
}

#[tokio::test(flavor = "multi_thread")]
async fn likely_mistakes_in_options_are_warned_of_at_once() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let headers = json!({ "X-A": "1", "x-a": "2", "Webhook-Id": "z" });
    let fields = json!({
        "filter": "data.wieght > 5", "configuration": { "events": ["delivery_*"], "headers": headers },
        "transform_config": { "masked_fields": ["data.refrence"], "template": "{\"a\":\"${data.id}\"" },
    });
    let body = shop(&receiver.url(), fields);
    let (status, answer) = distributor.call(Method::POST, "/destinations/register", body).await;
    assert_eq!(status, 201, "{answer}");
    for expected in
        ["mean data.weight", "mean data.reference", "is a string", "same header", "belongs to the signature"]
    {
        assert!(answer["warnings"].to_string().contains(expected), "{expected}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_message_suits_a_correct_template() {
    let (distributor, receiver) = (Distributor::start().await, Receiver::start().await);
    let path = register(&distributor, &receiver.url(), json!({})).await;
    let lines = json!({ "type": "array", "items": { "properties": { "price": { "type": "number" } } } });
    distributor
        .post_ok("/data-types", json!({ "name": "invoice", "schema": { "properties": { "lines": lines } } }))
        .await;
    for (events, template, status) in [
        (
            &["delivery_completed"][..],
            "${type} ${data.status} ${data.weight * 1000} ${data.origin.lat|round(2)}",
            "completed",
        ),
        (&["delivery_*"], "${sequence + 1} ${60 / (data.delivered_at - data.timestamp)}", "completed"),
        (&["*"], "${data.position.lat + 1}", "completed"),
        (&["invoice"], "${1 / data.lines|map(attribute='price')|sum}", "completed"),
        (&["parcel"], "${data.box.sides[1] / 2} ${data.parts|sum}", "completed"),
        (&[], "${data.total / 100}", "completed"),
        (&["delivery_*"], "${data.kilos / 2}", "failed"),
    ] {
        let change = json!({ "configuration": { "events": events }, "transform_config": { "template": template } });
        patch(&distributor, &path, change).await;
        let test = distributor.post_ok(&format!("{path}/test"), Value::Null).await;
        distributor.status(test["distribution_id"].as_str().unwrap(), status).await;
        assert_eq!(distributor.get(&path).await["delivery_health"]["state"], "ok", "{template}");
    }
    assert!(receiver.received()[0].text.contains("test delivered"));
}
