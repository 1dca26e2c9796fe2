//! Connections that are cut, cut in one direction, closed and slowed down.

use std::time::Duration;

use test_support::proxy::Wire;

use super::faults::STORES;
use super::{LONG_FAULT, SHORT_FAULT, TestRun};
use crate::system::busy_turn;

/// Extra delay of each message on a slow connection, in both directions. It is long enough for nodes to become suspected, but not to count
/// as lost.
const SLOW: Duration = Duration::from_millis(150);

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn clients_are_served_while_a_kvstore_is_isolated() {
    let _turn = busy_turn().await;
    let test = TestRun::start("isolation", 4).await;
    for (n, span) in [(0, LONG_FAULT), (1, SHORT_FAULT), (2, SHORT_FAULT)] {
        test.load.reset_gaps();
        test.cluster.set_store_wires(n, Wire::CUT);
        test.assert_served_for(&format!("kvstore {n} cut off"), &[0, 1], span).await;
        // Messages that were under way arrive here, seconds late.
        test.cluster.set_store_wires(n, Wire::WHOLE);
        test.wait_for_recovery().await;
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn clients_are_served_while_a_kvstores_responses_are_held_back() {
    let _turn = busy_turn().await;
    let test = TestRun::start("one-way", 5).await;
    for n in 0..STORES {
        test.load.reset_gaps();
        test.cluster.set_store_wires(n, Wire::NO_ANSWERS);
        test.assert_served_for(&format!("kvstore {n} without responses"), &[0, 1], SHORT_FAULT).await;
        test.cluster.set_store_wires(n, Wire::WHOLE);
        test.wait_for_recovery().await;
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn clients_are_served_while_the_kvfronts_reach_different_kvstores() {
    let _turn = busy_turn().await;
    let test = TestRun::start("split", 6).await;
    for (first, second) in [(0, None), (1, Some(2)), (2, Some(0))] {
        let cut = |wire| {
            test.cluster.wire(0, first, wire);
            second.into_iter().for_each(|second| test.cluster.wire(1, second, wire));
        };
        test.load.reset_gaps();
        cut(Wire::CUT);
        let what = format!("kvfront 0 without kvstore {first}, 1 without {second:?}");
        test.assert_served_for(&what, &[0, 1], SHORT_FAULT).await;
        cut(Wire::WHOLE);
        test.wait_for_recovery().await;
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn clients_are_served_while_connections_are_closed_and_slow() {
    let _turn = busy_turn().await;
    let test = TestRun::start("slow", 7).await;
    for n in 0..STORES {
        test.load.reset_gaps();
        test.cluster.close_store_connections(n);
        test.cluster.set_store_wires(n, Wire::slow(SLOW));
        let what = format!("kvstore {n} slow");
        test.assert_served_for(&what, &[0, 1], SHORT_FAULT).await;
        test.cluster.close_store_connections(n);
        test.cluster.set_store_wires(n, Wire::WHOLE);
        test.wait_for_recovery().await;
    }
    test.finish().await;
}
