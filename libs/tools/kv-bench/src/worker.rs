//! One client: its connection, its operations, and their results.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};

use crate::client::{Client, Connect, OP_TIMEOUT, OpError, Swap, value};
use crate::pace::Pace;
use crate::work::{BATCH_KEYS, HOT_KEY, Keys, MIX_GET_PERCENT, SCAN_KEYS, Work, loaded_key};

/// Pause before a failed connection is tried again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
/// The longest latency that is recorded exactly, in microseconds. Longer ones count as this one.
const MAX_LATENCY_US: u64 = 60_000_000;
/// Significant decimal digits of latencies.
const LATENCY_DIGITS: u8 = 3;

/// The work that all clients of one measurement share.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) work: Work,
    /// Loaded keys.
    pub(crate) loaded: u64,
    /// Chooses among the loaded keys.
    pub(crate) keys: Keys,
    /// Part of the names of new keys. It is different in each window.
    pub(crate) tag: String,
}

/// The measured time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    /// When counting begins. Operations that end earlier belong to the warm-up.
    pub(crate) start: Instant,
    /// When it ends.
    pub(crate) end: Instant,
}

/// Latencies in microseconds.
pub(crate) type Latencies = Histogram<u32>;

pub(crate) fn no_latencies() -> Latencies {
    Histogram::new_with_bounds(1, MAX_LATENCY_US, LATENCY_DIGITS)
        .expect("the bounds are constants in the allowed order")
}

pub(crate) fn record(latencies: &mut Latencies, latency: Duration) {
    latencies.saturating_record(u64::try_from(latency.as_micros()).unwrap_or(MAX_LATENCY_US));
}

/// Failures of one kind.
#[derive(Debug, Clone, Default)]
pub(crate) struct Failures {
    pub(crate) count: u64,
    /// The text of the first.
    pub(crate) first: String,
}

/// The results of one client.
#[derive(Debug)]
pub(crate) struct Tally {
    /// Successful operations that ended within the measured time.
    pub(crate) done: u64,
    /// Latencies of operations that ended after the start.
    pub(crate) latencies: Latencies,
    /// Failures after the start, by kind.
    pub(crate) failures: BTreeMap<&'static str, Failures>,
    /// Changes of the hot key after the start that failed because another client was faster.
    pub(crate) lost: u64,
    /// Increments of the hot key, warm-up included.
    pub(crate) increments: u64,
    /// Attempts with unknown result, including the warm-up.
    pub(crate) unsure: u64,
}

impl Tally {
    pub(crate) fn empty() -> Self {
        Self { done: 0, latencies: no_latencies(), failures: BTreeMap::new(), lost: 0, increments: 0, unsure: 0 }
    }

    fn fail(&mut self, error: &OpError) {
        let failures = self.failures.entry(error.kind()).or_default();
        failures.count += 1;
        if failures.first.is_empty() {
            failures.first = error.to_string();
        }
    }
}

/// The end of an operation that did not fail.
#[derive(Debug, PartialEq)]
enum OpEnd {
    Done,
    /// The window ended before the operation succeeded. This happens only for work that retries.
    GaveUp,
}

/// A client.
pub(crate) struct Worker<S: Connect> {
    system: S,
    client: S::Client,
    number: usize,
    job: Arc<Job>,
    random: SmallRng,
    /// The number of changes it has made.
    made: u64,
    /// The last known number in the key that it changes conditionally, and its version.
    known: Option<(u64, <S::Client as Client>::Version)>,
    tally: Tally,
}

impl<S: Connect> Worker<S> {
    /// Connects, and creates the client's own key if the work needs one.
    pub(crate) async fn prepare(system: S, number: usize, job: Arc<Job>) -> Result<Self, OpError> {
        let mut client = timed(system.connect(number)).await?;
        if job.work == Work::CasUpdate {
            timed(client.put(&own_key(number), &value(0))).await?;
        }
        Ok(Self {
            system,
            client,
            number,
            random: SmallRng::seed_from_u64(number as u64),
            job,
            made: 0,
            known: None,
            tally: Tally::empty(),
        })
    }

    /// Runs operations until `pace` yields no more.
    pub(crate) async fn run(mut self, pace: Pace, span: Span) -> Tally {
        while let Some(due) = pace.next().await {
            let ended = self.operation(span).await;
            let now = Instant::now();
            match ended {
                Ok(OpEnd::Done) => self.count(due, now, span),
                Ok(OpEnd::GaveUp) => {}
                Err(error) => self.recover(&error, now, span).await,
            }
        }
        self.tally
    }

    fn count(&mut self, due: Instant, now: Instant, span: Span) {
        if now < span.start {
            return;
        }
        record(&mut self.tally.latencies, now - due);
        if now <= span.end {
            self.tally.done += 1;
        }
    }

