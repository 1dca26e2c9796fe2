//! The settings and the names of the data types of all tenants, in memory, so that no request has to read them.
//!
//! Each change increments one number in the database. The distributor that made it reloads before it responds, and the others
//! when they next poll that number.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use api_common::TenantId;
use db::{Database, DbError, Transaction};
use parking_lot::RwLock;
use service::{Heartbeat, Shutdown};

use crate::model::tenants::tenant::TenantSettings;
use crate::store::{data_types, tenants};

/// How long a change by another distributor may go unnoticed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct TenantCache(RwLock<Loaded>);

#[derive(Debug, Default)]
struct Loaded {
    version: i64,
    settings: HashMap<TenantId, Arc<TenantSettings>>,
    /// The version of each data type, by tenant and name.
    data_types: HashMap<TenantId, BTreeMap<String, i64>>,
}

impl Loaded {
    /// None if nothing has changed since the version `known`.
    fn read_if_newer(tx: &mut dyn Transaction, known: i64) -> Result<Option<Self>, DbError> {
        // The version is read first, so the rows are at least as new.
        let mut loaded = Self { version: tenants::version(tx)?, ..Self::default() };
        if loaded.version <= known {
            return Ok(None);
        }
        for settings in tenants::all(tx)? {
            loaded.settings.insert(settings.tenant.clone(), Arc::new(settings));
        }
        for row in data_types::versions(tx)? {
            loaded.data_types.entry(row.owner).or_default().insert(row.name, row.version);
        }
        Ok(Some(loaded))
    }
}

impl TenantCache {
    fn read<T>(&self, read: impl FnOnce(&Loaded) -> T) -> T {
        read(&self.0.read())
    }

    pub(crate) fn settings(&self, tenant: &str) -> Arc<TenantSettings> {
        let own = self.read(|loaded| loaded.settings.get(tenant).cloned());
        own.unwrap_or_else(|| Arc::new(TenantSettings::defaults(tenant.into())))
    }

    /// None if the tenant has not registered this data type.
    pub(crate) fn data_type_version(&self, tenant: &str, name: &str) -> Option<i64> {
        self.read(|loaded| loaded.data_types.get(tenant)?.get(name).copied())
    }

    pub(crate) fn data_type_names(&self, tenant: &str) -> Vec<String> {
        self.read(|loaded| loaded.data_types.get(tenant).into_iter().flat_map(BTreeMap::keys).cloned().collect())
    }

    pub(crate) async fn refresh(&self, db: &Database) -> Result<(), DbError> {
        let known = self.read(|loaded| loaded.version);
        if let Some(new) = db.read(move |tx| Loaded::read_if_newer(tx, known)).await? {
            let mut loaded = self.0.write();
            // A refresh that began later may have ended first.
            if new.version > loaded.version {
                *loaded = new;
            }
        }
        Ok(())
    }

    /// Polls for changes until the stop.
    pub(crate) async fn run(self: Arc<Self>, db: Database, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        while shutdown.sleep(POLL_INTERVAL).await {
            match self.refresh(&db).await {
                Ok(()) => beat.ok(),
                Err(error) => beat.failed(error),
            }
        }
    }
}
