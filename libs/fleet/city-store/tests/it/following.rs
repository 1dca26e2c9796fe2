//! The city that a follower uses, for valid and invalid contents of the KV.

use std::sync::{Arc, Mutex};

use city_store::{Follower, Found, Origin, Problem, Source};
use domain::geo::Point;
use domain::keys::{ZONES_CONFIG, ZONES_FALLBACK};
use domain::no_fly::{LEAD_SEC, NoFly, NoFlyZone, Period};
use domain::zones::ZonesConfig;
use kv_client::testing::{Call, FakeKv, Fault};
use kv_client::{Kv, KvError, Version};
use serde_json::{Value, json};

use crate::support::{NOW, chunk_keys, fresh_snapshot, large, refresh, set, small, started};

#[tokio::test]
async fn an_unchanged_city_costs_one_read_and_is_not_prepared_again() {
    let fake = FakeKv::start().await;
    set(&fake, large("a")).await;
    let mut follower = started(&fake).await;
    let (first, reads) = (follower.snapshot().clone(), fake.count(Call::Get));
    let second = refresh(&mut follower, &fake).await;
    assert_eq!(fake.count(Call::Get), reads + 1);
    fake.set(ZONES_CONFIG, &fake.value(ZONES_CONFIG));
    let rewritten = refresh(&mut follower, &fake).await;
    assert!(Arc::ptr_eq(&first.in_force, &second.in_force) && Arc::ptr_eq(&first.in_force, &rewritten.in_force));
}

#[tokio::test]
async fn an_unusable_value_is_named_by_its_field_and_the_last_good_city_stays() {
    let with = |path: &str, value| {
        let mut city = json!(small("bad"));
        *city.pointer_mut(path).unwrap() = value;
        city
    };
    let mut foreign_chunks = json!(small("bad"));
    foreign_chunks["chunks"] = json!({"id": "x", "count": 1, "bytes": 2, "sha256": ""});
    let cases = [
        (json!(null), "the value is null; expected an object"),
        (json!([]), "the value is an array"),
        (json!({}), "missing field `bounds`"),
        (with("/rows", json!("many")), "rows: invalid type: string \"many\""),
        (with("/rows", json!("\u{1b}".repeat(9_999))), "expected u32"),
        (with("/cols", json!(3)), "zones has 4 entries"),
        (with("/zones/1/charge/lat", json!(true)), "zones[1].charge.lat: "),
        (with("/no_fly/0/vertices/2/lat", json!(91)), "no_fly[0].vertices[2]"),
        (foreign_chunks, "chunks: the key zones_geometry:x:0 is missing"),
    ];
    let fake = FakeKv::start().await;
    fake.set(ZONES_CONFIG, &small("good"));
    let mut running = started(&fake).await;
    for (value, expected) in cases {
        fake.set(ZONES_CONFIG, &value);
        for snapshot in [refresh(&mut running, &fake).await, fresh_snapshot(&fake).await] {
            let text = snapshot.problem_text().unwrap();
            assert!(text.contains(expected) && text.len() < 600, "{text}");
            assert_eq!((&*snapshot.city, snapshot.origin), (&small("good"), Origin::LastGood));
        }
        assert_eq!(fake.value(ZONES_CONFIG), Some(value));
    }
    fake.set(ZONES_CONFIG, &small("fixed"));
    let fixed = refresh(&mut running, &fake).await;
    assert_eq!((&*fixed.city, fixed.problem), (&small("fixed"), None));
}

#[tokio::test]
async fn falling_back_to_the_city_in_use_reads_no_chunks() {
    let fake = FakeKv::start().await;
    set(&fake, large("a")).await;
    let mut follower = started(&fake).await;
    fake.set(ZONES_CONFIG, &json!({}));
    let reads = fake.count(Call::Get);
    assert_eq!(refresh(&mut follower, &fake).await.origin, Origin::LastGood);
    assert_eq!(fake.count(Call::Get), reads + 2);
}

#[tokio::test]
async fn a_program_that_has_missed_a_good_city_takes_it_from_the_fallback() {
    let fake = FakeKv::start().await;
    set(&fake, small("first")).await;
    let mut slow = started(&fake).await;
    set(&fake, large("second")).await;
    fake.set(ZONES_CONFIG, &json!({}));
    assert!(*refresh(&mut slow, &fake).await.city == large("second"));
}

#[tokio::test]
async fn a_lost_or_altered_chunk_is_a_problem_and_the_spare_keeps_the_city() {
    let fake = FakeKv::start().await;
    set(&fake, large("a")).await;
    let key = chunk_keys(&fake).remove(1);
    let altered = fake.record::<String>(&key).unwrap().replacen("41", "42", 1);
    for (value, expected) in
        [(Some(json!(altered)), "chunks.sha256"), (Some(json!(7)), "is not a string"), (None, "is missing")]
    {
        match value {
            Some(value) => fake.set(&key, &value),
            None => drop(fake.with(|store| store.remove(&key))),
        }
        let snapshot = fresh_snapshot(&fake).await;
        assert!(snapshot.problem_text().unwrap().contains(expected));
        assert!(*snapshot.city == large("a") && snapshot.is_known());
    }
    // Storing the same city again repairs it.
    set(&fake, large("a")).await;
    assert_eq!(fresh_snapshot(&fake).await.problem, None);
}

