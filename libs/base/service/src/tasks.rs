//! Named background loops with a health check each, which stop on a signal.
//!
//! A service is *ready* while every required check has succeeded recently enough. Loops report through a [`Heartbeat`]. `/ready`
//! and `/metrics` show the last success and the last error, and the log says when a loop starts and stops failing.

mod expiry;
mod failure_log;
pub(crate) mod metrics;
pub(crate) mod readiness;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Once};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;

pub use self::expiry::watch_expiry;
pub use self::metrics::register_health;
pub use self::readiness::{BROKER_BLOCKED, CheckReport, FAILED, RESTORE_ONLY_HEADER, Readiness};
use crate::shutdown::Shutdown;

/// How long [`Tasks::stop`] waits for loops to end before it abandons them.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(3);

type Checks = BTreeMap<&'static str, Check>;

#[derive(Debug)]
struct Check {
    max_silence: Duration,
    is_required: bool,
    last_success: Option<Instant>,
    last_error: Option<CheckError>,
    /// The end of the certificate that it watches, in Unix seconds.
    expires_at_sec: Option<u64>,
}

#[derive(Debug)]
struct CheckError {
    /// For programs, which must not decide by the message.
    code: &'static str,
    message: String,
}

impl Check {
    /// The error of its last round, or that it has stalled.
    fn failure(&self) -> Option<&str> {
        let is_stalled = self.last_success.is_some_and(|at| at.elapsed() > self.max_silence);
        let error = self.last_error.as_ref().map(|error| error.message.as_str());
        let failure = error.or(is_stalled.then_some("it makes no progress"));
        // A check that allows no silence keeps a service unready on purpose.
        failure.filter(|_| !self.max_silence.is_zero())
    }
}

/// The background loops of one service. Clones share them.
#[derive(Debug, Clone)]
pub struct Tasks {
    shutdown: Shutdown,
    tracker: TaskTracker,
    failure_log: Arc<Once>,
    checks: Arc<Mutex<Checks>>,
}

/// Reports the health of a loop.
#[derive(Debug, Clone)]
pub struct Heartbeat {
    name: &'static str,
    checks: Arc<Mutex<Checks>>,
}

impl Tasks {
    /// Creates an empty set of loops that stop with `shutdown`.
    #[must_use]
    pub fn new(shutdown: Shutdown) -> Self {
        Self { shutdown, tracker: TaskTracker::new(), failure_log: Arc::new(Once::new()), checks: Arc::default() }
    }

    /// Adds a check. It is not ready before its first success, nor when `max_silence` has passed without one.
    #[must_use]
    pub fn check(&self, name: &'static str, max_silence: Duration) -> Heartbeat {
        let check =
            Check { max_silence, is_required: true, last_success: None, last_error: None, expires_at_sec: None };
        self.checks.lock().insert(name, check);
        Heartbeat { name, checks: Arc::clone(&self.checks) }
    }

    /// Starts a named loop with a check of the same name. The loop must end by itself when its shutdown signal is
    /// given. If it panics, its check shows an error and the service is not ready.
    pub fn spawn<F, Fut>(&self, name: &'static str, max_silence: Duration, run: F)
    where
        F: FnOnce(Heartbeat, Shutdown) -> Fut,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let heartbeat = self.check(name, max_silence);
        let work = run(heartbeat.clone(), self.shutdown.clone());
        self.watch(name, heartbeat, Box::pin(work));
    }

    /// Takes a boxed loop, so that the code of a task is compiled once and not for each loop.
    fn watch(&self, name: &'static str, heartbeat: Heartbeat, work: Pin<Box<dyn Future<Output = ()> + Send>>) {
        // Not in `new`, which needs no runtime.
        self.failure_log
            .call_once(|| drop(tokio::spawn(failure_log::run(Arc::downgrade(&self.checks), self.shutdown.clone()))));
        let task = tokio::spawn(work);
        self.tracker.spawn(async move {
            if let Err(error) = task.await {
                tracing::error!(task = name, %error, "a background loop died");
                heartbeat.died();
            }
        });
    }

