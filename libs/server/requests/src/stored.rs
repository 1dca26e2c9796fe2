//! What a service stores: transactions for its API, and JSON in columns.

use std::sync::Arc;

use db::{Database, DbError, Transaction};
use serde::Serialize;
use service::http::ApiError;
use tokio::sync::Notify;

use crate::Refusal;

/// The database of a service, and its worker.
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
    /// The [`Refusal`] of `work`, or a database error.
    pub async fn write<T: Send + 'static>(
        &self,
        mut work: impl FnMut(&mut dyn Transaction) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, ApiError> {
        let Self { db, wake } = self.clone();
        db_service::Store { db, wake }.write(move |tx| Ok(work(tx)?)).await
    }

    /// Reads the database.
    ///
    /// # Errors
    /// The [`Refusal`] of `work`, or a database error.
    pub async fn read<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut dyn Transaction) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, ApiError> {
        Ok(self.db.read(work).await?)
    }
}

/// Reads JSON that this program has stored.
///
/// # Errors
/// The text does not parse as `T`, which means that something else has changed it.
pub fn json<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, DbError> {
    serde_json::from_str(text).map_err(|error| DbError::Unexpected(error.to_string()))
}

/// Serializes a value as JSON. That cannot fail for maps and lists of strings; a failure gives an empty string.
#[must_use]
pub fn text<T: Serialize>(value: &T) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
