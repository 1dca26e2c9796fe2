//! `GET /watch` over real nodes: all that is written arrives, whichever process stops meanwhile. And scans while keys change and a node stops.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tokio::time::timeout;

use crate::support::{Client, Cluster, DEADLINE, eventually, metric, until};

crate::simulated::on_virtual_time!(
    when_all_nodes_have_forgotten_the_newest_is_reported_or_a_gap,
    a_reader_behind_the_retention_of_the_nodes_gets_a_gap
);

/// `MAX_WATCHERS` in the test of that limit.
const WATCHERS_MAX: u64 = 5;

/// A received event.
#[derive(Debug, Clone)]
pub(crate) struct Event {
    pub(crate) id: String,
    pub(crate) kind: String,
    pub(crate) data: Value,
}

/// A stream of events.
pub(crate) struct Events {
    response: reqwest::Response,
    text: String,
}

impl Events {
    pub(crate) async fn open(client: &Client, query: &str) -> Self {
        Self::at(client, &format!("/watch?{query}")).await
    }

    pub(crate) async fn at(client: &Client, path: &str) -> Self {
        let response = reqwest::get(format!("{}{path}", client.base)).await.unwrap();
        assert_eq!(response.status(), 200, "{:?}", response.text().await);
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        assert_eq!(response.headers()["x-accel-buffering"], "no");
        Self { response, text: String::new() }
    }

    /// From now on: what was done before this returns is not reported.
    pub(crate) async fn from_now(client: &Client, query: &str) -> (Self, Event) {
        let mut events = Self::open(client, query).await;
        let first = events.next().await;
        assert_eq!((first.kind.as_str(), &first.data), ("position", &json!({})));
        (events, first)
    }

    pub(crate) async fn next(&mut self) -> Event {
        self.next_or_end().await.expect("the stream goes on")
    }

    async fn next_or_end(&mut self) -> Option<Event> {
        loop {
            if let Some((event, rest)) = self.text.split_once("\n\n") {
                let (event, rest) = (event.to_owned(), rest.to_owned());
                self.text = rest;
                let field = |name: &str| {
                    let mut lines = event.lines().filter_map(|line| line.strip_prefix(name));
                    lines.next().unwrap_or_default().to_owned()
                };
                return Some(Event {
                    id: field("id: "),
                    kind: field("event: "),
                    data: serde_json::from_str(&field("data: ")).unwrap(),
                });
            }
            let piece = timeout(DEADLINE, self.response.chunk()).await.expect("an event in time");
            let piece = piece.ok()??;
            self.text.push_str(std::str::from_utf8(&piece).unwrap());
        }
    }

    /// The next change; heartbeats are skipped, gaps are not.
    pub(crate) async fn change(&mut self) -> Event {
        loop {
            let event = self.next().await;
            match event.kind.as_str() {
                "position" => {}
                "change" => return event,
                _ => panic!("{event:?}"),
            }
        }
    }

    /// Changes up to the one of this value.
    pub(crate) async fn until(&mut self, value: &Value) -> Vec<Event> {
        let mut changes = Vec::new();
        loop {
            changes.push(self.change().await);
            if changes.last().unwrap().data["value"] == *value {
                return changes;
            }
        }
    }

    /// Reads changes until all of these values have arrived. Changes of different keys may arrive in any order.
    async fn until_all(&mut self, values: impl IntoIterator<Item = Value>) -> Vec<Event> {
        let mut missing: BTreeSet<String> = values.into_iter().map(|value| value.to_string()).collect();
        let mut changes = Vec::new();
        while !missing.is_empty() {
            changes.push(self.change().await);
            missing.remove(&changes.last().unwrap().data["value"].to_string());
        }
        changes
    }
}

fn values(changes: &[Event]) -> Vec<Value> {
    changes.iter().map(|change| change.data["value"].clone()).collect()
}

/// Per key the versions grow, and nothing may lie between.
pub(crate) fn assert_in_order(changes: &[Event]) {
    let mut last: BTreeMap<String, String> = BTreeMap::new();
    for change in changes {
        let text = |field: &str| change.data[field].as_str().unwrap().to_owned();
        let before = last.insert(text("key"), text("version"));
        assert!(before.is_none_or(|before| before < text("version")), "{changes:?}");
    }
}

