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

use crate::alerts::{Board, Keeper, Observer, Promises};
use crate::api::routes::{ORDER_MAX_BYTES, routes};
use crate::api::slashes;
use crate::app::{App, OrderCounters};
use crate::clock::system_clock;
use crate::cluster::{self, ClusterView, Dispatchers};
use crate::config::Config;
use crate::dashboard::page::Pages;
use crate::dashboard::playback::{self, Recording};
use crate::feed::{self, Feed, FrameTimes};
use crate::history::{Archive, Copier, Sweeper};
use crate::kv::quorum::Quorum;
use crate::order_index::Upkeep;
use crate::orders::idempotency::{self, OpenEntries};
use crate::orders::index::{self, IndexQueue};
use crate::orders::listing::Listing;
use crate::orders::notifications::{self, NotificationSender};
use crate::orders::status::{self, RecentEvents};
use crate::orders::weight::WeightLimit;
use crate::report::{self, Reports};
use crate::stats::{self, Stats};
use crate::zones::{self, Zones};

/// Longest wait for a silent kvfront: most requests have two seconds in all.
const KV_TIMEOUT: Duration = Duration::from_secs(2);
/// How long each silent kvfront may delay the start.
const URL_CHECK_TIMEOUT: Duration = Duration::from_millis(300);
/// After this long without a written index the gateway is not ready. It is longer than the limit of
/// the check `kv`, because the index fails only when the KV does.
const INDEX_MAX_SILENCE: Duration = Duration::from_secs(60);
/// For loops that the gateway can work without. `/ready` still shows their failures.
const NEVER: Duration = Duration::MAX;

/// Serves until `shutdown`, with RabbitMQ (`config.rabbit_url`) as the bus.
///
/// # Errors
/// When a setting cannot be used. An unreachable KV or broker is not an error.
pub fn run_with_rabbit(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    let (url, broker) = (config.rabbit_url.clone(), config.broker.clone());
    bus::serve_with_rabbit(&url, &broker, config.door.security.clone(), |bus| {
        run(config, listener, bus, shutdown)
    })
}

/// Serves until `shutdown`. Then it answers the requests under way, writes the ids that wait for the index,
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
        let routes = cluster::only_switches(ClusterView::new(&config, access.credentials()), system_clock());
        let server = Server::new(
            tasks.clone(),
            Metrics::new(Config::NAME),
            cluster::CHAOS_BODY_MAX_BYTES,
            access.guard(),
        );
        serve_router(listener, server.router(routes), access.limits(), shutdown).await;
        tasks.stop().await;
        Ok(())
    })
}

