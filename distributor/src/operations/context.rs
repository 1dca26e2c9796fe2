//! Runs operations in transactions.

use std::sync::Arc;

use api_common::TenantId;
use clock::{Clock, Timestamp};
use db::Transaction;
use db_service::Store;
use distributor_api::audit::{AuditAction, AuditDetails};
use error::Result;
use service::http::ApiError;

use crate::model::secrets::vault::Vault;
use crate::store::audit::{self, Resource};

/// A transaction, with what every operation needs beside it.
pub(crate) struct Context<'a> {
    pub(crate) tx: &'a mut dyn Transaction,
    pub(crate) vault: &'a Vault,
    pub(crate) now: Timestamp,
}

impl Context<'_> {
    /// Adds an entry to the audit log.
    pub(crate) fn audit(
        &mut self,
        owner: &TenantId,
        action: AuditAction,
        of: Resource<'_>,
        details: AuditDetails,
    ) -> Result<()> {
        Ok(audit::record(self.tx, owner, action, of, details, self.now)?)
    }
}

/// The database, with the key of its secrets and the clock.
#[derive(Debug, Clone)]
pub(crate) struct Storage {
    pub(crate) store: Store,
    pub(crate) vault: Arc<Vault>,
    pub(crate) clock: Clock,
}

impl Storage {
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut Context<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.store.db.read(self.bind(self.clock.timestamp(), work)).await
    }

    /// Runs the write transaction of a request and wakes the worker, even if the client disconnects.
    pub(crate) async fn write<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut Context<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.store.write(self.bind(self.clock.timestamp(), work)).await
    }

    /// Turns an operation into the work of a transaction. `now` stays the same if the transaction is repeated.
    pub(crate) fn bind<T, F>(
        &self,
        now: Timestamp,
        mut work: F,
    ) -> impl FnMut(&mut dyn Transaction) -> Result<T> + use<T, F>
    where
        F: FnMut(&mut Context<'_>) -> Result<T>,
    {
        let vault = Arc::clone(&self.vault);
        move |tx| work(&mut Context { tx, vault: &vault, now })
    }
}
