//! `deliveries_index`: the newest 1,000 delivery ids, each at most once, for scripts that read them.
//!
//! Promises:
//! - An accepted order is in the index within 100 ms while the KV has its usual latency, or within about
//!   a second once the gateway has used up its [`WRITE_RATE`]. Orders never wait for the index.
//! - Several gateways add to the one list without losing each other's ids.
//! - The list never has more than 1,000 ids, however many orders there are.
//! - A killed gateway loses the ids that it has not written yet. The next gateway that starts adds them from
//!   the records.
//!
//! Each write sends the whole list, about 40 KB, to every replica. To keep that load low, a gateway spends at
//! most a tenth of its time writing: after a slow write, it collects ids for longer, within the limit of 100 ms.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use domain::keys::{self, DELIVERIES_INDEX, DELIVERIES_INDEX_MAX, DELIVERY_PREFIX};
use kv_client::{Kv, KvError, Swap, Version};
use parking_lot::Mutex;
use rand::RngExt;
use serde::de::IgnoredAny;
use serde_json::Value;
use service::bucket::{Bucket, Limit};
use service::clock::backoff::Backoff;
use service::{Heartbeat, Shutdown};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

/// How long ids are collected before they are written together. In this time other gateways can write the list
/// without a race.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// After a write that took `t`, ids are collected for this many times `t`, ...
const BATCH_DELAY_FACTOR: u32 = 9;
/// ... but no longer than this.
const BATCH_DELAY_MAX: Duration = Duration::from_millis(60);
/// How often a gateway may write the list. A script that places a few orders sees them at once.
const WRITE_RATE: Limit = Limit { rate_per_sec: 1.0, burst: 10.0 };
/// Mean first pause after a failed write; doubles each time, with ±50 % of jitter.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
/// Longest pause between attempts.
const PAUSE_MAX: Duration = Duration::from_millis(1_000);
/// How often the loop reports that it is healthy while there are no orders.
const BEAT_EVERY: Duration = Duration::from_secs(2);
/// At shutdown, how long the gateway still tries to write waiting ids.
const FLUSH_FOR: Duration = Duration::from_millis(1_500);

/// Ids to be added. Only the newest 1,000 are kept, because the index would drop older ones anyway.
#[derive(Debug, Clone, Default)]
pub(crate) struct IndexQueue(Arc<Queue>);

#[derive(Debug, Default)]
struct Queue {
    ids: Mutex<VecDeque<String>>,
    added: Notify,
}

impl IndexQueue {
    /// Never waits.
    pub(crate) fn push(&self, id: String) {
        let mut ids = self.0.ids.lock();
        if ids.len() >= DELIVERIES_INDEX_MAX {
            ids.pop_front();
        }
        ids.push_back(id);
        drop(ids);
        self.0.added.notify_one();
    }

    fn waiting(&self) -> Vec<String> {
        self.0.ids.lock().iter().cloned().collect()
    }

    fn remove(&self, written: &[String]) {
        let written: BTreeSet<&String> = written.iter().collect();
        self.0.ids.lock().retain(|id| !written.contains(id));
    }
}