#[tokio::test]
async fn the_default_counts_only_if_the_kv_has_no_trace_of_another_city() {
    let fake = FakeKv::start().await;
    assert_eq!(fresh_snapshot(&fake).await.origin, Origin::Default);
    fake.set("zones_geometry:first-1:0", "{");
    assert_eq!(fresh_snapshot(&fake).await.origin, Origin::Unknown);

    set(&fake, large("a")).await;
    let mut running = started(&fake).await;
    for key in chunk_keys(&fake) {
        fake.with(|store| store.remove(&key));
    }
    let restarted = fresh_snapshot(&fake).await;
    assert!(matches!(restarted.problem, Some(Problem::ChunkMissing(_))) && restarted.require_known().is_err());
    fake.set(ZONES_CONFIG, &json!({}));
    assert_eq!(refresh(&mut running, &fake).await.origin, Origin::LastGood);
}

#[tokio::test]
async fn a_reader_starts_again_if_its_chunks_were_swept() {
    let fake = FakeKv::start().await;
    set(&fake, large("old")).await;
    let (old_head, old_keys) = (fake.value(ZONES_CONFIG), chunk_keys(&fake));
    set(&fake, large("new")).await;
    let new_head = fake.value(ZONES_CONFIG);
    for key in old_keys {
        fake.with(|store| store.remove(&key));
    }
    let source = Stale { kv: fake.client(), first: Mutex::new(old_head) };
    let mut follower = Follower::new(small("default"));
    follower.refresh(&source, NOW).await.unwrap();
    assert!(*follower.snapshot().city == large("new") && follower.snapshot().problem.is_none());
    assert_eq!(fake.value(ZONES_FALLBACK), new_head);
}

/// A KV whose first response is from before the last change.
struct Stale {
    kv: Kv,
    first: Mutex<Option<Value>>,
}

#[async_trait::async_trait]
impl Source for Stale {
    async fn read(&self, key: &str) -> Result<Option<Found>, KvError> {
        let Some(value) = self.first.lock().unwrap().take() else {
            return self.kv.read(key).await;
        };
        Ok(Some(Found {
            value: serde_json::value::to_raw_value(&value).unwrap(),
            version: Version("old".to_owned()),
            key: key.to_owned(),
        }))
    }

    async fn swap(&self, key: &str, expected: Option<&Version>, new: &Value) -> Result<bool, KvError> {
        self.kv.swap(key, expected, new).await
    }

    async fn has_keys(&self, prefix: &str) -> Result<bool, KvError> {
        self.kv.has_keys(prefix).await
    }
}

#[tokio::test]
async fn a_zone_that_is_added_to_the_head_by_hand_joins_those_in_the_chunks() {
    let fake = FakeKv::start().await;
    set(&fake, large("a")).await;
    let mut head = fake.value(ZONES_CONFIG).unwrap();
    head["no_fly"] = json!("41.91,12.47 41.91,12.49 41.92,12.48".parse::<NoFly>().unwrap());
    fake.set(ZONES_CONFIG, &head);
    let city = fresh_snapshot(&fake).await.city;
    for inside in [Point::new(41.885, 12.48), Point::new(41.913, 12.48)] {
        assert!(city.no_fly.zone_of(inside).is_some());
    }
}

#[tokio::test]
async fn a_failed_copy_to_the_fallback_is_retried() {
    let fake = FakeKv::start().await;
    fake.set(ZONES_CONFIG, &small("a"));
    fake.fail_next(Call::Cas, 1, Fault::Unavailable);
    let mut follower = started(&fake).await;
    assert_eq!(fake.value(ZONES_FALLBACK), None);
    refresh(&mut follower, &fake).await;
    assert_eq!(fake.value(ZONES_FALLBACK), fake.value(ZONES_CONFIG));
}

#[tokio::test]
async fn the_zones_in_force_follow_the_time_even_while_the_kv_is_down() {
    let begins = NOW + 2.0 * LEAD_SEC;
    let later = NoFlyZone {
        valid: vec![Period { from: Some(begins), ..Period::default() }],
        ..small("a").no_fly.zones()[0].clone()
    };
    let no_fly = NoFly::new(vec![later]).unwrap();
    let fake = FakeKv::start().await;
    set(&fake, ZonesConfig { no_fly, ..small("a") }).await;
    let mut follower = started(&fake).await;
    assert!(follower.snapshot().in_force.no_fly.is_empty());
    fake.outage(Some(Fault::Unavailable));
    assert!(follower.refresh(&fake.client(), begins).await.is_err());
    assert_eq!(follower.snapshot().in_force.no_fly.zones().len(), 1);
}
