//! Runs the steps of one schedule on a new key.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::faults::{COPIES, CopyId, Cut};
use super::network::{Route, Session};
use super::operation::{Call, RESPONSE_TIMEOUT};
use super::schedules::{Request, Schedule, Step};
use super::trace::{Event, Trace};

/// An operation has got as far as it can when none of its requests has reached a node for this long.
const QUIET: Duration = Duration::from_millis(40);
/// Longest wait for that, because a program may poll the nodes.
const QUIET_TIMEOUT: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(5);
/// A program may need some time to notice that a fault has ended, or for a lease to expire. So operations are tried this often.
const MAX_ATTEMPTS: usize = 10;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(500);
/// The size of a race.
const RACERS: usize = 4;
const OPERATIONS_PER_RACER: usize = 4;

/// How a schedule has ended, whether or not its responses are right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Complete,
    /// An operation has kept failing although two nodes worked for it, so the schedule may have missed a mistake. That is not
    /// missing progress, because other faults came before it, or ran beside it.
    Inconclusive,
    /// The last operation has failed under this single fault, as in all attempts before.
    NoProgress(Cut),
}

#[derive(Debug)]
pub(super) struct Run {
    pub(super) trace: Trace,
    pub(super) ending: Ending,
    /// Whether the program's requests to the nodes have named the key.
    pub(super) has_seen_key: bool,
}

/// Sends operations for one key, and records them.
#[derive(Clone)]
struct Clients {
    cluster: Arc<Cluster>,
    key: String,
    session: Arc<Mutex<Session>>,
}

/// An exclusive schedule applies its faults to all requests, so no other may run beside it.
pub(super) async fn run(
    cluster: &Arc<Cluster>,
    schedule: &Schedule,
    key: String,
    is_exclusive: bool,
) -> anyhow::Result<Run> {
    let (routes, session) = (&cluster.network.routes, Arc::default());
    let clients = Clients { cluster: Arc::clone(cluster), key: key.clone(), session: Arc::clone(&session) };
    routes.lock().push(Route { key, is_exclusive, session });
    let (mut running, mut ending) = (COPIES.map(|_| JoinSet::new()), Ending::Complete);
    for step in &schedule.steps {
        match clients.take_step(step, &mut running).await? {
            Ending::Complete => continue,
            other => ending = other,
        }
        // Stopping early keeps a program that hangs from costing a timeout for each step. A test of progress must not be skipped.
        if ending != Ending::Inconclusive || !schedule.is_exclusive() {
            break;
        }
    }
    for copy in COPIES {
        clients.release(copy, &mut running[copy.0]).await;
    }
    if let Ending::NoProgress(_) = ending {
        // The report shows the requests that were held.
        clients.wait(QUIET_TIMEOUT, |session| session.is_quiet_for(QUIET)).await;
    }
    routes.lock().retain(|route| route.key != clients.key);
    let mut session = clients.session.lock();
    let (trace, has_seen_key) = (std::mem::take(&mut session.trace), session.has_seen_key);
    Ok(Run { trace, ending, has_seen_key })
}

impl Clients {
    /// `running` has the unfinished operations of each copy.
    async fn take_step(&self, step: &Step, running: &mut [JoinSet<()>; 2]) -> anyhow::Result<Ending> {
        match *step {
            Step::Send(copy, request, cut) => {
                self.session.lock().links[copy.0].set_cut(cut);
                if cut.leaves_quorum() {
                    let has_succeeded = self.repeat_until_success(cut, &[(copy, request)], 1).await;
                    return Ok(if has_succeeded { Ending::Complete } else { Ending::Inconclusive });
                }
                let operation = running[copy.0].spawn(self.clone().operate(copy, request, cut).map(drop));
                self.wait(RESPONSE_TIMEOUT, |session| operation.is_finished() || session.links[copy.0].is_stopped())
                    .await;
                self.wait(QUIET_TIMEOUT, |session| session.is_quiet_for(QUIET)).await;
            }
            Step::Release(copy) => {
                self.release(copy, &mut running[copy.0]).await;
                self.wait(QUIET_TIMEOUT, |session| session.is_quiet_for(QUIET)).await;
            }
            Step::Progress(cut, ref operations) => return Ok(self.require_progress(cut, operations).await),
            Step::Race { seed, has_faults } => self.start_race(seed, has_faults, running).await,
            Step::Crash(copy) => {
                self.record_fault(format!("{copy} is killed, and starts again"));
                self.cluster.restart_copy(copy).await?;
            }
            Step::Restart(node) => {
                self.record_fault(format!("node {node} crashes, and starts again with its data"));
                self.cluster.restart_node(node).await?;
            }
        }
        Ok(Ending::Complete)
    }

