//! A hold on recording results ([`Database::record`]), so that the snapshots of two services that call each other fit together.
//!
//! Within a process it is a lock. On PostgreSQL it is also an advisory lock in an open transaction, which the server ends when
//! the holder dies or stays silent for too long.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

use crate::database::{Database, Engine};
use crate::error::DbError;
use crate::postgres::ResultsLock;

/// Longest hold.
const HOLD_MAX: Duration = Duration::from_mins(1);
/// How long a hold waits for results that are being recorded, and for another hold.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// How often a hold confirms that its connection, and so its lock, is still there.
const CONFIRM_EVERY: Duration = Duration::from_millis(100);

/// While it lasts, no process records a result. Other transactions go on. Dropping it ends it.
#[derive(Debug)]
#[must_use = "dropping a hold ends it"]
pub struct Hold {
    release: oneshot::Sender<()>,
    ended: JoinHandle<Result<(), DbError>>,
}

impl Database {
    /// Waits for the results that are being recorded, and holds back all others for at most `limit`, up to a minute.
    ///
    /// # Errors
    /// The database failed, or a result or another hold did not end within ten seconds.
    pub async fn hold_results(&self, limit: Duration) -> Result<Hold, DbError> {
        let limit = limit.min(HOLD_MAX);
        let local = timeout(WAIT_MAX, Arc::clone(&self.results).write_owned()).await.map_err(|_| {
            DbError::Unavailable("timed out waiting for a result to be recorded, or for another backup".to_owned())
        })?;
        let shared = match self.engine.clone() {
            Engine::Sqlite(_) => None,
            Engine::Postgres(server) => Some(blocking(move || server.lock_results(limit)).await?),
        };
        let (release, released) = oneshot::channel();
        let ended = tokio::spawn(async move {
            let kept = timeout(limit, keep(shared, released)).await;
            drop(local);
            kept.map_err(|_| DbError::Unavailable(format!("the hold on results ended at its limit of {limit:?}")))?
        });
        Ok(Hold { release, ended })
    }
}

/// Keeps the lock on the server, if there is one, until the hold is released.
async fn keep(mut shared: Option<ResultsLock>, mut released: oneshot::Receiver<()>) -> Result<(), DbError> {
    while timeout(CONFIRM_EVERY, &mut released).await.is_err() {
        if let Some(lock) = shared.take() {
            shared = Some(blocking(move || lock.confirm()).await?);
        }
    }
    match shared {
        Some(lock) => blocking(move || lock.release()).await,
        None => Ok(()),
    }
}

impl Hold {
    /// False after the limit, and shortly after the connection was lost. Only [`release`](Self::release) is certain.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.ended.is_finished()
    }

    /// Ends the hold.
    ///
    /// # Errors
    /// It had ended before, at its limit or with its connection. Results may have been recorded since.
    pub async fn release(self) -> Result<(), DbError> {
        drop(self.release);
        self.ended.await.map_err(|_| DbError::closed())?
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, DbError> + Send + 'static) -> Result<T, DbError> {
    spawn_blocking(work).await.map_err(|_| DbError::closed())?
}
