//! Which internal addresses a customer's receivers may have. All addresses here are servers of these tests.

use std::io::ErrorKind;
use std::net::TcpListener;

use access::{ADMIN, CUSTOMER};
use distributor_api::destination::{DestinationList, DestinationWithSecret, HealthStatus};
use reqwest::Method;
use russh::keys::{Algorithm, PrivateKey};
use serde_json::{Value, json};

use super::eventually;
use super::receiver::Receiver;
use super::service::Distributor;

/// What the one process sets.
const STAFF_NETS: &str = "--staff-nets=127.0.0.0/8,::1/128";

/// A destination of each protocol that connects to an address of the user's choice.
fn destinations(server: &str) -> [Value; 4] {
    let key = PrivateKey::random(&mut rand::rng(), Algorithm::Ed25519).unwrap();
    let host_key = key.public_key().to_openssh().unwrap();
    let url = format!("https://{server}/hook");
    [
        ("REST", json!({ "endpoint": url })),
        ("SLACK", json!({ "endpoint": url })),
        ("S3", json!({ "endpoint": url, "access_key": "a", "secret_key": "s" })),
        ("SFTP", json!({ "endpoint": format!("sftp://u@{server}/in"), "host_key": host_key, "password": "p" })),
    ]
    .map(|(protocol, configuration)| json!({ "name": protocol, "protocol": protocol, "configuration": configuration }))
}

fn subscription(url: &str) -> Value {
    json!({
        "subscription_id": "risk", "subscriber_id": "shop", "report_types": ["RISK_REPORT"],
        "delivery_preferences": {
            "channels": ["API_WEBHOOK"], "notification_settings": { "API_WEBHOOK": url }, "schedule": "* * * * * *",
        },
    })
}

/// Sends a test message to a registered destination. Returns the distribution's id.
async fn send_test(distributor: &Distributor, registered: &DestinationWithSecret) -> String {
    let path = format!("/destinations/{}/test", registered.destination_id);
    let (status, sent) = distributor.call(Method::POST, &path, Value::Null).await;
    assert_eq!(status, 200, "{sent}");
    sent["distribution_id"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_customer_reaches_no_internal_address_by_number_or_by_name() {
    let internal = TcpListener::bind("127.0.0.1:0").unwrap();
    internal.set_nonblocking(true).unwrap();
    let by_number = internal.local_addr().unwrap().to_string();
    let by_name = by_number.replace("127.0.0.1", "localhost");
    let mut distributor = Distributor::start_closed(&[STAFF_NETS, &format!("--staff-hosts={by_name}")]).await;
    distributor.act_as(CUSTOMER);
    let post = |path: &'static str, body| distributor.call(Method::POST, path, body);

    let [mut checked, ..] = destinations(&by_name);
    checked["health_check"] = json!({ "endpoint": format!("https://{by_number}/") });
    let mut requests = vec![("/reporting/subscribe", subscription(&format!("https://{by_number}/")))];
    requests.extend(destinations(&by_number).map(|body| ("/destinations/register", body)));
    requests.push(("/destinations/register", checked));
    for (path, body) in requests {
        let (status, response) = post(path, body).await;
        assert!(status == 400 && response.to_string().contains("ALLOW_NETS"), "{response}");
    }

    // A name is checked when it is resolved.
    for mut destination in destinations(&by_name) {
        destination["health_check"] = json!({ "endpoint": format!("https://{by_name}/") });
        let (status, registered) = post("/destinations/register", destination).await;
        assert_eq!(status, 201, "{registered}");
        let registered = serde_json::from_value(registered).unwrap();
        let error = distributor.error_of(&send_test(&distributor, &registered).await).await;
        assert!(error.contains("internal address"), "{}: {error}", registered.name);
    }
    let (status, response) = post("/reporting/subscribe", subscription(&format!("https://{by_name}/"))).await;
    assert_eq!(status, 201, "{response}");
    eventually("the report and all health checks have failed", async || {
        let reports = distributor.get("/distribution/list?status=failed").await;
        let list: DestinationList = distributor.get_as("/destinations/list").await;
        let mut all = list.destinations.iter();
        let has_failed = reports["pagination"]["total_count"].as_u64() > Some(4);
        (has_failed && all.all(|one| one.health_status == HealthStatus::Unhealthy)).then_some(())
    })
    .await;

    // What counts is who chose the address, not who sends.
    distributor.act_as(ADMIN);
    let id = distributor.submit("REST", json!(1), json!({})).await;
    assert!(distributor.error_of(&id).await.contains("internal address"));
    assert_eq!(internal.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test(flavor = "multi_thread")]
async fn staff_and_rows_without_a_creator_keep_their_reach() {
    let receiver = Receiver::start().await;
    let mut distributor = Distributor::start_closed(&[STAFF_NETS]).await;
    distributor.act_as(ADMIN);
    let shop = distributor.register("shop", &receiver.url(), &[]).await;
    distributor.status(&send_test(&distributor, &shop).await, "completed").await;

    distributor.restart_after("UPDATE destinations SET creator = NULL").await;
    distributor.act_as(CUSTOMER);
    distributor.status(&send_test(&distributor, &shop).await, "completed").await;

    // An address that a customer chooses does not inherit that reach.
    let path = format!("/destinations/{}", shop.destination_id);
    let moved = json!({ "configuration": { "endpoint": receiver.url() + "/other" } });
    assert_eq!(distributor.call(Method::PUT, &path, moved).await.0, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_can_allow_customers_a_network_or_a_server() {
    let receiver = Receiver::start().await;
    let server = receiver.url().replace("http://", "").replace("/hook", "");
    for flag in ["--allow-nets=127.0.0.1/32", &format!("--allow-hosts={server}")] {
        let mut distributor = Distributor::start_closed(&[flag]).await;
        distributor.act_as(CUSTOMER);
        let shop = distributor.register("shop", &receiver.url(), &[]).await;
        distributor.status(&send_test(&distributor, &shop).await, "completed").await;
    }
}
