//! Which chunks are removed, and when.

use std::time::Duration;

use city_store::{Sweeper, store};
use domain::keys::{BACKUP_RUNNING, ZONES_CONFIG};
use kv_client::testing::{Call, FakeKv, Fault};
use serde_json::json;
use tokio::time::Instant;

use crate::support::{fresh_snapshot, large, set, sets, small};

/// A sweeper with a clock that the test advances.
struct TestSweeper {
    sweeper: Sweeper,
    now: Instant,
}

impl TestSweeper {
    fn new() -> Self {
        Self { sweeper: Sweeper::default(), now: Instant::now() }
    }

    /// The number of sets that a sweep `sec` seconds later leaves.
    async fn after(&mut self, sec: u64, fake: &FakeKv) -> usize {
        self.now += Duration::from_secs(sec);
        self.sweeper.sweep(&fake.client(), self.now).await.unwrap();
        sets(fake)
    }
}

#[tokio::test]
async fn a_former_city_is_kept_for_slow_readers_and_for_a_backup() {
    let (fake, mut sweeps) = (FakeKv::start().await, TestSweeper::new());
    set(&fake, small("default")).await;
    set(&fake, large("a")).await;
    set(&fake, large("b")).await;
    fake.set("zones_geometry:note", "not a chunk");
    assert_eq!([sweeps.after(0, &fake).await, sweeps.after(29, &fake).await], [2, 2]);
    fake.set(BACKUP_RUNNING, &true);
    assert_eq!(sweeps.after(3_600, &fake).await, 2);
    fake.with(|store| store.remove(BACKUP_RUNNING));
    assert_eq!([sweeps.after(0, &fake).await, sweeps.after(3_600, &fake).await], [1, 1]);
    assert_eq!(fresh_snapshot(&fake).await.problem, None);
    assert!(fake.value("zones_geometry:note").is_some());
}

#[tokio::test]
async fn the_chunks_of_the_last_good_city_stay() {
    let (fake, mut sweeps) = (FakeKv::start().await, TestSweeper::new());
    set(&fake, large("a")).await;
    fake.set(ZONES_CONFIG, &json!("broken"));
    assert_eq!([sweeps.after(0, &fake).await, sweeps.after(3_600, &fake).await], [1, 1]);
    assert!(*fresh_snapshot(&fake).await.city == large("a"));
}

#[tokio::test]
async fn chunks_without_a_head_are_kept_for_long_while_their_writer_may_succeed() {
    let (fake, mut sweeps) = (FakeKv::start().await, TestSweeper::new());
    set(&fake, small("old")).await;
    let crash_before_the_cas = async || {
        let base = fresh_snapshot(&fake).await;
        fake.fail_next(Call::Cas, 3, Fault::UnknownNotDone);
        store(&fake.client(), &base, large("new")).await.unwrap_err();
    };
    crash_before_the_cas().await;
    assert_eq!([sweeps.after(0, &fake).await, sweeps.after(599, &fake).await], [1, 1]);
    assert_eq!(sweeps.after(1, &fake).await, 0);

    crash_before_the_cas().await;
    set(&fake, small("other")).await;
    assert_eq!([sweeps.after(0, &fake).await, sweeps.after(30, &fake).await], [1, 0]);
}

#[tokio::test]
async fn many_former_cities_do_not_pile_up() {
    let (fake, mut sweeps) = (FakeKv::start().await, TestSweeper::new());
    set(&fake, small("default")).await;
    for number in 0..6 {
        set(&fake, large(&number.to_string())).await;
    }
    assert_eq!(sweeps.after(0, &fake).await, 1);
    assert_eq!(fresh_snapshot(&fake).await.problem, None);
}
