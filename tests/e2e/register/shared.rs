//! The state that the clients of a run share: keys, ids, the time, and statistics of the responses.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::mpsc::UnboundedSender;

use super::faults::FRONTS;
use super::load::CLIENTS;
use super::mix;
use super::operation::Operation;
use super::record::{Kind, Outcome, Record, TestClock};
use super::requests::CallResult;

/// Number of keys that most operations use: two of each kind.
const HOT_KEYS: usize = 2 * HOT_KINDS.len();
/// Number of other keys.
const COLD_KEYS: usize = 120;
/// Percentage of operations on the frequently used keys.
const HOT_PERCENT: u32 = 60;
/// Operations after which a frequently used key is retired. The checker verifies such a history within milliseconds.
const HOT_USES: u32 = 800;
/// The same for the other keys.
const COLD_USES: u32 = 40;
/// The kinds of the frequently used keys, in turn.
const HOT_KINDS: [Kind; 5] = [Kind::Plain, Kind::Expiring, Kind::Fenced, Kind::Counter, Kind::Lock];
/// The kinds of the other keys, in turn. Most are plain.
const COLD_KINDS: [Kind; 9] = [
    Kind::Counter,
    Kind::Plain,
    Kind::Plain,
    Kind::Plain,
    Kind::Expiring,
    Kind::Plain,
    Kind::Fenced,
    Kind::Plain,
    Kind::Lock,
];
/// Two operations count as equally long if they differ by less than this, in microseconds.
const EQUAL_WITHIN_US: u64 = 1_000;

/// A slot for a key, and how often its current key was used.
#[derive(Debug)]
struct Slot {
    record: Arc<Record>,
    uses: u32,
    uses_max: u32,
}

/// The shared state. Its locks are held only briefly, and never across an await.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The name of the run, used for the files about a violation.
    pub(crate) run: String,
    pub(crate) clock: TestClock,
    fronts: Arc<RwLock<Vec<String>>>,
    slots: Vec<Mutex<Slot>>,
    next_key: AtomicU32,
    next_id: AtomicU32,
    stop: AtomicBool,
    /// The first failure.
    failed: OnceLock<String>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    /// For each client: the time of its last good response, and the longest time between two of them.
    last_response_us: Vec<AtomicU64>,
    longest_gap_us: Vec<AtomicU64>,
    /// The slowest operation in that time: how long it took, and a description.
    slowest: Mutex<(u64, String)>,
}

impl Shared {
    pub(crate) fn new(run: String, fronts: Arc<RwLock<Vec<String>>>) -> Self {
        let next_key = AtomicU32::new(0);
        let hot = (0..HOT_KEYS).map(|index| (HOT_KINDS[index % HOT_KINDS.len()], HOT_USES));
        let cold = (0..COLD_KEYS).map(|index| (COLD_KINDS[index % COLD_KINDS.len()], COLD_USES));
        let slot = |(kind, uses_max)| Mutex::new(Slot { record: fresh_record(kind, &next_key), uses: 0, uses_max });
        let slots = hot.chain(cold).map(slot).collect();
        let by_client = || (0..CLIENTS).map(|_| AtomicU64::new(0)).collect();
        Self {
            run,
            clock: TestClock(Instant::now()),
            fronts,
            slots,
            next_key,
            next_id: AtomicU32::new(1),
            stop: AtomicBool::new(false),
            failed: OnceLock::new(),
            counts: Mutex::default(),
            last_response_us: by_client(),
            longest_gap_us: by_client(),
            slowest: Mutex::default(),
        }
    }

    /// Picks a key for one operation, often one of the frequently used ones. A key that was used often enough is replaced and sent to
    /// `retire`.
    pub(crate) fn pick_key(&self, rng: &mut StdRng, retire: &UnboundedSender<Arc<Record>>) -> Arc<Record> {
        let index = if rng.random_range(0..100) < HOT_PERCENT {
            rng.random_range(0..HOT_KEYS)
        } else {
            rng.random_range(HOT_KEYS..self.slots.len())
        };
        let mut slot = self.slots[index].lock();
        if slot.uses == slot.uses_max {
            let fresh = fresh_record(slot.record.kind, &self.next_key);
            let old = std::mem::replace(&mut slot.record, fresh);
            slot.uses = 0;
            // If nobody receives it, the verifier has failed, and the run fails too.
            let _ = retire.send(old);
        }
        slot.uses += 1;
        Arc::clone(&slot.record)
    }

