//! Scans, exports and watches while the ring changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use serde_json::{Value, json};

use crate::ring_support::{MANY_KEYS, Nodes, SLOW};
use crate::support::{Client, DEADLINE};
use crate::watch::{Event, Events, assert_in_order};

crate::simulated::on_virtual_time!(
    scans_and_exports_are_complete_in_every_phase,
    dead_newcomers_cost_readers_nothing,
    a_stream_and_its_positions_outlast_a_ring_that_grows,
    changes_that_left_with_their_nodes_cost_one_gap,
);

const KEYS: usize = 60;

/// The items of all pages after the keys that begin with `bulk`. No page may fail.
async fn all_items(client: &Client, route: &str) -> Vec<Value> {
    let (mut items, mut after) = (Vec::new(), "&after=c".to_owned());
    loop {
        let (status, page) = client.get(&format!("{route}{after}")).await;
        assert_eq!(status, 200, "{page}");
        items.extend(page["items"].as_array().unwrap().iter().cloned());
        match page["next"].as_str() {
            Some(next) => after = format!("&after={next}"),
            None => return items,
        }
    }
}

async fn listings(client: &Client) -> [Vec<Value>; 2] {
    let (scan, export) = tokio::join!(all_items(client, "/kv?limit=25"), all_items(client, "/export?"));
    [scan, export]
}

/// Whether the change has completed, and its old copies are gone. Fails if it `began` too long ago.
async fn is_over(client: &Client, began: Instant) -> bool {
    let (_, status) = client.get("/ring/change").await;
    assert!(began.elapsed() < 3 * DEADLINE, "the change does not end: {status}");
    status["last_change"] == "completed" && status["tidying"] == false
}

async fn scans_and_exports_are_complete_in_every_phase() {
    let nodes = Nodes::start(3, 2, &[]).await;
    let client = &nodes.client;
    nodes.fill("k", KEYS).await;
    for n in 0..10 {
        let body = json!({"value": n, "ttl_sec": 3_600, "fence": n + 1});
        assert_eq!(client.put_raw(&format!("/kv/fenced{n}"), body.to_string()).await.0, 200);
        assert_eq!(client.delete(&format!("/kv/k{n:04}")).await.0, 200);
    }
    let before = listings(client).await;
    assert_eq!((before[0].len(), before[1].len(), &before[1][9]["fence"]), (KEYS, KEYS, &json!(10)));
    for ring in [&[0, 1, 2, 3, 4][..], &[2, 3, 4]] {
        nodes.begin(&nodes.ring_of(ring)).await;
        let began = Instant::now();
        while !is_over(client, began).await {
            assert_eq!(listings(client).await, before);
        }
        assert_eq!(listings(client).await, before);
    }
}

async fn dead_newcomers_cost_readers_nothing() {
    let mut nodes = Nodes::start(3, 2, &SLOW).await;
    nodes.fill("bulk", MANY_KEYS).await;
    nodes.fill("k", KEYS).await;
    let before = listings(&nodes.client).await;
    let (mut events, _) = Events::from_now(&nodes.client, "prefix=w").await;
    nodes.begin(&nodes.ring_of(&[0, 1, 2, 3, 4])).await;
    nodes.until_all_vote().await;
    assert_eq!(listings(&nodes.client).await, before);
    for node in [3, 4, 0] {
        nodes.stores[node].stop().await;
    }
    assert_eq!(listings(&nodes.client).await, before);
    nodes.client.put("w", json!("copying")).await;
    assert_eq!(nodes.client.delete("/ring/change").await.0, 202);
    nodes.client.put("w", json!("abandoned")).await;
    assert_eq!(events.change().await.data["value"], "copying");
    assert_eq!(events.change().await.data["value"], "abandoned");
}

/// Counts up in a few keys until the change is over. Returns the last value of each key.
async fn count_through_change(client: &Client, first: u64) -> BTreeMap<String, u64> {
    let began = Instant::now();
    let mut last = BTreeMap::new();
    for value in first.. {
        let was_over = is_over(client, began).await;
        for key in (0..6).map(|n| format!("w{n}")) {
            client.put(&key, json!(value)).await;
            last.insert(key, value);
        }
        if was_over {
            break;
        }
    }
    last
}

/// Reads until each key has its last value, and checks that no value was skipped silently. Returns the number of gaps.
async fn follow(events: &mut Events, last: &BTreeMap<String, u64>, first: u64) -> usize {
    let mut missing: BTreeSet<&str> = last.keys().map(String::as_str).collect();
    let (mut changes, mut seen) = (Vec::<Event>::new(), BTreeMap::new());
    while !missing.is_empty() {
        let event = events.next().await;
        match event.kind.as_str() {
            "position" => continue,
            "gap" => return 1,
            _ => {}
        }
        let (key, value) = (event.data["key"].as_str().unwrap(), event.data["value"].as_u64().unwrap());
        let before = seen.insert(key.to_owned(), value).unwrap_or(first - 1);
        // A write that is repeated after a timeout has the same value.
        let follows = value == before || value == before + 1;
        assert!(follows || value > before && event.data["conflated"] == true, "after {before}: {event:?}");
        if value == last[key] {
            missing.remove(key);
        }
        changes.push(event);
    }
    assert_in_order(&changes);
    0
}

async fn a_stream_and_its_positions_outlast_a_ring_that_grows() {
    let nodes = Nodes::start(3, 2, &[]).await;
    let other = nodes.another_kvfront(&[]).await;
    nodes.fill("k", KEYS).await;
    let (mut events, start) = Events::from_now(&other, "prefix=w").await;
    nodes.begin(&nodes.ring_of(&[0, 1, 2, 3, 4])).await;
    let last = count_through_change(&nodes.client, 1).await;
    assert_eq!(follow(&mut events, &last, 1).await, 0);
    // Releases without ring documents end a position with its three empty fields, and 0.1.1 with the ring's mark after those.
    let (empty_fields, mark) = ("000000", "010302");
    let mark_at = start.id.find(&format!("{empty_fields}{mark}")).unwrap() + empty_fields.len();
    for position in [&start.id[..], &start.id[..mark_at + mark.len()], &start.id[..mark_at]] {
        let mut resumed = Events::open(&other, &format!("prefix=w&after={position}")).await;
        assert_eq!(follow(&mut resumed, &last, 1).await, 0);
    }
}

async fn changes_that_left_with_their_nodes_cost_one_gap() {
    let nodes = Nodes::start(5, 0, &[]).await;
    let client = &nodes.client;
    nodes.fill("k", KEYS).await;
    let (mut events, start) = Events::from_now(client, "prefix=w").await;
    nodes.begin(&nodes.ring_of(&[0, 1, 2])).await;
    let last = count_through_change(client, 1).await;
    // The open stream has a gap only if the joint phase was too short to read the leaving nodes.
    follow(&mut events, &last, 1).await;
    let mut resumed = Events::open(client, &format!("prefix=w&after={}", start.id)).await;
    assert_eq!(follow(&mut resumed, &last, 1).await, 1);
    client.put("w:end", json!("end")).await;
    for events in [&mut events, &mut resumed] {
        events.until(&json!("end")).await;
    }
}
