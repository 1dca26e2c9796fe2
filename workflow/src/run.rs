//! Starts the parts of the workflow service.

use std::sync::Arc;
use std::time::Duration;

use access::{Access, KeySource};
use anyhow::Context;
use db_service::{OPTIONAL, Runtime, Settings};
use jobs::lanes::Places;
use outbound::{Outbound, Rules};
use service::program::Program;
use service::{Running, Shutdown};
use tokio::net::TcpListener;
use workflow_document::size::{DOCUMENT_MAX, INPUT_MAX};

use crate::api::{self, App};
use crate::callbacks::CallbackTokens;
use crate::client::ServiceClient;
use crate::config::{self, Config};
use crate::engine::Engine;
use crate::key_file;
use crate::metrics::WorkflowMetrics;
use crate::publisher::Publisher;
use crate::retention::WorkflowRetention;
use crate::sealed_jobs::SealedJobs;
use crate::store::MIGRATIONS;
use crate::worker::Worker;

/// Largest body: a document with its input, and room for the rest.
const BODY_MAX_BYTES: usize = DOCUMENT_MAX + INPUT_MAX + 64 * 1024;
/// Concurrent calls to one service. The limits are high because the operator has chosen the services.
const CONCURRENCY: Places = Places { first: 16, most: 64 };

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
    let database = config.database()?;
    for warning in config::unused_variables().chain(database.warning) {
        tracing::warn!("{warning}");
    }
    let settings = Settings {
        name: Config::NAME,
        service: snapshot::Service::Workflow,
        migrations: MIGRATIONS,
        self_filled_tables: &["secrets"],
        location: database.location,
        ca_file: config.ca_file.as_deref(),
        door: &config.door,
        for_restore: config.for_restore,
        keep_max_gb: config.keep_max_gb,
    };
    let Some(runtime) = Runtime::start(settings, &access, listener, shutdown).await? else {
        return Ok(());
    };
    let key_path = config.secrets_key_file.as_deref();
    let vault = key_file::open(key_path, &runtime.store.db, config.encrypt_payloads).await?;
    let metrics = Arc::new(WorkflowMetrics::new(&runtime.metrics));
    let tokens = CallbackTokens::open(&runtime.store.db).await?;
    let mut engine = Engine::new(Arc::clone(&configured), metrics, vault, tokens.installation());
    engine.has_room = runtime.has_room();
    let engine = Arc::new(engine);
    let client = ServiceClient::new(runtime.store.db.clone(), http, &access, configured);

    let worker = Worker {
        engine: Arc::clone(&engine),
        client: client.clone(),
        tokens: tokens.clone(),
        clock: runtime.clock.clone(),
    };
    runtime.spawn_worker("calls", SealedJobs(worker), CONCURRENCY);
    let keep = Duration::from_hours(24) * config.keep_days;
    runtime.spawn_retention(WorkflowRetention { keep, engine: Arc::clone(&engine) });

    let publisher =
        Publisher { store: runtime.store.clone(), engine: Arc::clone(&engine), clock: runtime.clock.clone() };
    runtime.tasks.spawn("progress", OPTIONAL, |beat, shutdown| publisher.run(beat, shutdown));

    let app = App { store: runtime.store.clone(), engine, client, tokens, clock: runtime.clock.clone() };
    runtime.serve(api::routes().with_state(Arc::new(app)), BODY_MAX_BYTES, &access, None).await;
    Ok(())
}