    /// Signals the loops to stop and waits for them, at most [`STOP_TIMEOUT`].
    pub async fn stop(&self) {
        self.shutdown.stop();
        self.tracker.close();
        if tokio::time::timeout(STOP_TIMEOUT, self.tracker.wait()).await.is_err() {
            tracing::warn!(waiting = self.tracker.len(), "background loops did not stop in time");
        }
    }
}

impl Heartbeat {
    /// Reports a successful round.
    pub fn ok(&self) {
        self.update(|check| {
            check.last_success = Some(Instant::now());
            check.last_error = None;
        });
    }

    /// Reports a failed round. The check stays ready until its allowed silence has passed.
    pub fn failed(&self, error: impl std::fmt::Display) {
        self.failed_as(FAILED, error.to_string());
    }

    /// Like [`Self::failed`], with a more specific code than `failed`.
    pub fn failed_as(&self, code: &'static str, message: String) {
        self.update(|check| check.last_error = Some(CheckError { code, message }));
    }

    /// Keeps the service ready while this loop lags. Its check still shows that, and a panic still makes the service unready.
    pub fn set_optional(&self) {
        self.update(|check| check.is_required = false);
    }

    fn died(&self) {
        self.update(|check| {
            check.is_required = true;
            check.last_success = None;
            check.last_error = Some(CheckError { code: "panicked", message: "the loop panicked".to_owned() });
        });
    }

    fn update(&self, change: impl FnOnce(&mut Check)) {
        if let Some(check) = self.checks.lock().get_mut(self.name) {
            change(check);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ready_follows_the_heartbeat() {
        let tasks = Tasks::new(Shutdown::new());
        assert!(tasks.readiness().is_ready(), "nothing to wait for");
        let beat = tasks.check("kv", Duration::from_secs(5));
        assert!(!tasks.readiness().is_ready(), "not before the first success");
        beat.ok();
        assert!(tasks.readiness().is_ready());
        tokio::time::advance(Duration::from_secs(6)).await;
        beat.failed("connection refused");
        let readiness = tasks.readiness();
        assert_eq!(readiness.status, "not ready");
        assert_eq!(readiness.checks["kv"].error.as_deref(), Some("connection refused"));
    }

    #[tokio::test(start_paused = true)]
    async fn each_problem_has_a_code() {
        let tasks = Tasks::new(Shutdown::new());
        let code = || serde_json::json!(tasks.readiness())["checks"]["kv"]["code"].clone();
        let beat = tasks.check("kv", Duration::from_secs(5));
        assert_eq!(code(), "starting");
        beat.ok();
        assert_eq!(serde_json::json!(tasks.readiness())["checks"]["kv"].get("code"), None);
        tokio::time::advance(Duration::from_secs(6)).await;
        assert_eq!(code(), "stalled");
        beat.failed_as("disk_hanging", String::new());
        assert_eq!(code(), "disk_hanging");
        beat.failed("connection refused");
        assert_eq!(code(), "failed");
        beat.died();
        assert_eq!(code(), "panicked");
        assert_eq!(tasks.readiness().json(false), r#"{"status":"not ready"}"#);
    }

    #[tokio::test]
    async fn a_loop_stops_when_told_and_a_dead_one_shows() {
        let tasks = Tasks::new(Shutdown::new());
        tasks.spawn("good", Duration::from_secs(60), |beat, shutdown| async move {
            beat.ok();
            shutdown.stopped().await;
        });
        tasks.spawn("bad", Duration::from_secs(60), |beat, _| async move {
            beat.ok();
            panic!("on purpose");
        });
        let deadline = Instant::now() + Duration::from_secs(10);
        while tasks.readiness().checks["bad"].error.is_none() {
            assert!(Instant::now() < deadline, "the panic was not noticed");
            tokio::task::yield_now().await;
        }
        tasks.stop().await;
        assert_eq!(tasks.readiness().status, "stopping");
        assert!(tasks.tracker.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn an_optional_loop_may_lag_but_not_die() {
        let tasks = Tasks::new(Shutdown::new());
        let beat = tasks.check("repair", Duration::from_secs(1));
        beat.set_optional();
        let readiness = tasks.readiness();
        assert!(readiness.is_ready() && !readiness.checks["repair"].ok);
        beat.died();
        assert!(!tasks.readiness().is_ready());
    }
}
