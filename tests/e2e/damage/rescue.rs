//! `backup --from-nodes` saves what damaged nodes can read, and lists the rest.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Bytes;
use axum::http::{StatusCode, Uri};
use serde_json::Value;

use super::blocks::{DATABASE, entries, pages};
use super::checked::{CheckedCluster, STORE_SETTINGS, Values, account, copy_folder};
use super::faults::zero;
use crate::cluster::kvstore;
use crate::process::{Process, dronedispatch};
use crate::system::{client, send, turn};

/// The keys of a backup that was written to standard output.
fn saved(output: &str) -> Values {
    let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter_map(|line| Some((line["key"].as_str()?.to_owned(), line["value"].clone()))).collect()
}

/// Checks that a backup of these nodes has all values but the `lost` ones, and returns the command's output.
pub(super) async fn backup(cluster: &CheckedCluster, nodes: &[&Process], lost: &[&String]) -> String {
    let urls: Vec<_> = nodes.iter().map(|node| node.url()).collect();
    let output = dronedispatch(&["backup", "-", "--from-nodes", &urls.join(",")]).await.expect("a backup");
    let mut expected = cluster.expected.clone();
    expected.retain(|key, _| !lost.contains(&key));
    assert_eq!(saved(&output), expected, "{output}");
    output
}

#[tokio::test]
async fn damaged_records_are_listed_and_a_superseded_one_is_ignored() {
    let _turn = turn().await;
    let mut cluster = CheckedCluster::with_accounts(30).await;
    let keys = cluster.keys_of_a_and_b().await;
    let [lost, stale, rewritten] = keys.first_chunk().expect("three keys");
    cluster.write([rewritten.clone()], Some("second")).await;
    cluster.settle().await;
    cluster.fronts[0].kill();
    cluster.stores.iter_mut().for_each(Process::kill);
    let superseded = entries(&cluster.folder(0)).into_iter().find(|entry| entry.key == *rewritten);
    cluster.destroy(0, &[lost, stale]);
    zero(&superseded.expect("the first value").block);
    cluster.destroy(1, &[lost]);
    cluster.stores[..2].iter_mut().for_each(Process::start_again);

    let output = backup(&cluster, &cluster.first_stores()[..2], &[lost]).await;
    for line in [
        &format!("{lost:?}: not saved, no readable copy"),
        &format!("{stale:?}: saved from another copy, may be stale"),
        "2 keys had a damaged copy, and 1 of them were not saved",
    ] {
        assert!(output.contains(line), "{output}");
    }
}

#[tokio::test]
async fn a_salvaged_node_and_its_kept_files_supply_their_records() {
    let _turn = turn().await;
    let mut cluster = CheckedCluster::with_accounts(30).await;
    cluster.fronts[0].kill();
    cluster.stores[0].stop();
    for (kind, block) in pages(&cluster.folder(0).join(DATABASE)) {
        if kind == "node leaf" {
            zero(&block);
        }
    }
    cluster.stores[0].start_again();
    let damage = cluster.damage(0).await;
    let kept = damage["kept_folders"][0].as_str().expect("a kept folder");
    let [a, b, _] = cluster.first_stores();
    let output = backup(&cluster, &[a, b], &[]).await;
    assert!(output.contains("was salvaged") && output.contains(kept) && output.contains("2 of 3 nodes"), "{output}");

    let copy = cluster.dir.path().join("copy");
    copy_folder(Path::new(kept), &copy);
    let mut salvaged = kvstore(&copy.join(DATABASE));
    salvaged.set(&STORE_SETTINGS);
    backup(&cluster, &[&salvaged.server(), b], &[]).await;
}

#[tokio::test]
async fn a_node_that_fails_after_its_first_page_is_named_with_the_last_key() {
    let _turn = turn().await;
    let mut cluster = CheckedCluster::with_accounts(0).await;
    // The other two then have every key.
    cluster.stores[2].kill();
    for start in (0..1_100).step_by(100) {
        cluster.write((start..start + 100).map(account), Some("first")).await;
    }
    let (node, pages) = (cluster.stores[0].url(), Arc::new(AtomicUsize::new(0)));
    let forward = move |uri: Uri, body: Bytes| async move {
        if uri.path() == "/internal/page" && pages.fetch_add(1, Ordering::Relaxed) > 0 {
            return Err(StatusCode::INTERNAL_SERVER_ERROR);
        }
        let response = send(client().post(format!("{node}{uri}")).body(body)).await;
        Ok((response.status(), response.headers().clone(), response.bytes().await.expect("a body")))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let failing = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());

    let nodes = format!("{failing},{}", cluster.stores[1].url());
    let output = dronedispatch(&["backup", "-", "--from-nodes", &nodes]).await.expect_err("a node fails");
    assert!(saved(&output) == cluster.expected && output.contains("can be restored"), "{output}");
    assert!(output.contains(&format!("the keys after {:?} were not read from {failing}", account(999))), "{output}");
}
