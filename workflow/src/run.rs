//! Starts the parts of the workflow service and stops them.

use std::sync::Arc;
use std::time::Duration;

use access::{Access, KeySource};
use anyhow::Context;
use jobs::lanes::Places;
use jobs::{Clock, Figures, Worker};
use outbound::{Outbound, Rules};
use requests::{Store, with_own_errors};
use service::http::{Server, serve_router};
use service::metrics::Metrics;
use service::program::Program;
use service::{Running, Shutdown, Tasks};
use snapshot::Snapshots;
use tokio::net::TcpListener;
use tokio::sync::{Notify, watch};

use crate::api::{self, App};
use crate::callbacks::Callbacks;
use crate::caller::Caller;
use crate::config::{self, Config};
use crate::core::document::DOCUMENT_MAX;
use crate::database;
use crate::engine::Engine;
use crate::metrics::WorkflowMetrics;
use crate::sending::Services;
use crate::starts::INPUT_MAX;
use crate::sweep::Sweeper;
use crate::tables::TABLES;

/// Largest body: a document with its input, and room for the rest.
const BODY_MAX_BYTES: usize = DOCUMENT_MAX + INPUT_MAX + 64 * 1024;
/// The service is not ready if its worker has not polled for jobs for this long.
const JOBS_MAX_SILENCE: Duration = Duration::from_mins(2);
/// For loops that the service can work without. `/ready` still shows their failures.
const NEVER: Duration = Duration::MAX;
/// Concurrent calls to one service. The limits are high because the operator has chosen the services.
const PLACES: Places = Places { first: 16, most: 64 };

/// Serves until `shutdown`.
///
/// # Errors
/// When a setting or the database cannot be used.
pub fn run(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    Box::pin(serve(config, listener, shutdown))
}

async fn serve(config: Config, listener: TcpListener, shutdown: Shutdown) -> anyhow::Result<()> {
    let access = Access::new(Config::NAME, &config.door, KeySource::Required(&config.kv_url))?;
    let configured = Arc::new(config.services()?);
    let http = Outbound::new(Rules::everything(), config.ca_file.as_deref()).context("CA_FILE (--ca-file)")?;
    for warning in config::unused_variables() {
        tracing::warn!("{warning}");
    }
    let db = database::open(&config).await?;
    let snapshots = Snapshots::new(snapshot::Service::Workflow, db.clone(), TABLES, &["secrets"]);
    if config.for_restore || snapshots.is_half_restored().await? {
        snapshots.serve_restore(listener, &access, shutdown).await;
        db.close().await;
        return Ok(());
    }
    let metrics = Metrics::new(Config::NAME);
    let figures = WorkflowMetrics::new(&metrics);
    let tasks = Tasks::new(shutdown.clone());
    access.start(&tasks);
    db.watch(&tasks);
    let (clock, wake, engine) = (Clock::system(), Arc::new(Notify::new()), Arc::new(Engine::default()));

    let services = Services::new(db.clone(), http, &access, Arc::clone(&configured));
    let callbacks = Arc::new(Callbacks::open(&db).await?);
    let caller = Caller {
        services: services.clone(),
        engine: Arc::clone(&engine),
        callbacks: Arc::clone(&callbacks),
        clock: clock.clone(),
        metrics: figures.clone(),
    };
    let worker = Worker::new(db.clone(), Arc::new(caller), clock.clone(), Arc::clone(&wake)).with_places(PLACES);
    tasks.spawn("calls", JOBS_MAX_SILENCE, |beat, shutdown| worker.run(beat, shutdown));
    // The cast saturates, and no file is that large.
    #[expect(clippy::cast_possible_truncation, reason = "it stops at the largest number")]
    let keep_max_bytes = (config.keep_max_gb * 1e9) as i64;
    let (room, has_room) = watch::channel(true);
    let sweeper = Sweeper {
        db: db.clone(),
        clock: clock.clone(),
        keep_days: config.keep_days,
        keep_max_bytes,
        figures: Figures::new(&metrics),
        metrics: figures.clone(),
        has_room: room,
    };
    tasks.spawn("sweep", NEVER, |beat, shutdown| sweeper.run(beat, shutdown));

    let app = Arc::new(App {
        store: Store { db: db.clone(), wake },
        engine,
        configured,
        clock,
        metrics: figures,
        services,
        callbacks,
        has_room,
    });
    let routes = api::routes().with_state(app).merge(snapshots.routes());
    let router = Server::new(tasks.clone(), metrics, BODY_MAX_BYTES, access.guard()).router(routes);
    serve_router(listener, with_own_errors(router), access.limits(), shutdown).await;
    tasks.stop().await;
    db.close().await;
    Ok(())
}
