//! Operations that share a transaction of etcd.

use std::collections::BTreeSet;

use etcd::testing::Etcd;
use serde_json::{Value, json};

use crate::support::Client;
use crate::watch::{Event, Events};

const KEYS: usize = 40;

fn started(flags: &[&str]) -> Etcd {
    let mut etcd = Etcd::new(1).expect("etcd must be installed");
    etcd.start(flags);
    etcd
}

async fn kvfront(etcd: &Etcd, flags: &[&str]) -> Client {
    let client = Client::on(&etcd.backends(), flags).await;
    client.until_ready().await;
    client
}

/// The results of one operation on each key.
async fn batch(client: &Client, op: impl Fn(usize) -> Value) -> Vec<Value> {
    let with_key = |n| {
        let mut op = op(n);
        op["key"] = json!(format!("k{n}"));
        op
    };
    let ops: Vec<Value> = (0..KEYS).map(with_key).collect();
    let (status, response) = client.post("/kv/batch", json!({ "ops": ops })).await;
    assert_eq!(status, 200, "{response}");
    response["results"].as_array().unwrap().clone()
}

/// Puts each key's number, and returns the changes as a watcher gets them.
async fn put_all(client: &Client) -> Vec<Event> {
    let (mut events, _) = Events::from_now(client, "prefix=k").await;
    let results = batch(client, |n| json!({ "op": "put", "value": n })).await;
    assert!(results.iter().all(|result| result["status"] == 200), "{results:?}");
    let mut changes = Vec::new();
    for _ in 0..KEYS {
        changes.push(events.change().await);
    }
    let keys: BTreeSet<_> = changes.iter().map(|change| change.data["key"].to_string()).collect();
    assert_eq!(keys.len(), KEYS);
    changes
}

fn revisions(changes: &[Event]) -> usize {
    let revision = |change: &Event| change.id.split('-').nth(2).unwrap().to_owned();
    changes.iter().map(revision).collect::<BTreeSet<_>>().len()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_watcher_resumes_after_any_change_of_a_shared_revision() {
    let etcd = started(&[]);
    let client = kvfront(&etcd, &[]).await;
    let changes = put_all(&client).await;
    assert!(revisions(&changes) < KEYS);
    let inner = changes.iter().find(|change| change.id.split('-').count() == 4).unwrap();
    let truncated = &inner.id[..inner.id.len() - 1];
    assert_eq!(client.get(&format!("/watch?after={truncated}")).await.0, 422);
    client.put("k", json!("last")).await;
    for (seen, change) in changes.iter().enumerate() {
        let mut events = Events::open(&client, &format!("prefix=k&after={}", change.id)).await;
        let rest = events.until(&json!("last")).await;
        let ids = |changes: &[Event]| changes.iter().map(|change| change.id.clone()).collect::<Vec<_>>();
        assert_eq!(ids(&rest[..rest.len() - 1]), ids(&changes[seen + 1..]));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn swaps_of_two_kvfronts_succeed_and_fail_one_by_one() {
    let etcd = started(&[]);
    let (one, other) = (kvfront(&etcd, &[]).await, kvfront(&etcd, &[]).await);
    put_all(&one).await;
    let swap = |new: &'static str| move |n| json!({ "op": "cas", "old": n, "new": new });
    let (ones, others) = tokio::join!(batch(&one, swap("one")), batch(&other, swap("other")));
    let stored = batch(&one, |_| json!({ "op": "get" })).await;
    for n in 0..KEYS {
        let winners = [("one", &ones[n]), ("other", &others[n])];
        let winners = winners.iter().filter(|(_, result)| result["ok"] == true);
        let winners: Vec<_> = winners.map(|(name, _)| json!(name)).collect();
        assert_eq!(winners, [stored[n]["value"].clone()], "{} {}", ones[n], others[n]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_group_beyond_the_limits_of_etcd_is_sent_call_by_call() {
    for limit in ["--max-txn-ops=8", "--max-request-bytes=600"] {
        let etcd = started(&[limit]);
        put_all(&kvfront(&etcd, &[]).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_full_quota_stops_groups_too() {
    let etcd = started(&["--quota-backend-bytes=2000000"]);
    let client = kvfront(&etcd, &[]).await;
    let put = |_| json!({ "op": "put", "value": "x".repeat(5_000) });
    for _ in 0..1_000 {
        let results = batch(&client, put).await;
        if results.iter().all(|result| result.to_string().contains("NOSPACE")) {
            return;
        }
    }
    panic!("200 MB were written beyond a quota of 2 MB");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn writes_share_revisions_unless_that_is_switched_off() {
    let etcd = started(&[]);
    let is_grouped = async |flags: &[&str]| revisions(&put_all(&kvfront(&etcd, flags).await).await) < KEYS;
    assert!(!is_grouped(&["--backends-group-writes", "0"]).await);
    assert!(is_grouped(&[]).await, "also in a namespace that has data");
}