/// Writes ids as they come until `drained` is signalled. Then it tries to write the remaining ones within
/// [`FLUSH_FOR`].
pub(crate) async fn run(kv: Kv, queue: IndexQueue, beat: Heartbeat, drained: Shutdown) {
    let mut writer = Writer { kv, known: None };
    let mut caught_up = false;
    let mut backoff = Backoff::new(FIRST_PAUSE, PAUSE_MAX);
    let mut not_before = Instant::now();
    let mut writes = Bucket::full(WRITE_RATE, not_before.into_std());
    beat.ok();
    loop {
        tokio::select! {
            () = queue.0.added.notified() => {
                let next = not_before.max(Instant::now() + BATCH_DELAY);
                tokio::select! {
                    () = sleep_until(next) => {}
                    () = drained.stopped() => break,
                }
            }
            () = sleep(BEAT_EVERY) => {}
            () = drained.stopped() => break,
        }
        let begun = Instant::now();
        loop {
            let ids = queue.waiting();
            if ids.is_empty() {
                beat.ok();
                break;
            }
            let rate_limit_delay = take_token(&mut writes);
            match writer.add(&ids).await {
                Ok(true) => {
                    queue.remove(&ids);
                    not_before = Instant::now() + delay_after(begun.elapsed()).max(rate_limit_delay);
                    backoff.reset();
                    beat.ok();
                    // Ids that arrived meanwhile have left a notification, so the next round writes them.
                    break;
                }
                // Another gateway wrote first, and the writer has its list now: try again at once. After a
                // pause the list would be stale again, and a gateway with many orders could keep the others
                // out forever.
                Ok(false) if drained.is_stopping() => break,
                Ok(false) => continue,
                Err(error) => {
                    beat.failed(&error);
                    tracing::debug!(%error, waiting = ids.len(), "{DELIVERIES_INDEX} could not be written");
                }
            }
            let jittered = backoff.next_delay().mul_f64(rand::rng().random_range(0.5..=1.5));
            if !drained.sleep(jittered).await {
                break;
            }
        }
        if !caught_up && !drained.is_stopping() {
            caught_up = writer.catch_up().await.unwrap_or_else(|error| {
                tracing::debug!(%error, "cannot yet check for orders missing from {DELIVERIES_INDEX}");
                false
            });
        }
    }
    let deadline = Instant::now() + FLUSH_FOR;
    while Instant::now() < deadline {
        let ids = queue.waiting();
        if ids.is_empty() {
            return;
        }
        if writer.add(&ids).await.is_ok_and(|done| done) {
            queue.remove(&ids);
        } else {
            sleep(FIRST_PAUSE).await;
        }
    }
}

/// How long ids are collected after a write of this duration.
fn delay_after(took: Duration) -> Duration {
    (took * BATCH_DELAY_FACTOR).min(BATCH_DELAY_MAX)
}

/// Takes a token for each attempt, because a lost race costs as much as a write. Returns how long to wait before the next write.
/// An empty bucket does not go into debt, so that lost races do not delay later ids.
fn take_token(writes: &mut Bucket) -> Duration {
    writes.refill(WRITE_RATE, Instant::now().into_std());
    if writes.has_token() {
        writes.take();
    }
    if writes.has_token() { Duration::ZERO } else { Duration::from_secs(writes.wait_sec(1.0, WRITE_RATE)) }
}

/// Adds ids by compare-and-swap.
struct Writer {
    kv: Kv,
    /// The list and its version from a swap that has just had a conflict. Otherwise the list is read first: another gateway
    /// has usually changed it, and a conflicting swap costs the nodes a write of the whole list.
    known: Option<(Vec<String>, Option<Version>)>,
}

impl Writer {
    /// Adds the newest orders that are missing. Returns false when another gateway wrote first: then try
    /// again.
    async fn catch_up(&mut self) -> Result<bool, KvError> {
        let mut ids = Vec::new();
        let mut after = None;
        loop {
            let left = DELIVERIES_INDEX_MAX - ids.len();
            let page = self.kv.scan::<IgnoredAny>(DELIVERY_PREFIX, after.as_deref(), left, true).await?;
            after = page.next.clone();
            let found = page.into_good().take(left);
            ids.extend(found.filter_map(|item| keys::delivery_id(&item.key).map(str::to_owned)));
            if after.is_none() || ids.len() >= DELIVERIES_INDEX_MAX {
                break;
            }
        }
        // Without orders there is no list to make.
        if ids.is_empty() { Ok(true) } else { self.add(&ids).await }
    }

    /// Returns true when the ids are in the list, and false when another gateway wrote first: then try again.
    async fn add(&mut self, ids: &[String]) -> Result<bool, KvError> {
        let (list, version) = match self.known.take() {
            Some(known) => known,
            None => read(self.kv.get::<Value>(DELIVERIES_INDEX).await?.map(|item| (item.value, item.version))),
        };
        let merged = merge(&list, ids);
        if merged == list && version.is_some() {
            return Ok(true);
        }
        // After an unknown outcome `known` stays empty, so the next attempt reads the list to see whether this write took effect.
        match self.kv.cas_version(DELIVERIES_INDEX, version.as_ref(), &merged, None).await? {
            Swap::Done(_) => Ok(true),
            conflict => {
                let found = conflict.found::<Value>(DELIVERIES_INDEX)?;
                self.known = Some(read(found.map(|item| (item.value, item.version))));
                Ok(false)
            }
        }
    }
}

/// The ids in the stored value. A value that is not a list of strings is replaced.
fn read(found: Option<(Value, Version)>) -> (Vec<String>, Option<Version>) {
    let Some((value, version)) = found else {
        return (Vec::new(), None);
    };
    let list = serde_json::from_value(value).unwrap_or_else(|error| {
        tracing::warn!(%error, "{DELIVERIES_INDEX} in the KV is not a list of ids and is replaced");
        Vec::new()
    });
    (list, Some(version))
}