async fn changes_of_the_prefix_come_in_order_and_locks_do_not(cluster: Cluster) {
    let client = &cluster.client;
    client.put("w:old", json!("before")).await;
    let (mut events, _) = Events::from_now(client, "prefix=w:").await;
    let first = client.put("w:1", json!({"a": 1})).await;
    client.put("other", json!(1)).await;
    let text = "{\"value\":\n{\"two\":\r\n2}}";
    assert_eq!(client.put_raw("/kv/w:1", text).await.0, 200);
    client.post("/lock/acquire/w:1?ttl_sec=5", json!({})).await;
    client.cas(json!({"key": "w:1", "old": {"two": 2}, "new": null})).await;
    client.cas(json!({"key": "w:1", "old": 7, "new": "refused"})).await;
    client.delete("/kv/w:1").await;
    // Use the same key, because events are ordered only per key.
    client.put("w:1", json!("end")).await;
    let changes = events.until(&json!("end")).await;
    assert_eq!(values(&changes), [json!({"a": 1}), json!({"two": 2}), json!(null), json!(null), json!("end")]);
    let deleted: Vec<_> = changes.iter().map(|change| change.data["deleted"] == true).collect();
    assert_eq!(deleted, [false, false, false, true, false]);
    assert_eq!(changes[0].data["version"], first["version"]);
    assert!(changes.iter().all(|change| change.data.get("conflated").is_none()), "{changes:?}");
    assert_in_order(&changes);

    // An expired value gets its tombstone at the next read.
    client.put_raw("/kv/w:ttl", json!({"value": 1, "ttl_sec": 0.2}).to_string()).await;
    assert_eq!(events.change().await.data["value"], 1);
    until("it has ended", async || client.value("w:ttl").await.is_none()).await;
    let ended = events.change().await;
    assert_eq!((&ended.data["deleted"], &ended.data["value"]), (&json!(true), &json!(null)));
}

async fn no_change_is_missed_while_nodes_stop_and_come_back(mut cluster: Cluster) {
    let (mut events, _) = Events::from_now(&cluster.client, "").await;
    let mut seen = Vec::new();
    for stopped in 0..3 {
        cluster.stop_node(stopped).await;
        for n in 0..20 {
            cluster.client.put(&format!("k{}", n % 4), json!([stopped, n])).await;
        }
        seen.extend(events.until_all((16..20).map(|n| json!([stopped, n]))).await);
        cluster.start_node(stopped).await;
        until("it votes again", async || {
            let (_, report) = cluster.client.get("/cluster").await;
            report["up"] == 3 && report.to_string().matches("voting").count() >= 3
        })
        .await;
    }
    assert_in_order(&seen);
    let expected: BTreeSet<String> =
        (0..3).flat_map(|stopped| (0..20).map(move |n| json!([stopped, n]).to_string())).collect();
    let got: BTreeSet<String> = values(&seen).iter().map(Value::to_string).collect();
    assert_eq!(got, expected);
}

async fn a_watcher_resumes_at_another_kvfront_after_a_node_was_restarted(mut cluster: Cluster) {
    let (mut events, start) = Events::from_now(&cluster.client, "prefix=k").await;
    for n in 0..10 {
        cluster.client.put(&format!("k{n}"), json!(n)).await;
    }
    let before = events.until(&json!(9)).await;
    let last = before.last().unwrap().id.clone();
    drop(events);
    for n in 10..15 {
        cluster.client.put(&format!("k{n}"), json!(n)).await;
    }
    cluster.client.delete("/kv/k3").await;
    // The restart empties the node's feed but keeps its records.
    cluster.stop_node(1).await;
    cluster.start_node(1).await;
    let client = cluster.another_kvfront().await;
    let put = || async {
        let response = client.put_raw("/kv/k15", "{\"value\":15}").await;
        (response.0 == 200).then_some(())
    };
    eventually("the nodes vote again", put).await;
    for (from, first) in [(&last, 10), (&start.id, 0)] {
        let mut events = Events::open(&client, &format!("prefix=k&after={from}")).await;
        let mut received: BTreeMap<String, Value> = BTreeMap::new();
        let value = |n: i32| if n == 3 { Value::Null } else { json!(n) };
        let is_received = |received: &BTreeMap<String, Value>, n| received.get(&format!("k{n}")) == Some(&value(n));
        // Changes of different keys may arrive in any order.
        let all = async {
            while !(first..16).chain([3]).all(|n| is_received(&received, n)) {
                let event = events.change().await;
                received.insert(event.data["key"].as_str().unwrap().to_owned(), event.data["value"].clone());
            }
        };
        let in_time = timeout(DEADLINE, all).await;
        assert!(in_time.is_ok(), "{received:?}");
    }
}

