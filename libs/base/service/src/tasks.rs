//! Named background loops with a health check each, which stop on a signal.
//!
//! A service is *ready* while every required check has succeeded recently enough. Loops report through a [`Heartbeat`]. `/ready`
//! and `/metrics` show the last success and the last error.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;

use crate::shutdown::Shutdown;

/// How long [`Tasks::stop`] waits for loops to end before it abandons them.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(3);

type Checks = BTreeMap<&'static str, Check>;

#[derive(Debug)]
struct Check {
    max_silence: Duration,
    is_required: bool,
    last_success: Option<Instant>,
    last_error: Option<String>,
}

/// The background loops of one service. Clones share them.
#[derive(Debug, Clone)]
pub struct Tasks {
    shutdown: Shutdown,
    tracker: TaskTracker,
    checks: Arc<Mutex<Checks>>,
}

/// Reports the health of a loop.
#[derive(Debug, Clone)]
pub struct Heartbeat {
    name: &'static str,
    checks: Arc<Mutex<Checks>>,
}

/// The state of one check in `/ready`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct CheckReport {
    /// Whether it succeeded recently enough.
    pub ok: bool,
    /// Seconds since the last success; null before the first.
    pub last_success_sec_ago: Option<f64>,
    /// The last error, until the next success.
    pub error: Option<String>,
}

/// The body of `/ready`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Readiness {
    /// `ready`, `not ready` or `stopping`.
    #[schemars(extend("enum" = ["ready", "not ready", "stopping"]))]
    pub status: &'static str,
    /// The checks by name. With `SECURE=1`, only the roles `metrics` and `admin` get them.
    #[schemars(skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<&'static str, CheckReport>,
}

impl Readiness {
    /// Whether every required check succeeds and the service is not stopping.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.status == "ready"
    }

    /// The body of `/ready`. The checks are included only if `with_checks` is set, because their errors name addresses and files.
    #[must_use]
    pub fn json(&self, with_checks: bool) -> String {
        #[derive(Serialize)]
        struct Summary {
            status: &'static str,
        }

        if with_checks {
            serde_json::to_string(self).unwrap_or_default()
        } else {
            serde_json::to_string(&Summary { status: self.status }).unwrap_or_default()
        }
    }

    /// The HTTP status: 200 if ready, otherwise 503.
    #[must_use]
    pub fn status_code(&self) -> StatusCode {
        if self.is_ready() {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}

impl Tasks {
    /// Creates an empty set of loops that stop with `shutdown`.
    #[must_use]
    pub fn new(shutdown: Shutdown) -> Self {
        Self {
            shutdown,
            tracker: TaskTracker::new(),
            checks: Arc::default(),
        }
    }

    /// Adds a check. It is not ready before its first success, nor when `max_silence` has passed without one.
    #[must_use]
    pub fn check(&self, name: &'static str, max_silence: Duration) -> Heartbeat {
        let check = Check {
            max_silence,
            is_required: true,
            last_success: None,
            last_error: None,
        };
        lock(&self.checks).insert(name, check);
        Heartbeat {
            name,
            checks: Arc::clone(&self.checks),
        }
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
        let task = tokio::spawn(work);
        self.tracker.spawn(async move {
            if let Err(error) = task.await {
                tracing::error!(task = name, %error, "a background loop died");
                heartbeat.died();
            }
        });
    }

    /// The state of every check.
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        let now = Instant::now();
        let mut is_ready = true;
        let checks: BTreeMap<_, _> = lock(&self.checks)
            .iter()
            .map(|(name, check)| {
                let silent_for = check.last_success.map(|at| now.duration_since(at));
                let report = CheckReport {
                    ok: silent_for.is_some_and(|silent| silent <= check.max_silence),
                    last_success_sec_ago: silent_for.map(|silent| silent.as_secs_f64()),
                    error: check.last_error.clone(),
                };
                is_ready &= report.ok || !check.is_required;
                (*name, report)
            })
            .collect();
        let status = match (self.shutdown.is_stopping(), is_ready) {
            (true, _) => "stopping",
            (false, true) => "ready",
            (false, false) => "not ready",
        };
        Readiness { status, checks }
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
        self.update(|check| check.last_error = Some(error.to_string()));
    }

    /// Keeps the service ready while this loop lags. Its check still shows that, and a panic still makes the service unready.
    pub fn set_optional(&self) {
        self.update(|check| check.is_required = false);
    }

    fn died(&self) {
        self.update(|check| {
            check.is_required = true;
            check.last_success = None;
            check.last_error = Some("the loop panicked".to_owned());
        });
    }

    fn update(&self, change: impl FnOnce(&mut Check)) {
        if let Some(check) = lock(&self.checks).get_mut(self.name) {
            change(check);
        }
    }
}

fn lock(checks: &Mutex<Checks>) -> MutexGuard<'_, Checks> {
    // No panic can leave the map half changed, so a poisoned lock is still good.
    checks.lock().unwrap_or_else(PoisonError::into_inner)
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
