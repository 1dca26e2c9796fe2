//! The ring changes while it serves: nodes join, leave and are replaced, and the number of copies changes.

mod rig;

use kvfront::ring::Ring;
use register::Key;
use serde_json::{Value, json};

use self::rig::{FAST, KEYS, Rig, SLOW, VERY_SLOW};
use crate::prefixes;
use crate::support::{metric, until};

crate::simulated::on_virtual_time!(
    prefixes_are_counted_and_deleted_while_keys_are_copied,
    a_dead_node_is_replaced_and_then_another_is_removed,
    a_member_that_stays_down_does_not_stop_the_change_and_is_filled_afterwards,
    with_three_copies_any_two_nodes_may_die_and_the_copies_can_be_fewer_again,
    one_node_with_large_values_grows_to_three,
    when_the_newcomers_die_the_change_waits_is_abandoned_and_begins_again_with_them,
    an_abandoned_removal_leaves_no_copies_behind,
    every_kvfront_shows_the_progress_and_another_drives_when_the_driver_dies,
    after_a_restart_of_everything_no_key_is_copied_again,
    deleted_keys_stay_deleted_and_a_lock_is_held_through_the_change,
    a_newcomer_and_a_member_that_lose_their_disks_while_copying_are_filled,
    a_joint_ring_whose_newcomers_are_dead_goes_back_to_copying,
    the_joint_phase_transfers_the_keys_that_copying_has_left,
);