    async fn recover(&mut self, error: &OpError, now: Instant, span: Span) {
        self.known = None;
        self.tally.unsure += 1;
        if now >= span.start {
            self.tally.fail(error);
        }
        while error.is_broken() && Instant::now() < span.end {
            match timed(self.system.connect(self.number)).await {
                Ok(client) => {
                    self.client = client;
                    return;
                }
                Err(error) => {
                    self.tally.fail(&error);
                    sleep(RECONNECT_PAUSE).await;
                }
            }
        }
    }

    async fn operation(&mut self, span: Span) -> Result<OpEnd, OpError> {
        self.made += 1;
        match self.job.work {
            Work::Get => self.get().await?,
            Work::Put => self.put().await?,
            Work::CasCreate => {
                let key = format!("bench-new-{}-{}-{}", self.job.tag, self.number, self.made);
                timed(self.client.create(&key, &value(self.made))).await?;
            }
            Work::CasUpdate => self.update_own().await?,
            Work::CasHot => return self.increment(span).await,
            Work::Mix if self.random.random_range(0..100) < MIX_GET_PERCENT => self.get().await?,
            Work::Mix => self.put().await?,
            Work::Batch => {
                let keys = self.neighbours(BATCH_KEYS);
                timed(self.client.put_all(&keys, &value(self.made))).await?;
            }
            Work::Scan | Work::ScanChanging => {
                let last = self.job.loaded - SCAN_KEYS as u64; // checked in the settings
                let first = self.random.random_range(0..=last);
                if self.job.work == Work::ScanChanging {
                    let key = loaded_key(first + self.random.random_range(0..SCAN_KEYS as u64));
                    timed(self.client.put(&key, &value(self.made))).await?;
                }
                let after = match first {
                    0 => String::new(),
                    first => loaded_key(first - 1),
                };
                timed(self.client.scan(&after, SCAN_KEYS)).await?;
            }
            Work::Lock => timed(self.client.lock_unlock(&format!("bench-lock-{}", self.number))).await?,
        }
        Ok(OpEnd::Done)
    }

    async fn get(&mut self) -> Result<(), OpError> {
        let key = self.any_key();
        timed(self.client.get(&key)).await
    }

    async fn put(&mut self) -> Result<(), OpError> {
        let key = self.any_key();
        timed(self.client.put(&key, &value(self.made))).await
    }

    async fn update_own(&mut self) -> Result<(), OpError> {
        let key = own_key(self.number);
        let (number, version) = self.known(&key).await?;
        match timed(self.client.swap(&key, &version, &value(number + 1))).await? {
            Swap::Won(version) => self.known = Some((number + 1, version)),
            Swap::Lost(now, _) => {
                return Err(OpError::wrong(format!("{key} has changed to {now}, although only this client writes it")));
            }
        }
        Ok(())
    }

    /// Increments the hot key. If another client was faster, its answer has the current value, and the next attempt
    /// uses that.
    async fn increment(&mut self, span: Span) -> Result<OpEnd, OpError> {
        let (mut number, mut version) = self.known(HOT_KEY).await?;
        loop {
            match timed(self.client.swap(HOT_KEY, &version, &value(number + 1))).await? {
                Swap::Won(version) => {
                    self.known = Some((number + 1, version));
                    self.tally.increments += 1;
                    return Ok(OpEnd::Done);
                }
                Swap::Lost(now, newer) => (number, version) = (now, newer),
            }
            let now = Instant::now();
            if now >= span.end {
                return Ok(OpEnd::GaveUp);
            }
            self.tally.lost += u64::from(now >= span.start);
        }
    }

    /// The last known value of the key. If there is none, it is read.
    async fn known(&mut self, key: &str) -> Result<(u64, <S::Client as Client>::Version), OpError> {
        match self.known.take() {
            Some(known) => Ok(known),
            None => timed(self.client.current(key)).await,
        }
    }

    fn any_key(&mut self) -> String {
        loaded_key(self.job.keys.draw(&mut self.random))
    }

    /// Chooses `count` consecutive keys at a random place.
    fn neighbours(&mut self, count: usize) -> Vec<String> {
        let first = self.job.keys.draw(&mut self.random);
        let number = |i| (first + i) % self.job.loaded;
        (0..count as u64).map(|i| loaded_key(number(i))).collect()
    }
}

fn own_key(client: usize) -> String {
    format!("bench-own-{client}")
}

/// Runs an operation with a timeout.
pub(crate) async fn timed<T>(operation: impl Future<Output = Result<T, OpError>> + Send) -> Result<T, OpError> {
    timeout(OP_TIMEOUT, operation).await.unwrap_or(Err(OpError::Timeout))
}
