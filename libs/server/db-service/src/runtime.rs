//! Starts the parts that both services have, and stops them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use access::Access;
use anyhow::Context;
use axum::Router;
use clock::Clock;
use db::{Database, Migrations};
use futures_util::future::{BoxFuture, OptionFuture, join};
use jobs::lanes::Places;
use jobs::{Figures, Handler, Worker};
use outbound::tls::client_config;
use service::auth::keep_closed;
use service::http::{Routes, Server, serve_router, with_coded_errors};
use service::metrics::Metrics;
use service::origin_check::DoorArgs;
use service::{Shutdown, Tasks};
use snapshot::Snapshots;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::location::Location;
use crate::retention::{Retention, SizeLimit, Sweeper};
use crate::store::Store;

/// The longest silence of a loop that the service can work without. `/ready` still shows its failures.
pub const OPTIONAL: Duration = Duration::MAX;
/// The service is not ready if its worker has not polled for jobs for this long.
const WORKER_MAX_SILENCE: Duration = Duration::from_mins(2);

/// A server of another protocol. It gets the routes with all their checks, and serves until shutdown.
pub type SecondServer = Box<dyn FnOnce(Router) -> BoxFuture<'static, ()> + Send>;

/// What [`Runtime::start`] needs to know of a service.
#[derive(Debug)]
pub struct Settings<'a> {
    /// The prefix of its metrics, and its schema in PostgreSQL.
    pub name: &'static str,
    /// Which backup routes it serves.
    pub service: snapshot::Service,
    /// Its tables.
    pub migrations: Migrations,
    /// Tables that have rows although nobody has used the service. A restore may overwrite them.
    pub self_filled_tables: &'static [&'static str],
    /// Its database.
    pub location: Location,
    /// `CA_FILE`
    pub ca_file: Option<&'a Path>,
    /// Who is let in.
    pub door: &'a DoorArgs,
    /// `FOR_RESTORE`
    pub for_restore: bool,
    /// `KEEP_MAX_GB`
    pub keep_max_gb: f64,
}

impl Settings<'_> {
    async fn open_database(&self) -> anyhow::Result<Database> {
        let postgres =
            async |url: &str| Database::postgres(url, self.name, self.migrations, client_config(self.ca_file)?).await;
        match &self.location {
            Location::File(file) => {
                keep_closed(&self.door.security, file)?;
                Database::sqlite(file, self.migrations).await
            }
            Location::Url(url) => postgres(url).await,
            Location::Parts(url) => postgres(url).await.context("the server in DB_HOST (--db-host)"),
        }
    }
}

/// A service whose database is open. [`Self::start`] spawns no task, so dropping it after an error frees the database.
#[derive(Debug)]
pub struct Runtime {
    /// The database.
    pub store: Store,
    /// The wall clock.
    pub clock: Clock,
    /// What `/metrics` shows.
    pub metrics: Metrics,
    /// The background loops, which `/ready` shows.
    pub tasks: Tasks,
    snapshots: Snapshots,
    limit: SizeLimit,
    has_room: watch::Sender<bool>,
    listener: TcpListener,
    shutdown: Shutdown,
}

impl Runtime {
    /// Opens and migrates the database. With `FOR_RESTORE`, or if a restore is unfinished, it serves only restores until
    /// `shutdown` and returns `None`.
    ///
    /// # Errors
    /// The database cannot be used.
    pub fn start<'a>(
        settings: Settings<'a>,
        access: &'a Access,
        listener: TcpListener,
        shutdown: Shutdown,
    ) -> BoxFuture<'a, anyhow::Result<Option<Self>>> {
        Box::pin(async move {
            let db = settings.open_database().await?;
            let snapshots =
                Snapshots::new(settings.service, db.clone(), settings.migrations, settings.self_filled_tables);
            if settings.for_restore || snapshots.is_half_restored().await? {
                snapshots.serve_restore(listener, access, shutdown).await;
                db.close().await;
                return Ok(None);
            }
            let wake = Arc::default();
            Ok(Some(Self {
                store: Store { db, wake },
                clock: Clock::system(),
                metrics: Metrics::new(settings.name),
                tasks: Tasks::new(shutdown.clone()),
                snapshots,
                limit: SizeLimit::from_gb(settings.keep_max_gb),
                has_room: watch::Sender::new(true),
                listener,
                shutdown,
            }))
        })
    }

    /// False while the database exceeds `KEEP_MAX_GB` and nothing more can be deleted.
    #[must_use]
    pub fn has_room(&self) -> watch::Receiver<bool> {
        self.has_room.subscribe()
    }

    /// Runs the jobs of the database. `name` is the worker's check in `/ready`.
    pub fn spawn_worker(&self, name: &'static str, handler: impl Handler, places: Places) {
        let Store { db, wake } = self.store.clone();
        let worker = Worker::new(db, Arc::new(handler), self.clock.clone(), wake).with_places(places);
        self.tasks.spawn(name, WORKER_MAX_SILENCE, |beat, shutdown| worker.run(beat, shutdown));
    }

    /// Deletes rows as `retention` says, and updates the metrics of the queue and of the database's size.
    pub fn spawn_retention(&self, retention: impl Retention) {
        let sweeper = Sweeper {
            retention: Arc::new(retention),
            db: self.store.db.clone(),
            clock: self.clock.clone(),
            limit: self.limit,
            figures: Figures::new(&self.metrics),
            has_room: self.has_room.clone(),
        };
        self.tasks.spawn("sweep", OPTIONAL, |beat, shutdown| sweeper.run(beat, shutdown));
    }

    /// Serves `routes` and the backup routes until shutdown. Once it and the `second` server have ended, it stops the loops and
    /// closes the database.
    pub fn serve(
        self,
        routes: Routes,
        body_max_bytes: usize,
        access: &Access,
        second: Option<SecondServer>,
    ) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            access.start(&self.tasks);
            self.store.db.watch(&self.tasks);
            let server = Server::new(self.tasks.clone(), self.metrics, body_max_bytes, access.guard());
            let router = with_coded_errors(server.router(routes.merge(self.snapshots.routes())));
            let second = OptionFuture::from(second.map(|second| second(router.clone())));
            join(serve_router(self.listener, router, access.limits(), self.shutdown), second).await;
            self.tasks.stop().await;
            self.store.db.close().await;
        })
    }
}
