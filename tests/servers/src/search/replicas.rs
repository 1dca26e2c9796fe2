//! Checks what the nodes store, through their own API, which repairs nothing.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use linearizability::Op;
use tokio::time::{sleep, timeout};
use virtual_time::kernel::{Kernel, kernel};
use virtual_time::{eventually, ms, note, now, secs};

use super::dormant;
use super::exceptions::Exception;
use super::history::entry;
use super::placement::Ring;
use super::plan::is_small;
use super::world::{COLD, REPAIR_TIME, World};
use crate::cluster::Server;

/// The most that a server at rest wakes in a second.
const IDLE_TURNS: u64 = 200;
const LISTED_WITHIN: Duration = ms(300);

/// The id of each key's value.
pub type Values = BTreeMap<String, u32>;

/// The values of each node.
async fn copies_of(ring: &Ring, world: &World, nodes: &[Rc<Server>], prefix: &str) -> Result<Vec<Values>, String> {
    let server = |name: &String| nodes.iter().find(|server| server.name == *name).unwrap();
    try_join_all(ring.nodes.iter().map(|name| values_of(world, server(name), prefix))).await
}

fn describe(ring: &Ring, key: &str, copies: &[Values]) -> String {
    let list: Vec<_> = ring.list(key).iter().map(|&node| &ring.nodes[node]).collect();
    let found = ring.nodes.iter().zip(copies).filter_map(|(name, values)| Some((name, values.get(key)?)));
    format!("{key} has the list {list:?}, and these nodes hold values of it: {:?}", BTreeMap::from_iter(found))
}

async fn values_of(world: &World, node: &Server, prefix: &str) -> Result<Values, String> {
    let (mut values, mut after) = (Values::new(), String::new());
    loop {
        let page = node.get(&format!("/kv?prefix={prefix}&limit=1000{after}")).await.ok()?;
        for item in page["items"].as_array().unwrap() {
            let key = item["key"].as_str().unwrap();
            values.insert(key.to_owned(), world.id_of(key, &item["value"]["data"]).unwrap());
        }
        let Some(next) = page["next"].as_str() else {
            return Ok(values);
        };
        after = format!("&after={next}");
    }
}

/// While all nodes vote, each acknowledged write is on a quorum, or the next lost disk could take it along. This is checked as soon as a job
/// reports its end, before another one makes up for it.
pub async fn check_quorums(world: &World) {
    let _no_writer = world.cold_writer.lock().await;
    let ring = world.ring.borrow().clone();
    if let Some(error) = find_minority(world, &ring, &world.cluster().nodes).await.unwrap() {
        panic!("{error}");
    }
}

/// Like [`check_quorums`] at any time. It does nothing unless these nodes respond at once, and none may have lost data.
pub async fn try_quorums(world: &World, ring: &Ring, nodes: &[Rc<Server>]) {
    let (_no_writer, began) = (world.cold_writer.lock().await, now());
    let is_lost = |exception: &Exception| matches!(exception, Exception::LostFeed(name) if ring.nodes.contains(name));
    if let Ok(Ok(Some(error))) = timeout(LISTED_WITHIN, find_minority(world, ring, nodes)).await {
        assert!(world.exceptions.held(&(began..=now()), is_lost), "{error}");
    }
}

/// Checks the quorums again and again while requests fail, because a retry or another job soon hides what an error path has dropped.
pub async fn keep_checking_quorums(world: Rc<World>) {
    // Longer listings would take most of the real time.
    if !is_small(world.plan.cold_keys, world.plan.value_bytes) {
        return;
    }
    loop {
        sleep(ms(700)).await;
        if now() < world.failing.borrow().until + secs(2) && world.exceptions.ring_changes(&(now()..=now())).is_empty()
        {
            let (ring, nodes) = (world.ring.borrow().clone(), world.cluster().nodes);
            try_quorums(&world, &ring, &nodes).await;
        }
    }
}