fn waits_for(status: &Value, node: &str) -> bool {
    status["waiting_for"].as_str().is_some_and(|why| why.contains(node))
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_join_under_writes_and_leave_again() {
    let mut rig = Rig::start(3, 2, 5, FAST).await;
    rig.begin(&[0, 1, 2, 3, 4], 2).await;
    for round in 0.. {
        let (key, value) = (format!("k{}", round % KEYS), json!(format!("round {round}")));
        rig.write(&key, Some(value)).await;
        if rig.client().get("/ring/change").await.1["phase"] == "settled" {
            break;
        }
        assert!(round < 10_000, "the change does not end");
    }
    let status = rig.ends("completed").await;
    let phases: Vec<&Value> = status["phases"].as_array().unwrap().iter().map(|seen| &seen["phase"]).collect();
    assert_eq!(phases[phases.len() - 3..], ["copying", "joint", "settled"]);
    assert_eq!(metric(rig.client(), "ring_number").await, status["number"]);

    rig.begin(&[0, 3, 4], 2).await;
    rig.status("settled", |status| status["phase"] == "settled").await;
    for store in [1, 2] {
        rig.stores[store].stop().await;
        rig.stores[store].lose_disk();
    }
    rig.ends("completed").await;
}

async fn prefixes_are_counted_and_deleted_while_keys_are_copied() {
    let mut rig = Rig::start(3, 2, 4, VERY_SLOW).await;
    rig.begin(&[1, 2, 3], 2).await;
    rig.copied(1).await;
    for prefix in ["k1", "k2", "k3", "k4"] {
        let values = rig.expected.iter_mut().filter(|(key, _)| key.starts_with(prefix));
        let keys = values.filter_map(|(_, value)| value.take()).count() as u64;
        assert_eq!(prefixes::count(rig.client(), prefix).await, keys);
        prefixes::delete(rig.client(), prefix).await.assert_is(keys);
        if prefix == "k1" {
            rig.set_pace(FAST).await;
        }
    }
    rig.ends("completed").await;
    let left = rig.expected.values().flatten().count() as u64;
    assert_eq!(prefixes::count(rig.client(), "k").await, left);
}

async fn a_dead_node_is_replaced_and_then_another_is_removed() {
    let mut rig = Rig::start(4, 2, 5, FAST).await;
    rig.stores[1].stop().await;
    let newcomer = json!({ "name": "n4", "url": rig.stores[4].url(), "replaces": "n1" });
    rig.request(json!({ "nodes": ["n0", "n2", "n3", newcomer] })).await;
    rig.ends("completed").await;

    // These writes leave hints on spares that are about to become homes.
    rig.stores[2].stop().await;
    for n in 0..40 {
        rig.write(&format!("k{n}"), Some(json!("later"))).await;
    }
    rig.request(json!({ "nodes": ["n0", "n3", "n4"] })).await;
    rig.ends("completed").await;
}

async fn a_member_that_stays_down_does_not_stop_the_change_and_is_filled_afterwards() {
    let mut rig = Rig::start(3, 2, 5, FAST).await;
    rig.stores[0].stop().await;
    rig.begin(&[0, 1, 2, 3, 4], 2).await;
    let needs_cleanup = |status: &Value| status["last_change"] == "completed" && waits_for(status, "n0");
    let status = rig.status("completed without n0", needs_cleanup).await;
    assert_eq!(status["tidying"], true);
    rig.check_values().await;
    rig.stores[0].start_again().await;
    rig.ends("completed").await;
}

async fn with_three_copies_any_two_nodes_may_die_and_the_copies_can_be_fewer_again() {
    let mut rig = Rig::start(5, 2, 5, FAST).await;
    rig.request(json!({ "rf": 3 })).await;
    rig.ends("completed").await;
    for store in [1, 3] {
        rig.stores[store].stop().await;
    }
    rig.check_values().await;
    for store in [1, 3] {
        rig.stores[store].start_again().await;
    }
    rig.request(json!({ "rf": 1 })).await;
    assert_eq!(rig.ends("completed").await["rf"], 1);
}

async fn one_node_with_large_values_grows_to_three() {
    let mut rig = Rig::start(1, 1, 3, FAST).await;
    for n in 0..3 {
        let (key, value) = (format!("k{n}5"), json!("x".repeat(300_000)));
        rig.write(&key, Some(value)).await;
    }
    rig.begin(&[0, 1, 2], 2).await;
    rig.ends("completed").await;
    rig.stores[0].stop().await;
    rig.check_values().await;
}

async fn when_the_newcomers_die_the_change_waits_is_abandoned_and_begins_again_with_them() {
    let mut rig = Rig::start(3, 2, 5, VERY_SLOW).await;
    rig.begin(&[0, 1, 2, 3, 4], 2).await;
    rig.copied(2).await;
    for store in [3, 4] {
        rig.stores[store].stop().await;
    }
    let status = rig.status("waiting", |status| waits_for(status, "n3") && waits_for(status, "n4")).await;
    assert_eq!(status["phase"], "copying");
    rig.check_values().await;
    rig.client().until_ready().await;
    rig.abandon().await;
    rig.ends("abandoned").await;

    for store in [3, 4] {
        rig.stores[store].start_again().await;
    }
    rig.set_pace(FAST).await;
    for store in [3, 4] {
        let is_empty = async || {
            let reply = rig.stores[store].ring_reply().await;
            reply.records == 0 && reply.status.generation == 0
        };
        until("the newcomer has dropped its copies", is_empty).await;
    }
    rig.begin(&[0, 1, 2, 3, 4], 2).await;
    rig.ends("completed").await;
}

async fn an_abandoned_removal_leaves_no_copies_behind() {
    let rig = Rig::start(4, 2, 4, SLOW / 2).await;
    rig.begin(&[0, 1, 2], 2).await;
    rig.copied(10).await;
    rig.abandon().await;
    rig.ends("abandoned").await;
}

async fn every_kvfront_shows_the_progress_and_another_drives_when_the_driver_dies() {
    let mut rig = Rig::start(3, 2, 4, VERY_SLOW).await;
    rig.begin(&[0, 1, 2, 3], 2).await;
    rig.copied(1).await;
    rig.start_kvfront(FAST).await;
    let status = rig.copied(3).await;
    let left = status["keys_left"].as_u64().unwrap();
    assert!((KEYS as u64 / 4..KEYS as u64).contains(&left), "{status}");
    assert!(status["seconds_left"].as_u64() > Some(5), "{status}");
    rig.stop_kvfront().await;
    rig.ends("completed").await;
}

async fn after_a_restart_of_everything_no_key_is_copied_again() {
    let mut rig = Rig::start(3, 2, 4, SLOW / 2).await;
    rig.begin(&[0, 1, 2, 3], 2).await;
    rig.copied(25).await;
    rig.stop_kvfront().await;
    let ring = rig.ring().await;
    let had = rig.stores[3].records(ring.epoch()).await.len();
    let gets = |key: &&String| ring.preference(&Key::data(key)).lists.future_homes().len() == 1;
    let all = rig.expected.keys().filter(gets).count();
    assert!((25..all).contains(&had), "{had} of {all}");
    for store in &mut rig.stores {
        store.stop().await;
        store.start_again().await;
    }
    rig.start_kvfront(SLOW).await;
    let mut most = 0;
    rig.status("settled", |status| {
        most = most.max(status["keys_copied"].as_u64().unwrap_or(0));
        status["phase"] == "settled"
    })
    .await;
    assert!((25..=all as u64).contains(&most), "{most} keys were copied, {all} had to be");
    rig.set_pace(FAST).await;
    rig.ends("completed").await;
}

async fn deleted_keys_stay_deleted_and_a_lock_is_held_through_the_change() {
    let mut rig = Rig::start(3, 2, 6, VERY_SLOW).await;
    let acquire = async |rig: &Rig| rig.client().post("/lock/acquire/l?ttl_sec=600", json!({})).await.1;
    let held = acquire(&rig).await;
    assert_eq!(held["ok"], true, "{held}");
    // No node stays, so the lock has to be copied.
    rig.begin(&[3, 4, 5], 2).await;
    rig.copied(3).await;
    // The first keys in key order have been copied, and the others not.
    for key in rig.expected.clone().into_keys().take(KEYS / 5) {
        rig.write(&key, None).await;
    }
    rig.set_pace(FAST).await;
    rig.ends("completed").await;
    let epoch = rig.ring().await.epoch();
    for store in 3..6 {
        let is_collected = async || {
            let records = rig.stores[store].records(epoch).await;
            let mut data = records.iter().filter(|record| record.key.is_data());
            data.all(|record| rig.expected[record.key.name()].is_some())
        };
        until("the tombstones are collected", is_collected).await;
    }
    rig.check_values().await;

    assert_eq!(acquire(&rig).await["ok"], false);
    let release = format!("/lock/release/l?token={}", held["token"].as_str().unwrap());
    assert_eq!(rig.client().post(&release, json!({})).await.1["ok"], true);
    let next = acquire(&rig).await;
    assert!(next["fence"].as_u64() > held["fence"].as_u64(), "{held} {next}");
}

async fn a_newcomer_and_a_member_that_lose_their_disks_while_copying_are_filled() {
    for wiped in [3, 0] {
        let mut rig = Rig::start(3, 2, 4, VERY_SLOW).await;
        rig.begin(&[0, 1, 2, 3], 2).await;
        rig.copied(2).await;
        rig.stores[wiped].stop().await;
        rig.stores[wiped].lose_disk();
        rig.stores[wiped].start_again().await;
        rig.set_pace(FAST).await;
        rig.ends("completed").await;
        assert_eq!(rig.stores[wiped].ring_reply().await.status.generation, 2);
    }
}

async fn a_joint_ring_whose_newcomers_are_dead_goes_back_to_copying() {
    let mut rig = Rig::start(3, 2, 5, VERY_SLOW).await;
    rig.begin(&[0, 1, 2, 3, 4], 2).await;
    rig.copied(1).await;
    rig.stop_kvfront().await;
    // As if the driver had gone joint, and had died together with the newcomers.
    let ring = rig.ring().await;
    let joint = Ring::of(ring.document().join().unwrap(), &[]).unwrap();
    for store in [3, 4] {
        rig.stores[store].stop().await;
    }
    for (number, store) in rig.stores[..3].iter().enumerate() {
        store.adopt(joint.adoption_for(&format!("n{number}"))).await;
    }
    rig.start_kvfront(FAST).await;
    let status = rig.status("back", |status| status["phase"] == "copying" && waits_for(status, "n3")).await;
    assert_eq!(status["number"], 4);
    rig.check_values().await;
    for store in [3, 4] {
        rig.stores[store].start_again().await;
    }
    rig.ends("completed").await;
}

async fn the_joint_phase_transfers_the_keys_that_copying_has_left() {
    let mut rig = Rig::start(3, 2, 6, VERY_SLOW).await;
    rig.begin(&[3, 4, 5], 2).await;
    rig.copied(1).await;
    rig.stop_kvfront().await;
    let ring = rig.ring().await;
    let joint = Ring::of(ring.document().join().unwrap(), &[]).unwrap();
    for (n, store) in rig.stores.iter().enumerate() {
        store.adopt(joint.adoption_for(&format!("n{n}"))).await;
    }
    rig.start_kvfront(FAST).await;
    rig.status("completed", |status| status["last_change"] == "completed").await;
    for store in &mut rig.stores[..3] {
        store.stop().await;
    }
    rig.check_values().await;
}
