//! Sweeps race and crash while gateways count orders. `tests/e2e/history.rs` adds real processes and PostgreSQL.

use std::sync::Arc;
use std::task::Poll;

use domain::keys::{self, DELIVERY_PREFIX};
use kv_client::testing::FakeKv;
use serde_json::json;
use serde_json::value::to_raw_value;
use service::metrics::prometheus_client::metrics::counter::Counter;

use super::Sweeper;
use crate::clock::id_at;
use crate::order_index::Indexed;
use crate::stats::Stats;

const START: f64 = 1_800_000_000.0;
const NOW: f64 = START + 30.0 * 3_600.0;

/// 1,200 orders that are due, and two that are not: one is open, one has just ended.
async fn old_orders() -> FakeKv {
    let kv = FakeKv::start().await;
    for n in 0..1_202 {
        let (status, end) = match n {
            7 => ("pending", None),
            8 => ("delivered", Some(NOW)),
            _ if n % 3 == 0 => ("failed", None),
            _ => ("delivered", Some(START)),
        };
        let at = START + f64::from(n);
        let record = json!({"status": status, "timestamp": at, "delivered_at": end, "reference": format!("A-{n}")});
        kv.set(&keys::delivery(&id_at(at)), &record);
        for key in Indexed::read(&to_raw_value(&record).unwrap()).keys(&id_at(at)) {
            kv.set(&key, &true);
        }
    }
    kv.set(&keys::open(&id_at(START + 7.0)), &json!({}));
    kv
}

fn sweeper(kv: &FakeKv) -> Sweeper {
    Sweeper {
        kv: kv.client(),
        archive: None,
        keep_hours: 26.0,
        started_at: NOW,
        clock: Arc::new(|| NOW),
        removed: Counter::default(),
    }
}

fn stats(kv: &FakeKv, now: f64) -> Stats {
    Stats::new(kv.client(), Arc::new(move || now))
}

/// Drops a sweep after this many polls.
async fn dies_after(mut polls: usize, sweeper: Sweeper) {
    let mut sweep = Box::pin(sweeper.sweep());
    std::future::poll_fn(|cx| {
        polls -= 1;
        if polls == 0 { Poll::Ready(()) } else { sweep.as_mut().poll(cx).map(Result::unwrap) }
    })
    .await;
}

#[tokio::test]
async fn counts_do_not_change_while_sweeps_race_and_crash() {
    let kv = old_orders().await;
    let running = stats(&kv, NOW);
    let before = running.refresh().await.unwrap();
    assert_eq!((before.total, before.failed), (1_202, 401));
    kv.set(keys::BACKUP_RUNNING, &true);
    sweeper(&kv).sweep().await.unwrap();
    assert_eq!(kv.with(|store| store.keys(DELIVERY_PREFIX).len()), 1_202);
    kv.with(|store| store.remove(keys::BACKUP_RUNNING));
    for polls in 1..30 {
        tokio::join!(dies_after(polls, sweeper(&kv)), dies_after(polls, sweeper(&kv)));
        assert_eq!(running.refresh().await.unwrap(), before, "{polls} polls");
    }
    sweeper(&kv).sweep().await.unwrap();
    assert_eq!(kv.with(|store| store.keys(DELIVERY_PREFIX).len()), 2);
    assert_eq!(kv.with(|store| store.keys(keys::ORDER_INDEX_PREFIX).len()), 2);
    assert_eq!(running.refresh().await.unwrap(), before);
    assert_eq!(stats(&kv, NOW).refresh().await.unwrap(), before);
}

#[tokio::test]
async fn a_listed_record_is_counted_once_even_if_it_was_written_again() {
    let kv = old_orders().await;
    let before = stats(&kv, NOW).refresh().await.unwrap();
    let id = id_at(START);
    let deleting = json!({&id: ["failed", "0000000000000001-0000000000000001"]});
    let removed = json!({"delivered": 0, "failed": 1, "cancelled": 0, "through": id, "last_end": START, "deleting": deleting, "sweeping_at": NOW});
    kv.set(keys::REMOVED_DELIVERIES, &removed);
    assert!(!stats(&kv, NOW).refresh().await.unwrap().complete);
    assert_eq!(stats(&kv, NOW + 60.0).refresh().await.unwrap(), before, "the sweep has timed out");
    sweeper(&kv).sweep().await.unwrap();
    assert_eq!(stats(&kv, NOW).refresh().await.unwrap(), before);
}

#[tokio::test]
async fn orders_are_kept_for_a_stopped_distributor_within_a_limit() {
    let kv = old_orders().await;
    kv.set(keys::ORDERS_READ, &(START - 1.0));
    for (day, started_on, left) in [(9.0, 0.0, 1_202), (100.0, 99.99, 1_202), (100.0, 99.0, 1)] {
        let sweeper = Sweeper {
            clock: Arc::new(move || NOW + day * 86_400.0),
            started_at: NOW + started_on * 86_400.0,
            ..sweeper(&kv)
        };
        assert!(sweeper.sweep().await.unwrap_err().to_string().contains("hours behind"));
        assert_eq!(kv.with(|store| store.keys(DELIVERY_PREFIX).len()), left, "day {day}");
    }
}
