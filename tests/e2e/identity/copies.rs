//! Files that store the URLs of a running cluster are used for another one.

use tempfile::TempDir;
use test_support::speed::HUNG_AFTER;

use super::{Cluster, Front, NAMES, get, store};
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::turn;

/// A cluster that has grown by the returned node `d`, and a copy of all its files.
async fn copied() -> (Cluster, Process, TempDir) {
    let mut cluster = Cluster::start().await;
    let mut d = store(cluster.dir.path(), "d");
    cluster.front.ring(&["add", &format!("d={}", d.url())]).await;
    cluster.stores.iter_mut().chain([&mut d]).for_each(Process::kill);
    let copy = tempfile::tempdir().expect("a temporary folder");
    for file in cluster.dir.path().read_dir().expect("a folder").flatten() {
        std::fs::copy(file.path(), copy.path().join(file.file_name())).expect("a copy");
    }
    cluster.stores.iter_mut().chain([&mut d]).for_each(Process::start_again);
    (cluster, d, copy)
}

/// Starts the copy with two nodes late and `d` forgotten, of which its kvfront must say `reason`. Then writes, and removes `d`.
async fn stays_apart(original: &Cluster, copy: &TempDir, reason: &str) -> [Process; 3] {
    let mut stores = NAMES.map(|name| store(copy.path(), name));
    stores[1..].iter_mut().for_each(Process::kill);
    let staging = Front::on(stores.each_ref());
    staging.says(3, reason).await;
    assert!(!staging.try_put("staging").await);
    stores[1..].iter_mut().for_each(Process::start_again);
    let vote = |view: &serde_json::Value| (0..3).all(|node| view["nodes"][node]["standing"] == "voting");
    staging
        .until("its own nodes vote", |view| vote(view) && view["up"] == 3)
        .await;
    staging.put("staging").await;
    staging.ring(&["remove", "d"]).await;
    original.is_unharmed().await;
    assert_eq!(get(&original.front.0, "/cluster").await["backends"], 4);
    stores
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: changes of the ring"]
async fn a_copy_does_not_fall_back_to_its_running_original() {
    let _turn = turn().await;
    let (original, _d, copy) = copied().await;
    stays_apart(&original, &copy, "copies of the same files").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: changes of the ring"]
async fn a_copy_with_a_new_id_is_another_cluster() {
    let _turn = turn().await;
    let (original, _d, copy) = copied().await;
    let new_id = async |dir: &TempDir| dronedispatch(&["new-cluster-id", dir.path().to_str().expect("UTF-8")]).await;
    let running = new_id(&original.dir).await.expect_err("the original runs");
    assert!(running.contains("no id was changed"), "{running}");
    new_id(&copy).await.expect("the copy is stopped");
    let [copied_a, ..] = &stays_apart(&original, &copy, "the cluster that was copied").await;

    // The copy has the newer ring now.
    let mixed = Front::on([copied_a, &original.stores[1], &original.stores[2]]);
    mixed.has("original").await;
    assert_eq!(mixed.is_unharmed().await, original.front.is_unharmed().await);
    assert_eq!(get(&mixed.0, "/cluster").await["backends"], 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn removed_nodes_lead_only_their_former_settings_to_the_ring() {
    let _turn = turn().await;
    let cluster = Cluster::start().await;
    let [d, e, f, x, y] = ["d", "e", "f", "x", "y"].map(|name| store(cluster.dir.path(), name));
    let entries = [("d", &d), ("e", &e), ("f", &f)].map(|(name, store)| format!("{name}={}", store.url()));
    cluster
        .front
        .ring(&["add", &entries[0], &entries[1], &entries[2]])
        .await;
    cluster.front.ring(&["remove", "a", "b", "c"]).await;
    let removed = &cluster.stores[0];
    wait_until(HUNG_AFTER, "it has left", async || {
        get(removed, "/status").await["standing"] == "left"
    })
    .await;
    for names in [NAMES, ["p", "q", "r"]] {
        let new = Front::named(names, [removed, &x, &y].map(Process::url));
        new.says(0, "was removed from a ring").await;
        assert!(!new.try_put("new").await);
    }
    Front::on(cluster.stores.each_ref()).has("original").await;
}
