//! Test cities and helpers.

use std::collections::BTreeSet;
use std::f64::consts::TAU;

use city_store::{Follower, SetId, Snapshot, store};
use domain::city::Outline;
use domain::geo::Point;
use domain::keys::ZONES_GEOMETRY_PREFIX;
use domain::zones::ZonesConfig;
use kv_client::testing::FakeKv;

pub(crate) const NOW: f64 = 1e9;

pub(crate) fn small(name: &str) -> ZonesConfig {
    ZonesConfig {
        name: Some(name.to_owned()),
        no_fly: "41.88,12.47 41.88,12.49 41.90,12.48".parse().unwrap(),
        ..ZonesConfig::rome(2, 2).unwrap()
    }
}

/// A city whose round area takes three chunks.
pub(crate) fn large(name: &str) -> ZonesConfig {
    let corner = |index: u32| {
        let (sin, cos) = (TAU * f64::from(index) / 6_000.0).sin_cos();
        Point::new(41.89 + 0.08 * sin, 12.48 + 0.1 * cos)
    };
    let outline = Outline { vertices: (0..6_000).map(corner).collect(), holes: Vec::new() };
    ZonesConfig { area: vec![outline], ..small(name) }
}

/// A program that has just started, and has read the KV once.
pub(crate) async fn started(fake: &FakeKv) -> Follower {
    let mut follower = Follower::new(ZonesConfig::rome(2, 2).unwrap());
    refresh(&mut follower, fake).await;
    follower
}

pub(crate) async fn refresh(follower: &mut Follower, fake: &FakeKv) -> Snapshot {
    follower.refresh(&fake.client(), NOW).await.unwrap();
    follower.snapshot().clone()
}

pub(crate) async fn fresh_snapshot(fake: &FakeKv) -> Snapshot {
    started(fake).await.snapshot().clone()
}

/// Stores `city`, and lets a follower see it.
pub(crate) async fn set(fake: &FakeKv, city: ZonesConfig) {
    let mut follower = started(fake).await;
    let stored = store(&fake.client(), follower.snapshot(), city).await.unwrap();
    follower.expect(stored.unwrap());
    refresh(&mut follower, fake).await;
}

pub(crate) fn chunk_keys(fake: &FakeKv) -> Vec<String> {
    fake.with(|store| store.keys(ZONES_GEOMETRY_PREFIX))
}

pub(crate) fn sets(fake: &FakeKv) -> usize {
    let keys = chunk_keys(fake);
    let sets = keys.iter().filter_map(|key| SetId::of_key(key));
    sets.map(|set| set.to_string()).collect::<BTreeSet<_>>().len()
}
