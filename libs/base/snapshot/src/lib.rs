//! Saves and restores the database of a running service, for `dronedispatch backup` and `restore`.
//!
//! A snapshot has the rows of all tables at one moment. The tables come from the database's catalog, so a new migration needs no
//! change here, and a snapshot of SQLite can be restored into PostgreSQL and back.
//!
//! A service accepts a restore only while nothing else of it runs ([`Snapshots::serve_restore`]). So no worker acts on half of the
//! rows, and no cache outlives them.
//!
//! - [`protocol`]: the bodies. `api` serves the routes, and [`client`] calls them.
//! - `tables`: the tables of a database. `export` reads their rows, `import` writes them.

mod api;
pub mod client;
mod export;
mod import;
pub mod protocol;
mod tables;

use std::sync::Arc;

use access::Access;
use db::{Database, DbError, Migrations};
use futures_util::future::BoxFuture;
use service::Shutdown;
use service::http::Routes;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

pub use crate::api::{TAG, table};
pub use crate::protocol::Service;
use crate::tables::Schema;

/// Snapshots that are read at the same time. Each occupies a thread and a connection to the database.
const EXPORTS_MAX: usize = 2;

/// The backup routes of one service. Clones share them.
#[derive(Debug, Clone)]
pub struct Snapshots {
    service: Service,
    db: Database,
    schema: Schema,
    exports: Arc<Semaphore>,
    accepts_restore: bool,
}

impl Snapshots {
    /// `self_filled` names the tables that have rows although nobody has used the service. A database with rows only there counts as
    /// empty.
    #[must_use]
    pub fn new(service: Service, db: Database, migrations: Migrations, self_filled: &'static [&'static str]) -> Self {
        Self {
            service,
            schema: Schema {
                migrations,
                self_filled,
                is_postgres: db.is_shared(),
            },
            db,
            exports: Arc::new(Semaphore::new(EXPORTS_MAX)),
            accepts_restore: false,
        }
    }

    /// The routes that a running service has. All need the role `admin`.
    pub fn routes(&self) -> Routes {
        api::routes(self)
    }

    /// Whether a restore has begun and not finished. The service must then run [`Self::serve_restore`] and nothing else.
    ///
    /// # Errors
    /// Those of the database.
    pub fn is_half_restored(&self) -> BoxFuture<'_, Result<bool, DbError>> {
        let schema = self.schema;
        Box::pin(self.db.read(move |tx| import::is_unfinished(tx, schema)))
    }

    /// Serves backups and restores until `shutdown`. The service is not ready, and the rest of its API responds with 503.
    pub fn serve_restore(self, listener: TcpListener, access: &Access, shutdown: Shutdown) -> BoxFuture<'_, ()> {
        let snapshots = Self {
            accepts_restore: true,
            ..self
        };
        Box::pin(api::serve_restore(snapshots, listener, access, shutdown))
    }
}
