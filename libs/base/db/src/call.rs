//! A queued transaction with its types erased, so that the engines are compiled once and not for each result type.

use std::any::Any;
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

/// The work of one transaction. It returns a boxed `Result` of its caller's types, as an `Err` if its changes must be undone.
pub(crate) type Work = Box<dyn FnMut(&mut dyn Transaction) -> Result<Erased, Erased> + Send>;
pub(crate) type Erased = Box<dyn Any + Send>;
/// The result of the work, or the error of the database.
pub(crate) type Outcome = Result<Erased, DbError>;

/// Erases the types of `work`. [`typed`] restores them.
pub(crate) fn erased<T: Send + 'static, E: Send + 'static>(
    mut work: impl FnMut(&mut dyn Transaction) -> Result<T, E> + Send + 'static,
) -> Work {
    Box::new(move |tx| {
        let result = Box::new(work(tx));
        if result.is_ok() { Ok(result) } else { Err(result) }
    })
}

/// The result of work that was [`erased`] with the same types.
pub(crate) fn typed<T: 'static, E: From<DbError> + 'static>(outcome: Outcome) -> Result<T, E> {
    *outcome?.downcast().expect("a caller gets the result of its own work")
}

/// How the work ended when it last ran.
enum LastRun {
    None,
    Succeeded(Erased),
    Failed(Outcome),
}

/// The work of one transaction, and the channel to its caller.
pub(crate) struct Call {
    work: Work,
    last_run: LastRun,
    /// Those of the last run.
    actions: Vec<CommitAction>,
    caller: oneshot::Sender<Outcome>,
}

impl Call {
    pub(crate) fn new(work: Work) -> (Self, oneshot::Receiver<Outcome>) {
        let (caller, outcome) = oneshot::channel();
        let call = Self { work, last_run: LastRun::None, actions: Vec::new(), caller };
        (call, outcome)
    }

    /// Runs the work. Returns false if its changes must be undone.
    pub(crate) fn run(&mut self, tx: &mut dyn Transaction) -> bool {
        self.last_run = match catch_unwind(AssertUnwindSafe(|| (self.work)(tx))) {
            Ok(Ok(result)) => LastRun::Succeeded(result),
            Ok(Err(result)) => LastRun::Failed(Ok(result)),
            // A panic fails this call and nothing else. Its message is already logged.
            Err(_) => LastRun::Failed(Err(DbError::Unexpected("the transaction panicked".to_owned()))),
        };
        // Taken even after a failure: the next call in the same SQLite commit must not inherit them.
        self.actions = std::mem::take(tx.commit_actions());
        matches!(self.last_run, LastRun::Succeeded(_))
    }

    /// Discards the result of the last run.
    pub(crate) fn discard(&mut self) {
        self.last_run = LastRun::None;
    }

    /// Sends the caller the result of the last run, or the error that prevented the commit.
    pub(crate) fn end(self, committed: Result<(), DbError>) {
        let outcome = match (self.last_run, committed) {
            (LastRun::Failed(outcome), _) => outcome,
            (_, Err(error)) => Err(error),
            (LastRun::Succeeded(result), Ok(())) => {
                for action in self.actions {
                    // A panic is already logged, and the commit stands.
                    drop(catch_unwind(AssertUnwindSafe(action)));
                }
                Ok(result)
            }
            (LastRun::None, Ok(())) => Err(DbError::Unexpected("the transaction ended without being run".to_owned())),
        };
        // A caller that has given up needs no result.
        let _ = self.caller.send(outcome);
    }
}
