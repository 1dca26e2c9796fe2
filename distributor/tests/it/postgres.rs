//! A PostgreSQL server that is far away, slow, read-only or out of connections.

use std::time::{Duration, Instant};

use db::testing::Link;
use db::testing::Server;
use reqwest::Method;
use serde_json::{Value, json};
use test_support::{eventually, until};
use uuid::Uuid;

use super::events::order;
use super::receiver::Receiver;
use super::service::Distributor;

const DISCONNECT: &str = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'distributor'";

async fn start(url: &str) -> Distributor {
    Distributor::start_on(Some(url.to_owned()), &["--allow-nets=127.0.0.0/8"]).await
}

async fn readiness(distributor: &Distributor) -> Value {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let response = client.get(format!("http://{}/ready", distributor.address())).send().await;
    response.unwrap().json().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_read_only_database_is_not_ready() {
    let url = Link::start().url;
    let distributor = start(&url).await;
    let set = |to| {
        let name = url.rsplit('/').next().unwrap();
        distributor.execute(&format!(
            "BEGIN READ WRITE; ALTER DATABASE {name} SET default_transaction_read_only = {to}; COMMIT; {DISCONNECT}"
        ));
    };
    set("on");
    until("it says why it is not ready", async || {
        distributor.get("/destinations/list").await;
        let check = &readiness(&distributor).await["checks"]["database"];
        check["ok"] == false && ["read-only", "allow writes"].iter().any(|why| check.to_string().contains(why))
    })
    .await;
    set("off");
    until("it is ready", async || readiness(&distributor).await["status"] == "ready").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_first_sweep_does_not_delay_the_readiness() {
    let mut distributor = start(&Link::start().url).await;
    let slow =
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(60); RETURN NULL; END';
        CREATE TRIGGER slow BEFORE DELETE ON alerts_followed EXECUTE FUNCTION slow()";
    distributor.restart_after(slow).await;
    assert_eq!(readiness(&distributor).await["checks"]["sweep"]["ok"], true);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn rejected_logins_are_spaced_out() {
    let link = Link::start();
    let administer = |sql: &str| Server::shared().unwrap().administer(&link.url, sql);
    administer("CREATE ROLE limited LOGIN; CREATE SCHEMA distributor AUTHORIZATION limited");
    let distributor = start(&link.url.replace("//test@", "//limited@")).await;
    administer(&format!("ALTER ROLE limited CONNECTION LIMIT 0; COMMIT; {DISCONNECT}"));
    let (begun, _) = (Instant::now(), link.take());
    tokio::time::sleep(Duration::from_secs(5)).await;
    let logins = link.take().logins as u64;
    assert!(logins <= 30 + 2 * begun.elapsed().as_secs(), "{logins} logins");
    administer("ALTER ROLE limited CONNECTION LIMIT -1");
    distributor.get("/destinations/list").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_replay_and_a_restart_take_fewer_round_trips_than_rows() {
    const ORDERS: usize = 150;
    let link = Link::start();
    let (mut distributor, receiver) = (start(&link.url).await, Receiver::start().await);
    distributor.register("shop", &receiver.url(), &["delivery_*"]).await;
    distributor.execute("UPDATE destinations SET status = 'inactive'");
    let place = |distributor: &Distributor| {
        let id = Uuid::now_v7().to_string();
        distributor.kv.set(&domain::keys::delivery(&id), &order(&id, &["pending"]));
    };
    distributor.kill().await;
    (0..ORDERS).for_each(|_| place(&distributor));
    distributor.start_again().await;
    let failed = distributor.messages("status=failed", ORDERS).await;
    drop(link.take());

    distributor.restart_after("UPDATE destinations SET status = 'active'").await;
    place(&distributor);
    receiver.wait_for(1).await;
    let path = format!("/destinations/{}/replay", failed[0]["destination_id"].as_str().unwrap());
    let (_, replayed) = distributor.call(Method::POST, &path, json!({ "from": "2020-01-01" })).await;
    assert_eq!(replayed["replayed"], ORDERS, "{replayed}");
    distributor.messages("status=success", ORDERS + 1).await;
    let longest = link.take().longest;
    assert!(longest < ORDERS / 2, "{longest} round trips");

    // A connection first has to prepare the statements.
    eventually("a result takes four round trips", async || {
        let id = distributor.submit("shop", json!(1), json!({})).await;
        distributor.status(&id, "completed").await;
        link.take().results.contains(&4).then_some(())
    })
    .await;
}
