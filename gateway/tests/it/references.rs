//! `GET /deliveries?reference=`.

use db::testing::Server;
use kv_client::testing::{Call, FakeKv, Fault};
use reqwest::Url;
use serde_json::{Value, json};

use crate::world::{World, an_order};

async fn place(world: &World, reference: impl Into<Value>) -> String {
    let mut order = an_order();
    order["reference"] = reference.into();
    let (status, record) = world.post_text(order.to_string()).await;
    assert_eq!(status, 201, "{record}");
    record["id"].as_str().unwrap().to_owned()
}

async fn search(world: &World, reference: &str, more: &str) -> (u16, Value) {
    let url = Url::parse_with_params(&world.url("/deliveries"), [("reference", reference)]).unwrap();
    world.get(&format!("/deliveries?{}{more}", url.query().unwrap())).await
}

/// The ids of all pages, which must be complete.
async fn ids(world: &World, reference: &str, more: &str) -> Vec<String> {
    let (mut ids, mut after) = (Vec::new(), String::new());
    loop {
        let (_, page) = search(world, reference, &format!("{more}{after}")).await;
        assert_eq!(page["complete"], true, "{page}");
        let items = page["items"].as_array().unwrap();
        ids.extend(items.iter().map(|item| item["id"].as_str().unwrap().to_owned()));
        let Some(next) = page["next"].as_str() else { return ids };
        after = format!("&after={next}");
    }
}

/// Claims that every order is checked, so that only index keys can find one.
fn trust_the_index(kv: &FakeKv) {
    kv.set("gateway:index_progress", &json!({"filled": "g", "settled": "g", "audit_at": 9e9}));
}

/// Stores an order that ended years ago, without index keys, and returns its id.
fn old_order(kv: &FakeKv, n: u32, reference: &str) -> String {
    let id = format!("01900000-{n:04x}-7000-8000-000000000000");
    let status = if n.is_multiple_of(2) { "delivered" } else { "failed" };
    let record = json!({"id": id, "status": status, "timestamp": 1.7e9, "reference": reference});
    kv.set(&format!("delivery:{id}"), &record);
    id
}

#[tokio::test]
async fn any_text_finds_exactly_its_orders() {
    let world = World::prepared(&[], trust_the_index).await;
    let (long, longer) = ("é".repeat(511), "é".repeat(512));
    let references = ["A-1", "a-1", "A-1 ", "A-1:default:", "&=?/#%+ 😀", "a\0\nb", &long, &longer];
    let mut placed = Vec::new();
    for reference in references {
        placed.push(place(&world, reference).await);
    }
    for (reference, id) in references.iter().zip(placed) {
        assert_eq!(ids(&world, reference, "").await, [id], "{reference:?}");
    }
    let numbered = place(&world, 1_042).await;
    assert_eq!(ids(&world, "1042", "").await, [numbered]);
    let nothing = json!({"count": 0, "items": [], "next": null, "complete": true});
    assert_eq!(search(&world, "A", "").await, (200, nothing));
    for impossible in [String::new(), "x".repeat(1_025)] {
        let (status, error) = search(&world, &impossible, "").await;
        assert_eq!((status, &error["field"]), (422, &json!("reference")));
    }
    assert_eq!(world.get("/deliveries").await.1.get("complete"), None);
}

#[tokio::test]
async fn orders_with_one_reference_come_in_pages_newest_first() {
    let world = World::prepared(&[], trust_the_index).await;
    let mut placed = Vec::new();
    for _ in 0..6 {
        placed.insert(0, place(&world, "same").await);
        place(&world, "other").await;
    }
    for limit in [1, 4, 6, 1_000] {
        assert_eq!(ids(&world, "same", &format!("&limit={limit}")).await, placed);
    }
    assert_eq!(search(&world, "same", "&limit=6").await.1["next"], Value::Null);
    for id in &placed[3..5] {
        world.delete(&format!("/deliveries/{id}")).await;
    }
    assert_eq!(ids(&world, "same", "&limit=1&status=cancelled").await, placed[3..5]);
    // Keys without a record are skipped, even if they fill a page.
    for id in &placed[..3] {
        world.kv.with(|store| store.remove(&format!("delivery:{id}")));
    }
    assert_eq!(search(&world, "same", "&limit=1").await.1["items"][0]["id"], placed[3]);
}

#[tokio::test]
async fn the_key_is_written_in_the_batch_of_the_order_and_again_by_a_retry() {
    let world = World::prepared(&[], trust_the_index).await;
    let before = world.kv.count(Call::Put);
    let mut order = an_order();
    order["reference"] = json!("A-1");
    world.kv.fail_next(Call::Batch, 1, Fault::UnknownAfter(2));
    let (_, record) = world.order_with_key("k", &order).await;
    let id = record["id"].as_str().unwrap();
    let keys = world.kv.with(|store| store.keys("index:"));
    assert_eq!((keys.len(), world.kv.count(Call::Put)), (1, before));
    // As if the first request had died after it claimed the idempotency key.
    for key in [keys[0].clone(), format!("delivery:{id}")] {
        world.kv.with(|store| store.remove(&key));
    }
    assert_eq!(world.order_with_key("k", &order).await.0, 200);
    assert_eq!(ids(&world, "A-1", "").await, [id]);
}

#[tokio::test]
async fn a_search_is_marked_incomplete_until_the_old_orders_are_indexed() {
    test_support::idle_clock::start();
    let world = World::start().await;
    let mut old: Vec<String> = (0..1_100).map(|n| old_order(&world.kv, n, "old")).collect();
    old.reverse();
    let (_, early) = search(&world, "old", "").await;
    assert_eq!(early["complete"], false);
    assert!(early["warnings"][0].as_str().unwrap().contains("still being indexed"));
    // The gateway pauses in proportion to its work, so this can take longer than `World::until` allows.
    let is_indexed = async || (world.kv.with(|store| store.keys("index:").len()) == old.len()).then_some(());
    test_support::eventually("they are indexed", is_indexed).await;
    assert_eq!(ids(&world, "old", "&limit=1000").await, old);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn archived_orders_are_merged_with_those_in_the_kv() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let (url, reference) = (server.new_database(), "'); -- ü".repeat(100));
    let kv = FakeKv::start().await;
    let mut all: Vec<String> = (0..7).rev().map(|n| old_order(&kv, n, &reference)).collect();
    old_order(&kv, 7, &format!("{reference}!"));
    // An old order that is still open lies among the archived ones.
    let open = format!("delivery:{}", all[3]);
    kv.set(&open, &json!({"id": all[3], "status": "pending", "timestamp": 1.7e9, "reference": reference}));
    let world = World::on(kv, 1, &["--archive-url", &url, "--keep-delivered-hours", "26"]).await;
    let is_swept = async || world.kv.with(|store| store.keys("delivery:")) == [open.clone()];
    world.until("the ended ones have left the KV", is_swept).await;
    all.insert(0, place(&world, reference.as_str()).await);
    for limit in [1, 3, 30] {
        assert_eq!(ids(&world, &reference, &format!("&limit={limit}")).await, all);
    }
    assert_eq!(ids(&world, &reference, "&status=failed").await, [all[2].clone(), all[6].clone()]);
    assert!(ids(&world, "\0", "&after=%00").await.is_empty());

    server.administer(&url, "DROP TABLE deliveries");
    let (status, partial) = search(&world, &reference, "").await;
    assert_eq!((status, &partial["count"], &partial["complete"]), (200, &json!(2), &json!(false)));
    assert!(partial["warnings"][0].as_str().unwrap().contains("archive"));
}
