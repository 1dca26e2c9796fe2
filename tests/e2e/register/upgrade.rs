//! A cluster of an earlier release is upgraded one program at a time: `scripts/upgrade-check`.

use std::path::PathBuf;

use rand::SeedableRng;
use rand::rngs::StdRng;
use test_support::speed::HUNG_AFTER;

use super::faults::{FRONTS, FaultyCluster, STORES, built_programs, name};
use super::rings::{ALL_STORES, Change, Ring};
use super::{SHORT_FAULT, TestRun};
use crate::process::wait_until;
use crate::system::{body, busy_turn, send};

/// Environment variable: the folder with the earlier `kvstore` and `kvfront`.
const OLD_PROGRAMS: &str = "OLD_PROGRAMS";

#[derive(Debug, Clone, Copy)]
enum Step {
    Store(usize),
    Front(usize),
    ChangeRing,
    /// A store starts on an empty disk, with the old program or the new one.
    Wipe {
        store: usize,
        is_old: bool,
    },
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "by hand: scripts/upgrade-check builds the earlier release"]
async fn programs_are_replaced_one_by_one() {
    use Step::{ChangeRing, Front, Store, Wipe};
    let _turn = busy_turn().await;
    upgrade(1, &[Store(0), Store(1), Store(2), Front(0), Front(1)]).await;
    upgrade(2, &[Front(0), Front(1), Store(0), Store(1), Store(2)]).await;
    let [old, new] = [(1, true), (0, false)].map(|(store, is_old)| Wipe { store, is_old });
    upgrade(4, &[Front(0), new, old, Store(1), Store(2), new, Front(1)]).await;
    upgrade(
        3,
        &[ChangeRing, Store(0), Front(1), Store(3), ChangeRing, Store(1), Store(4), ChangeRing, Store(2), Front(0)],
    )
    .await;
}

async fn upgrade(seed: u64, steps: &[Step]) {
    let old = PathBuf::from(std::env::var_os(OLD_PROGRAMS).expect(OLD_PROGRAMS));
    let mut test = TestRun::on(FaultyCluster::start_from(old.clone(), &[]).await, "upgrade", seed).await;
    let mut rng = StdRng::seed_from_u64(seed);
    test.cluster.start_spare_stores(ALL_STORES).await;
    test.wait_for_recovery().await;
    test.cluster.programs = built_programs();
    for step in steps {
        let mut fronts: Vec<_> = (0..FRONTS).collect();
        test.load.reset_gaps();
        match *step {
            Step::Store(store) => test.cluster.start_store(store),
            Step::Front(front) => test.cluster.start_front(fronts.remove(front)),
            Step::Wipe { store, is_old } => {
                test.cluster.programs = if is_old { old.clone() } else { built_programs() };
                test.cluster.replace_disk(store).await;
                test.cluster.programs = built_programs();
            }
            Step::ChangeRing => Change::random(Ring::of(&test.cluster).await, &mut rng).begin(&test.cluster, 0).await,
        }
        test.assert_served_for(&format!("{step:?}"), &fronts, SHORT_FAULT).await;
        test.wait_for_recovery().await;
    }
    let (cluster, members) = (&test.cluster, Ring::of(&test.cluster).await.stores);
    assert!(members.len() >= STORES);
    for store in members {
        wait_until(HUNG_AFTER, "each node has its name and the cluster's id", async || {
            let status = body(send(cluster.http.get(format!("{}/status", cluster.store_url(store)))).await).await;
            let id = &status["cluster_id"];
            status["name"] == name(store) && id.is_string() && *id == cluster.view(0).await["cluster_id"]
        })
        .await;
    }
    test.finish().await;
}