    /// Takes the remaining keys when no client uses them any more.
    pub(crate) fn take_keys(&self) -> Vec<Arc<Record>> {
        let nothing = || Arc::new(Record::new(0, String::new(), Kind::Plain));
        let take = |slot: &Mutex<Slot>| std::mem::replace(&mut slot.lock().record, nothing());
        self.slots.iter().map(take).collect()
    }

    /// The next operation of a client on this key.
    pub(crate) fn choose(&self, record: &Record, rng: &mut StdRng) -> Operation {
        let fresh = self.next_id.fetch_add(1, Ordering::Relaxed);
        mix::choose(record.kind, rng, self.clock.now_us(), fresh, record.seen())
    }

    pub(crate) fn url(&self, front: usize, path: &str) -> String {
        let fronts = self.fronts.read();
        format!("{}{path}", fronts[front])
    }

    /// Ends the run because of a failure.
    pub(crate) fn fail(&self, why: String) {
        // Only the first failure is kept.
        let _ = self.failed.set(why);
        self.stop();
    }

    pub(crate) fn failure(&self) -> Option<&String> {
        self.failed.get()
    }

    pub(crate) fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Adds a client's operation and its result.
    pub(crate) fn add(&self, record: &Record, client: u32, called: u64, operation: &Operation, result: &CallResult) {
        let now = self.clock.now_us();
        let describe = || format!("client {client}, {} at {called} us: {operation:?}: {result:?}", record.name);
        self.update_slowest(now - called, describe, result);
        let name = match record.add(client, called, now, operation, result) {
            Outcome::Responded => "ok",
            Outcome::Unavailable => "unavailable",
            Outcome::Unknown => "unknown",
            Outcome::Invalid(why) => return self.fail(format!("{}: {why}", record.name)),
        };
        *self.counts.lock().entry(name).or_default() += 1;
        let client = client as usize;
        if name == "ok"
            && let (Some(last), Some(longest)) = (self.last_response_us.get(client), self.longest_gap_us.get(client))
        {
            let gap = now.saturating_sub(last.swap(now, Ordering::Relaxed));
            longest.fetch_max(gap, Ordering::Relaxed);
        }
    }

    /// Keeps the slowest operation. The operations of a batch take equally long; of these it prefers one without a response.
    fn update_slowest(&self, took_us: u64, describe: impl FnOnce() -> String, result: &CallResult) {
        let mut slowest = self.slowest.lock();
        let is_failure = !matches!(result, CallResult::Response { .. }) && took_us + EQUAL_WITHIN_US > slowest.0;
        if took_us > slowest.0 + EQUAL_WITHIN_US || is_failure {
            *slowest = (took_us, describe());
        }
    }

    /// True once every client has had a response.
    pub(crate) fn all_served(&self) -> bool {
        self.last_response_us.iter().all(|last| last.load(Ordering::Relaxed) > 0)
    }

    /// Resets the gaps and slow operations.
    pub(crate) fn reset_gaps(&self) {
        let now = self.clock.now_us();
        for (last, longest) in self.last_response_us.iter().zip(&self.longest_gap_us) {
            last.fetch_max(now, Ordering::Relaxed);
            longest.store(0, Ordering::Relaxed);
        }
        *self.slowest.lock() = Default::default();
    }

    /// The slowest operation since [`Self::reset_gaps`], and its response, which says why it took so long.
    pub(crate) fn slowest(&self) -> String {
        let (took_us, operation) = &*self.slowest.lock();
        format!("{} ms: {operation}", took_us / 1_000)
    }

    /// The longest time that a client of these fronts had no response, since [`Self::reset_gaps`].
    pub(crate) fn longest_gap(&self, fronts: &[usize]) -> Duration {
        let now = self.clock.now_us();
        let gap = |client: usize| {
            let open = now.saturating_sub(self.last_response_us[client].load(Ordering::Relaxed));
            open.max(self.longest_gap_us[client].load(Ordering::Relaxed))
        };
        let theirs = (0..self.last_response_us.len()).filter(|client| fronts.contains(&(client % FRONTS)));
        Duration::from_micros(theirs.map(gap).max().unwrap_or(0))
    }

    /// Number of operations by outcome.
    pub(crate) fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.counts.lock().clone()
    }

    /// Number of keys used so far.
    pub(crate) fn keys(&self) -> u32 {
        self.next_key.load(Ordering::Relaxed)
    }
}

fn fresh_record(kind: Kind, next_key: &AtomicU32) -> Arc<Record> {
    let number = next_key.fetch_add(1, Ordering::Relaxed);
    // No name is the prefix of another.
    Arc::new(Record::new(number, format!("soak-{number}-key"), kind))
}
