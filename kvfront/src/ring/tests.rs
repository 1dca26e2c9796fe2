//! The tables of a ring.

use std::collections::HashSet;

use proptest::prelude::{Just, ProptestConfig, Strategy, prop_assert, prop_assert_eq, proptest};

use register::identity::IdentityReport;
use register::membership::NodeStatus;
use register::partition::partition_of;
use register::reconfiguration::{Document, Layout, Member, Phase};
use register::{Epoch, Key};

use super::seeds::{SeedResponse, elect};
use super::{Backend, NewestRing, PARTITIONS, Ring, RingError, stable_hash};

fn ring(list: &str, rf: usize) -> Ring {
    Ring::new(Backend::parse_list(list).unwrap(), rf).unwrap()
}

const THREE: &str = "http://kvstore_a:9000,http://kvstore_b:9000,http://kvstore_c:9000";

// The golden values of both tests come from a program of its own, in another language, written from the description above.
/// The ring as runs of partitions with the same list: where each begins, in order. The first begins at 0.
fn ranges(ring: &Ring) -> Vec<(usize, &super::Preference)> {
    let mut ranges: Vec<(usize, &super::Preference)> = Vec::new();
    for (partition, list) in ring.table.iter().enumerate() {
        if ranges.last().is_none_or(|(_, last)| **last != **list) {
            ranges.push((partition, list));
        }
    }
    ranges
}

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
    let lists: Vec<Vec<usize>> =
        (0..8).map(|i| ring.preference(&Key::data(&format!("delivery:{i}"))).nodes.clone()).collect();
    let (abc, bca, cab) = ([0, 1, 2], [1, 2, 0], [2, 0, 1]);
    let (acb, bac, cba) = ([0, 2, 1], [1, 0, 2], [2, 1, 0]);
    assert_eq!(lists, [bac, bca, abc, cab, abc, acb, bac, cba]);
}

#[test]
fn names_place_keys_and_urls_do_not() {
    let (plain, elsewhere) =
        (ring("a=http://x:1,b=http://x:2,c=http://x:3", 2), "c=http://z:9,b=http://y:2,a=http://x:3");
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
        ("a=http://kvstore_a:9000,b=http://kvstore_b:9000,c=http://kvstore_c:9000", 2),
        ("http://kvstore_a:9000,http://kvstore_b:9000", 2),
    ]
    .map(|(list, rf)| ring(list, rf).epoch())
    .to_vec();
    assert_eq!(epochs.iter().collect::<HashSet<_>>().len(), epochs.len());
    assert_eq!(epochs[0].0, 0x545f_8d31_97a8_318c, "computed by a program of its own");
}

#[test]
fn ranges_give_the_list_of_every_partition() {
    let ring = ring(THREE, 2);
    let ranges = self::ranges(&ring);
    assert_eq!(ranges[0].0, 0);
    assert!(ranges.len() > 3 && ranges.len() <= 3 * super::VNODES_PER_NODE);
    let ends = ranges.iter().skip(1).map(|(from, _)| *from).chain([PARTITIONS]);
    for ((from, list), end) in ranges.iter().zip(ends) {
        for partition in *from..end {
            assert_eq!(ring.preference_of_partition(partition).unwrap().nodes, list.nodes);
        }
    }
    assert!(ranges.windows(2).all(|pair| pair[0].1.nodes != pair[1].1.nodes), "runs are as long as can be");
}

#[test]
fn rf_has_to_fit() {
    let one = Backend::parse_list("http://a:1").unwrap();
    assert_eq!(Ring::new(one.clone(), 2).unwrap_err(), RingError::BadRf { rf: 2, nodes: 1 });
    assert_eq!(Ring::new(one, 0).unwrap_err(), RingError::BadRf { rf: 0, nodes: 1 });
}

