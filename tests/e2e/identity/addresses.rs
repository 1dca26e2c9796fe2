//! A URL leads to another node than its name means.

use super::{
    NAMES, assert_unchanged, front_on, front_with_names, get, start_cluster, store, try_put, wait_for_error,
    wait_for_value, wait_for_view, wait_until_intact,
};
use crate::process::{Process, dronedispatch};
use crate::released::{FORMAT_4, unpack};
use crate::system::turn;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn swapped_and_foreign_urls_are_reported_and_change_nothing() {
    let _turn = turn().await;
    let (own, other) = (start_cluster().await, start_cluster().await);
    let [a, b, c] = own.first_stores();
    let swapped = front_on([b, a, c]);
    wait_for_error(&swapped, 0, "leads to the node b").await;
    wait_for_error(&swapped, 1, "leads to the node a").await;
    let status = dronedispatch(&["ring", "status", "--url", &swapped.url()]).await.expect("a status");
    assert!(status.contains("leads to the node b"), "{status}");
    assert!(!try_put(&swapped, "wrong").await);

    let mixed = front_on([a, &other.stores[1], c]);
    wait_for_error(&mixed, 1, "belongs to another cluster").await;
    wait_for_value(&mixed, "original").await;

    let [x, y] = ["x", "y"].map(|name| store(own.dir.path(), name));
    wait_for_error(&front_on([&x, &y, c]), 0, "c belongs to a cluster").await;
    assert_unchanged(&own).await;
    assert_unchanged(&other).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_swap_addresses_serve_again_after_swapping_back() {
    let _turn = turn().await;
    let mut cluster = start_cluster().await;
    let swap_addresses = |stores: &mut [Process]| {
        let [a, b] = stores.first_chunk_mut().expect("two nodes");
        a.kill();
        b.kill();
        std::mem::swap(&mut a.addr, &mut b.addr);
        a.start_again();
        b.start_again();
    };
    swap_addresses(&mut cluster.stores);
    wait_for_error(cluster.front(), 0, "leads to the node b").await;
    swap_addresses(&mut cluster.stores);
    assert_unchanged(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_under_two_names_creates_no_cluster_and_concurrent_kvfronts_agree_on_one() {
    let _turn = turn().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let [a, b, mut c] = NAMES.map(|name| store(dir.path(), name));
    c.kill();
    let doubled = front_with_names(NAMES, [a.url(), a.url().replace("127.0.0.1", "localhost"), c.url()]);
    wait_for_error(&doubled, 1, "the same node as that of a").await;
    assert!(!try_put(&doubled, "on one disk").await);
    drop(doubled);

    let mut stores = [a, b, c];
    stores.iter_mut().for_each(Process::kill);
    let fronts = [(); 3].map(|()| front_on(stores.each_ref()));
    stores.iter_mut().for_each(Process::start_again);
    for front in &fronts {
        wait_until_intact(front).await;
    }
    let id = get(&stores[0], "/status").await["cluster_id"].clone();
    for ((store, name), front) in stores.iter().zip(NAMES).zip(&fronts) {
        let status = get(store, "/status").await;
        assert_eq!((&status["cluster_id"], status["name"].as_str()), (&id, Some(name)));
        wait_for_view(front, "it shows the nodes' id", |view| view["cluster_id"] == id).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgraded_nodes_learn_their_names_from_each_other() {
    let _turn = turn().await;
    let ((dir, _), names) = (unpack(FORMAT_4), ["kvstore_a", "kvstore_b", "kvstore_c"]);
    let [a, b, c] = names.map(|name| store(&dir.path().join("data"), name));
    let rotated = front_with_names(names, [&b, &c, &a].map(Process::url));
    wait_for_error(&rotated, 0, "leads to the node kvstore_b").await;
    wait_for_error(&rotated, 2, "leads to the node kvstore_a").await;
    wait_until_intact(&front_with_names(names, [&a, &b, &c].map(Process::url))).await;
    assert_eq!(get(&b, "/status").await["name"], "kvstore_b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn adopt_ring_renames_nodes_and_keeps_their_cluster() {
    let _turn = turn().await;
    let (mut cluster, names) = (start_cluster().await, ["x", "y", "z"]);
    let id = wait_until_intact(cluster.front()).await;
    cluster.fronts[0].kill();
    wait_for_error(&front_with_names(names, cluster.first_stores().map(Process::url)), 0, "ADOPT_RING=1").await;
    cluster.stores.iter_mut().for_each(Process::kill);
    let adopting = cluster.first_stores().map(|store| store.another_with(&[("ADOPT_RING", "1")]));
    let renamed = front_with_names(names, adopting.each_ref().map(Process::url));
    assert_eq!(wait_until_intact(&renamed).await, id);
    wait_for_value(&renamed, "original").await;
}