async fn when_all_nodes_have_forgotten_the_newest_is_reported_or_a_gap() {
    let mut cluster = Cluster::start().await;
    let (events, start) = Events::from_now(&cluster.client, "").await;
    drop(events);
    cluster.client.put("k", json!(1)).await;
    for store in &mut cluster.stores {
        store.stop().await;
        store.start_again().await;
    }
    let client = Client::ready(&cluster.addrs(), &[]).await;
    let mut events = Events::open(&client, &format!("after={}", start.id)).await;
    assert_eq!(events.next().await.kind, "position");
    // The watcher lists the records of a node that lost its feed. Two such nodes at once cause a gap; one after the other, they do not.
    loop {
        let event = events.next().await;
        if event.kind == "gap" || event.data["value"] == 1 {
            break;
        }
    }
    until("the nodes vote again", async || client.put_raw("/kv/k", "{\"value\":2}").await.0 == 200).await;
    events.until(&json!(2)).await;
}

async fn a_reader_behind_the_retention_of_the_nodes_gets_a_gap() {
    let cluster = Cluster::start().await;
    let client = &cluster.client;
    let (mut events, mut last) = Events::from_now(client, "").await;
    let (never_read, _) = Events::from_now(client, "").await;
    // Nodes remember 32 MiB; sockets take some. All servers share this runtime, so while it encodes large values, puts may time out.
    let large = "x".repeat(250_000);
    for n in 0..256 {
        let body = format!(r#"{{"value":"{n}{large}"}}"#);
        until("it is written", async || client.put_raw("/kv/large", body.clone()).await.0 == 200).await;
    }
    let (mut changes, mut cut_off) = (0, 0);
    let gap = loop {
        let Some(event) = events.next_or_end().await else {
            // On a busy machine, the puts outlast the 30 s for which a reader may take nothing.
            cut_off += 1;
            assert_eq!(cut_off, 1, "a reader that reads was cut off");
            events = Events::open(client, &format!("after={}", last.id)).await;
            continue;
        };
        match event.kind.as_str() {
            "change" => changes += 1,
            "gap" => break event,
            _ => {}
        }
        last = event;
    };
    assert!(changes < 256, "{changes}");
    // The nodes' memory has its limit, and so has that of kvfront for what is undecided: which of them is met first is a matter of timing.
    let reason = gap.data["reason"].as_str().unwrap();
    let limits = ["no longer", "too many undecided changes"];
    assert!(limits.iter().any(|limit| reason.contains(limit)), "{gap:?}");
    client.put("after", json!("the gap")).await;
    // There may be more gaps on the way; resuming after the last one misses nothing.
    let mut last_gap = gap.id;
    loop {
        let event = events.next().await;
        match event.kind.as_str() {
            "gap" => {
                // Values written before the gap may be lost in it.
                last_gap = event.id;
                client.put("after", json!("the gap")).await;
            }
            "change" if event.data["value"] == "the gap" => break,
            _ => {}
        }
    }
    let mut resumed = Events::open(client, &format!("after={last_gap}")).await;
    resumed.until(&json!("the gap")).await;

    // The resumed watcher may get another gap between the two reads.
    until("gaps by cause and by kind agree", async || {
        let gaps = metric(client, "watch_gaps_total").await;
        gaps > 0 && gaps == metric(client, "watch_events_total{kind=\"gap\"}").await
    })
    .await;
    assert!(metric(client, "watch_waits_total").await > 0, "nobody waited for the reader");
    drop(never_read);
    until("the reader that left without reading is counted", async || {
        metric(client, "watchers_dropped_total").await == 1 + cut_off
    })
    .await;
}

async fn watchers_and_their_events_are_counted(cluster: Cluster) {
    let client = &cluster.another_kvfront_with(&["--max-watchers", &WATCHERS_MAX.to_string()]).await;
    assert_eq!(metric(client, "watchers ").await, 0);
    let (mut events, _) = Events::from_now(client, "prefix=w:").await;
    for n in 0..3 {
        client.put("w:1", json!(n)).await;
    }
    events.until(&json!(2)).await;
    assert_eq!(metric(client, "watchers ").await, 1);
    assert_eq!(metric(client, "watch_events_total{kind=\"change\"}").await, 3);
    assert!(metric(client, "watch_events_total{kind=\"position\"}").await > 0);
    assert_eq!(metric(client, "watch_gaps_total").await, 0);
    drop(events);
    until("the watcher has gone", async || metric(client, "watchers ").await == 0).await;

    let mut open = Vec::new();
    for _ in 0..WATCHERS_MAX {
        open.push(Events::open(client, "").await);
    }
    let (status, error) = client.get("/watch").await;
    assert_eq!(status, 503);
    assert!(error["detail"].as_str().unwrap().contains("MAX_WATCHERS"), "{error}");
    assert_eq!(metric(client, "watchers_refused_total").await, 1);
    assert_eq!(metric(client, "watchers ").await, WATCHERS_MAX);
}

async fn an_invalid_position_is_rejected(cluster: Cluster) {
    let (status, response) = cluster.client.get("/watch?after=yesterday").await;
    assert_eq!((status, &response["field"]), (422, &json!("after")), "{response}");
    let path = format!("/watch?prefix={}", "p".repeat(kv_api::MAX_KEY_BYTES + 1));
    assert_eq!(cluster.client.get(&path).await.0, 422);
    let request = reqwest::Client::new().get(format!("{}/watch", cluster.client.base)).header("Last-Event-ID", "1-");
    let (status, response) = cluster.client.send(request).await;
    assert_eq!((status, &response["field"]), (422, &json!("Last-Event-ID")), "{response}");
}

async fn a_concurrent_scan_returns_every_remaining_key_exactly_once(mut cluster: Cluster) {
    let stay: Vec<String> = (0..60).map(|n| format!("s:{n:02}")).collect();
    for key in &stay {
        cluster.client.put(key, json!(0)).await;
    }
    let client = cluster.client.clone();
    let writer = tokio::spawn({
        let (client, stay) = (client.clone(), stay.clone());
        async move {
            for round in 1..6 {
                for (n, key) in stay.iter().enumerate().step_by(3) {
                    client.put_raw(&format!("/kv/{key}"), json!({ "value": round }).to_string()).await;
                    let other = format!("/kv/s:{n:02}-gone");
                    client.put_raw(&other, "{\"value\":1}").await;
                    client.delete(&other).await;
                }
            }
        }
    });
    for round in 0..4 {
        if round == 2 {
            cluster.stop_node(1).await;
        }
        let mut seen: Vec<String> = Vec::new();
        let mut after = String::new();
        loop {
            let (status, page) = eventually("a page", || async {
                let response = client.get(&format!("/kv?prefix=s:&limit=7&after={after}")).await;
                // While it is not known yet that the node has gone, a page may be rejected, and says so.
                assert!(response.0 == 200 || response.0 == 503, "{response:?}");
                (response.0 == 200).then_some(response)
            })
            .await;
            assert_eq!(status, 200);
            for item in page["items"].as_array().unwrap() {
                seen.push(item["key"].as_str().unwrap().to_owned());
            }
            match page["next"].as_str() {
                Some(next) => after = next.to_owned(),
                None => break,
            }
        }
        let distinct: BTreeSet<&String> = seen.iter().collect();
        assert_eq!(distinct.len(), seen.len(), "{seen:?}");
        assert!(seen.is_sorted());
        let missing: Vec<_> = stay.iter().filter(|key| !distinct.contains(key)).collect();
        assert!(missing.is_empty(), "round {round}: {missing:?}");
    }
    writer.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn on_etcd_an_expiry_needs_no_reader_and_lost_history_is_a_gap() {
    let cluster = Cluster::on_etcd(&[]).await;
    let client = Client::on(&cluster.etcd.as_ref().unwrap().backends(), &["--collect-every-sec", "0.1"]).await;
    let (mut events, start) = Events::from_now(&client, "").await;
    client.put_raw("/kv/k", json!({"value": 1, "ttl_sec": 0.1}).to_string()).await;
    let changes = events.until(&Value::Null).await;
    assert_eq!(values(&changes), [json!(1), Value::Null]);

    let (cluster_id, revision) = changes[1].id.rsplit_once('-').unwrap();
    cluster.etcd.as_ref().unwrap().control(&["compact", revision]).unwrap();
    for lost in [start.id, format!("{cluster_id}-{}", i64::MAX), format!("etcd-1-{revision}")] {
        let mut events = Events::open(&client, &format!("after={lost}")).await;
        while events.next().await.kind != "gap" {}
        client.put("k", json!(lost)).await;
        assert_eq!(events.change().await.data["value"], lost);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn on_etcd_watches_end_and_are_rejected_without_a_quorum() {
    let mut cluster = Cluster::on_etcd(&[]).await;
    let (mut events, _) = Events::from_now(&cluster.client, "").await;
    cluster.stop_node(0).await;
    cluster.stop_node(1).await;
    let ended = async { while events.next_or_end().await.is_some() {} };
    timeout(DEADLINE, ended).await.expect("the stream ends");
    assert_eq!(cluster.client.get("/watch").await.0, 503);
}

crate::support::on_both_engines!(
    changes_of_the_prefix_come_in_order_and_locks_do_not,
    no_change_is_missed_while_nodes_stop_and_come_back,
    a_watcher_resumes_at_another_kvfront_after_a_node_was_restarted,
    watchers_and_their_events_are_counted,
    an_invalid_position_is_rejected,
    a_concurrent_scan_returns_every_remaining_key_exactly_once
);
