//! Starts all parts of the gateway and stops them in the right order.

use std::sync::Arc;
use std::time::Duration;

use access::{Access, KeySource};
use anyhow::Context;
use bus::{Bus, Topic};
use kv_client::Options;
use service::http::{Server, Traced, serve_router};
use service::metrics::Metrics;
use service::program::Program;
use service::{Running, Shutdown, Tasks};
use tokio::net::TcpListener;

use crate::alerts::Reconciler;
use crate::app::App;
use crate::archive::Copier;
use crate::clock::system_clock;
use crate::cluster::{self, ClusterView};
use crate::config::Config;
use crate::dashboard::playback;
use crate::feed::{self, FrameTimes};
use crate::order_index::IndexMaintainer;
use crate::orders::deliveries_index;
use crate::orders::notifications::{self, NotificationSender};
use crate::orders::routes::ORDER_MAX_BYTES;
use crate::overview::recent_events;
use crate::removal::Sweeper;
use crate::routes::{routes, slashes};
use crate::{fleet_kind, idempotency, stats, zones};

/// Longest wait for a silent kvfront: most requests have two seconds in all.
const KV_TIMEOUT: Duration = Duration::from_secs(2);
/// How long each silent kvfront may delay the start.
const URL_CHECK_TIMEOUT: Duration = Duration::from_millis(300);
/// After this long without a written index the gateway is not ready. It is longer than the limit of
/// the check `kv`, because the index fails only when the KV does.
const INDEX_MAX_SILENCE: Duration = Duration::from_secs(60);
/// The time limit of optional loops, which never make the gateway unready. `/ready` still shows their failures.
const NEVER: Duration = Duration::MAX;

/// Serves until `shutdown`, with RabbitMQ (`config.rabbit_url`) as the bus.
///
/// # Errors
/// When a setting cannot be used. An unreachable KV or broker is not an error.
pub fn run_with_rabbit(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    let (url, broker) = (config.rabbit_url.clone(), config.broker.clone());
    bus::serve_with_rabbit(&url, &broker, config.door.security.clone(), |bus| run(config, listener, bus, shutdown))
}

/// Serves until `shutdown`. Then it completes the requests in progress, writes the ids that wait for the index,
/// and returns.
///
/// # Errors
/// When a setting cannot be used. An unreachable KV or broker is not an error.
pub fn run(config: Config, listener: TcpListener, bus: Arc<dyn Bus>, shutdown: Shutdown) -> Running {
    Box::pin(serve(config, listener, bus, shutdown))
}

/// Serves only `/chaos` until `shutdown`. So a system can be repaired from the page while all its gateways are stopped.
///
/// # Errors
/// When a setting cannot be used.
pub fn run_switches(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    Box::pin(async move {
        let access = Access::new(Config::NAME, &config.door, KeySource::Required(&config.kv_url))?;
        let tasks = Tasks::new(shutdown.child());
        access.start(&tasks);
        let routes = cluster::chaos_routes(ClusterView::new(&config, access.credentials()), system_clock());
        let server =
            Server::new(tasks.clone(), Metrics::new(Config::NAME), cluster::CHAOS_BODY_MAX_BYTES, access.guard());
        serve_router(listener, server.router(routes), access.limits(), shutdown).await;
        tasks.stop().await;
        Ok(())
    })
}

async fn serve(config: Config, listener: TcpListener, bus: Arc<dyn Bus>, shutdown: Shutdown) -> anyhow::Result<()> {
    if let Some(files) = service::files::raise_limit() {
        tracing::info!(files, viewers = config.events_viewers_max, "open file limit");
    }
    let options = Options { request_timeout: KV_TIMEOUT, ..Options::default() };
    let access = Access::new(Config::NAME, &config.door, KeySource::Required(&config.kv_url))?;
    let kv = access.kv(&config.kv_url, options).context("KV_URL (--kv-url)")?;
    // A kvstore would acknowledge orders with a single copy.
    kv.check_urls(URL_CHECK_TIMEOUT).await.context("KV_URL (--kv-url)")?;
    let metrics = Metrics::new("gateway");
    let tasks = Tasks::new(shutdown.clone());
    let tracer = config.traces.start(Config::NAME, &metrics, &tasks)?;
    let (sender, queue) = NotificationSender::new(&metrics);
    let app = App::new(&config, &access, kv, sender.clone(), &metrics)?;
    access.start(&tasks);
    zones::start(&app.zones, &tasks);
    tasks.spawn("fleet kind", NEVER, |beat, shutdown| {
        fleet_kind::follow(app.kind_switch.kind.clone(), app.feed.clone(), beat, shutdown)
    });

    // These two loops outlast the server, because requests in progress still give them work.
    let drained = Shutdown::new();
    tasks.spawn("index", INDEX_MAX_SILENCE, |beat, _| {
        deliveries_index::run(app.kv.clone(), app.orders.index.clone(), beat, drained.clone())
    });
    let statuses = Topic::broadcast(config.delivery_status_queue.clone());
    let topics =
        notifications::Topics { requests: Topic::work(config.delivery_req_queue.clone()), statuses: statuses.clone() };
    tasks
        .spawn("hints", NEVER, |beat, _| notifications::run(bus.clone(), topics, sender, queue, beat, drained.clone()));

    tasks.spawn("delivery status", NEVER, |beat, shutdown| {
        let (recent, clock) = (app.overview.recent.clone(), app.clock.clone());
        recent_events::run(bus.clone(), statuses, recent, clock, beat, shutdown)
    });
    let copier = start_order_maintenance(&config, &app, access.is_closed(), &metrics, &tasks);
    start_monitoring(&config, &app, copier, &metrics, &tasks);

    let routes = routes(app, &config, &access, bus);
    let server = Server::new(tasks.clone(), metrics, ORDER_MAX_BYTES, access.guard());
    let router = server.traced(Traced::Beginning(tracer)).router(routes);
    serve_router(listener, slashes::normalize_paths(router), access.limits(), shutdown).await;
    drained.stop();
    tasks.stop().await;
    Ok(())
}

