//! Spaces out the logins to a server that rejects them. Each one costs it a process, and it may be overloaded already.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::error::DbError;

/// The pause after a failed login doubles between these limits.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Logins(Mutex<Option<Failure>>);

struct Failure {
    error: DbError,
    tried_at: Instant,
    pause: Duration,
}

impl Logins {
    /// Logs in, or returns the last error during its pause.
    pub(super) fn attempt<T>(&self, log_in: impl FnOnce() -> Result<T, DbError>) -> Result<T, DbError> {
        let (tried_at, mut pause) = (Instant::now(), PAUSE_MIN);
        if let Some(last) = &mut *self.0.lock() {
            if last.tried_at.elapsed() < last.pause {
                return Err(last.error.clone());
            }
            (last.tried_at, pause) = (tried_at, (last.pause * 2).min(PAUSE_MAX));
        }
        let result = log_in();
        let error = result.as_ref().err().filter(|error| error.is_transient()).cloned();
        *self.0.lock() = error.map(|error| Failure { error, tried_at, pause });
        result
    }

    /// The error of a login that is still being retried.
    pub(super) fn error(&self) -> Option<DbError> {
        self.0.lock().as_ref().filter(|last| last.tried_at.elapsed() < 2 * PAUSE_MAX).map(|last| last.error.clone())
    }
}
