//! The trait and the runner that all background workers share.
//!
//! A [`Worker`] does one piece of work at a time and returns its next state. [`start`] runs it in its own task until the service stops.
//! `/ready` lists it by name, with its last success and its last error.

use std::sync::Arc;
use std::time::Duration;

use service::{Heartbeat, Shutdown, Tasks};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::coordinator::{Coordinator, CoordinatorHandle};

/// A worker's next step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkerState {
    /// It works again at once.
    Busy,
    /// It has nothing to do for this long, unless something [wakes](Worker::idle) it.
    Idle(Duration),
    /// It has ended, until the next ring document.
    Done,
}

/// The body of a background loop. [`start`] runs the loop.
pub(crate) trait Worker: Send + 'static {
    /// Its name in `/ready`.
    const NAME: &'static str;
    /// Whether requests fail without its success. Other workers may lag while this kvfront is ready.
    const IS_REQUIRED: bool = false;

    /// The state it starts in.
    fn first_state(&self) -> WorkerState {
        WorkerState::Busy
    }

    /// One piece of work. Shutdown or a newer ring document may end it at any `await`.
    fn work(&mut self) -> impl Future<Output = WorkerState> + Send;

    /// Waits for `pause`. A worker that is woken by something returns earlier.
    fn idle(&mut self, pause: Duration) -> impl Future<Output = ()> + Send {
        sleep(pause)
    }
}

/// Starts a worker, and a new one in its place for each ring document. Its check in `/ready` fails when none has reported a success for
/// `max_silence`.
pub(crate) fn start<W: Worker>(
    tasks: &Tasks,
    coordinators: &Arc<CoordinatorHandle>,
    max_silence: Duration,
    new: impl Fn(Arc<Coordinator>, Heartbeat) -> W + Send + 'static,
) {
    let coordinators = Arc::clone(coordinators);
    tasks.spawn(W::NAME, max_silence, |beat, stop| async move {
        if !W::IS_REQUIRED {
            beat.set_optional();
        }
        while !stop.is_stopping() {
            let coordinator = coordinators.current();
            let worker = new(Arc::clone(&coordinator), beat.clone());
            let work = async {
                run(worker, &stop).await;
                stop.stopped().await;
            };
            tokio::select! {
                biased;
                () = coordinator.outdated() => {}
                () = work => {}
            }
        }
    });
}

async fn run<W: Worker>(mut worker: W, stop: &Shutdown) {
    let mut state = worker.first_state();
    while state != WorkerState::Done {
        tracing::trace!(worker = W::NAME, ?state, "worker step");
        state = tokio::select! {
            () = stop.stopped() => WorkerState::Done,
            next = step(&mut worker, state) => next,
        };
    }
}

async fn step(worker: &mut impl Worker, state: WorkerState) -> WorkerState {
    if let WorkerState::Idle(pause) = state {
        worker.idle(pause).await;
    }
    worker.work().await
}

/// Waits for `pause`, or until a node's [state changes](crate::transport::Transport::updates).
pub(crate) async fn sleep_or_update(pause: Duration, updates: &mut watch::Receiver<()>) {
    tokio::select! {
        () = sleep(pause) => {}
        _ = updates.changed() => {}
    }
}

/// At most `every`, and at random up to a quarter less, so that several kvfronts do not do the same at the same time.
pub(crate) fn jittered(every: Duration) -> Duration {
    every.mul_f64(0.75 + 0.25 * rand::random::<f64>())
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use tokio::time::{Instant, timeout};

    use super::*;

    /// Goes through these states, and reports each call of `work`.
    struct Scripted {
        states: Vec<WorkerState>,
        worked: mpsc::UnboundedSender<Instant>,
        beat: Heartbeat,
    }

    impl Worker for Scripted {
        const NAME: &'static str = "scripted";

        fn first_state(&self) -> WorkerState {
            WorkerState::Idle(Duration::from_secs(1))
        }

        async fn work(&mut self) -> WorkerState {
            self.beat.ok();
            self.worked.send(Instant::now()).unwrap();
            match self.states.pop() {
                Some(state) => state,
                None => std::future::pending().await,
            }
        }
    }

    fn start_scripted(tasks: &Tasks, states: Vec<WorkerState>) -> mpsc::UnboundedReceiver<Instant> {
        let (worked, times) = mpsc::unbounded_channel();
        tasks.spawn(Scripted::NAME, Duration::from_secs(60), |beat, stop| async move {
            run(Scripted { states, worked, beat }, &stop).await;
        });
        times
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_runs_and_idles_according_to_its_state() {
        let tasks = Tasks::new(Shutdown::new());
        let started = Instant::now();
        let states = vec![WorkerState::Done, WorkerState::Busy, WorkerState::Idle(Duration::from_secs(2))];
        let mut worked = start_scripted(&tasks, states);
        for after_sec in [1, 3, 3] {
            let at = worked.recv().await.unwrap();
            assert_eq!((at - started).as_secs(), after_sec);
        }
        assert_eq!(worked.recv().await, None, "it has ended");
        assert!(tasks.readiness().checks["scripted"].ok);
    }

    #[tokio::test(start_paused = true)]
    async fn shutdown_ends_idle_and_busy_workers() {
        for states in [vec![WorkerState::Idle(Duration::from_secs(3_600))], vec![]] {
            let tasks = Tasks::new(Shutdown::new());
            let mut worked = start_scripted(&tasks, states);
            worked.recv().await.unwrap();
            tasks.stop().await;
            let ended = timeout(Duration::from_millis(1), worked.recv()).await;
            assert_eq!(ended, Ok(None));
        }
    }
}
