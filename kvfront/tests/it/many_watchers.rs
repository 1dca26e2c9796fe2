//! Many watchers at once: they share work, and each still gets exactly its own events.

use futures_util::future::join_all;
use serde_json::json;

use crate::support::{Cluster, metric, until};
use crate::watch::Events;

/// Both ends of each connection are open files of this process.
const WATCHERS: usize = 200;
const PREFIXES: usize = 20;

/// Even watchers share the prefix of all keys, and odd ones watch a single key.
fn query(watcher: usize) -> String {
    match watcher % 2 {
        0 => "prefix=w:".to_owned(),
        _ => format!("prefix=w:{}:", watcher % PREFIXES),
    }
}

/// Reads the changes of one round, and returns the last id. Only the round before a resume may be repeated.
async fn read_round(watcher: usize, events: &mut Events, round: usize) -> String {
    let keys = (0..PREFIXES).filter(|key| watcher.is_multiple_of(2) || *key == watcher % PREFIXES);
    let mut missing: Vec<_> = keys.map(|key| json!(format!("w:{key}:"))).collect();
    loop {
        let event = events.change().await;
        let index = missing.iter().position(|key| *key == event.data["key"]);
        let index = index.unwrap_or_else(|| panic!("watcher {watcher}, round {round}: {event:?}"));
        if round == 1 && event.data["value"] == 0 {
            continue;
        }
        assert_eq!(event.data["value"], round, "watcher {watcher}: {event:?}");
        missing.swap_remove(index);
        if missing.is_empty() {
            return event.id;
        }
    }
}

async fn many_watchers_get_their_changes_and_resume_at_another_kvfront(cluster: Cluster) {
    let client = &cluster.client;
    let write = async |round: usize| {
        for key in 0..PREFIXES {
            client.put(&format!("w:{key}:"), json!(round)).await;
        }
    };
    let read = async |crowd: &mut [Events], round: usize| {
        join_all(crowd.iter_mut().enumerate().map(|(n, events)| read_round(n, events, round))).await
    };
    let mut crowd = join_all((0..WATCHERS).map(async |n| Events::from_now(client, &query(n)).await.0)).await;
    write(0).await;
    let ids = read(&mut crowd, 0).await;
    drop(crowd);
    until("all have gone", async || metric(client, "watchers ").await == 0).await;

    write(1).await;
    let other = cluster.another_kvfront().await;
    let resume = async |n: usize| Events::open(&other, &format!("{}&after={}", query(n), ids[n])).await;
    let mut crowd = join_all((0..WATCHERS).map(resume)).await;
    read(&mut crowd, 1).await;
    write(2).await;
    read(&mut crowd, 2).await;
}

async fn a_stalled_client_delays_nobody_and_misses_nothing(cluster: Cluster) {
    let client = &cluster.client;
    let (mut stalled, _) = Events::from_now(client, "").await;
    let (mut reading, _) = Events::from_now(client, "").await;
    let padding = "x".repeat(200_000);
    let (mut written, mut since_full) = (0, 0);
    while since_full < 3 {
        client.put("k", json!([written, padding])).await;
        assert_eq!(reading.change().await.data["value"][0], written);
        written += 1;
        since_full += metric(client, "watch_waits_total").await.min(1);
        assert!(written < 150, "the queue never filled");
    }
    for number in 0..written {
        assert_eq!(stalled.change().await.data["value"][0], number);
    }
    client.put("k", json!("last")).await;
    for events in [&mut stalled, &mut reading] {
        assert_eq!(events.change().await.data["value"], "last");
    }
}

async fn clients_resume_from_many_positions_at_once(cluster: Cluster) {
    const CHANGES: usize = 80;
    let (mut events, start) = Events::from_now(&cluster.client, "").await;
    let mut ids = vec![start.id];
    for number in 0..CHANGES {
        cluster.client.put("k", json!(number)).await;
        ids.push(events.until(&json!(number)).await.pop().unwrap().id);
    }
    let other = cluster.another_kvfront().await;
    let mut resumed = Vec::new();
    // Each is behind all that came before it.
    for (next, id) in ids.iter().enumerate().rev() {
        resumed.push((next, Events::open(&other, &format!("after={id}")).await));
    }
    cluster.client.put("k", json!(CHANGES)).await;
    for (mut next, mut events) in resumed {
        for change in events.until(&json!(CHANGES)).await {
            let number = usize::try_from(change.data["value"].as_u64().unwrap()).unwrap();
            let may_skip = change.data["conflated"] == true;
            assert!(number + 1 >= next && (number <= next || may_skip), "expected {next}: {change:?}");
            next = number + 1;
        }
    }
}

crate::support::on_both_engines!(
    many_watchers_get_their_changes_and_resume_at_another_kvfront,
    a_stalled_client_delays_nobody_and_misses_nothing,
    clients_resume_from_many_positions_at_once,
);
