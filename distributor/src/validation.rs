//! Checks the payloads of submissions against the schemas of their data types.
//!
//! A submission whose type is not registered costs one look into memory. Other checks run outside the async threads and
//! outside any transaction, because they may take a while.

use std::num::NonZeroUsize;
use std::sync::Arc;

use api_common::TenantId;
use db::Database;
use error::{Error, Result};
use lru::LruCache;
use parking_lot::Mutex;
use serde_json::{Map, Value};
use tokio::sync::Semaphore;

use crate::model::schema::{Budget, Origin, Schema};
use crate::model::with_terms::Submission;
use crate::store::data_types;
use crate::tenant_cache::TenantCache;

/// Most compiled schemas that are kept.
const COMPILED_MAX: NonZeroUsize = NonZeroUsize::new(500).unwrap();
/// Most checks at the same time. Each holds a thread and a parsed payload.
const RUNNING_MAX: usize = 8;

#[derive(Debug)]
pub(crate) struct Validation {
    db: Database,
    tenants: Arc<TenantCache>,
    /// By the version of their data type.
    compiled: Mutex<LruCache<i64, Arc<Schema>>>,
    running: Arc<Semaphore>,
}

impl Validation {
    pub(crate) fn new(db: Database, tenants: Arc<TenantCache>) -> Self {
        Self {
            db,
            tenants,
            compiled: Mutex::new(LruCache::new(COMPILED_MAX)),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
        }
    }

    /// Fails for the first payload that does not meet its schema. `field` names the payload of the submission at an index.
    pub(crate) async fn check(
        &self,
        owner: &TenantId,
        submissions: &[Submission],
        field: fn(usize) -> String,
    ) -> Result<()> {
        let mut checks = Vec::new();
        for (index, submission) in submissions.iter().enumerate() {
            if let Some(schema) = self.schema(owner, &submission.data_type).await? {
                checks.push((field(index), schema, submission.data_type.clone(), submission.payload.clone()));
            }
        }
        if checks.is_empty() {
            return Ok(());
        }
        self.run(move || {
            let mut budget = Budget::of_request();
            let mut checks = checks.iter();
            checks.try_for_each(|(field, schema, name, payload)| schema.check(name, field, payload.get(), &mut budget))
        })
        .await
    }

    /// Fails if a schema cannot be used.
    pub(crate) async fn compile(&self, schema: Map<String, Value>, origin: Origin) -> Result<Schema> {
        self.run(move || Schema::compile(&Value::Object(schema), origin)).await
    }

    async fn schema(&self, owner: &TenantId, name: &str) -> Result<Option<Arc<Schema>>> {
        let Some(version) = self.tenants.data_type_version(owner, name) else {
            return Ok(None);
        };
        let cached = self.compiled.lock().get(&version).cloned();
        if cached.is_some() {
            return Ok(cached);
        }
        // The row may be newer than `version`, which nobody asks for after the next poll.
        let (owner, name) = (owner.clone(), name.to_owned());
        let Some(stored) = self.db.read(move |tx| data_types::find(tx, &owner, &name)).await? else {
            return Ok(None);
        };
        let schema = Arc::new(self.compile(stored.schema, Origin::Database).await?);
        self.compiled.lock().put(version, Arc::clone(&schema));
        Ok(Some(schema))
    }

    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
        let permit = Arc::clone(&self.running).acquire_owned().await.map_err(Error::internal)?;
        let done = tokio::task::spawn_blocking(move || {
            // The work goes on if the client disconnects, so it keeps the permit.
            let _permit = permit;
            work()
        });
        done.await.map_err(Error::internal)?
    }
}
