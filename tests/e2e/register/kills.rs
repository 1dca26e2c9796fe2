//! Programs killed and paused.

use super::faults::{FRONTS, STORES};
use super::{LONG_FAULT, SHORT_FAULT, TestRun};
use crate::system::busy_turn;

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn clients_are_served_while_each_kvstore_is_killed_in_turn() {
    let _turn = busy_turn().await;
    let mut test = TestRun::start("kill", 1).await;
    for n in 0..STORES {
        test.load.reset_gaps();
        test.cluster.kill_store(n);
        test.assert_served_for(&format!("kvstore {n} killed"), &[0, 1], SHORT_FAULT).await;
        test.cluster.start_store(n);
        test.wait_for_recovery().await;
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn clients_are_served_while_each_kvstore_is_paused_beyond_every_timeout() {
    let _turn = busy_turn().await;
    let test = TestRun::start("pause", 2).await;
    for n in 0..STORES {
        test.load.reset_gaps();
        test.cluster.pause_store(n);
        test.assert_served_for(&format!("kvstore {n} paused"), &[0, 1], LONG_FAULT).await;
        test.cluster.resume_store(n);
        test.wait_for_recovery().await;
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "long: a fault run"]
async fn one_kvfront_serves_while_the_other_is_killed_or_paused() {
    let _turn = busy_turn().await;
    let mut test = TestRun::start("front", 3).await;
    for n in 0..FRONTS {
        let other = 1 - n;
        test.load.reset_gaps();
        test.cluster.kill_front(n);
        test.assert_served_for(&format!("kvfront {n} killed"), &[other], SHORT_FAULT).await;
        test.cluster.start_front(n);
        test.cluster.ready().await;
        test.wait_for_recovery().await;
    }
    // A paused coordinator continues its operations as if nothing had happened.
    test.load.reset_gaps();
    test.cluster.pause_front(0);
    test.assert_served_for("kvfront 0 paused", &[1], LONG_FAULT).await;
    test.cluster.resume_front(0);
    test.wait_for_recovery().await;
    test.finish().await;
}
