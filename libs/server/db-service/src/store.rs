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

#[cfg(test)]
mod tests {
    use axum::http::header::RETRY_AFTER;
    use axum::response::IntoResponse;
    use db::DbError;
    use service::http::ApiError;

    #[test]
    fn database_errors_say_whether_to_retry_and_hide_the_database() {
        let text = || "relation secret_table".to_owned();
        for (cause, status, outcome) in [
            (DbError::Unexpected(text()), 500, None),
            (DbError::Conflict(text()), 500, None),
            (DbError::Unavailable(text()), 503, None),
            (DbError::OutcomeUnknown(text()), 503, Some("unknown")),
        ] {
            let error = ApiError::from(error::Error::from(cause));
            let body = error.body();
            assert!(!body.to_string().contains("secret_table"), "{body}");
            let response = error.into_response();
            assert_eq!((response.status().as_u16(), body["outcome"].as_str()), (status, outcome));
            assert_eq!(response.headers().contains_key(RETRY_AFTER), status == 503);
        }
    }
}
