//! A URL leads to another node than its name means.

use super::{Cluster, Front, NAMES, get, store};
use crate::process::{Process, dronedispatch};
use crate::released::{FORMAT_4, unpack};
use crate::system::turn;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn swapped_and_foreign_urls_are_named_and_change_nothing() {
    let _turn = turn().await;
    let (own, other) = (Cluster::start().await, Cluster::start().await);
    let [a, b, c] = &own.stores;
    let swapped = Front::on([b, a, c]);
    swapped.says(0, "leads to the node b").await;
    swapped.says(1, "leads to the node a").await;
    let status = dronedispatch(&["ring", "status", "--url", &swapped.0.url()])
        .await
        .expect("a status");
    assert!(status.contains("leads to the node b"), "{status}");
    assert!(!swapped.try_put("wrong").await);

    let mixed = Front::on([a, &other.stores[1], c]);
    mixed.says(1, "belongs to another cluster").await;
    mixed.has("original").await;

    let [x, y] = ["x", "y"].map(|name| store(own.dir.path(), name));
    Front::on([&x, &y, c]).says(0, "c belongs to a cluster").await;
    own.is_unharmed().await;
    other.is_unharmed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_trade_addresses_serve_again_once_they_are_back() {
    let _turn = turn().await;
    let mut cluster = Cluster::start().await;
    let trade = |[a, b, _]: &mut [Process; 3]| {
        a.kill();
        b.kill();
        std::mem::swap(&mut a.addr, &mut b.addr);
        a.start_again();
        b.start_again();
    };
    trade(&mut cluster.stores);
    cluster.front.says(0, "leads to the node b").await;
    trade(&mut cluster.stores);
    cluster.is_unharmed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_under_two_names_founds_nothing_and_concurrent_kvfronts_agree() {
    let _turn = turn().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let [a, b, mut c] = NAMES.map(|name| store(dir.path(), name));
    c.kill();
    let doubled = Front::named(NAMES, [a.url(), a.url().replace("127.0.0.1", "localhost"), c.url()]);
    doubled.says(1, "the same node as that of a").await;
    assert!(!doubled.try_put("on one disk").await);
    drop(doubled);

    let mut stores = [a, b, c];
    stores.iter_mut().for_each(Process::kill);
    let fronts = [(); 3].map(|()| Front::on(stores.each_ref()));
    stores.iter_mut().for_each(Process::start_again);
    for front in &fronts {
        front.is_unharmed().await;
    }
    let id = get(&stores[0], "/status").await["cluster_id"].clone();
    for ((store, name), front) in stores.iter().zip(NAMES).zip(&fronts) {
        let status = get(store, "/status").await;
        assert_eq!((&status["cluster_id"], status["name"].as_str()), (&id, Some(name)));
        front
            .until("it shows the nodes' id", |view| view["cluster_id"] == id)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgraded_nodes_learn_their_names_from_each_other() {
    let _turn = turn().await;
    let ((dir, _), names) = (unpack(FORMAT_4), ["kvstore_a", "kvstore_b", "kvstore_c"]);
    let [a, b, c] = names.map(|name| store(&dir.path().join("data"), name));
    let rotated = Front::named(names, [&b, &c, &a].map(Process::url));
    rotated.says(0, "leads to the node kvstore_b").await;
    rotated.says(2, "leads to the node kvstore_a").await;
    Front::named(names, [&a, &b, &c].map(Process::url)).is_unharmed().await;
    assert_eq!(get(&b, "/status").await["name"], "kvstore_b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn adopt_ring_renames_nodes_and_keeps_their_cluster() {
    let _turn = turn().await;
    let (mut cluster, names) = (Cluster::start().await, ["x", "y", "z"]);
    let id = cluster.front.is_unharmed().await;
    cluster.front.0.kill();
    Front::named(names, cluster.stores.each_ref().map(Process::url))
        .says(0, "ADOPT_RING=1")
        .await;
    cluster.stores.iter_mut().for_each(Process::kill);
    let adopting = cluster
        .stores
        .each_ref()
        .map(|store| store.another_with(&[("ADOPT_RING", "1")]));
    let renamed = Front::named(names, adopting.each_ref().map(Process::url));
    assert_eq!(renamed.is_unharmed().await, id);
    renamed.has("original").await;
}
