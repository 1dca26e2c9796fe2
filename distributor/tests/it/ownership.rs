//! Who reads and changes whose destinations, rules and subscriptions.

use access::{ADMIN, CUSTOMER, WORKFLOW_STEP};
use reqwest::Method;
use serde_json::{Value, json};

use super::editing::{MASK, register, rest, rule_to, subscription_to, succeed};
use super::receiver::Receiver;
use super::service::Distributor;

/// Staff, but no admin.
const OPERATOR: &str = WORKFLOW_STEP;
const LISTS: [(&str, &str); 3] = [
    ("/destinations/list", "destinations"),
    ("/distribution/rules", "rules"),
    ("/reporting/subscriptions", "subscriptions"),
];

async fn start() -> (Distributor, Receiver) {
    (Distributor::start_closed(&["--allow-nets=127.0.0.0/8"]).await, Receiver::start().await)
}

async fn status_of(distributor: &Distributor, method: Method, path: &str) -> u16 {
    let body = if method == Method::PATCH { json!({}) } else { Value::Null };
    distributor.call(method, path, body).await.0
}

/// Creates one of each kind. Returns their paths.
async fn create_all(distributor: &Distributor, shop: &Receiver) -> [String; 3] {
    let destination = register(distributor, rest("shop", &json!({ "endpoint": shop.url() }))).await;
    succeed(distributor, Method::POST, "/distribution/rules", rule_to("shop")).await;
    succeed(distributor, Method::POST, "/reporting/subscribe", subscription_to("shop")).await;
    [destination, "/distribution/rules/heavy".to_owned(), "/reporting/subscription/daily".to_owned()]
}

#[tokio::test(flavor = "multi_thread")]
async fn only_staff_of_the_default_tenant_read_all_tenants() {
    let (mut distributor, shop) = start().await;
    distributor.act_in(OPERATOR, "acme");
    let of_acme = create_all(&distributor, &shop).await;
    distributor.act_as(ADMIN);
    create_all(&distributor, &shop).await;

    for ((list, field), path) in LISTS.into_iter().zip(&of_acme) {
        distributor.act_as(ADMIN);
        assert_eq!(distributor.get(list).await["pagination"]["total_count"], 1);
        let all = distributor.get(&format!("{list}?all_tenants=true")).await[field].take();
        assert_eq!([&all[0]["tenant"], &all[1]["tenant"]], ["acme", "default"]);
        assert_eq!(all[0]["created_by"]["id"], "derived.workflow-step");
        let second = distributor.get(&format!("{list}?all_tenants=true&limit=1&offset=1")).await;
        assert_eq!((&second[field], &second["pagination"]["total_count"]), (&json!([all[1]]), &json!(2)));
        assert_eq!(status_of(&distributor, Method::GET, &format!("{list}?limit=1001")).await, 400);

        let foreign = format!("{path}?tenant=acme");
        assert_eq!(distributor.get(&foreign).await["created_by"], all[0]["created_by"]);
        for method in [Method::PATCH, Method::DELETE] {
            assert!([400, 404].contains(&status_of(&distributor, method, &foreign).await), "{foreign}");
        }
        for (name, tenant) in [(CUSTOMER, "default"), (ADMIN, "other")] {
            distributor.act_in(name, tenant);
            for query in [format!("{list}?all_tenants=true"), format!("{list}?tenant=acme"), foreign.clone()] {
                assert_eq!(status_of(&distributor, Method::GET, &query).await, 403, "{query}");
            }
            assert_eq!(distributor.get(list).await[field], json!([]));
            assert_eq!(status_of(&distributor, Method::GET, path).await, 404);
            for method in [Method::PATCH, Method::DELETE] {
                assert!([403, 404].contains(&status_of(&distributor, method, path).await), "{path}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_customer_learns_nothing_of_the_staff_who_use_its_destination() {
    let (mut distributor, shop) = start().await;
    distributor.act_as(ADMIN);
    let [path, rule, _] = create_all(&distributor, &shop).await;
    succeed(&distributor, Method::PATCH, &path, json!({ "creator": "customer" })).await;

    distributor.act_as(CUSTOMER);
    let renamed = succeed(&distributor, Method::PATCH, &path, json!({ "name": "store" })).await;
    assert_eq!(renamed["created_by"], Value::Null);
    let (status, conflict) = distributor.call(Method::DELETE, &path, Value::Null).await;
    let seen = format!("{conflict} {}", distributor.get("/distribution/audit").await);
    assert!(status == 409 && seen.contains("used by the staff"), "{seen}");
    assert!(!seen.contains("heavy") && !seen.contains("daily"), "{seen}");
    distributor.act_as(ADMIN);
    assert_eq!(distributor.get(&rule).await["actions"]["destinations"], json!(["store"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_follow_a_corrected_path_for_admins_or_if_only_customers_set_them() {
    let (mut distributor, shop) = start().await;
    let elsewhere = Receiver::start().await;
    distributor.act_as(CUSTOMER);
    let path =
        register(&distributor, rest("shop", &json!({ "endpoint": shop.url(), "headers": { "X-A": "1" } }))).await;
    let at = |path: &str| json!({ "endpoint": format!("{}/{path}", shop.url()) });
    let moved = json!({ "endpoint": elsewhere.url() });
    for (name, configuration, expected) in [
        (CUSTOMER, at("a"), 200),
        (OPERATOR, at("b"), 200),
        (CUSTOMER, moved.clone(), 400),
        (ADMIN, moved, 400),
        (CUSTOMER, at("c"), 200),
        (OPERATOR, json!({ "headers": { "X-Staff": "2" } }), 200),
        (CUSTOMER, json!({ "headers": { "X-A": "3" } }), 200),
        (CUSTOMER, at("d"), 400),
        (OPERATOR, at("d"), 400),
        (ADMIN, at("d"), 200),
        (CUSTOMER, json!({ "headers": { "X-Staff": null, "X-A": "4" } }), 200),
        (CUSTOMER, at("e"), 200),
    ] {
        distributor.act_as(name);
        let change = json!({ "configuration": configuration });
        let (status, response) = distributor.call(Method::PATCH, &path, change).await;
        assert_eq!(status, expected, "{name} {configuration}: {response}");
    }
    // Nobody knows who set the secrets of an older release's row.
    distributor.execute("UPDATE destinations SET secrets_creator = NULL, created_by = NULL");
    assert_eq!(distributor.call(Method::PUT, &path, json!({ "configuration": at("f") })).await.0, 400);

    let corrected = json!({ "API_WEBHOOK": format!("{}/v2?token={MASK}", shop.url()) });
    let change = json!({ "delivery_preferences": { "notification_settings": corrected } });
    for (supplier, expected) in [(CUSTOMER, 200), (OPERATOR, 400)] {
        distributor.act_as(supplier);
        let subscription = subscription_to(&format!("{}?token=t", shop.url()));
        succeed(&distributor, Method::POST, "/reporting/subscribe", subscription).await;
        distributor.act_as(CUSTOMER);
        succeed(&distributor, Method::PATCH, "/reporting/subscription/daily", json!({ "status": "paused" })).await;
        let (status, response) = distributor.call(Method::PATCH, "/reporting/subscription/daily", change.clone()).await;
        assert_eq!(status, expected, "{supplier}: {response}");
    }
}
