//! Starts the parts of the distributor and stops them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use access::{Access, KeySource};
use anyhow::Context;
use jobs::{Clock, Database, Figures, Worker};
use outbound::Outbound;
use outbound::tls::client_config;
use requests::{Store, with_own_errors};
use service::http::{Server, serve_router};
use service::metrics::Metrics;
use service::program::Program;
use service::{Running, Shutdown, Tasks};
use slo::Spec;
use snapshot::{Service, Snapshots};
use tokio::net::TcpListener;
use tokio::sync::{Notify, Semaphore, watch};

use crate::api::{self, App};
use crate::channels::{Broker, Channels, Mailer};
use crate::config::Config;
use crate::delivery::Deliverer;
use crate::event::PAYLOAD_MAX;
use crate::orders::{Interest, OrderEvents};
use crate::reporting::{READERS, Source};
use crate::stream::Streams;
use crate::sweep::Sweeper;
use crate::tables::TABLES;
use crate::vault::Vault;

/// Largest body: a payload, with room for the rest.
const BODY_MAX_BYTES: usize = PAYLOAD_MAX + 64 * 1024;
/// The distributor is not ready if the worker has not polled for jobs for this long.
const JOBS_MAX_SILENCE: Duration = Duration::from_mins(2);
/// For loops that the distributor can work without. `/ready` still shows their failures.
const NEVER: Duration = Duration::MAX;
/// Tables that have rows although nothing was registered or submitted. A restore may overwrite them.
const SELF_FILLED_TABLES: &[&str] = &["stream_head", "streams"];

/// Serves until `shutdown`.
///
/// # Errors
/// When a setting or the database cannot be used. An unreachable KV is not an error.
pub fn run(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    Box::pin(serve(config, listener, shutdown))
}

async fn serve(config: Config, listener: TcpListener, shutdown: Shutdown) -> anyhow::Result<()> {
    let access = Access::new(Config::NAME, &config.door, KeySource::Required(&config.kv_url))?;
    let kv = access
        .kv(&config.kv_url, kv_client::Options::default())
        .context("KV_URL (--kv-url)")?;
    let db = open_database(&config).await?;
    let snapshots = Snapshots::new(Service::Distributor, db.clone(), TABLES, SELF_FILLED_TABLES);
    // This comes before the key is read, so that no new key is created for a database that is about to be restored.
    if config.for_restore || snapshots.is_half_restored().await? {
        snapshots.serve_restore(listener, &access, shutdown).await;
        db.close().await;
        return Ok(());
    }
    let channels = channels(&config, &shutdown)?;
    let vault = Vault::for_database(&config.secrets_key_file, &db)
        .await
        .with_context(|| format!("SECRETS_KEY_FILE {:?}", config.secrets_key_file))?;
    let vault = Arc::new(vault);
    let metrics = Metrics::new(Config::NAME);
    let tasks = Tasks::new(shutdown.clone());
    access.start(&tasks);
    db.watch(&tasks);
    let clock = Clock::system();
    let wake = Arc::new(Notify::new());
    // The setting is positive, and no file is larger than the value at which the cast saturates.
    #[expect(clippy::cast_possible_truncation, reason = "it stops at the largest number")]
    let keep_max_bytes = (config.keep_max_gb * 1e9) as i64;
    let (has_room, room) = watch::channel(true);
    let interest = Arc::new(Interest::new(db.clone(), clock.clone()));
    interest.look().await?;

    let reports = Source {
        kv: kv.clone(),
        db: db.clone(),
        objectives: Arc::new(objectives(config.slo_file.as_deref())?),
        readers: Arc::new(Semaphore::new(READERS)),
    };
    let deliverer = Deliverer::new(
        db.clone(),
        Arc::clone(&vault),
        channels.clone(),
        reports.clone(),
        clock.clone(),
        &metrics,
    );
    let worker = Worker::new(db.clone(), Arc::new(deliverer), clock.clone(), Arc::clone(&wake));
    tasks.spawn("deliveries", JOBS_MAX_SILENCE, |beat, shutdown| {
        worker.run(beat, shutdown)
    });
    let events = OrderEvents {
        kv,
        db: db.clone(),
        vault: Arc::clone(&vault),
        clock: clock.clone(),
        wake: Arc::clone(&wake),
        subscribed: interest.subscribe(),
        room: room.clone(),
    };
    tasks.spawn("order events", NEVER, |beat, shutdown| events.run(beat, shutdown));
    let sweeper = Sweeper {
        db: db.clone(),
        clock: clock.clone(),
        interest: Arc::clone(&interest),
        keep_max_bytes,
        figures: Figures::new(&metrics),
        has_room,
    };
    tasks.spawn("sweep", NEVER, |beat, shutdown| sweeper.run(beat, shutdown));

    let streams = Streams::new(db.clone(), shutdown.clone());
    let numbering = Arc::clone(&streams);
    tasks.spawn("streams", NEVER, |beat, shutdown| numbering.run(beat, shutdown));

    let app = Arc::new(App {
        store: Store { db: db.clone(), wake },
        vault,
        channels,
        reports,
        clock,
        interest,
        streams,
        room,
        tasks: tasks.clone(),
    });
    let routes = api::routes(metrics.clone()).with_state(app).merge(snapshots.routes());
    let router = Server::new(tasks.clone(), metrics, BODY_MAX_BYTES, access.guard()).router(routes);
    serve_router(listener, with_own_errors(router), access.limits(), shutdown).await;
    tasks.stop().await;
    db.close().await;
    Ok(())
}

async fn open_database(config: &Config) -> anyhow::Result<Database> {
    Ok(match &config.database_url {
        Some(url) => Database::postgres(url, Config::NAME, TABLES, client_config(config.ca_file.as_deref())?).await?,
        None => {
            service::auth::keep_closed(&config.door.security, &config.db_file)?;
            Database::sqlite(&config.db_file, TABLES).await?
        }
    })
}

/// The clients for outgoing messages.
fn channels(config: &Config, shutdown: &Shutdown) -> anyhow::Result<Channels> {
    for server in config.ineffective_hosts() {
        tracing::warn!(
            server,
            "an entry of ALLOW_HOSTS or STAFF_HOSTS has no effect; expected host:port"
        );
    }
    let ca_file = config.ca_file.as_deref();
    let client = |rules| Outbound::new(rules, ca_file).context("CA_FILE (--ca-file)");
    let mailer = |url| Mailer::new(url, &config.mail_from, ca_file);
    let broker = |url| Broker::new(url, &config.door.security, shutdown);
    Ok(Channels {
        http: client(config.staff_rules())?,
        customer_http: client(config.customer_rules())?,
        mail: config.smtp_url.as_deref().map(mailer).transpose()?,
        broker: config.amqp_url.as_deref().map(broker).transpose()?,
    })
}

/// The objectives for orders.
fn objectives(file: Option<&Path>) -> anyhow::Result<Spec> {
    let Some(file) = file else { return Ok(Spec::default()) };
    let read = || anyhow::Ok(Spec::parse(&std::fs::read_to_string(file)?)?);
    read().with_context(|| format!("SLO_FILE {file:?}"))
}
