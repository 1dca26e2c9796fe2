//! Takes the program through the schedules of a stage, until one fails.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use futures_util::{StreamExt as _, stream};
use serde::Serialize;
use tokio::time::timeout;

use super::cluster::Cluster;
use super::faults::{COPIES, Fate, NODES};
use super::report::{Failure, Kind, judge};
use super::runner::{self, Ending, Run};
use super::schedules::{self, MAX_DEPTH, MIN_DEPTH, STAGES, Schedule};

/// Schedules that run side by side, each on its own key. They hide the time in which a program waits or backs off.
const CONCURRENT_SCHEDULES: usize = 6;
/// More inconclusive schedules in a stage mean no verdict, because a program that only returns errors is never wrong.
const MAX_INCONCLUSIVE: usize = 5;
/// Longest time for a stage.
const STAGE_TIMEOUT: Duration = Duration::from_mins(5);
/// The limits of `--schedule`. A program's threads and random choices may differ each time, so one run is not enough.
const MAX_REPEATS: usize = 20;
const REPEAT_TIME: Duration = Duration::from_secs(15);

/// Why a check ends early.
#[derive(Debug)]
pub(super) enum Stop {
    Failed {
        stage: usize,
        failure: Box<Failure>,
        /// Whether its schedule alone has caused it.
        is_repeatable: bool,
    },
    NoVerdict(anyhow::Error),
}

impl From<anyhow::Error> for Stop {
    fn from(error: anyhow::Error) -> Self {
        Self::NoVerdict(error)
    }
}

/// The figures of a stage that has passed.
#[derive(Debug, Default, Serialize)]
pub(super) struct Passed {
    stage: usize,
    schedules: usize,
    inconclusive: usize,
    operations: usize,
    duration_ms: u128,
}

impl Passed {
    fn count(&mut self, run: &Run) {
        self.schedules += 1;
        self.inconclusive += usize::from(run.ending == Ending::Inconclusive);
        self.operations += run.trace.operations.len();
    }
}

impl fmt::Display for Passed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (title, sec) = (STAGES[self.stage - 1], self.duration_ms as f64 / 1e3);
        write!(f, "stage {} passed: {title} ({} operations, {sec:.1} s", self.stage, self.operations)?;
        if self.inconclusive > 0 {
            write!(f, "; {} of {} schedules inconclusive", self.inconclusive, self.schedules)?;
        }
        f.write_str(")")
    }
}

#[derive(Debug)]
pub(super) struct Examiner {
    cluster: Arc<Cluster>,
    stage: usize,
    keys: Cell<usize>,
    /// The most requests that an operation without faults has sent to one node.
    depth: usize,
    /// Schedules can run side by side only if the program's requests to the nodes name their keys.
    concurrency: usize,
    is_repeating: bool,
}

impl Examiner {
    pub(super) fn new(cluster: Arc<Cluster>) -> Self {
        Self { cluster, stage: 1, keys: Cell::new(0), depth: MIN_DEPTH, concurrency: 1, is_repeating: false }
    }

    pub(super) async fn run_stage(&mut self, stage: usize) -> Result<Passed, Stop> {
        let (began, mut passed) = (Instant::now(), Passed::default());
        (self.stage, passed.stage) = (stage, stage);
        let too_slow = |_| {
            anyhow!("stage {stage} has not ended within {STAGE_TIMEOUT:?}; shorten the program's timeouts and pauses")
        };
        timeout(STAGE_TIMEOUT, self.run_schedules(&mut passed)).await.map_err(too_slow)??;
        passed.duration_ms = began.elapsed().as_millis();
        Ok(passed)
    }

