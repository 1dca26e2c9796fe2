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
    for query in [
        format!("from_date={day}&to_date={day}"),
        format!("from_date={day}T00:00:00+01:00"),
    ] {
        let list = distributor.get(&format!("/distribution/list?{query}")).await;
        assert_eq!(list["pagination"]["total_count"], 1, "{query}");
        let audit = distributor.get(&format!("/distribution/audit?{query}")).await;
        assert_eq!(audit["entries"][0]["action"], "submit", "{query}");
    }
    let reversed = format!("/distribution/list?from_date={day}&to_date=2020-01-01");
    let (status, error) = distributor.call(Method::GET, &reversed, Value::Null).await;
    assert_eq!((status, &error["details"]["field"]), (400, &json!("to_date")));

    let day = day_of("completed_at");
    let path = format!(
        "/destinations/{}/replay",
        registered["destination_id"].as_str().unwrap()
    );
    let replayed = distributor
        .call(Method::POST, &path, json!({ "from": day, "to": day }))
        .await;
    assert_eq!(replayed, (200, json!({ "replayed": 1 })));
}
