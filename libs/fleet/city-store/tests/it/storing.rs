//! The contents of the KV after a write, also one that races or fails.

use city_store::{Origin, StoreError, store};
use domain::city::Charger;
use domain::geo::Point;
use domain::keys::ZONES_CONFIG;
use domain::zones::ZonesConfig;
use kv_client::KvError;
use kv_client::testing::{Call, FakeKv, Fault};
use serde_json::json;

use crate::support::{chunk_keys, fresh_snapshot, large, set, sets, small};

#[tokio::test]
async fn a_small_city_is_whole_in_the_key_and_a_large_one_leaves_only_its_grid_there() {
    let fake = FakeKv::start().await;
    set(&fake, small("a")).await;
    assert_eq!(fake.value(ZONES_CONFIG), Some(json!(small("a"))));
    assert_eq!(sets(&fake), 0);

    set(&fake, large("b")).await;
    let head = fake.value(ZONES_CONFIG).unwrap();
    assert!(head.to_string().len() < 2_000 && head["chunks"]["count"] == 3, "{head}");
    assert_eq!(fake.record::<ZonesConfig>(ZONES_CONFIG).unwrap().zones, large("b").zones);
    assert!(*fresh_snapshot(&fake).await.city == large("b"));
}

#[tokio::test]
async fn the_fence_follows_an_area_that_is_in_the_chunks() {
    let city = large("a").with_stay_in_area(true).with_ceiling_m(Some(120.0));
    let city = city.with_no_fly_known_within(Some(domain::zones::ROME));
    let fake = FakeKv::start().await;
    set(&fake, city.clone()).await;
    let read = fresh_snapshot(&fake).await;
    assert!(*read.city == city);
    assert!(read.in_force.no_fly.is_outside_area(Point::new(41.81, 12.38)));
}

#[tokio::test]
async fn many_chargers_with_long_names_go_into_the_chunks() {
    let charger = |index: u32| Charger {
        name: Some("\"🔌".repeat(100)),
        pos: Point::new(41.95, 12.4 + f64::from(index) * 1e-4),
        slots: None,
    };
    let city = ZonesConfig { chargers: (0..1_024).map(charger).collect(), ..small("a") };
    let fake = FakeKv::start().await;
    set(&fake, city.clone()).await;
    assert!(fake.value(ZONES_CONFIG).unwrap().get("chargers").is_none());
    assert!(*fresh_snapshot(&fake).await.city == city);
}

#[tokio::test]
async fn the_same_city_or_an_unusable_one_is_not_written() {
    let fake = FakeKv::start().await;
    set(&fake, large("a")).await;
    let (kv, base) = (fake.client(), fresh_snapshot(&fake).await);
    assert!(store(&kv, &base, large("a")).await.unwrap().is_none());
    let broken = ZonesConfig { rows: 3, ..large("b") };
    assert!(matches!(store(&kv, &base, broken).await, Err(StoreError::Unusable(_))));
    assert_eq!((fresh_snapshot(&fake).await.version, sets(&fake)), (base.version, 1));
}

#[tokio::test]
async fn of_two_writers_one_wins_and_the_other_leaves_nothing() {
    let fake = FakeKv::start().await;
    set(&fake, small("old")).await;
    let (kv, base) = (fake.client(), fresh_snapshot(&fake).await);
    let (a, b) = tokio::join!(store(&kv, &base, large("a")), store(&kv, &base, large("b")));
    let (winner, loss) = if a.is_ok() { ("a", b) } else { ("b", a) };
    assert_eq!(loss.unwrap_err(), StoreError::Changed);
    assert!(*fresh_snapshot(&fake).await.city == large(winner));
    assert_eq!(sets(&fake), 1);
}

#[tokio::test]
async fn an_unknown_outcome_is_resolved_by_retrying_the_cas() {
    for fault in [Fault::UnknownDone, Fault::UnknownNotDone, Fault::LostAnswer] {
        let fake = FakeKv::start().await;
        let base = fresh_snapshot(&fake).await;
        fake.fail_next(Call::Put, 1, fault);
        fake.fail_next(Call::Cas, 1, fault);
        store(&fake.client(), &base, large("a")).await.unwrap();
        assert!(*fresh_snapshot(&fake).await.city == large("a"), "{fault:?}");
    }
}

#[tokio::test]
async fn chunks_stay_if_the_outcome_remains_unknown() {
    let fake = FakeKv::start().await;
    let base = fresh_snapshot(&fake).await;
    fake.fail_next(Call::Cas, 1, Fault::UnknownDone);
    fake.fail_next(Call::Cas, 2, Fault::Unavailable);
    let error = store(&fake.client(), &base, large("a")).await.unwrap_err();
    assert!(matches!(error, StoreError::Kv(KvError::Unknown { .. })), "{error}");
    assert!(*fresh_snapshot(&fake).await.city == large("a"));
}

#[tokio::test]
async fn an_interrupted_write_changes_nothing_and_fails() {
    let fake = FakeKv::start().await;
    set(&fake, small("old")).await;
    let base = fresh_snapshot(&fake).await;
    fake.fail_next(Call::Put, 6, Fault::UnknownDone);
    let error = store(&fake.client(), &base, large("new")).await.unwrap_err();
    assert!(matches!(error, StoreError::Kv(KvError::Unavailable { .. })), "{error}");
    assert!(!chunk_keys(&fake).is_empty());
    let after = fresh_snapshot(&fake).await;
    assert_eq!((&*after.city, after.origin), (&small("old"), Origin::Stored));
}