#[test]
fn shares_are_balanced() {
    for nodes in [3, 5, 8] {
        let list = (0..nodes).map(|i| format!("http://node{i}:9000")).collect::<Vec<_>>().join(",");
        let ring = ring(&list, 2);
        let fair = PARTITIONS * 2 / nodes;
        for share in ring.home_partitions() {
            assert!(share > fair * 7 / 10 && share < fair * 13 / 10, "{share} of a fair {fair} with {nodes} nodes");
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

fn member(name: &str, url: &str, seat: &str) -> Member {
    Member { name: name.into(), url: url.into(), seat: seat.into() }
}

const NAMED: &str = "a=http://a:1,b=http://b:1,c=http://c:1";

/// Document 2 of the ring [`NAMED`], which copies towards that ring after `change`.
fn copying(change: impl FnOnce(&mut Layout)) -> Document {
    let first = ring(NAMED, 2).document().clone();
    let mut next = first.ring.clone();
    change(&mut next);
    Document { number: 2, epoch: Epoch(2), cluster: Some(Epoch(2)), phase: Phase::Copying(next), ..first }
}

/// A ring of these seats, such as `x/a`.
fn zoned(seats: &str, rf: usize) -> Ring {
    let node = |seat: &str| member(&seat[2..], &format!("http://{}:1", &seat[2..]), seat);
    let mut nodes: Vec<Member> = seats.split(' ').map(node).collect();
    nodes.sort();
    Ring::of(Document::first(Layout { nodes, rf }, Epoch(1)), &[]).unwrap()
}

fn all_lists(ring: &Ring) -> Vec<String> {
    (0..PARTITIONS).map(|at| ring.preference_of_partition(at).unwrap().names.concat()).collect()
}

// These values too come from a program in another language.
#[test]
fn the_lists_with_zones_are_pinned() {
    for (seats, rf, hash) in [
        ("x/a x/d y/b y/e z/c z/f", 2, 0xbe71_dca5_2a04_e4e0),
        ("x/a x/d x/g y/b y/e y/h z/c z/f z/i", 3, 0xbbd1_63d7_e069_7af5),
        ("x/a x/b x/c x/d y/e y/f y/g y/h z/i", 3, 0xb51a_e33e_2724_696b),
    ] {
        assert_eq!(stable_hash(all_lists(&zoned(seats, rf)).join(" ").as_bytes()), hash, "{seats}");
    }
}

#[test]
fn zones_of_one_node_and_the_names_of_zones_move_no_key() {
    assert_eq!(all_lists(&zoned("x/a y/b z/c", 2)), all_lists(&ring(NAMED, 2)));
    assert_eq!(all_lists(&zoned("x/a x/d y/b y/e z/c", 2)), all_lists(&zoned("z/a z/d w/b w/e x/c", 2)));
}

#[test]
fn every_list_has_a_quorum_without_any_tolerated_nodes() {
    for seats in ["x/a x/b y/c y/d z/e", "x/a x/b x/c y/d y/e z/f z/g", "v/a v/b v/c w/d w/e x/f y/g z/h"] {
        for rf in 2..=4 {
            let ring = zoned(seats, rf);
            let (nodes, ranges) = (ring.backends().len(), self::ranges(&ring));
            assert!(ring.has_quorums(|node| !ring.zones().are_in_one_zone(0, node)));
            for present in (0..1 << nodes).filter(|present| ring.has_quorums(|node| present >> node & 1 == 1)) {
                let mut lists = ranges.iter().map(|(_, list)| *list).chain([&*ring.own]);
                assert!(
                    lists.all(|list| list.is_quorum(|node| present >> node & 1 == 1)),
                    "{seats}, {rf}: {present:b}"
                );
            }
        }
    }
}

#[test]
fn backends_has_no_zones() {
    let error = Backend::parse_list("east/a=http://a:1").unwrap_err().to_string();
    assert!(error.contains("dronedispatch ring zones"), "{error}");
}

fn add_d(next: &mut Layout) {
    next.nodes.push(member("d", "http://d:1", "d"));
}

#[test]
fn a_replacement_takes_exactly_the_keys_of_the_node_that_it_replaces() {
    let document = copying(|next| {
        next.nodes.remove(0);
        next.nodes.push(member("z", "http://z:1", "a"));
    });
    let ring = Ring::of(document, &[]).unwrap();
    let (old, new) = (ring.node_named("a").unwrap(), ring.node_named("z").unwrap());
    for partition in 0..PARTITIONS {
        let replaced = |&node: &usize| if node == old { new } else { node };
        let expected: Vec<_> = ring.settled_list(partition).nodes.iter().map(replaced).collect();
        assert_eq!(ring.next_list(partition).unwrap().nodes, expected);
    }
}

#[test]
fn a_newcomer_votes_only_while_joint_and_never_on_the_next_document() {
    let document = copying(add_d);
    let joint = Ring::of(document.join().unwrap(), &[]).unwrap();
    let (first, copying) = (ring(NAMED, 2), Ring::of(document, &[]).unwrap());
    for partition in 0..PARTITIONS {
        let voters = |ring: &Ring| ring.preference_of_partition(partition).unwrap().voters().to_vec();
        assert_eq!(voters(&copying), voters(&first));
        assert_eq!(voters(&joint).contains(&3), joint.next_list(partition).unwrap().nodes.contains(&3));
    }
    let without_c_and_d = |node: usize| node < 2;
    assert!(copying.has_quorums(without_c_and_d) && !joint.has_quorums(without_c_and_d));
    assert_eq!(joint.preference(&joint.document().successor_key()).nodes, [0, 1, 2]);
    let kept = |name| joint.adoption_for(name).unwrap().keeps.count() as usize;
    assert_eq!((kept("a"), kept("d")), (PARTITIONS, 0));
    assert_eq!(first.adoption_for("a"), None);
}

#[test]
fn the_newest_ring_goes_neither_back_nor_to_another_cluster() {
    let newest = NewestRing::first(ring(NAMED, 2), &super::EmbeddedSettings::default());
    let (first, second) = (newest.get(), copying(add_d));
    let third = second.join().unwrap();
    newest.offer(&Document { origin: Epoch(9), ..second.clone() });
    assert!(newest.is(&first), "one node's word is not enough for other settings");
    newest.offer(&third);
    newest.offer(&second);
    newest.join(&Document { number: 9, cluster: Some(Epoch(9)), ..second });
    assert!(!newest.is(&first));
    assert_eq!(*newest.get().document(), third);
}

#[test]
fn a_url_set_by_a_ring_change_replaces_an_override() {
    let newest = NewestRing::first(
        ring("a=http://proxy:1,b=http://proxy:2,c=http://d:1", 2),
        &super::EmbeddedSettings::default(),
    );
    let urls = || newest.get().backends().iter().map(|node| node.url.to_string()).collect::<Vec<_>>();
    let document = copying(|next| {
        next.nodes[0] = member("a", "http://moved:1", "a");
        add_d(next);
    });
    newest.offer(&document);
    // The override of c would lead to d.
    assert_eq!(urls(), ["http://moved:1", "http://proxy:2", "http://c:1", "http://d:1"]);
    newest.offer(&document.abandon().unwrap());
    assert_eq!(urls(), ["http://proxy:1", "http://proxy:2", "http://d:1"]);
    newest.drop_override(&newest.get().backends()[1]);
    assert_eq!(urls()[1], "http://b:1");
}

#[test]
fn the_seeds_elect_the_cluster_that_most_of_them_belong_to() {
    let reply = |epoch: Option<Epoch>, document: Option<&Document>| IdentityReport {
        status: NodeStatus { epoch, generation: epoch.map_or(0, |_| 1), ..NodeStatus::default() },
        document: document.cloned(),
        ..IdentityReport::default()
    };
    let with = |document: &Document| reply(Some(document.epoch), Some(document));
    let mut second = copying(add_d);
    second.peers = vec![register::membership::Peer { name: "a".into(), generation: 1, incarnation: 7, commit: 0 }];
    let third = second.join().unwrap();
    let other = Document { number: 9, origin: Epoch(9), cluster: Some(Epoch(9)), ..second.clone() };
    let seeds = Backend::parse_list("a=http://a:1,b=http://b:1,x=http://x:1").unwrap();
    let elect = |responses: [SeedResponse; 3]| elect(&seeds, None, &responses).map(|(_, document)| document.clone());
    let of = |reply| SeedResponse::Reply(Box::new(reply));
    let with = |document: &Document| of(with(document));
    let under_first = |incarnation| {
        let mut reply = reply(Some(second.origin), None);
        reply.status.incarnation = incarnation;
        of(reply)
    };
    let blank = || of(reply(None, None));
    assert_eq!(elect([with(&other), with(&second), with(&third)]), Some(third));
    let won = Some(second.clone());
    assert_eq!(elect([under_first(7), with(&second), SeedResponse::Pending]), won);
    assert_eq!(elect([blank(), blank(), with(&second)]), won);
    assert_eq!(elect([SeedResponse::Pending, SeedResponse::Pending, with(&other)]), None);
    assert_eq!(elect([under_first(7), blank(), with(&other)]), None);

    assert_eq!(elect([with(&second), SeedResponse::Silent, SeedResponse::Absent]), won, "it lists b");
    assert_eq!(elect([with(&second), blank(), SeedResponse::Silent]), None, "x may outvote it");
    assert_eq!(elect([with(&second), with(&second), SeedResponse::Silent]), won);

    assert_eq!(elect([under_first(8), with(&second), blank()]), None, "another a");
    assert_eq!(elect([with(&second), blank(), under_first(8)]), won, "x was removed");
    assert_eq!(elect([with(&second), under_first(8), under_first(9)]), None);
}
