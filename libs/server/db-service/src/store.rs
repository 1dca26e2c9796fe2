//! Transactions for request handlers.

use std::sync::Arc;

use db::{Database, Transaction};
use service::http::{ApiError, detached};
use tokio::sync::Notify;

/// The database of a service, and the way to wake its worker.
#[derive(Debug, Clone)]
pub struct Store {
    /// The database.
    pub db: Database,
    /// Notified when there may be new jobs.
    pub wake: Arc<Notify>,
}

impl Store {
    /// Runs a write transaction and wakes the worker. Both happen even if the caller stops waiting.
    ///
    /// # Errors
    /// The error of `work` or of the database.
    pub async fn write<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> error::Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        let Self { db, wake } = self.clone();
        detached(async move {
            let written = db.write(work).await?;
            wake.notify_one();
            Ok(written)
        })
        .await
    }

    /// Runs a read transaction.
    ///
    /// # Errors
    /// The error of `work` or of the database.
    pub async fn read<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> error::Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        Ok(self.db.read(work).await?)
    }
}
