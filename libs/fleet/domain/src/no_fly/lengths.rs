//! A cache of the lengths of routes. The dispatcher asks for those between chargers, orders and waiting drones in every round.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::geo::Point;

/// Maximum number of entries of one generation, about 5 MB.
const GENERATION_MAX: usize = 100_000;

type Generation = HashMap<[u64; 4], f64>;

/// Two generations of entries. A hit in the old one is copied to the young one, so that the routes of flying drones do not displace those that
/// recur.
#[derive(Debug, Default)]
pub(super) struct LengthCache(Mutex<[Generation; 2]>);

impl LengthCache {
    /// The cached length from `from` to `to`, or else that from `compute`, which runs without the lock.
    pub(super) fn get_or(&self, from: Point, to: Point, compute: impl FnOnce() -> f64) -> f64 {
        let key = [from.lat, from.lon, to.lat, to.lon].map(f64::to_bits);
        let lock = || self.0.lock();
        let old = {
            let [young, old] = &*lock();
            if let Some(km) = young.get(&key) {
                return *km;
            }
            old.get(&key).copied()
        };
        let km = old.unwrap_or_else(compute);
        let [young, old] = &mut *lock();
        if young.len() >= GENERATION_MAX {
            std::mem::swap(young, old);
            young.clear();
        }
        young.insert(key, km);
        km
    }
}