async fn serve(config: Config, listener: TcpListener, bus: Arc<dyn Bus>, shutdown: Shutdown) -> anyhow::Result<()> {
    if let Some(files) = service::files::raise_limit() {
        tracing::info!(files, viewers = config.events_viewers_max, "open file limit");
    }
    let options = Options {
        request_timeout: KV_TIMEOUT,
        ..Options::default()
    };
    let access = Access::new(Config::NAME, &config.door, KeySource::Required(&config.kv_url))?;
    let kv = access.kv(&config.kv_url, options).context("KV_URL (--kv-url)")?;
    // A kvstore would acknowledge orders with a single copy.
    kv.check_urls(URL_CHECK_TIMEOUT).await.context("KV_URL (--kv-url)")?;
    let metrics = Metrics::new("gateway");
    let tasks = Tasks::new(shutdown.clone());
    let tracer = config.traces.start(Config::NAME, &metrics, &tasks)?;
    // Signalled once no order can arrive any more.
    let drained = Shutdown::new();
    let clock = system_clock();
    let cluster_view = ClusterView::new(&config, access.credentials());
    let pages = Pages::new(
        config.tiles()?,
        config.tile_attribution.as_deref().unwrap_or_default(),
        access.is_closed(),
    )?;
    let cluster_clock = Arc::clone(&clock);
    let slo = Arc::new(config.slo()?);
    let (notification_sender, notification_queue) = NotificationSender::new(&metrics);
    let zones = Arc::new(Zones::new(kv.clone(), config.zones()?, Arc::clone(&clock)));
    let archive = Archive::new(&config.history, Arc::clone(&clock))?.map(Arc::new);
    let observer = Arc::new(Observer::new(
        config.drone_silent_sec,
        Arc::clone(&zones),
        Arc::clone(&clock),
    ));
    let app = Arc::new(App {
        listing: Listing::new(kv.clone(), Arc::clone(&zones), Arc::clone(&observer), archive.clone()),
        observer,
        alerts: Arc::new(Board::new(kv.clone(), Arc::clone(&zones))),
        promises: Promises::default(),
        zones,
        stats: Arc::new(Stats::new(kv.clone(), Arc::clone(&clock))),
        recent: RecentEvents::new(&metrics),
        energy: config.energy(),
        feed: Arc::new(Feed::new(
            config.events_viewers_max,
            Duration::from_secs_f64(config.stats_window_sec),
            config.speed_base_kmh * config.time_scale / 60.0,
            &metrics,
        )),
        recording: Arc::new(Recording::default()),
        notifications: notification_sender.clone(),
        index: IndexQueue::default(),
        counters: OrderCounters::new(&metrics),
        clock: Arc::clone(&clock),
        kv: kv.clone(),
        quorum: Quorum::new(),
        dispatchers: Dispatchers::new(kv.clone(), Arc::clone(&clock)),
        slo,
        open_entries: OpenEntries::new(clock()),
        weight_limit: WeightLimit(config.max_weight_kg),
    });
    access.start(&tasks);
    if access.is_closed() {
        let app = Arc::clone(&app);
        tasks.spawn("open idempotency keys", NEVER, async move |beat, shutdown| {
            beat.ok();
            shutdown
                .token()
                .run_until_cancelled(app.open_entries.look(&app.kv, app.now()))
                .await;
        });
    }

    zones::start(&app.zones, &tasks);
    let reports = Reports::new(
        &config,
        kv.clone(),
        Arc::clone(&app.zones),
        Arc::clone(&clock),
        &metrics,
    );
    let copier = start_history(&config, &app, archive, &metrics, &tasks);
    let requests = Topic::work(config.delivery_req_queue);
    let statuses = Topic::broadcast(config.delivery_status_queue);
    let queue = app.index.clone();
    tasks.spawn("index", INDEX_MAX_SILENCE, |beat, _| {
        index::run(kv.clone(), queue, beat, drained.clone())
    });
    tasks.spawn("hints", NEVER, |beat, _| {
        notifications::run(
            Arc::clone(&bus),
            requests,
            notification_sender,
            notification_queue,
            beat,
            drained.clone(),
        )
    });
    let upkeep = Upkeep::new(kv.clone(), Arc::clone(&clock));
    tasks.spawn("order index", NEVER, |beat, shutdown| upkeep.run(beat, shutdown));
    let now = Arc::clone(&clock);
    tasks.spawn("idempotency sweep", NEVER, |beat, shutdown| {
        idempotency::sweep(kv, now, beat, shutdown)
    });
    let recent = app.recent.clone();
    tasks.spawn("delivery status", NEVER, |beat, shutdown| {
        status::run(bus, statuses, recent, clock, beat, shutdown)
    });
    tasks.spawn("drone changes", NEVER, |beat, shutdown| {
        feed::follow_drones(
            app.kv.clone(),
            Arc::clone(&app.zones),
            Arc::clone(&app.observer),
            Arc::clone(&app.feed),
            beat,
            shutdown,
        )
    });
    tasks.spawn("delivery changes", NEVER, |beat, shutdown| {
        feed::follow_deliveries(
            app.kv.clone(),
            Arc::clone(&app.stats),
            Arc::clone(&app.feed),
            copier,
            beat,
            shutdown,
        )
    });
    tasks.spawn("cluster", NEVER, |beat, shutdown| {
        feed::follow_cluster(
            app.kv.clone(),
            Arc::clone(&app.zones),
            Arc::clone(&app.feed),
            Arc::clone(&app.alerts),
            Arc::clone(&app.clock),
            beat,
            shutdown,
        )
    });
    let keeper = Keeper::new(Arc::clone(&app), &metrics);
    tasks.spawn("alerts", NEVER, |beat, shutdown| keeper.run(beat, shutdown));
    let frames = FrameTimes {
        interval: Duration::from_millis(config.events_interval_ms),
        sign_of_life: Duration::from_secs_f64(config.events_heartbeat_sec),
    };
    tasks.spawn("event frames", NEVER, |beat, shutdown| {
        feed::make_frames(Arc::clone(&app.feed), Arc::clone(&app.clock), frames, beat, shutdown)
    });
    tasks.spawn("stats", NEVER, |beat, shutdown| {
        stats::run(Arc::clone(&app.stats), beat, shutdown)
    });
    tasks.spawn("playback", NEVER, |beat, shutdown| {
        let (feed, stats) = (Arc::clone(&app.feed), Arc::clone(&app.stats));
        playback::record(
            Arc::clone(&app.recording),
            feed,
            stats,
            Arc::clone(&app.zones),
            Arc::clone(&app.clock),
            beat,
            shutdown,
        )
    });

    let routes = routes(pages)
        .with_state(app)
        .merge(report::routes().with_state(Arc::new(reports)))
        .merge(cluster::routes(cluster_view, cluster_clock))
        .merge(crate::scenarios::routes())
        .merge(access.routes());
    let server = Server::new(tasks.clone(), metrics, ORDER_MAX_BYTES, access.guard());
    let router = server.traced(Traced::Beginning(tracer)).router(routes);
    serve_router(listener, slashes::forgiven(router), access.limits(), shutdown).await;
    drained.stop();
    tasks.stop().await;
    Ok(())
}

/// Starts the loops that archive and remove ended orders, as far as they are configured. The caller must pass changes
/// of orders to the returned copier.
fn start_history(
    config: &Config,
    app: &App,
    archive: Option<Arc<Archive>>,
    metrics: &Metrics,
    tasks: &Tasks,
) -> Option<Arc<Copier>> {
    if let Some(keep_hours) = config.history.keep_delivered_hours {
        let sweeper = Sweeper {
            kv: app.kv.clone(),
            archive: archive.clone(),
            keep_hours,
            clock: Arc::clone(&app.clock),
            removed: metrics.register(
                "orders_removed",
                "Ended orders that this gateway removed from the KV",
                Default::default(),
            ),
        };
        tasks.spawn("removal", NEVER, |beat, shutdown| sweeper.run(beat, shutdown));
    }
    let copier = Arc::new(Copier::new(app.kv.clone(), archive?, Arc::clone(&app.clock)));
    tasks.spawn("archive", NEVER, |beat, shutdown| {
        Arc::clone(&copier).run(beat, shutdown)
    });
    Some(copier)
}
