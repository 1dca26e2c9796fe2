//! Starts the parts of the distributor.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use access::{Access, KeySource};
use anyhow::Context;
use db_service::{Location, OPTIONAL, Runtime, SecondServer, Settings};
use domain::fleet_kind::{FleetKind, PerKind};
use jobs::lanes::CAREFUL;
use outbound::Outbound;
use prometheus_client::metrics::gauge::Gauge;
use service::http::Limits;
use service::program::Program;
use service::{Running, Shutdown};
use slo::Spec;
use tokio::net::TcpListener;

use crate::alerts::AlertEvents;
use crate::api::{self, Admission, App};
use crate::channels::{Broker, CertifiedClients, Channels, Jdbc, Kafka, Mailer, Rotations};
use crate::config::Config;
use crate::delivery::AttemptCounters;
use crate::follow::Follower;
use crate::model::events::event::PAYLOAD_MAX;
use crate::monitor::Monitor;
use crate::operations::Storage;
use crate::orders::{Interest, OrderEvents};
use crate::reporting::Generator;
use crate::stream::Streams;
use crate::tenant_cache::TenantCache;
use crate::validation::Validation;
use crate::worker::Worker;
use crate::{grpc, key_file, lists, retention, store};

/// Largest body: a payload, with room for the rest.
const BODY_MAX_BYTES: usize = PAYLOAD_MAX + 64 * 1024;

/// Serves until `shutdown`.
///
/// # Errors
/// When a setting or the database cannot be used. An unreachable KV is not an error.
pub fn run(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    Box::pin(serve(config, listener, shutdown))
}

async fn serve(config: Config, listener: TcpListener, shutdown: Shutdown) -> anyhow::Result<()> {
    let access = Access::new(Config::NAME, &config.door, KeySource::Required(&config.kv_url))?;
    let kv = access.kv(&config.kv_url, kv_client::Options::default()).context("KV_URL (--kv-url)")?;
    let settings = Settings {
        name: Config::NAME,
        service: snapshot::Service::Distributor,
        migrations: store::MIGRATIONS,
        self_filled_tables: store::SELF_FILLED_TABLES,
        location: Location::new(config.database_url.as_deref(), &config.db_file),
        ca_file: config.ca_file.as_deref(),
        door: &config.door,
        for_restore: config.for_restore,
        keep_max_gb: config.keep_max_gb,
    };
    // This comes before the key is read, so that no new key is created for a database that is about to be restored.
    let Some(runtime) = Runtime::start(settings, &access, listener, shutdown.clone()).await? else {
        return Ok(());
    };
    let (db, tasks) = (&runtime.store.db, &runtime.tasks);
    let channels = channels(&config, &shutdown)?;
    let grpc = grpc_server(&config, access.limits(), shutdown.clone()).await?;
    let vault = key_file::open(&config.secrets_key_file, db, config.encrypt_payloads).await;
    let vault = vault.with_context(|| format!("SECRETS_KEY_FILE {:?}", config.secrets_key_file))?;
    let storage = Storage { store: runtime.store.clone(), vault: Arc::new(vault), clock: runtime.clock.clone() };
    let interest = Arc::new(Interest::new(db.clone(), runtime.clock.clone()));
    interest.refresh().await?;
    let tenants = Arc::new(TenantCache::default());
    tenants.refresh(db).await?;
    let reports = Generator::new(
        kv.clone(),
        db.clone(),
        objectives(config.slo_file.as_deref(), config.time_scale)?,
        runtime.clock.clone(),
    );

    let worker = Worker {
        storage: storage.clone(),
        channels: channels.clone(),
        reports: reports.clone(),
        counters: AttemptCounters::new(&runtime.metrics),
    };
    runtime.spawn_worker("deliveries", worker, CAREFUL);
    let follower = Follower {
        kv,
        storage: storage.clone(),
        subscribed: interest.subscribe(),
        room: runtime.has_room(),
        postponed: runtime.metrics.register(
            "records_postponed",
            "Orders and alerts whose events cannot be stored",
            Gauge::default(),
        ),
    };
    tasks.spawn("order events", OPTIONAL, |beat, shutdown| follower.clone().run::<OrderEvents>(beat, shutdown));
    tasks.spawn("alert events", OPTIONAL, |beat, shutdown| follower.run::<AlertEvents>(beat, shutdown));
    let failing_after = Duration::from_secs(config.failing_after_sec.into());
    let monitor = Monitor::new(storage.clone(), failing_after, &runtime.metrics);
    tasks.spawn("destination health", OPTIONAL, |beat, shutdown| monitor.run(beat, shutdown));
    runtime.spawn_retention(retention::Policy { interest: Arc::clone(&interest), has_traces: false.into() });
    tasks.spawn("lists", OPTIONAL, |beat, shutdown| lists::run(db.clone(), beat, shutdown));
    tasks.spawn("tenants", OPTIONAL, |beat, shutdown| Arc::clone(&tenants).run(db.clone(), beat, shutdown));
    let admission = Admission::new(Arc::clone(&tenants));
    let streams = Streams::new(db.clone(), Arc::clone(&storage.vault), Arc::clone(&tenants), shutdown);
    let numbering = Arc::clone(&streams);
    tasks.spawn("streams", OPTIONAL, |beat, shutdown| numbering.run(beat, shutdown));

    let app = App {
        storage,
        channels,
        reports,
        interest,
        streams,
        validation: Validation::new(db.clone(), Arc::clone(&tenants)),
        tenants,
        room: runtime.has_room(),
        tasks: tasks.clone(),
    };
    let routes = api::routes(runtime.metrics.clone(), tasks.clone(), &admission).with_state(Arc::new(app));
    runtime.serve(routes, BODY_MAX_BYTES, &access, grpc).await;
    Ok(())
}

/// Opens the port for gRPC, unless it is off.
async fn grpc_server(config: &Config, limits: Limits, shutdown: Shutdown) -> anyhow::Result<Option<SecondServer>> {
    let Some(addr) = config.grpc_listen else { return Ok(None) };
    let listener = grpc::listen(addr, &config.door).await?;
    Ok(Some(Box::new(|router| Box::pin(grpc::serve(listener, router, limits, shutdown)))))
}

/// The clients for outgoing messages.
fn channels(config: &Config, shutdown: &Shutdown) -> anyhow::Result<Channels> {
    for server in config.ineffective_hosts() {
        tracing::warn!(server, "an entry of ALLOW_HOSTS or STAFF_HOSTS has no effect; expected host:port");
    }
    let ca_file = config.ca_file.as_deref();
    let client = |rules| Outbound::new(rules, ca_file).context("CA_FILE (--ca-file)");
    let mailer = |url| Mailer::new(url, &config.mail_from, ca_file);
    let broker = |url| Broker::new(url, &config.door.security, shutdown);
    Ok(Channels {
        http: client(config.staff_rules())?,
        customer_http: client(config.customer_rules())?,
        certified: CertifiedClients::default(),
        rotations: Rotations::default(),
        mail: config.smtp_url.as_deref().map(mailer).transpose()?,
        broker: config.amqp_url.as_deref().map(broker).transpose()?,
        kafka: Kafka::default(),
        jdbc: Jdbc::default(),
    })
}

/// The objectives for orders.
fn objectives(file: Option<&Path>, time_scale: Option<f64>) -> anyhow::Result<PerKind<Spec>> {
    PerKind::try_new(|kind: FleetKind| Spec::load(file, kind.time_scale(time_scale)))
        .with_context(|| format!("SLO_FILE {:?}", file.unwrap_or(Path::new(""))))
}
