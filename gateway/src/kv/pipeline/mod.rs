//! Runs concurrent ordered batches in shared requests, because a request costs more than the operations in it.
//!
//! Each *round* sends the next operation of every batch, unordered. Batches that arrive meanwhile join the next round, so there is no
//! timer. An operation is sent only after the one before it has succeeded, as in an ordered batch that kvfront runs.
//!
//! A batch sends its remaining operations in a request of its own if:
//! - few batches are under way, so that waiting for a round would save little;
//! - it is traced, because a request belongs to one trace;
//! - another batch of the round has the same key, because kvfront would run the two in sequence while all others wait;
//! - the shared request was rejected as a whole, which may be the fault of another batch;
//! - a round has stalled lately. So a slow key or kvfront holds a batch up for one request at most.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use futures_util::future::join_all;
use kv_client::{BatchOp, Kv, KvError, OpResult};
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::counter::Counter;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use super::retry::{ANSWER_WITHIN, ATTEMPTS_MAX};

#[cfg(test)]
mod tests;

/// A batch joins the rounds if at least this many others are under way.
const SHARE_FROM: usize = 3;
/// Most operations in a request: as many as kvfront runs concurrently. A larger round sends several requests at once.
const REQUEST_OPS_MAX: usize = 128;
/// A round has stalled after this long. An order takes up to six rounds and waits for one, which must fit into [`ANSWER_WITHIN`].
const STALLED_AFTER: Duration = Duration::from_millis(250);
/// Time without rounds after a stall. It covers the retries of the batches that were caught in it.
const PAUSE: Duration = ANSWER_WITHIN;

/// Where callers hand in their batches. The rounds end when it is dropped.
#[derive(Debug)]
pub(crate) struct Pipeline {
    kv: Kv,
    /// Each batch under way holds a clone, so the number of senders counts them.
    arrivals: mpsc::Sender<Job>,
}

/// How far a batch has come.
#[derive(Debug)]
struct Progress {
    results: Vec<OpResult>,
    remaining: VecDeque<BatchOp>,
}

/// A batch in the rounds. It has at least one remaining operation.
#[derive(Debug)]
struct Job {
    progress: Progress,
    caller: oneshot::Sender<Progress>,
}

impl Pipeline {
    pub(crate) fn start(kv: Kv, metrics: &Metrics) -> Self {
        let (arrivals, queue) = mpsc::channel(ATTEMPTS_MAX);
        let counter = |name, help| metrics.register(name, help, Counter::default());
        let rounds = counter("order_rounds", "Rounds in which concurrent orders shared KV requests");
        let stalls = counter("order_rounds_stalled", "Rounds that were so slow that sharing paused");
        tokio::spawn(run_rounds(kv.clone(), queue, rounds, stalls));
        Self { kv, arrivals }
    }

    /// Like an ordered [`Kv::batch`]. Once the future is dropped, no further request is sent for it.
    ///
    /// # Errors
    /// As for [`Kv::batch`], except that the first operations may have been done whatever the error. The last one was not, unless the
    /// error says that it may have been.
    pub(crate) async fn ordered(&self, ops: Vec<BatchOp>) -> Result<Vec<OpResult>, KvError> {
        let is_busy = self.arrivals.strong_count() > SHARE_FROM;
        let arrivals = self.arrivals.clone();
        let is_traced = trace::with_current(|scope| scope.context.span.is_some()) == Some(true);
        if !is_busy || is_traced || ops.is_empty() {
            return self.kv.batch(ops, true).await;
        }
        let progress = Progress {
            results: Vec::with_capacity(ops.len()),
            remaining: ops.into(),
        };
        let (caller, returned) = oneshot::channel();
        if let Err(refused) = arrivals.try_send(Job { progress, caller }) {
            refused.into_inner().hand_back();
        }
        let Progress { mut results, remaining } = returned.await.map_err(|_| KvError::Unknown {
            detail: "the task that sends shared requests has ended".to_owned(),
        })?;
        results.extend(self.kv.batch(remaining.into(), true).await?);
        Ok(results)
    }
}

impl Job {
    fn next_op(&self) -> &BatchOp {
        &self.progress.remaining[0]
    }

    /// Records the result of the next operation. Returns the job if it needs another round.
    fn advance(mut self, result: OpResult) -> Option<Self> {
        let Progress { results, remaining } = &mut self.progress;
        let stops = !result.is_done();
        remaining.pop_front();
        results.push(result);
        if stops {
            results.extend(remaining.drain(..).map(|_| OpResult::NotRun));
        }
        if remaining.is_empty() {
            self.hand_back();
            return None;
        }
        Some(self)
    }

    /// Leaves the remaining operations, if any, to the caller.
    fn hand_back(self) {
        // A caller that has given up has reported an unknown outcome.
        let _ = self.caller.send(self.progress);
    }
}

async fn run_rounds(kv: Kv, mut queue: mpsc::Receiver<Job>, rounds: Counter, stalls: Counter) {
    let mut jobs = Vec::new();
    loop {
        if (jobs.is_empty() || !queue.is_empty()) && queue.recv_many(&mut jobs, ATTEMPTS_MAX).await == 0 {
            return;
        }
        rounds.inc();
        let mut running = Box::pin(round(kv.clone(), std::mem::take(&mut jobs)));
        if let Ok(unfinished) = timeout(STALLED_AFTER, &mut running).await {
            jobs = unfinished;
            continue;
        }
        stalls.inc();
        // The client's request timeout ends it.
        tokio::spawn(async { running.await.into_iter().for_each(Job::hand_back) });
        let resume_at = Instant::now() + PAUSE;
        while let Ok(Some(job)) = timeout_at(resume_at, queue.recv()).await {
            job.hand_back();
        }
    }
}

/// Runs the next operation of each job. Returns the jobs that need another round.
async fn round(kv: Kv, mut jobs: Vec<Job>) -> Vec<Job> {
    jobs.retain(|job| !job.caller.is_closed());
    let mut keys = HashSet::with_capacity(jobs.len());
    jobs.extract_if(.., |job| !keys.insert(job.next_op().target().0.to_owned()))
        .for_each(Job::hand_back);
    let mut requests = Vec::new();
    while !jobs.is_empty() {
        requests.push(request(&kv, jobs.split_off(jobs.len().saturating_sub(REQUEST_OPS_MAX))));
    }
    join_all(requests).await.into_iter().flatten().collect()
}

/// One request of a [`round`].
async fn request(kv: &Kv, jobs: Vec<Job>) -> Vec<Job> {
    let ops = jobs.iter().map(|job| job.next_op().clone()).collect();
    let results = match kv.batch(ops, false).await {
        Ok(results) => results,
        // Nothing was changed, so each batch can find out whether it was the cause.
        Err(KvError::Invalid { .. } | KvError::Rejected { .. }) => {
            jobs.into_iter().for_each(Job::hand_back);
            return Vec::new();
        }
        Err(error) => vec![OpResult::Failed(error); jobs.len()],
    };
    let answered = jobs.into_iter().zip(results);
    answered.filter_map(|(job, result)| job.advance(result)).collect()
}
