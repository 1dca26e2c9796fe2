//! The handlers' shared state, and how they admit and spawn an operation.

use std::sync::Arc;

use service::http::{ApiError, detached};
use tokio::sync::OwnedSemaphorePermit;

use super::errors;
use crate::coordinator::{Coordinator, CoordinatorHandle, NotStarted};
use crate::engine::Engine;
use crate::locks::Waiters;
use crate::model::response::OpError;
use crate::ops::Ops;
use crate::workers::Workers;

/// The handlers' shared state.
#[derive(Debug, Clone)]
pub(crate) struct Api {
    pub(crate) ops: Arc<Ops>,
    pub(crate) waiters: Arc<Waiters>,
}

impl Api {
    /// The current coordinator; 404 on etcd.
    pub(super) fn coordinator(&self) -> Result<Arc<Coordinator>, ApiError> {
        Ok(self.nodes()?.0.current())
    }

    /// Like [`Self::coordinator`], for requests that may span several ring documents.
    pub(super) fn nodes(&self) -> Result<(&Arc<CoordinatorHandle>, &Workers), ApiError> {
        match &self.ops.engine {
            Engine::Nodes { coordinators, workers, .. } => Ok((coordinators, workers)),
            Engine::Etcd(_) => {
                Err(ApiError::not_found("this kvfront runs on etcd, which has no ring: every member holds every key"))
            }
        }
    }

    /// Admits a request of one command and runs it to its end, whether or not the client waits.
    pub(super) async fn run<T, F, Fut>(&self, work: F) -> Result<T, ApiError>
    where
        T: Send + 'static,
        F: FnOnce(Arc<Ops>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<T, OpError>> + Send + 'static,
    {
        self.run_admitted(self.ops.engine.take_slots(1), work).await
    }

    /// As [`Self::run`], for a batch or a scan. It counts as several operations, and first waits for readiness.
    pub(super) async fn run_sized<T, F, Fut>(&self, operations: usize, work: F) -> Result<T, ApiError>
    where
        T: Send + 'static,
        F: FnOnce(Arc<Ops>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<T, OpError>> + Send + 'static,
    {
        self.run_admitted(self.ops.engine.admit(operations).await, work).await
    }

    /// As [`Self::run`], with the slots that the caller has taken.
    pub(super) async fn run_admitted<T, F, Fut>(
        &self,
        slots: Result<OwnedSemaphorePermit, NotStarted>,
        work: F,
    ) -> Result<T, ApiError>
    where
        T: Send + 'static,
        F: FnOnce(Arc<Ops>) -> Fut + Send + 'static,
        Fut: Future<Output = Result<T, OpError>> + Send + 'static,
    {
        let permit = slots.map_err(|e| errors::not_started(&e))?;
        let ops = Arc::clone(&self.ops);
        detached(async move {
            let result = work(ops).await.map_err(ApiError::from);
            drop(permit);
            result
        })
        .await
    }
}
