//! A closed installation with orders, keys, waiting webhooks and waiting workflows is saved under load, lost and restored.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::time::Duration;

use db::testing::Server;
use serde_json::{Value, json};
use test_support::Wait;

use crate::installation::{Installation, Shop, TIMEOUT};
use crate::process::wait_until;
use crate::system::{FAST_FLIGHTS, busy_turn, order, postgresql};

/// Workflows of the load that are started before the backup, and the most in all.
const LOAD_BEFORE: usize = 5;
const LOAD_MAX: usize = 60;
/// How many of them may wait for their order, so that the load fits the machine.
const LOAD_AT_ONCE: usize = 4;
const POLL_EVERY: Duration = Duration::from_millis(100);
const SECRETS: [&str; 2] = ["secret", "distributor.key"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a whole installation is lost and restored"]
async fn all_work_continues_on_sqlite() {
    drill(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn all_work_continues_on_postgresql() {
    drill(Some(postgresql())).await;
}

async fn drill(postgres: Option<&Server>) {
    let _turn = busy_turn().await;
    let (folder, shop) = (tempfile::tempdir().expect("a folder"), Shop::start().await);
    let [old_data, new_data] = ["old", "new"].map(|name| folder.path().join(name));
    let [old_database, new_database] = [(); 2].map(|()| postgres.map(Server::new_database));

    let old = Installation::start(&old_data, &["--secure"], &settings(old_database.as_deref()));
    let work = Work::begin(&old, &shop).await;
    let (backup, load) = save_under_load(&old, &work.admin).await;
    work.is_audited(&old, "backup").await;
    drop(old);
    std::fs::create_dir(&new_data).expect("a folder");
    for name in SECRETS {
        std::fs::copy(old_data.join(name), new_data.join(name)).expect("a copy");
    }
    std::fs::remove_dir_all(&old_data).expect("the data are lost");

    // Flights are slow only until the backup, which has to find them under way.
    let mut settings = settings(new_database.as_deref());
    settings.extend(FAST_FLIGHTS);
    let empty = Installation::start(&new_data, &["--secure", "--kv-only"], &settings);
    let restored = empty.transfer(&["restore", "-"], &backup).await;
    assert!(restored.is_success && !restored.stderr.contains("warning"), "{restored:?}");
    empty.stop();

    let new = Installation::start(&new_data, &["--secure"], &settings);
    new.serves(&work.admin).await;
    shop.open();
    work.continues(&new, &shop).await;
    no_effect_has_vanished(&new, &shop, &work.admin, &load).await;
    work.is_audited(&new, "restore").await;
    let again = new.transfer(&["restore", "-"], &backup).await;
    assert!(!again.is_success && again.stderr.contains("nothing was restored"), "{again:?}");
    new.stop();
    if postgres.is_none() {
        databases_are_whole_in_their_files(&new_data);
    }
}

fn settings(database: Option<&str>) -> Vec<(&str, &str)> {
    // One of the two drills has encrypted rows.
    let database = database.map(|url| [("DATABASE_URL", url), ("ENCRYPT_PAYLOADS", "1")]);
    [("ALLOW_NETS", "127.0.0.0/8")].into_iter().chain(database.into_iter().flatten()).collect()
}

/// What is under way when the backup is taken.
struct Work {
    admin: String,
    customer: String,
    orders: Vec<String>,
    waits_for_event: String,
    waits_for_callback: String,
    callback_path: String,
}

impl Work {
    async fn begin(system: &Installation, shop: &Shop) -> Self {
        let admin = system.new_key("boss", "admin").await;
        let customer = system.new_key("shop", "customer").await;
        system.serves(&admin).await;
        system.call(&admin, "PUT /kv/note", &json!({"value": "kept"})).await;
        let configuration = json!({"endpoint": format!("{}/hook", shop.url), "events": ["delivery_*"]});
        let destination = json!({"name": "shop", "protocol": "REST", "configuration": configuration});
        system.call(&admin, "POST /api/v1/destinations/register", &destination).await;
        system.call(&admin, "PUT /api/v1/services/shop", &json!({"url": shop.url})).await;
        let invoice = json!({"data_type": "invoice", "payload": {"n": "waiting"}, "destinations": [{"name": "shop"}]});
        system.call(&admin, "POST /api/v1/distribution/submit", &invoice).await;

        let mut orders = Vec::new();
        for n in 0..3 {
            orders.push(text(&system.call(&customer, "POST /deliveries", &order(n)).await["id"]));
        }
        let paid = json!([
            {"id": "paid", "type": "event_wait", "event": "paid", "key": "A-1"},
            {"id": "ship", "depends_on": ["paid"], "service": "shop", "action": "POST ship"},
        ]);
        let later =
            json!([{"id": "pack", "service": "shop", "action": "POST later", "callback": true, "timeout": "10m"}]);
        let waits_for_event = start(system, &admin, &paid).await;
        let waits_for_callback = start(system, &admin, &later).await;
        let callback = shop.receives("a call with a callback", |one| one.path == "/later").await.callback;
        let callback = reqwest::Url::parse(&callback.expect("a callback")).expect("a URL");
        Self { admin, customer, orders, waits_for_event, waits_for_callback, callback_path: callback.path().to_owned() }
    }

    async fn continues(&self, system: &Installation, shop: &Shop) {
        let admin = &self.admin;
        assert_eq!(system.call(admin, "GET /kv/note", &Value::Null).await["value"], "kept");
        assert_eq!(system.request("none", "GET /stats", &Value::Null).await.0, 401);
        let event = json!({"event": "paid", "key": "A-1", "id": "payment"});
        system.call(admin, "POST /api/v1/events", &event).await;
        let callback = format!("POST {}", self.callback_path);
        system.call(admin, &callback, &json!({"status": "completed"})).await;
        for id in [&self.waits_for_event, &self.waits_for_callback] {
            system.reaches(admin, &format!("/api/v1/workflows/{id}/status"), "completed").await;
        }
        shop.receives("the step after the event", |one| one.path == "/ship").await;
        shop.receives("the waiting webhook", |one| one.body["data"]["n"] == "waiting").await;
        let new = text(&system.call(&self.customer, "POST /deliveries", &order(3)).await["id"]);
        for id in self.orders.iter().chain([&new]) {
            system.reaches(&self.customer, &format!("/deliveries/{id}"), "delivered").await;
            for event in ["delivery_pending", "delivery_completed"] {
                shop.receives(event, |one| one.body["type"] == event && one.body["data"]["id"] == **id).await;
            }
        }
    }

    async fn is_audited(&self, system: &Installation, event: &str) {
        wait_until(TIMEOUT, &format!("the audit log has a {event}"), async || {
            let log = system.call(&self.admin, "GET /audit?limit=1000", &Value::Null).await;
            let entries = log["items"].as_array().expect("entries");
            let has = |service| entries.iter().any(|entry| entry["event"] == event && entry["service"] == service);
            ["kvfront", "distributor", "workflow"].into_iter().all(has)
        })
        .await;
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text")).to_owned()
}

async fn start(system: &Installation, key: &str, steps: &Value) -> String {
    let body = json!({"workflow": {"id": "drill", "steps": steps}});
    text(&system.call(key, "POST /api/v1/workflows", &body).await["workflow_id"])
}

/// Takes a backup through a pipe while workflows place orders, cancel them and submit messages. Also returns those workflows.
async fn save_under_load(system: &Installation, admin: &str) -> (String, Vec<String>) {
    let (started, is_saved) = (RefCell::new(Vec::new()), Cell::new(false));
    let load = async {
        for n in (0..LOAD_MAX).take_while(|_| !is_saved.get()) {
            let message = json!({"data_type": "load", "payload": {"n": n}, "destinations": [{"name": "shop"}]});
            let steps = json!([
                {"id": "tell", "service": "distributor", "action": "POST distribution/submit", "parameters": message},
                {"id": "order", "service": "gateway", "action": "POST deliveries", "parameters": order(7)},
                {"id": "cancel", "depends_on": ["order"], "service": "gateway", "action": "DELETE deliveries/${steps.order.result.id}"},
            ]);
            let id = start(system, admin, &steps).await;
            started.borrow_mut().push(id);
            let earlier = n.checked_sub(LOAD_AT_ONCE).map(|n| started.borrow()[n].clone());
            if let Some(earlier) = earlier {
                order_of(system, admin, &earlier).await;
            }
        }
    };
    let save = async {
        wait_until(TIMEOUT, "there is load", async || started.borrow().len() >= LOAD_BEFORE).await;
        let saved = system.transfer(&["backup", "-"], "").await;
        is_saved.set(true);
        saved
    };
    let ((), saved) = tokio::join!(load, save);
    assert!(saved.is_success && !saved.stderr.contains("warning"), "{}", saved.stderr);
    for needed in ["`secret`", "`distributor.key`", "archive table"] {
        assert!(saved.stderr.contains(needed), "{needed}: {}", saved.stderr);
    }
    for name in SECRETS {
        assert!(!saved.stdout.contains(&system.file(name)), "the backup holds {name}");
    }
    (saved.stdout, started.into_inner())
}

/// Waits until a workflow of the load has recorded its message and its order, and returns the order's id.
async fn order_of(system: &Installation, admin: &str, workflow: &str) -> String {
    let line = format!("GET /api/v1/workflows/{workflow}/status");
    let recorded = async || {
        let status = system.call(admin, &line, &Value::Null).await;
        let result = |step| &status["steps"][step]["result"];
        if result("order").is_null() || result("tell").is_null() {
            return Err(status.to_string());
        }
        Ok(text(&result("order")["id"]))
    };
    Wait::up_to(TIMEOUT).every(POLL_EVERY).until_ok(&line, recorded).await
}

/// Whatever a restored workflow has recorded as done, or does again, exists in the service that it called.
async fn no_effect_has_vanished(system: &Installation, shop: &Shop, admin: &str, load: &[String]) {
    for (n, id) in load.iter().enumerate() {
        let line = format!("GET /api/v1/workflows/{id}/status");
        if n >= LOAD_BEFORE && system.request(admin, &line, &Value::Null).await.0 == 404 {
            // It was started after the snapshot.
            continue;
        }
        let order = format!("GET /deliveries/{}", order_of(system, admin, id).await);
        system.call(admin, &order, &Value::Null).await;
        shop.receives(&format!("message {n}"), |one| one.body["data"]["n"] == n).await;
    }
}

fn databases_are_whole_in_their_files(data: &Path) {
    for name in ["distributor.db-wal", "workflow.db-wal"] {
        assert_eq!(data.join(name).metadata().map_or(0, |log| log.len()), 0, "{name}");
    }
}
