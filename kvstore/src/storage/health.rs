//! Disk health for `/ready`: tracks whether commits succeed, fail or hang.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::storage::metrics::StoreMetrics;

/// A commit that takes longer than this counts as a hanging disk.
const HANGING_AFTER: Duration = Duration::from_secs(2);

/// Updated by the writer, read by everybody.
#[derive(Debug, Default)]
pub(crate) struct Health(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// Why the last commit failed, or why the next one would.
    failure: Option<String>,
    /// A segment file has failed. Most commits touch none, so their success proves nothing.
    has_failing_segments: bool,
    /// When the commit in progress began.
    committing_since: Option<Instant>,
}

impl Inner {
    fn fail(&mut self, reason: &str) {
        if self.failure.is_none() {
            tracing::error!(reason, "writes are failing; reads are still served");
        }
        self.failure = Some(reason.to_owned());
    }
}

/// A disk fault.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Trouble {
    /// The last commit failed for this reason, or something that commits depend on did. Another commit may succeed:
    /// [`crate::storage::Store::probe`].
    #[error("{0}")]
    Failing(String),
    /// A commit has been in progress for this long. There is nothing to do but wait.
    #[error("a commit has been running for {0:?}")]
    Hanging(Duration),
}

impl Health {
    /// The current trouble, if any.
    pub(crate) fn trouble(&self) -> Option<Trouble> {
        let inner = self.0.lock();
        let hanging = inner.committing_since.map(|since| since.elapsed()).filter(|elapsed| *elapsed > HANGING_AFTER);
        hanging.map(Trouble::Hanging).or_else(|| inner.failure.clone().map(Trouble::Failing))
    }

    /// Runs one commit and records its outcome.
    pub(crate) fn commit<T, E>(
        &self,
        metrics: &StoreMetrics,
        reason: impl Fn(&E) -> &str,
        commit: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        self.0.lock().committing_since = Some(Instant::now());
        let result = commit();
        let mut inner = self.0.lock();
        inner.committing_since = None;
        match &result {
            Ok(_) => {
                metrics.transactions.inc();
                if !inner.has_failing_segments && inner.failure.take().is_some() {
                    tracing::info!("the database can be written again");
                }
            }
            Err(error) => {
                metrics.failures.inc();
                inner.fail(reason(error));
            }
        }
        result
    }

    /// Reports a failure outside a commit that the next commit depends on.
    pub(crate) fn failed(&self, reason: &str) {
        self.0.lock().fail(reason);
    }

    /// Reports a failure of a segment file. No commit clears it until [`Self::check_segments`] has succeeded.
    pub(crate) fn segment_failed(&self, reason: &str) {
        let mut inner = self.0.lock();
        inner.has_failing_segments = true;
        inner.fail(reason);
    }

    /// Runs `check` if a segment file has failed.
    pub(crate) fn check_segments<E>(&self, check: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        if self.0.lock().has_failing_segments {
            check()?;
            self.0.lock().has_failing_segments = false;
        }
        Ok(())
    }

    /// Called after a panic: no commit is in progress.
    pub(crate) fn reset(&self) {
        self.0.lock().committing_since = None;
    }
}

#[cfg(test)]
mod tests {
    use service::metrics::Metrics;

    use super::*;

    #[test]
    fn a_commit_that_hangs_shows_while_it_hangs() {
        let (health, metrics) = (Health::default(), StoreMetrics::new(&Metrics::new("kvstore")));
        let long_ago = Instant::now().checked_sub(HANGING_AFTER + Duration::from_secs(1));
        let result = health.commit(
            &metrics,
            |never: &String| never,
            || {
                assert_eq!(health.trouble(), None);
                health.0.lock().committing_since = long_ago;
                assert!(matches!(health.trouble(), Some(Trouble::Hanging(_))));
                Ok(())
            },
        );
        assert_eq!((result, health.trouble()), (Ok(()), None));
    }

    #[test]
    fn a_failure_shows_until_a_success() {
        let (health, metrics) = (Health::default(), StoreMetrics::new(&Metrics::new("kvstore")));
        let commit = |result: Result<(), String>| health.commit(&metrics, String::as_str, || result);
        commit(Err("full".to_owned())).unwrap_err();
        assert_eq!(health.trouble(), Some(Trouble::Failing("full".to_owned())));
        commit(Ok(())).unwrap();
        assert_eq!(health.trouble(), None);
        assert_eq!((metrics.transactions.get(), metrics.failures.get()), (1, 1));
    }
}