    /// Returns whether the outcome is known. `cut` is only recorded.
    async fn operate(self, copy: CopyId, request: Request, cut: Cut) -> bool {
        let (index, call) = {
            let trace = &mut self.session.lock().trace;
            let new = trace.next_value();
            let call = match request {
                Request::Get => Call::Get,
                Request::Put => Call::Put(new),
                Request::Cas(old) => Call::Cas { old, new },
                Request::CasOnLatest => Call::Cas { old: trace.latest_value(), new },
            };
            (trace.begin(copy, call, cut), call)
        };
        let outcome = self.cluster.send(copy, call, &self.key).await;
        let trace = &mut self.session.lock().trace;
        trace.end(index, outcome);
        trace.operations[index].is_known()
    }

    async fn release(&self, copy: CopyId, running: &mut JoinSet<()>) {
        self.session.lock().release(copy);
        while running.join_next().await.is_some() {}
    }

    async fn require_progress(&self, cut: Cut, operations: &[(CopyId, Request)]) -> Ending {
        for copy in COPIES {
            let mut session = self.session.lock();
            session.random = None;
            session.release(copy);
            session.links[copy.0].set_cut(cut);
        }
        // One timeout may be the fault of a busy machine.
        if self.repeat_until_success(cut, operations, 2).await { Ending::Complete } else { Ending::NoProgress(cut) }
    }

    /// Requires an unbroken series, so that a program cannot succeed by choosing its nodes at random.
    async fn repeat_until_success(&self, cut: Cut, operations: &[(CopyId, Request)], min_attempts: usize) -> bool {
        let began = Instant::now();
        'attempts: for attempt in 1.. {
            for &(copy, request) in operations {
                if !self.clone().operate(copy, request, cut).await {
                    let is_late = attempt >= min_attempts && began.elapsed() >= RESPONSE_TIMEOUT;
                    if attempt == MAX_ATTEMPTS || is_late || self.cluster.ended_copy().is_some() {
                        return false;
                    }
                    sleep(ATTEMPT_PAUSE).await;
                    continue 'attempts;
                }
            }
            break;
        }
        true
    }

    async fn start_race(&self, seed: u64, has_faults: bool, running: &mut [JoinSet<()>; 2]) {
        let mut random = StdRng::seed_from_u64(seed);
        for copy in COPIES.into_iter().cycle().take(RACERS) {
            let choices = [Request::Get, Request::Put, Request::CasOnLatest, Request::CasOnLatest];
            let requests = [(); OPERATIONS_PER_RACER].map(|()| choices[random.random_range(0..choices.len())]);
            let clients = self.clone();
            running[copy.0].spawn(async move {
                for request in requests {
                    clients.clone().operate(copy, request, Cut::NONE).await;
                }
            });
        }
        self.session.lock().random = has_faults.then_some(random);
        let half = RACERS * OPERATIONS_PER_RACER / 2;
        self.wait(RESPONSE_TIMEOUT, |session| session.trace.operations.len() > half).await;
    }

    fn record_fault(&self, text: String) {
        self.session.lock().trace.record(Event::Fault(text));
    }

    /// Going on too early only makes a schedule less directed, and cannot make a correct program fail.
    async fn wait(&self, at_most: Duration, is_reached: impl Fn(&Session) -> bool) {
        let began = Instant::now();
        while !is_reached(&self.session.lock()) && began.elapsed() < at_most {
            sleep(POLL).await;
        }
    }
}
