//! Damage that looks like valid data, damage that nobody reads, and damage together with a second failure.

use test_support::speed::HUNG_AFTER;

use super::blocks::{DATABASE, positions};
use super::checked::{CheckedCluster, account, list, wait_until_no_problem};
use super::faults::overwrite;
use crate::process::{dronedispatch, wait_until};
use crate::system::turn;

#[tokio::test]
async fn a_record_whose_key_is_damaged_into_another_key_is_not_served() {
    let _turn = turn().await;
    let mut cluster = CheckedCluster::with_accounts(0).await;
    cluster.write((0..500).map(account), Some("first")).await;
    // The renamed record is the newer one, so it would win every comparison.
    let keys = cluster.keys_of_a_and_b().await;
    cluster.write([keys[1].clone()], Some("second")).await;
    cluster.checkpoint(0);
    cluster.write([keys[2].clone()], Some("second")).await;
    cluster.stores[0].kill();
    let file = cluster.folder(0).join(DATABASE);
    let found: Vec<_> = positions(&std::fs::read(&file).expect("a file"), &keys[1]).collect();
    assert!(!found.is_empty());
    for at in found {
        overwrite(&file, at, keys[0].as_bytes());
    }

    cluster.stores[0].start_again();
    cluster.wait_for_vote(0).await;
    cluster.check_reads().await;
    cluster.wait_until_healed().await;
}

#[tokio::test]
async fn the_scrub_repairs_a_record_that_nobody_reads() {
    let _turn = turn().await;
    let mut cluster =
        CheckedCluster::start(tempfile::tempdir().expect("a folder"), &[("SCRUB_EVERY_SEC", "0.2")], None).await;
    cluster.write((0..30).map(account), Some("first")).await;
    let keys = cluster.keys_of_a_and_b().await;
    cluster.settle().await;
    cluster.destroy(0, &[&keys[0]]);
    wait_until_no_problem(async || {
        let status =
            dronedispatch(&["ring", "status", "--url", &cluster.front().url()]).await.unwrap_or_else(|error| error);
        (!status.contains("node-a has found damage") || status.contains("DAMAGED")).then_some(status)
    })
    .await;
    cluster.wait_until_healed().await;

    cluster.wipe(1);
    cluster.stores[1].start_again();
    cluster.wait_until_healed().await;
}

#[tokio::test]
async fn damage_to_different_keys_on_two_restarted_nodes_loses_nothing() {
    let _turn = turn().await;
    let mut cluster = CheckedCluster::with_accounts(30).await;
    let keys = cluster.keys_of_a_and_b().await;
    for node in [0, 1] {
        cluster.stores[node].kill();
        cluster.destroy(node, &[&keys[node]]);
    }
    cluster.fronts[0].kill();
    // The second start must still know the keys, whatever the first has done to the files.
    for node in [0, 1, 0, 1] {
        cluster.stores[node].start_again();
        assert_eq!(cluster.damage(node).await["keys"], 1);
    }
    cluster.fronts[0].start_again();
    cluster.wait_for_vote(0).await;
    cluster.check_reads().await;
    cluster.wait_until_healed().await;
}

#[tokio::test]
async fn a_wiped_spare_is_refilled_while_a_damaged_key_waits_for_its_rescue() {
    let _turn = turn().await;
    let mut cluster = CheckedCluster::with_accounts(30).await;
    let key = cluster.keys_of_a_and_b().await.remove(0);
    cluster.wipe(2);
    // This empties its cache, from which it would repair the record.
    cluster.stores[0].start_again();
    cluster.destroy(0, &[&key]);
    // The refill of a spare reads no values, so something else has to meet the damage.
    wait_until_no_problem(async || {
        cluster.node_json(0, &format!("/kv/{key}")).await;
        (cluster.damage(0).await["keys"] != 1).then(|| "the damage is not found".to_owned())
    })
    .await;
    cluster.stores[2].start_again();
    cluster.wait_for_vote(2).await;

    wait_until_no_problem(async || {
        let unavailable = cluster.check_reads().await;
        (unavailable != [&*key, "scan", "count"]).then(|| format!("{unavailable:?} are unavailable"))
    })
    .await;
    wait_until_no_problem(async || {
        let status =
            dronedispatch(&["ring", "status", "--url", &cluster.front().url()]).await.unwrap_or_else(|error| error);
        let parts = ["DAMAGED", "1 damaged key(s) on node-a have no quorum", "ring rescue"];
        (!parts.iter().all(|part| status.contains(part))).then_some(status)
    })
    .await;
    let report = cluster.try_get("/damage").await.expect("a report");
    assert!(matches!(list(&report["keys"]), [only] if only["key"] == key && only["restorable"] == false), "{report}");
    let output = super::rescue::backup(&cluster, &cluster.first_stores(), &[]).await;
    assert!(output.contains(&format!("{key:?}: saved from another copy, may be stale")), "{output}");

    let url = cluster.front().url();
    let listed = dronedispatch(&["ring", "rescue", "--url", &url]).await.unwrap();
    assert!(listed.contains(&format!("{key:?} (data) is damaged on node-a")), "{listed}");
    let rescue = async || dronedispatch(&["ring", "rescue", &key, "--url", &url]).await.is_ok();
    wait_until(HUNG_AFTER, "the key is rescued", rescue).await;
    cluster.wait_until_healed().await;
}