/// Starts the loops that index, archive and remove orders, and those for idempotency keys. The caller must pass changes of orders to the
/// returned copier.
fn start_order_maintenance(
    config: &Config,
    app: &App,
    is_closed: bool,
    metrics: &Metrics,
    tasks: &Tasks,
) -> Option<Arc<Copier>> {
    let App { kv, clock, .. } = app;
    let maintainer = IndexMaintainer::new(kv.clone(), clock.clone());
    tasks.spawn("order index", NEVER, |beat, shutdown| maintainer.run(beat, shutdown));
    tasks.spawn("idempotency sweep", NEVER, |beat, shutdown| {
        idempotency::sweep(kv.clone(), clock.clone(), beat, shutdown)
    });
    if is_closed {
        let (orders, now) = (app.orders.clone(), clock());
        tasks.spawn("open idempotency keys", NEVER, async move |beat, shutdown| {
            beat.ok();
            let scan = orders.pre_secure_entries.scan(&orders.kv, now);
            shutdown.token().run_until_cancelled(scan).await;
        });
    }
    if let Some(keep_hours) = config.history.keep_delivered_hours {
        let help = "Ended orders that this gateway removed from the KV";
        let sweeper = Sweeper {
            kv: kv.clone(),
            archive: app.archive.clone(),
            keep_hours,
            started_at: clock(),
            clock: clock.clone(),
            removed: metrics.register("orders_removed", help, Default::default()),
        };
        tasks.spawn("removal", NEVER, |beat, shutdown| sweeper.run(beat, shutdown));
    }
    let copier = Arc::new(Copier::new(kv.clone(), app.archive.clone()?, clock.clone()));
    tasks.spawn("archive", NEVER, |beat, shutdown| copier.clone().run(beat, shutdown));
    Some(copier)
}

/// Starts the loops behind `/events`, `/alerts`, `/stats` and `/playback`.
fn start_monitoring(config: &Config, app: &App, copier: Option<Arc<Copier>>, metrics: &Metrics, tasks: &Tasks) {
    let App { kv, clock, zones, .. } = app;
    tasks.spawn("drone changes", NEVER, |beat, shutdown| {
        let observer = app.alerts.observer.clone();
        feed::follow_drones(kv.clone(), zones.clone(), observer, app.feed.clone(), beat, shutdown)
    });
    tasks.spawn("delivery changes", NEVER, |beat, shutdown| {
        let deadlines = app.alerts.deadlines.clone();
        feed::follow_deliveries(kv.clone(), app.stats.clone(), app.feed.clone(), deadlines, copier, beat, shutdown)
    });
    tasks.spawn("cluster", NEVER, |beat, shutdown| {
        let (feed, store) = (app.feed.clone(), app.alerts.store.clone());
        feed::follow_cluster(kv.clone(), zones.clone(), feed, store, clock.clone(), beat, shutdown)
    });
    let reconciler = Reconciler::new(app.alerts.clone(), metrics);
    tasks.spawn("alerts", NEVER, |beat, shutdown| reconciler.run(beat, shutdown));
    let frames = FrameTimes {
        interval: Duration::from_millis(config.events_interval_ms),
        keep_alive: Duration::from_secs_f64(config.events_heartbeat_sec),
    };
    tasks.spawn("event frames", NEVER, |beat, shutdown| {
        feed::make_frames(app.feed.clone(), clock.clone(), frames, beat, shutdown)
    });
    tasks.spawn("stats", NEVER, |beat, shutdown| stats::run(app.stats.clone(), beat, shutdown));
    tasks.spawn("playback", NEVER, |beat, shutdown| {
        let (recording, feed, stats) = (app.recording.clone(), app.feed.clone(), app.stats.clone());
        playback::record(recording, feed, stats, zones.clone(), clock.clone(), beat, shutdown)
    });
}
