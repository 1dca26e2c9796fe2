//! The cost of the record cache: a hit, and an insertion that evicts the least recently used record.
//!
//! The cache is private to `kvstore`, so its source file is compiled in here.

#[path = "../src/storage/read/cache.rs"]
#[expect(dead_code, unreachable_pub, reason = "the rest of it is the store's; what is public there is not here")]
mod cache;

use std::hint::black_box;
use std::sync::Arc;

use criterion::Criterion;
use register::{Ballot, HlcTime, Key, Lineage, Record, RequestId, State};

use cache::{Cache, CacheLimits};
// The cache imports `crate::storage::Stored`.
use kvstore::storage::{self, Stored};

const VALUE_BYTES: usize = 256;
/// Limit of the cache, as in production.
const ITEMS: usize = 10_000;
/// Number of keys: more than fit into the cache.
const KEYS: usize = 100_000;
/// Step from one key to the next. It is prime and divides neither number, so the walk visits every key, in an order that the processor's
/// cache cannot predict.
const STEP: usize = 7_919;

fn stored(number: usize) -> (Key, Arc<Stored>) {
    let ballot = Ballot { time: HlcTime::from_unix_ms(1_800_000_000_000 + number as u64), incarnation: 7 };
    let state = State {
        value: Some(Arc::from("x".repeat(VALUE_BYTES))),
        version: ballot,
        fence: 0,
        expires_at_ms: None,
        lineage: Lineage::blind(ballot, RequestId(1 + number as u64)),
    };
    let record = Record { accepted: ballot, state: Some(state), promised: ballot, floor: Ballot::ZERO, hint_for: None };
    let commit = number as u64;
    (Key::data(&format!("bench-{number:08}")), Arc::new(Stored::new(record, commit)))
}

fn main() {
    let mut criterion = Criterion::default().configure_from_args();
    let records: Vec<_> = (0..KEYS).map(stored).collect();
    let limits = CacheLimits { items: ITEMS, bytes: usize::MAX };
    let mut cache = Cache::new(limits);
    for (key, stored) in &records[..ITEMS] {
        cache.put(key.clone(), Arc::clone(stored));
    }
    assert_eq!(cache.items(), ITEMS);
    let mut group = criterion.benchmark_group("cache");
    let mut next = 0;
    group.bench_function("get, a hit", |bencher| {
        bencher.iter(|| {
            next = (next + STEP) % ITEMS;
            cache.get(black_box(&records[next].0)).expect("it is in the cache")
        });
    });
    group.bench_function("put over an older one", |bencher| {
        bencher.iter(|| {
            next = (next + STEP) % ITEMS;
            let (key, stored) = &records[next];
            cache.put(black_box(key).clone(), Arc::clone(stored));
        });
    });
    // A key comes up again only after all the others, so it has been evicted by then.
    group.bench_function("put, another goes", |bencher| {
        bencher.iter(|| {
            next = (next + STEP) % KEYS;
            let (key, stored) = &records[next];
            cache.put(black_box(key).clone(), Arc::clone(stored));
        });
    });
    assert_eq!(cache.items(), ITEMS);
    group.finish();
    criterion.final_summary();
}