/// Merges both lists: each id once, oldest first, only the newest [`DELIVERIES_INDEX_MAX`]. Ids are UUIDv7,
/// so their order is their age.
fn merge(list: &[String], ids: &[String]) -> Vec<String> {
    let all: BTreeSet<&String> = list.iter().chain(ids).collect();
    let excess = all.len().saturating_sub(DELIVERIES_INDEX_MAX);
    all.into_iter().skip(excess).cloned().collect()
}

#[cfg(test)]
mod tests {
    use kv_client::testing::{Call, FakeKv};
    use proptest::prelude::{prop_assert, proptest};

    use super::*;

    fn ids(numbers: impl IntoIterator<Item = usize>) -> Vec<String> {
        numbers.into_iter().map(|number| format!("{number:06}")).collect()
    }

    #[test]
    fn a_merge_keeps_the_newest_ids_without_duplicates() {
        assert_eq!(merge(&ids([1, 3]), &ids([3, 2])), ids([1, 2, 3]));
        assert_eq!(merge(&ids(0..1_000), &ids([1_000, 1_001])), ids(2..1_002));
        assert_eq!(merge(&ids(5..1_005), &ids([1])), ids(5..1_005), "older than all of a full list");
    }

    #[test]
    fn the_queue_is_bounded() {
        let queue = IndexQueue::default();
        ids(0..1_500).into_iter().for_each(|id| queue.push(id));
        assert_eq!(queue.waiting(), ids(500..1_500));
        queue.remove(&ids(0..1_400));
        assert_eq!(queue.waiting(), ids(1_400..1_500));
    }

    #[tokio::test]
    async fn a_slow_kv_is_written_to_less_often() {
        let took = Duration::from_millis(30);
        let fake = FakeKv::start().await;
        let (queue, drained) = (IndexQueue::default(), Shutdown::new());
        let tasks = service::Tasks::new(Shutdown::new());
        let beat = tasks.check("index", Duration::MAX);
        let writer = tokio::spawn(run(fake.client(), queue.clone(), beat, drained.clone()));
        let seen = async |number: usize| {
            let deadline = Instant::now() + Duration::from_secs(10);
            let wanted = ids([number])[0].clone();
            while !fake.record::<Vec<String>>(DELIVERIES_INDEX).unwrap_or_default().contains(&wanted) {
                assert!(Instant::now() < deadline, "{wanted} is not written");
                sleep(Duration::from_millis(1)).await;
            }
        };
        queue.push(ids([0])[0].clone());
        seen(0).await;
        fake.delay(took);
        let (begun, before) = (Instant::now(), fake.count(Call::Cas));
        for number in 1..=4 {
            queue.push(ids([number])[0].clone());
            seen(number).await;
        }
        assert!(begun.elapsed() >= Duration::from_millis(3 * 60), "{:?}", begun.elapsed());
        assert_eq!(fake.count(Call::Cas) - before, 4);
        drained.stop();
        writer.await.unwrap();
    }

    #[test]
    fn the_delay_between_writes_limits_both_load_and_latency() {
        for took_ms in 1..=1_000_u64 {
            let took = Duration::from_millis(took_ms);
            let (delay, share) = (delay_after(took), took.div_duration_f64(took + delay_after(took)));
            // An id that arrives right after a write waits for the pause and the next write: at most 100 ms in all.
            assert!(took_ms > 40 || delay + took <= Duration::from_millis(100), "{took_ms} ms: {delay:?}");
            assert!(took_ms > 6 || share <= 0.101, "{took_ms} ms are {share} of the time");
            assert!(delay >= Duration::from_millis(took_ms.min(50)), "{took_ms} ms: {delay:?}");
        }
    }

    proptest! {
        #[test]
        fn merging_in_any_order_gives_one_result(a in proptest::collection::vec(0..2_000_usize, 0..40), b in proptest::collection::vec(0..2_000_usize, 0..40)) {
            let (a, b) = (ids(a), ids(b));
            let one = merge(&merge(&[], &a), &b);
            prop_assert!(one == merge(&merge(&[], &b), &a));
            prop_assert!(one.windows(2).all(|pair| pair[0] < pair[1]));
        }
    }
}
