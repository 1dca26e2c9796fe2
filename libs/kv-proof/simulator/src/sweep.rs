//! Runs many worlds on several cores.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::kind::Kind;
use crate::mutants::Wrong;
use crate::nemesis::Nemeses;
use crate::run::{Counts, Failure, Runner, Spec};
use crate::world::Limits;

/// A run over many seeds. It cycles through the kinds, with seeds from `seed` on, until one of the limits is reached.
#[derive(Debug, Clone)]
pub struct Sweep {
    /// The kinds of worlds.
    pub kinds: Vec<&'static Kind>,
    /// The first seed.
    pub seed: u64,
    /// Most seeds per kind.
    pub seeds: u64,
    /// Total number of client operations after which no further world is started.
    pub operations: u64,
    /// Time after which no further world is started.
    pub time: Duration,
    /// Number of failures after which the sweep ends.
    pub failures: usize,
    /// Number of worlds that run at the same time.
    pub jobs: usize,
    /// These nemeses replace those that each seed would draw.
    pub nemeses: Option<Nemeses>,
    /// The mutant, if any.
    pub wrong: Option<Wrong>,
}

/// The results of a sweep.
#[derive(Debug, Default)]
pub struct Swept {
    /// The statistics of all worlds.
    pub counts: Counts,
    /// The worlds that failed, in order of their seeds.
    pub failures: Vec<(Spec, Failure)>,
    /// How long it took.
    pub took: Duration,
}

impl Sweep {
    /// All seeds from `seed` on of these kinds, on one core, until the first failure.
    #[must_use]
    pub fn new(kinds: Vec<&'static Kind>, seed: u64) -> Self {
        Self {
            kinds,
            seed,
            seeds: u64::MAX,
            operations: u64::MAX,
            time: Duration::MAX,
            failures: 1,
            jobs: 1,
            nemeses: None,
            wrong: None,
        }
    }

    /// Runs the worlds.
    #[must_use]
    pub fn run(&self) -> Swept {
        let started = Instant::now();
        let shared = Shared {
            next: AtomicU64::new(0),
            operations: AtomicU64::new(0),
            stop: AtomicBool::new(false),
            swept: Mutex::default(),
        };
        std::thread::scope(|scope| {
            for _ in 1..self.jobs {
                scope.spawn(|| self.work(&shared, started));
            }
            self.work(&shared, started);
        });
        let mut swept = shared.swept.into_inner();
        swept.failures.sort_by_key(|(spec, _)| spec.seed);
        swept.took = started.elapsed();
        swept
    }

    fn work(&self, shared: &Shared, started: Instant) {
        let mut runner = Runner::new();
        let mut counts = Counts::default();
        while !shared.stop.load(Ordering::Relaxed) && started.elapsed() < self.time {
            let number = shared.next.fetch_add(1, Ordering::Relaxed);
            let Some(spec) = self.spec(number) else { break };
            let more = match runner.run(&spec) {
                Ok(more) => more,
                Err(failed) => {
                    let (failure, more) = *failed;
                    let mut swept = shared.swept.lock();
                    swept.failures.push((spec, failure));
                    if swept.failures.len() >= self.failures {
                        shared.stop.store(true, Ordering::Relaxed);
                    }
                    more
                }
            };
            counts.add(more);
            let operations = shared.operations.fetch_add(more.operations, Ordering::Relaxed);
            if operations + more.operations >= self.operations {
                break;
            }
        }
        shared.swept.lock().counts.add(counts);
    }

    fn spec(&self, number: u64) -> Option<Spec> {
        let kinds = self.kinds.len() as u64;
        let round = number / kinds;
        let kind = self.kinds.get(usize::try_from(number % kinds).ok()?)?;
        (round < self.seeds).then(|| Spec {
            kind,
            seed: self.seed.wrapping_add(round),
            nemeses: self.nemeses,
            limits: Limits::NONE,
            wrong: self.wrong,
            traced: false,
        })
    }
}

struct Shared {
    next: AtomicU64,
    operations: AtomicU64,
    stop: AtomicBool,
    swept: Mutex<Swept>,
}
