//! Numbers and dates mean what their sender meant.

use reqwest::Method;
use serde_json::{Value, json};

use super::receiver::Receiver;
use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn a_period_includes_its_last_day() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    receiver.answer_with(&[500]);
    let registered = distributor.register("shop", &receiver.url(), &[]).await;
    let id = distributor.submit("shop", json!(1), json!({ "max_retries": 0 })).await;
    let status = distributor.status(&id, "failed").await;
    let day_of = |field: &str| status[field].as_str().unwrap()[..10].to_owned();

    let day = day_of("submitted_at");
    for query in [format!("from_date={day}&to_date={day}"), format!("from_date={day}T00:00:00+01:00")] {
        let list = distributor.get(&format!("/distribution/list?{query}")).await;
        assert_eq!(list["pagination"]["total_count"], 1, "{query}");
        let audit = distributor.get(&format!("/distribution/audit?{query}")).await;
        assert_eq!(audit["entries"][0]["action"], "submit", "{query}");
    }
    let reversed = format!("/distribution/list?from_date={day}&to_date=2020-01-01");
    let (status, error) = distributor.call(Method::GET, &reversed, Value::Null).await;
    assert_eq!((status, &error["details"]["field"]), (400, &json!("to_date")));

    let day = day_of("completed_at");
    let path = format!("/destinations/{}/replay", registered.destination_id);
    let replayed = distributor.call(Method::POST, &path, json!({ "from": day, "to": day })).await;
    assert_eq!(replayed, (200, json!({ "replayed": 1 })));
}

/// Numbers that a float would change.
const EXACT: [&str; 2] = ["12345678901234567890123", "1.10"];

#[tokio::test(flavor = "multi_thread")]
async fn numbers_keep_their_digits_in_templates_streams_and_exports() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    distributor.register("shop", &receiver.url(), &["invoice"]).await;
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let call = async |method: Method, path: &str, body: &'static str| {
        let request = client.request(method, format!("http://{}/api/v1{path}", distributor.address()));
        let response = request.header("content-type", "application/json").body(body).send().await;
        response.unwrap().error_for_status().unwrap().text().await.unwrap()
    };
    // The unknown field makes the response carry a warning too.
    let rule = r#"{"name":"short","note":1,"actions":{"template":{"n":"${data.id}","fee":1.10}}}"#;
    assert!(call(Method::POST, "/distribution/rules", rule).await.contains("1.10"));
    assert!(call(Method::GET, "/distribution/rules", "").await.contains("1.10"));
    let mut stream = distributor.stream("/reporting/stream", None).await;
    let invoice =
        r#"{"data_type":"invoice","payload":{"id":12345678901234567890123},"metadata":{"data_subject":"anna"}}"#;
    call(Method::POST, "/distribution/submit", invoice).await;

    let mut streamed = String::new();
    while !streamed.contains("source_service") {
        streamed.push_str(std::str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap());
    }
    let sent = receiver.wait_for(1).await.remove(0).text;
    let exported = call(Method::POST, "/distribution/export", r#"{"data_subject":"anna"}"#).await;
    for text in [sent, streamed, exported] {
        assert!(EXACT.iter().all(|number| text.contains(number)), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reports_day_is_that_of_its_subscription() {
    let distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let subscription = json!({
        "subscription_id": "s", "subscriber_id": "ops", "subscription_type": "ON_DEMAND", "report_types": ["RISK_REPORT"],
        "delivery_preferences": {
            "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": receiver.url() }, "timezone": "Europe/Rome",
        },
    });
    assert_eq!(distributor.call(Method::POST, "/reporting/subscribe", subscription).await.0, 201);
    let demand = json!({ "subscription_id": "s", "report_type": "RISK_REPORT", "report_period": "2025-12-01" });
    assert_eq!(distributor.call(Method::POST, "/reporting/deliver", demand).await.0, 202);
    assert_eq!(
        receiver.wait_for(1).await[0].body["data"]["period"],
        json!({ "from": "2025-11-30T23:00:00Z", "to": "2025-12-01T23:00:00Z" })
    );
}