/// Describes an acknowledged write that is on no quorum.
async fn find_minority(world: &World, ring: &Ring, nodes: &[Rc<Server>]) -> Result<Option<String>, String> {
    // A copy may move between the requests to two nodes, but not in two listings in a row.
    let (mut suspects, mut error) = (world.history.keys(COLD), None);
    for _ in 0..2 {
        let copies = copies_of(ring, world, nodes, COLD).await?;
        suspects.retain(|key| {
            let (history, list) = (world.history.of(key), ring.list(key));
            let holders = list.iter().filter(|&&node| copies[node].get(key).copied() == history.last_written);
            !history.is_in_doubt && holders.count() <= list.len() / 2
        });
        let Some(key) = suspects.first() else { return Ok(None) };
        let (value, copies) = (world.history.of(key).last_written, describe(ring, key, &copies));
        let write = value.map_or("delete".to_owned(), |id| format!("value {id}"));
        error = Some(format!("the acknowledged {write} is on no quorum: {copies}"));
    }
    Ok(error)
}

/// Waits until no hint is left, and each key is on exactly its homes. For the empty prefix, the tombstones have to go too.
pub async fn wait_for_rest(world: &World, prefix: &str) -> Values {
    // Writes with an unknown outcome may still be on their way.
    sleep(secs(1)).await;
    let (ring, cluster, keys) = (world.ring.borrow().clone(), world.cluster(), world.history.keys(prefix));
    let at_rest = async || {
        for front in &cluster.fronts {
            let report = front.get("/cluster").await.ok()?;
            if report["hints_waiting"] != 0 || report["change"]["tidying"] == true {
                return Err(format!(
                    "{} reports {} hints and {}",
                    front.name, report["hints_waiting"], report["change"]
                ));
            }
        }
        let (copies, mut values, mut error) =
            (copies_of(&ring, world, &cluster.nodes, prefix).await?, Values::new(), None);
        for key in &keys {
            let list = ring.list(key);
            let (homes, value) = (&list[..ring.rf], copies[list[0]].get(key));
            values.extend(value.map(|id| (key.clone(), *id)));
            if (0..copies.len()).any(|node| copies[node].get(key) != value.filter(|_| homes.contains(&node))) {
                error = Some(describe(&ring, key, &copies));
                // An unfinished write leaves no hint.
                let lacks_hint = world.history.of(key).is_in_doubt || ring.has_quorum_within_homes();
                if lacks_hint && !world.plan.has_periodic_repair {
                    cluster.fronts[0].get(&format!("/kv/{key}")).await;
                }
            }
        }
        if let Some(error) = error {
            sleep(secs(2)).await;
            return Err(error);
        }
        Ok((values, copies))
    };
    let (mut values, copies) = eventually("each key is on exactly its homes", REPAIR_TIME, &at_rest).await;
    if prefix.is_empty() {
        for node in &cluster.nodes {
            let at = ring.nodes.iter().position(|name| *name == node.name).unwrap();
            let dormant = dormant::records().filter(|key| ring.list_of(key)[..ring.rf].contains(&at));
            let lasting = copies[at].len() + dormant.count();
            let least = if ring.has_quorum_within_homes() { 0 } else { lasting };
            eventually("each node has exactly its lasting records", REPAIR_TIME, async || {
                has_records(node, least, lasting).await
            })
            .await;
        }
        (values, _) = eventually("the keys stay on their homes", REPAIR_TIME, &at_rest).await;
    }
    for key in &keys {
        let value = values.get(key).copied();
        world.history.add(key, entry(now(), now(), Op::Read(value)));
        let mut history = world.history.of(key);
        (history.last_written, history.is_in_doubt) = (value, false);
    }
    note(format_args!("the keys under {prefix:?} are at rest"));
    values
}

async fn has_records(node: &Server, least: usize, lasting: usize) -> Result<(), String> {
    let status = node.get("/status").await.ok()?;
    // The tombstone of the fenced key stays, and so do the ring's documents after the first.
    let most = lasting as u64 + status["document"].as_u64().unwrap();
    let is_clean = (least as u64..=most).contains(&status["records"].as_u64().unwrap());
    is_clean.then_some(()).ok_or_else(|| format!("{lasting} records should stay, but it has {status}"))
}

/// Finds a job that repeats its requests without a pause. They take virtual time, so the engine does not see it spin.
pub async fn check_idle() {
    let take = |kernel: &mut Kernel| {
        let processes = kernel.processes.iter_mut();
        processes.map(|process| (std::mem::take(&mut process.turns), process.name.clone())).max().unwrap()
    };
    eventually("the servers are idle", secs(30), async || {
        kernel(take);
        sleep(secs(1)).await;
        let (turns, name) = kernel(take);
        (turns <= IDLE_TURNS).then_some(()).ok_or(format!("{name} wakes {turns} times a second"))
    })
    .await;
}
