//! Runs clients against both kvfronts, on a few frequently used keys and many others, and checks their histories during the run.
//!
//! A key is replaced after a certain number of operations, and its history is checked while the others continue. So histories stay short
//! enough for the checker, and a long run needs no more memory than a short one.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::{JoinHandle, JoinSet};

use super::client::work;
use super::machine::MachineLoad;
use super::record::Record;
use super::retired::{RetiredKey, read_again, verify_all};
use super::shared::Shared;
use super::sweeper::sweep;

/// Number of clients. Each normally uses the same kvfront.
pub(crate) const CLIENTS: u32 = 8;
/// How often the test checks for failures, and measures the machine.
const POLL_EVERY: Duration = Duration::from_millis(50);

/// The running clients.
#[derive(Debug)]
pub(crate) struct Load {
    shared: Arc<Shared>,
    clients: JoinSet<()>,
    retire: UnboundedSender<Arc<Record>>,
    verifier: JoinHandle<Vec<RetiredKey>>,
    /// Measured since gaps are measured.
    machine: MachineLoad,
}

/// The results of a run.
#[derive(Debug, Clone)]
pub(crate) struct Summary {
    /// Number of operations by outcome.
    counts: BTreeMap<&'static str, u64>,
    /// Number of keys used. The history of each was checked separately.
    keys: u32,
    /// How many of them were read again at the end.
    read_again: usize,
}

impl Summary {
    pub(crate) fn count(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or(0)
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { counts, keys, read_again } = self;
        write!(f, "{} operations", counts.values().sum::<u64>())?;
        for (name, count) in counts {
            write!(f, ", {count} {name}")?;
        }
        write!(f, "; {keys} keys checked, {read_again} of them read again at the end")
    }
}

impl Load {
    /// Starts the clients. `run` is the name of the run in the files about a violation.
    pub(crate) fn start(front_urls: &Arc<RwLock<Vec<String>>>, run: &str, seed: u64) -> Self {
        let shared = Shared::new(format!("{run}-seed-{seed}"), Arc::clone(front_urls));
        let shared = Arc::new(shared);
        let (retire, retired) = unbounded_channel();
        let mut clients = JoinSet::new();
        for client in 0..CLIENTS {
            let rng = StdRng::seed_from_u64(seed.wrapping_mul(1_000).wrapping_add(client.into()));
            clients.spawn(work(Arc::clone(&shared), retire.clone(), client, rng));
        }
        clients.spawn(sweep(Arc::clone(&shared), retire.clone(), StdRng::seed_from_u64(!seed)));
        let verifier = tokio::spawn(verify_all(Arc::clone(&shared), retired));
        Self { shared, clients, retire, verifier, machine: MachineLoad::new() }
    }

    /// Lets the clients run for this time. Fails as soon as something is wrong.
    pub(crate) async fn run_for(&self, span: Duration) {
        let end = Instant::now() + span;
        while Instant::now() < end {
            self.check();
            self.machine.sleep(POLL_EVERY.min(span)).await;
        }
        self.check();
    }

    /// Fails if anything has gone wrong.
    pub(crate) fn check(&self) {
        if let Some(violation) = self.shared.failure() {
            panic!("{violation}");
        }
    }

    /// True once every client has had a response.
    pub(crate) fn all_served(&self) -> bool {
        self.shared.all_served()
    }

    /// Starts measuring gaps and slow operations.
    pub(crate) fn reset_gaps(&self) {
        self.shared.reset_gaps();
        self.machine.reset();
    }

    /// How long something may take that otherwise takes at most `promised`: longer if the machine was busy since [`Self::reset_gaps`].
    pub(crate) fn scaled_limit(&self, promised: Duration) -> Duration {
        self.machine.scaled_limit(promised)
    }

    /// The longest time that a client of these fronts had no response, since [`Self::reset_gaps`].
    pub(crate) fn longest_gap(&self, fronts: &[usize]) -> Duration {
        self.shared.longest_gap(fronts)
    }

    /// The slowest operation since [`Self::reset_gaps`], and its response, which says why it took so long.
    pub(crate) fn slowest(&self) -> String {
        self.shared.slowest()
    }

    /// Stops the clients, checks the remaining histories, and reads every key again: no acknowledged value may be missing.
    ///
    /// # Errors
    /// The first failure.
    pub(crate) async fn stop(mut self) -> Result<Summary, String> {
        self.shared.stop();
        while let Some(ended) = self.clients.join_next().await {
            ended.expect("a client that does not panic");
        }
        for record in self.shared.take_keys() {
            // If nobody receives it, the checking task has failed. That is reported below.
            let _ = self.retire.send(record);
        }
        let Self { shared, retire, verifier, .. } = self;
        drop(retire);
        let kept = verifier.await.expect("a verifier that does not panic");
        if let Some(violation) = shared.failure() {
            return Err(violation.clone());
        }
        let summary = Summary { counts: shared.counts(), keys: shared.keys(), read_again: kept.len() };
        read_again(&shared, kept).await?;
        Ok(summary)
    }
}
