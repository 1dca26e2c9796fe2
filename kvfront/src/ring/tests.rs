//! The tables of a ring.

use std::collections::HashSet;

use proptest::prelude::{Just, ProptestConfig, Strategy, prop_assert, prop_assert_eq, proptest};

use register::Key;
use register::hashing::partition_of;

use super::{Backend, PARTITIONS, Ring, RingError, stable_hash};

fn ring(list: &str, rf: usize) -> Ring {
    Ring::new(Backend::parse_list(list).unwrap(), rf).unwrap()
}

const THREE: &str = "http://kvstore_a:9000,http://kvstore_b:9000,http://kvstore_c:9000";

// The golden values of both tests come from a program of its own, in another language, written from the description above.
#[test]
fn the_hash_is_pinned() {
    assert_eq!(stable_hash(b""), 0xefd0_1f60_ba99_2926);
    assert_eq!(stable_hash(b"dzones:config"), 0xaf01_984f_4dbf_ed28);
    assert_eq!(partition_of(&Key::data("zones:config")), 2_800);
    assert_eq!(partition_of(&Key::data("ü/:")), 3_116);
}

#[test]
fn the_lists_of_the_demo_are_pinned() {
    let ring = ring(THREE, 2);
    let lists: Vec<Vec<usize>> = (0..8)
        .map(|i| ring.preference(&Key::data(&format!("delivery:{i}"))).nodes.clone())
        .collect();
    let (abc, bca, cab) = ([0, 1, 2], [1, 2, 0], [2, 0, 1]);
    let (acb, bac, cba) = ([0, 2, 1], [1, 0, 2], [2, 1, 0]);
    assert_eq!(lists, [bac, bca, abc, cab, abc, acb, bac, cba]);
}

#[test]
fn names_place_keys_and_urls_do_not() {
    let (plain, elsewhere) = (
        ring("a=http://x:1,b=http://x:2,c=http://x:3", 2),
        "c=http://z:9,b=http://y:2,a=http://x:3",
    );
    let moved = ring(elsewhere, 2);
    for i in 0..50 {
        let key = Key::data(&format!("delivery:{i}"));
        assert_eq!(plain.preference(&key), moved.preference(&key));
    }
    assert_eq!(plain.epoch(), moved.epoch());
    assert_eq!(&*moved.backends()[0].url, "http://x:3");
}

#[test]
fn another_ring_has_another_epoch() {
    let epochs: Vec<_> = [
        (THREE, 2),
        (THREE, 1),
        (
            "a=http://kvstore_a:9000,b=http://kvstore_b:9000,c=http://kvstore_c:9000",
            2,
        ),
        ("http://kvstore_a:9000,http://kvstore_b:9000", 2),
    ]
    .map(|(list, rf)| ring(list, rf).epoch())
    .to_vec();
    assert_eq!(epochs.iter().collect::<HashSet<_>>().len(), epochs.len());
    assert_eq!(epochs[0].0, 0x545f_8d31_97a8_318c, "computed by a program of its own");
}

#[test]
fn ranges_tell_every_partitions_list() {
    let ring = ring(THREE, 2);
    let ranges = ring.ranges();
    assert_eq!(ranges[0].0, 0);
    assert!(ranges.len() > 3 && ranges.len() <= 3 * super::VNODES_PER_NODE);
    let ends = ranges.iter().skip(1).map(|(from, _)| *from).chain([PARTITIONS]);
    for ((from, list), end) in ranges.iter().zip(ends) {
        for partition in *from..end {
            assert_eq!(ring.preference_of_partition(partition).unwrap().nodes, list.nodes);
        }
    }
    assert!(
        ranges.windows(2).all(|pair| pair[0].1.nodes != pair[1].1.nodes),
        "runs are as long as can be"
    );
}

#[test]
fn rf_has_to_fit() {
    let one = Backend::parse_list("http://a:1").unwrap();
    assert_eq!(
        Ring::new(one.clone(), 2).unwrap_err(),
        RingError::BadRf { rf: 2, nodes: 1 }
    );
    assert_eq!(Ring::new(one, 0).unwrap_err(), RingError::BadRf { rf: 0, nodes: 1 });
}

#[test]
fn shares_are_balanced() {
    for nodes in [3, 5, 8] {
        let list = (0..nodes)
            .map(|i| format!("http://node{i}:9000"))
            .collect::<Vec<_>>()
            .join(",");
        let ring = ring(&list, 2);
        let fair = PARTITIONS * 2 / nodes;
        for share in ring.home_partitions() {
            assert!(
                share > fair * 7 / 10 && share < fair * 13 / 10,
                "{share} of a fair {fair} with {nodes} nodes"
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn lists_are_distinct_and_do_not_depend_on_the_order(
        (list, shuffled, rf) in (1usize..7).prop_flat_map(|n| {
            let list: Vec<String> = (0..n).map(|i| format!("http://node{i}:{}", 9000 + i)).collect();
            (Just(list.clone()), Just(list).prop_shuffle(), 1..=n)
        }),
        keys in proptest::collection::vec(".{0,40}", 1..50),
    ) {
        let (a, b) = (ring(&list.join(","), rf), ring(&shuffled.join(","), rf));
        for key in keys {
            let key = Key::data(&key);
            let preference = a.preference(&key);
            prop_assert_eq!(preference, b.preference(&key));
            prop_assert_eq!(preference.nodes.len(), (2 * rf - 1).min(list.len()));
            prop_assert_eq!(preference.nodes.iter().collect::<HashSet<_>>().len(), preference.nodes.len());
            prop_assert!(preference.homes() == rf && preference.homes() <= preference.nodes.len());
        }
    }

    #[test]
    fn a_new_node_takes_keys_only_for_itself(n in 2usize..6, keys in proptest::collection::vec(".{0,40}", 1..50)) {
        let list = |n: usize| (0..n).map(|i| format!("http://node{i}:9000")).collect::<Vec<_>>().join(",");
        let (before, after) = (ring(&list(n), 1), ring(&list(n + 1), 1));
        for key in keys {
            let key = Key::data(&key);
            let (old, new) = (&before.preference(&key).names, &after.preference(&key).names);
            let newcomer = format!("http://node{n}:9000");
            prop_assert!(old == new || *new[0] == newcomer);
        }
    }
}
