//! A fleet that is shared by two drone-sims.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use crate::process::{Process, wait_until};
use crate::system::{Options, System, body, id_of, order, send, turn};

/// Number of drones in the fleet.
const DRONES: usize = 18;
/// Number of concurrent orders: enough to need all drones.
const ORDERS: u32 = 24;
/// Time for the flights, and for charging before them.
const DELIVERED_WITHIN: Duration = Duration::from_secs(150);
/// A drone that is silent for this long counts as lost, in seconds.
const DRONE_LOST_SEC: &str = "4";

/// Whether the second drone-sim flies this drone. The fleet is divided in the middle of its keys.
fn is_in_second_shard(id: &str) -> bool {
    let mut ids: Vec<String> = (1..=DRONES).map(|number| format!("drone-{number}")).collect();
    ids.sort();
    id > ids[DRONES / 2 - 1].as_str()
}

/// Number of drones that a drone-sim sees.
async fn drone_count(system: &System, process: &Process) -> f64 {
    let url = format!("{}/metrics", process.url());
    let Ok(response) = system.http.get(url).send().await else {
        return 0.0;
    };
    let text = response.text().await.unwrap_or_default();
    let values = text.lines().filter(|line| line.starts_with("drone_sim_drones{"));
    values.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
}

/// All drones in the KV, by id.
async fn fleet(system: &System) -> BTreeMap<String, Value> {
    let mut records = Vec::new();
    wait_until(Duration::from_secs(30), "the KV lists all drones", async || {
        let response = send(system.http.get(system.kv.url("/kv?prefix=drone:"))).await;
        records = body(response).await["items"].as_array().cloned().unwrap_or_default();
        records.len() == DRONES
    })
    .await;
    let drone = |mut record: Value| {
        let drone = record["value"].take();
        (drone["id"].as_str().unwrap_or_default().to_owned(), drone)
    };
    records.into_iter().map(drone).collect()
}

/// The drones of the second shard for which `is_so` is true.
async fn second_shard_drones(system: &System, condition: impl Fn(&Value) -> bool) -> Vec<String> {
    let fleet = fleet(system).await.into_iter();
    let some = fleet.filter(|(id, drone)| is_in_second_shard(id) && condition(drone));
    some.map(|(id, _)| id).collect()
}

/// Whether drones of the first and of the second shard fly. Observes them until drones of the first shard, which have orders, have moved.
async fn moving_shards(system: &System, ids: &mut Vec<String>) -> [bool; 2] {
    let before = fleet(system).await;
    let mut moved = [false, false];
    wait_until(Duration::from_secs(60), "drones of the first shard fly", async || {
        keep_flying(system, ids).await;
        for (id, drone) in fleet(system).await {
            moved[usize::from(is_in_second_shard(&id))] |= drone["pos"] != before[&id]["pos"];
        }
        moved[0]
    })
    .await;
    moved
}

/// Adds an order if the first shard has few left.
async fn keep_flying(system: &System, ids: &mut Vec<String>) {
    let fleet = fleet(system).await;
    let busy = fleet.iter().filter(|(id, drone)| !is_in_second_shard(id) && drone["status"] == "busy");
    if busy.count() < 4 {
        ids.extend(place(system, 1).await);
    }
}

/// Sends orders, each only once, however many retries a busy machine needs.
async fn place(system: &System, orders: u32) -> Vec<String> {
    static PLACED: AtomicU32 = AtomicU32::new(0);
    let mut ids = Vec::new();
    for _ in 0..orders {
        let number = PLACED.fetch_add(1, Ordering::Relaxed);
        let (order, key) = (order(number), format!("shards-{number}"));
        wait_until(Duration::from_secs(30), "an order is accepted", async || {
            let response = system.order(&order, Some(&key)).await;
            let is_accepted = response.status().is_success();
            if is_accepted {
                ids.push(id_of(response).await);
            }
            is_accepted
        })
        .await;
    }
    ids
}

/// Waits until every order has ended. Returns the drones that delivered. An order fails if its drone is lost with the parcel on board.
async fn delivered_by(system: &System, ids: &[String]) -> Vec<String> {
    let mut drones = Vec::new();
    for id in ids {
        let mut record = Value::Null;
        wait_until(DELIVERED_WITHIN, &format!("{id} ends"), async || {
            record = system.delivery(id).await;
            record["status"] == "delivered" || record["status"] == "failed"
        })
        .await;
        if record["status"] == "delivered" {
            drones.push(record["drone_id"].as_str().expect("who delivered it").to_owned());
        } else {
            assert_eq!(record["reason"], "drone_lost", "{record}");
        }
    }
    drones
}

#[tokio::test]
#[ignore = "long: a fault run"]
async fn two_shards_fly_and_a_killed_one_resumes() {
    let _turn = turn().await;
    let options = Options {
        settings: vec![("DRONE_LOST_SEC", DRONE_LOST_SEC), ("CHARGER_SLOTS", "2")],
        shards: 2,
        ..Options::default()
    };
    let mut system = System::start(options).await;
    let all: Vec<String> = (1..=DRONES).map(|number| format!("drone-{number}")).collect();
    wait_until(Duration::from_secs(10), "the index names all", async || {
        system.kv.get("drones_index").await == Some(json!(all))
    })
    .await;
    wait_until(Duration::from_secs(10), "each flies half of the fleet", async || {
        let [first, second] = &system.drones[..] else {
            return false;
        };
        (drone_count(&system, first).await, drone_count(&system, second).await) == (9.0, 9.0)
    })
    .await;

    let ids = place(&system, ORDERS).await;
    let drones = delivered_by(&system, &ids).await;
    assert_eq!(drones.len(), ids.len(), "no drone was lost");
    let by_second_shard = drones.iter().filter(|id| is_in_second_shard(id)).count();
    assert!((1..drones.len()).contains(&by_second_shard), "drones of both shards deliver: {drones:?}");

    // One half of the fleet dies in flight.
    let mut ids = place(&system, ORDERS).await;
    wait_until(Duration::from_secs(30), "its drones have orders", async || {
        second_shard_drones(&system, |drone| drone["status"] == "busy").await.len() > 1
    })
    .await;
    system.drones[1].kill();
    wait_until(Duration::from_secs(60), "its drones are lost", async || {
        keep_flying(&system, &mut ids).await;
        !second_shard_drones(&system, |drone| drone["status"] == "lost").await.is_empty()
    })
    .await;
    assert_eq!(moving_shards(&system, &mut ids).await, [true, false], "the others fly, its drones stand still");

    // It continues where it was.
    system.drones[1].start_again();
    wait_until(Duration::from_secs(30), "its drones are back", async || {
        second_shard_drones(&system, |drone| drone["status"] == "lost").await.is_empty()
    })
    .await;
    ids.extend(place(&system, ORDERS).await);
    wait_until(Duration::from_secs(60), "its drones fly again", async || {
        moving_shards(&system, &mut ids).await == [true, true]
    })
    .await;
    let drones = delivered_by(&system, &ids).await;
    assert!(drones.iter().any(|id| is_in_second_shard(id)), "{drones:?}");
}