    /// Returns the number of runs.
    pub(super) async fn repeat(&mut self, stage: usize, schedule: &Schedule) -> Result<usize, Stop> {
        (self.stage, self.is_repeating) = (stage, true);
        let (began, mut passed) = (Instant::now(), Passed::default());
        while passed.schedules < MAX_REPEATS && began.elapsed() < REPEAT_TIME {
            passed.count(&self.run(schedule).await?);
        }
        match passed.schedules - passed.inconclusive {
            0 => Err(anyhow!(
                "in each run, an operation failed although two nodes worked for it; `--stage {stage}` shows more"
            )
            .into()),
            runs => Ok(runs),
        }
    }

    async fn run_schedules(&mut self, passed: &mut Passed) -> Result<(), Stop> {
        let first = self.run(&schedules::of_stage(self.stage, self.depth)[0]).await?;
        passed.count(&first);
        self.adapt_to(&first);
        let all = schedules::of_stage(self.stage, self.depth);
        for group in all[1..].chunk_by(|a, b| !a.is_exclusive() && !b.is_exclusive()) {
            if group[0].is_exclusive() {
                passed.count(&self.run(&group[0]).await?);
            } else {
                self.run_side_by_side(group, passed).await?;
            }
        }
        Ok(())
    }

    async fn run_side_by_side(&self, schedules: &[Schedule], passed: &mut Passed) -> Result<(), Stop> {
        let has_enough = Cell::new(false);
        let waiting = stream::iter(schedules.iter().take_while(|_| !has_enough.get()));
        let mut runs = waiting.map(|schedule| self.run(schedule)).buffer_unordered(self.concurrency);
        while let Some(run) = runs.next().await.transpose()? {
            passed.count(&run);
            has_enough.set(passed.inconclusive > MAX_INCONCLUSIVE);
        }
        // A program that hangs by now fails here, instead of getting no verdict.
        self.run(&schedules::recovery()).await?;
        if has_enough.get() {
            return Err(Stop::NoVerdict(anyhow!(
                "in over {MAX_INCONCLUSIVE} schedules of stage {}, an operation kept failing although two nodes worked for it. Try a \
                 node even if an earlier request to it has failed, and let no lock of a failed operation block its key for seconds",
                self.stage
            )));
        }
        Ok(())
    }

    /// Learns from a run without faults. With faults, retries would count too.
    fn adapt_to(&mut self, run: &Run) {
        let trace = &run.trace;
        if trace.messages().any(|message| message.fate != Fate::Delivered) {
            return;
        }
        for index in 0..trace.operations.len() {
            let sent = || trace.messages().filter(|message| trace.may_have_sent(index, message));
            let [a, b, c] = NODES.map(|node| sent().filter(|message| message.node == node).count());
            // The median, because the slowest node may still get requests of the operation before.
            self.depth = self.depth.max(c.clamp(a.min(b), a.max(b))).min(MAX_DEPTH);
        }
        self.concurrency = if run.has_seen_key { CONCURRENT_SCHEDULES } else { 1 };
    }

    /// Runs and judges one schedule.
    async fn run(&self, schedule: &Schedule) -> Result<Run, Stop> {
        self.keys.update(|keys| keys + 1);
        // All keys have the same length, so that none contains another.
        let key = format!("key{:04}", self.keys.get());
        let is_exclusive = schedule.is_exclusive() || self.concurrency == 1;
        let run = runner::run(&self.cluster, schedule, key, is_exclusive).await?;
        let ended = self.cluster.ended_copy();
        let has_ended = ended.is_some();
        let Some(mut failure) = judge(schedule, &run, ended, self.is_repeating)? else {
            return Ok(run);
        };
        let copies = COPIES.into_iter().filter(|copy| self.is_repeating || failure.failed_copy == Some(*copy));
        failure.output = copies.filter_map(|copy| self.cluster.output(copy)).collect();
        let is_own_fault = failure.kind == Kind::WrongResult || !has_ended;
        let is_repeatable = is_own_fault && schedule.name != schedules::recovery().name;
        Err(Stop::Failed { stage: self.stage, failure: Box::new(failure), is_repeatable })
    }
}
