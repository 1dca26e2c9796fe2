//! Files that store the URLs of a running cluster are used for another one.

use tempfile::TempDir;
use test_support::speed::HUNG_AFTER;

use super::{
    NAMES, assert_unchanged, change_ring, front_on, front_with_names, get, put, start_cluster, store, try_put,
    wait_for_error, wait_for_value, wait_for_view, wait_until_intact,
};
use crate::cluster::Cluster;
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::turn;

/// A cluster that has grown by the returned node `d`, and a copy of all its files.
async fn cluster_and_copy() -> (Cluster, Process, TempDir) {
    let mut cluster = start_cluster().await;
    let mut d = store(cluster.dir.path(), "d");
    change_ring(cluster.front(), &["add", &format!("d={}", d.url())]).await;
    cluster.stores.iter_mut().chain([&mut d]).for_each(Process::kill);
    let copy = tempfile::tempdir().expect("a temporary folder");
    for file in cluster.dir.path().read_dir().expect("a folder").flatten() {
        std::fs::copy(file.path(), copy.path().join(file.file_name())).expect("a copy");
    }
    cluster.stores.iter_mut().chain([&mut d]).for_each(Process::start_again);
    (cluster, d, copy)
}

/// Starts the copy with two nodes late and `d` forgotten, of which its kvfront must report `reason`. Then writes, and removes `d`.
async fn assert_copy_stays_separate(original: &Cluster, copy: &TempDir, reason: &str) -> [Process; 3] {
    let mut stores = NAMES.map(|name| store(copy.path(), name));
    stores[1..].iter_mut().for_each(Process::kill);
    let staging = front_on(stores.each_ref());
    wait_for_error(&staging, 3, reason).await;
    assert!(!try_put(&staging, "staging").await);
    stores[1..].iter_mut().for_each(Process::start_again);
    let vote = |view: &serde_json::Value| (0..3).all(|node| view["nodes"][node]["standing"] == "voting");
    wait_for_view(&staging, "its own nodes vote", |view| vote(view) && view["up"] == 3).await;
    put(&staging, "staging").await;
    change_ring(&staging, &["remove", "d"]).await;
    assert_unchanged(original).await;
    assert_eq!(get(original.front(), "/cluster").await["backends"], 4);
    stores
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: changes of the ring"]
async fn a_copy_does_not_fall_back_to_its_running_original() {
    let _turn = turn().await;
    let (original, _d, copy) = cluster_and_copy().await;
    assert_copy_stays_separate(&original, &copy, "copies of the same files").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: changes of the ring"]
async fn a_copy_with_a_new_id_is_another_cluster() {
    let _turn = turn().await;
    let (original, _d, copy) = cluster_and_copy().await;
    let new_id = async |dir: &TempDir| dronedispatch(&["new-cluster-id", dir.path().to_str().expect("UTF-8")]).await;
    let running = new_id(&original.dir).await.expect_err("the original runs");
    assert!(running.contains("no id was changed"), "{running}");
    new_id(&copy).await.expect("the copy is stopped");
    let [copied_a, ..] = &assert_copy_stays_separate(&original, &copy, "the cluster that was copied").await;

    // The copy has the newer ring now.
    let mixed = front_on([copied_a, &original.stores[1], &original.stores[2]]);
    wait_for_value(&mixed, "original").await;
    assert_eq!(wait_until_intact(&mixed).await, wait_until_intact(original.front()).await);
    assert_eq!(get(&mixed, "/cluster").await["backends"], 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn a_removed_node_leads_to_the_ring_only_with_the_former_backends() {
    let _turn = turn().await;
    let cluster = start_cluster().await;
    let [d, e, f, x, y] = ["d", "e", "f", "x", "y"].map(|name| store(cluster.dir.path(), name));
    let entries = [("d", &d), ("e", &e), ("f", &f)].map(|(name, store)| format!("{name}={}", store.url()));
    change_ring(cluster.front(), &["add", &entries[0], &entries[1], &entries[2]]).await;
    change_ring(cluster.front(), &["remove", "a", "b", "c"]).await;
    let removed = &cluster.stores[0];
    wait_until(HUNG_AFTER, "the node has left the ring", async || get(removed, "/status").await["standing"] == "left")
        .await;
    for names in [NAMES, ["p", "q", "r"]] {
        let new = front_with_names(names, [removed, &x, &y].map(Process::url));
        wait_for_error(&new, 0, "was removed from a ring").await;
        assert!(!try_put(&new, "new").await);
    }
    wait_for_value(&front_on(cluster.first_stores()), "original").await;
}
