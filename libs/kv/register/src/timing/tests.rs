use super::*;

/// A node whose last reads and writes took this long.
fn node(read_ms: u64, write_ms: u64) -> NodeTiming {
    let mut node = NodeTiming::default();
    for _ in 0..3 {
        node.measure(Access::Read, 100, read_ms, 0);
        node.measure(Access::Write, 100, write_ms, 0);
    }
    node.responded(Access::Write);
    node
}

fn bypassed(nodes: [NodeTiming; 3], now_ms: u64) -> [bool; 3] {
    let speeds = nodes.map(|node| node.speed(now_ms));
    speeds.map(|speed| Comparison::of(&speeds).is_bypassed(&speed))
}

#[test]
fn a_slow_node_is_bypassed_only_while_a_majority_is_faster() {
    let (fast, slow, down) = (|| node(1, 2), || node(1, 400), NodeTiming::default);
    assert_eq!(bypassed([slow(), fast(), fast()], 0), [true, false, false]);
    assert_eq!(bypassed([slow(), slow(), fast()], 0), [false; 3]);
    assert_eq!(bypassed([slow(), down(), fast()], 0), [false, true, false]);
    assert_eq!(bypassed([slow(), fast(), fast()], 60_000), [false; 3], "it may have recovered");
}

#[test]
fn one_slow_response_changes_nothing() {
    let mut paused = node(1, 2);
    paused.measure(Access::Write, 100, 1_900, 0);
    assert_eq!(paused.overdue_after_ms(Access::Write), SUSPECT_AFTER_MS);
    assert_eq!(paused.bottleneck(), None);
    assert_eq!(bypassed([paused, node(1, 2), node(1, 2)], 0), [false; 3]);
}

#[test]
fn only_a_write_clears_a_hung_disk() {
    let mut node = node(1, 2);
    node.overdue(Access::Write);
    assert_eq!(node.bottleneck(), None, "the whole node may be down");
    node.responded(Access::Read);
    node.timed_out(Access::Write);
    assert!(node.is_suspected() && node.is_disk_hung());
    node.responded(Access::Write);
    assert!(!node.is_suspected());
}

#[test]
fn a_slow_disk_is_distinguished_from_a_slow_link() {
    assert_eq!(node(1, 250).bottleneck(), Some(Bottleneck::Disk));
    assert_eq!(node(250, 260).bottleneck(), Some(Bottleneck::Link));
    let mut narrow = node(1, 2);
    (0..3).for_each(|_| narrow.measure_transfer(Access::Write, 1_000_000, 800));
    assert_eq!(narrow.bottleneck(), Some(Bottleneck::Link));
    assert_eq!([2, 250, 900].map(|ms| node(1, ms).progress_every_ms()), [2_000, 5_000, 10_000]);
}

#[test]
fn admission_follows_the_bandwidth_and_not_the_syncs() {
    for (sync_ms, took_ms, has_room) in [(2, 10, true), (400, 800, true), (2, 800, false)] {
        let mut node = node(1, sync_ms);
        node.measure_transfer(Access::Write, 1_000_000, took_ms);
        node.admit(2_000_000);
        assert_eq!(node.has_room(), has_room, "{sync_ms} {took_ms}");
        node.release(2_000_000);
        assert!(node.has_room());
    }
}

#[test]
fn groups_shrink_for_a_narrow_link_but_not_for_a_slow_disk() {
    for (fixed_ms, bytes_per_ms, expected) in [(1, 100_000, 64), (1_200, 100_000, 64), (1, 200, 9)] {
        let mut pace = RepairPace::default();
        let group = |pace: &RepairPace, size| pace.next_group(std::iter::repeat(size));
        for _ in 0..20 {
            let (_, bytes) = group(&pace, 10_000);
            pace.record(bytes, fixed_ms + bytes / bytes_per_ms);
        }
        assert_eq!(group(&pace, 10_000).0, expected);
        assert_eq!(group(&pace, 100 << 20).0, 1);
    }
}
