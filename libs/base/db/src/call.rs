//! A queued transaction with its types erased, so that the engines are compiled once and not for each result type.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tokio::sync::{Semaphore, oneshot};

use crate::error::DbError;
use crate::transaction::{CommitAction, Transaction};

/// Most concurrent snapshots.
pub(crate) const SNAPSHOTS: usize = 2;

/// What a transaction may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// A long read that runs once.
    Snapshot,
    Write,
    /// A write that records a result, and so waits for a [`Hold`](crate::Hold).
    Record,
}

/// Runs `work` on a blocking thread once a permit is free. The work holds the permit until it ends, even if the caller gives up.
/// Returns `None` if it panics.
pub(crate) async fn block<T: Send + 'static>(
    places: &Arc<Semaphore>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let place = Arc::clone(places).acquire_owned().await.ok()?;
    let run = move || {
        let result = work();
        drop(place);
        result
    };
    tokio::task::spawn_blocking(run).await.ok()
}

/// The work of one transaction, and the channel to its caller.
pub(crate) trait Call: Send {
    /// Runs the work. Returns false if its changes must be undone.
    fn run(&mut self, tx: &mut dyn Transaction) -> bool;

    /// Discards the result of the last run.
    fn discard(&mut self);

    /// Sends the caller the result of the last run, or the error that prevented the commit.
    fn end(self: Box<Self>, committed: Result<(), DbError>);
}

struct Typed<W, T, E> {
    work: W,
    result: Option<Result<T, E>>,
    /// Those of the last run.
    actions: Vec<CommitAction>,
    caller: oneshot::Sender<Result<T, E>>,
}

impl<W, T, E> Call for Typed<W, T, E>
where
    W: FnMut(&mut dyn Transaction) -> Result<T, E> + Send,
    T: Send,
    E: From<DbError> + Send,
{
    fn run(&mut self, tx: &mut dyn Transaction) -> bool {
        // A panic fails this call and nothing else. Its message is already logged.
        let panicked = |_| Err(DbError::Unexpected("the transaction panicked".to_owned()).into());
        let result = catch_unwind(AssertUnwindSafe(|| (self.work)(tx))).unwrap_or_else(panicked);
        // Taken even after a failure: the next call in the same SQLite commit must not inherit them.
        self.actions = tx.commit_actions().map(std::mem::take).unwrap_or_default();
        self.result.insert(result).is_ok()
    }

    fn discard(&mut self) {
        self.result = None;
    }

    fn end(self: Box<Self>, committed: Result<(), DbError>) {
        let result = match (self.result, committed) {
            (Some(Err(error)), _) => Err(error),
            (_, Err(error)) => Err(error.into()),
            (Some(result), Ok(())) => {
                for action in self.actions {
                    // A panic is already logged, and the commit stands.
                    drop(catch_unwind(AssertUnwindSafe(action)));
                }
                result
            }
            (None, Ok(())) => Err(DbError::Unexpected("the work did not run".to_owned()).into()),
        };
        // A caller that has given up needs no result.
        let _ = self.caller.send(result);
    }
}

/// Wraps `work` in a [`Call`]. The receiver gets its result.
pub(crate) fn call<T, E>(
    work: impl FnMut(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
) -> (Box<dyn Call>, oneshot::Receiver<Result<T, E>>)
where
    T: Send + 'static,
    E: From<DbError> + Send + 'static,
{
    let (caller, result) = oneshot::channel();
    let call = Typed {
        work,
        result: None,
        actions: Vec::new(),
        caller,
    };
    (Box::new(call), result)
}
