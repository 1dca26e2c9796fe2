//! The maintenance of the index, on a clock that the tests control. `tests/it/references.rs` has the search as clients see it.

use std::sync::Arc;

use domain::keys::{self, ORDER_INDEX_PREFIX, ORDER_INDEX_PROGRESS};
use kv_client::testing::{Call, FakeKv, Fault};
use serde_json::json;

use super::search::Gap;
use super::{Filter, IndexMaintainer, Search};
use crate::clock::id_at;

const NOW: f64 = 1_800_000_000.0;
const DAY: f64 = 86_400.0;

/// Stores an order as a direct write does: without index keys.
fn place(kv: &FakeKv, at: f64, reference: &str) {
    let record = json!({"status": "delivered", "timestamp": at, "reference": reference});
    kv.set(&keys::delivery(&id_at(at)), &record);
}

/// 1,200 orders of last week, with the references `A-0` and so on.
async fn old_orders() -> FakeKv {
    let kv = FakeKv::start().await;
    for n in 0..1_200 {
        place(&kv, NOW - 7.0 * DAY + f64::from(n), &format!("A-{n}"));
    }
    kv
}

fn maintainer(kv: &FakeKv, now: f64) -> IndexMaintainer {
    IndexMaintainer::new(kv.client(), Arc::new(move || now))
}

fn index_keys(kv: &FakeKv) -> Vec<String> {
    kv.with(|store| store.keys(ORDER_INDEX_PREFIX))
}

async fn search(kv: &FakeKv, reference: &str, now: f64) -> (usize, Vec<Gap>) {
    let search =
        Search { kv: &kv.client(), archive: None, filter: Filter::new(reference, None, None).unwrap(), limit: 30, now };
    let found = search.run(None).await.unwrap();
    (found.items.len(), found.gaps)
}

#[tokio::test]
async fn old_orders_are_indexed_once_by_racing_gateways() {
    let kv = old_orders().await;
    assert_eq!(search(&kv, "A-1100", NOW).await, (0, vec![Gap::Filling]));
    let (one, other) = (maintainer(&kv, NOW), maintainer(&kv, NOW));
    // A page is written, but its progress is not.
    kv.fail_next(Call::Cas, 1, Fault::UnknownNotDone);
    let _ = one.round().await;
    tokio::try_join!(one.round(), other.round()).unwrap();
    assert_eq!(index_keys(&kv).len(), 1_200);
    assert_eq!(search(&kv, "A-1100", NOW).await, (1, vec![]));
    let writes = || kv.count(Call::Batch) + kv.count(Call::Cas);
    let before = writes();
    maintainer(&kv, NOW + 60.0).round().await.unwrap();
    assert_eq!(writes(), before);
}

#[tokio::test]
async fn a_restored_old_backup_is_indexed_again() {
    let kv = old_orders().await;
    let running = maintainer(&kv, NOW);
    running.round().await.unwrap();
    for key in index_keys(&kv).iter().map(String::as_str).chain([ORDER_INDEX_PROGRESS]) {
        kv.with(|store| store.remove(key));
    }
    assert_eq!(search(&kv, "A-1100", NOW).await, (0, vec![Gap::Filling]));
    running.round().await.unwrap();
    assert_eq!(search(&kv, "A-1100", NOW).await, (1, vec![]));
}

#[tokio::test]
async fn an_order_without_index_keys_is_found_before_and_after_it_is_indexed() {
    let kv = old_orders().await;
    maintainer(&kv, NOW).round().await.unwrap();
    place(&kv, NOW + 1.0, "new");
    assert_eq!(search(&kv, "new", NOW + 2.0).await, (1, vec![]));
    maintainer(&kv, NOW + 60.0).round().await.unwrap();
    assert_eq!(index_keys(&kv).len(), 1_201);
    assert_eq!(search(&kv, "new", NOW + 60.0).await, (1, vec![]));
}

#[tokio::test]
async fn the_audit_indexes_late_records_and_removes_only_old_keys_without_an_order() {
    let kv = old_orders().await;
    place(&kv, NOW - 60.0, "checked");
    maintainer(&kv, NOW).round().await.unwrap();
    place(&kv, NOW - 120.0, "late");
    kv.with(|store| store.remove(&keys::delivery(&id_at(NOW - 7.0 * DAY))));
    let under_way = keys::references("0f", "default") + &id_at(NOW + 2.0 * DAY);
    let foreign = "index:of:0";
    for key in [&under_way, foreign] {
        kv.set(key, &true);
    }
    maintainer(&kv, NOW + 2.0 * DAY).round().await.unwrap();
    assert_eq!(search(&kv, "late", NOW + 2.0 * DAY).await, (1, vec![]));
    assert_eq!(index_keys(&kv).len(), 1_199 + 4);
    assert!(kv.value(&under_way).is_some() && kv.value(foreign).is_some());
    let progress = kv.value(ORDER_INDEX_PROGRESS).unwrap();
    assert_eq!(progress["audit_at"], NOW + 3.0 * DAY);
}

#[tokio::test]
async fn a_tenant_reads_only_its_own_list_and_staff_read_all() {
    let kv = FakeKv::start().await;
    for (n, tenant) in (0..).zip([Some("a"), None].into_iter().chain([Some("b"); 600])) {
        let record = json!({"status": "delivered", "reference": "same", "tenant": tenant});
        kv.set(&keys::delivery(&id_at(NOW - DAY + f64::from(n))), &record);
    }
    maintainer(&kv, NOW).round().await.unwrap();
    for (tenant, count, scans) in [(Some("a"), 1, 2), (Some("default"), 1, 2), (Some("c"), 0, 2), (None, 602, 5)] {
        let search = Search {
            kv: &kv.client(),
            archive: None,
            filter: Filter::new("same", tenant, None).unwrap(),
            limit: 1_000,
            now: NOW,
        };
        let before = kv.count(Call::Scan);
        let found = search.run(None).await.unwrap();
        assert_eq!((found.items.len(), found.next, kv.count(Call::Scan) - before), (count, None, scans));
    }
}
