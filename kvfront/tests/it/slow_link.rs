//! Watchers catch up over a link that cannot carry a full page within a request's timeout.

use std::collections::BTreeSet;

use serde_json::json;
use test_support::proxy::{Link, Proxy};

use crate::support::{Client, Cluster, DEADLINE};
use crate::watch::Events;

crate::simulated::on_virtual_time!(a_watcher_catches_up_though_a_page_takes_longer_than_its_timeout);

async fn a_watcher_catches_up_though_a_page_takes_longer_than_its_timeout() {
    let (stores, _dir) = Cluster::stores(1).await;
    let link = Link::default();
    let proxy = Proxy::over(&link, stores[0].addr).await;
    let links = [proxy.addr];
    let writer = Client::ready(&links, &["--rf", "1"]).await;
    let (_, start) = Events::from_now(&writer, "prefix=k").await;
    let mut missing: BTreeSet<_> = (0..30).map(|number| format!("k{number:02}")).collect();
    for key in &missing {
        writer.put(key, json!("x".repeat(20_000))).await;
    }

    link.limit(200_000);
    // A new kvfront has none of these changes cached.
    let reader = Client::ready(&links, &["--rf", "1"]).await;
    let mut events = Events::open(&reader, &format!("prefix=k&after={}", start.id)).await;
    let catch_up = async {
        while !missing.is_empty() {
            missing.remove(events.change().await.data["key"].as_str().unwrap());
        }
    };
    let result = tokio::time::timeout(DEADLINE, catch_up).await;
    assert!(result.is_ok(), "never delivered: {missing:?}");
}
