//! The load balancer: a streaming reverse proxy in front of the gateways.
//!
//! - Requests are distributed over all addresses that the targets' names resolve to.
//! - A gateway that refuses connections is ejected for a while. If a connection to a gateway breaks, requests that are
//!   safe to retry go to another one.
//! - Bodies stream in both directions, and events are forwarded at once.
//! - Every failure of the load balancer itself has the body `{"detail": …}`.
//! - It serves `/ready` and `/metrics` itself and forwards everything else, including `/health`.
//!
//! Modules:
//!
//! - [`config`](Config): settings. `limits`: every limit and timeout. `error`, `outage`: lb's own error responses.
//! - `worker`: threads, and which one gets a connection. `shared`: the state they use.
//! - `proxy`: the path of a request. Start at `connection`, then read `exchange`.
//! - `admission`: limits on clients and requests. `balancing`: routes, health checks, the choice of a gateway, and the
//!   retry budget.
//! - `http1`: the parser. `net`: sockets, buffers, deadlines and idle connections.
//! - `telemetry`: the access log, metrics and traces.

mod admission;
mod balancing;
mod config;
mod error;
mod http1;
mod limits;
mod net;
mod outage;
mod proxy;
mod shared;
mod telemetry;
mod worker;

use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use access::{Access, KeySource};
use anyhow::Context;
use service::memory::{Budget, hard_limit_bytes};
use service::metrics::Metrics;
use service::origin_check::OriginCheck;
use service::program::Program;
use service::{Running, Shutdown, Tasks};
use tokio::net::TcpListener;

use crate::admission::clients::{ConnectionLimit, Proxies};
use crate::admission::rate_limit::RateLimiter;
use crate::balancing::backends::{BackendSettings, Backends};
use crate::balancing::check::Checks;
use crate::balancing::expected_service::{ExpectedService, Responder};
use crate::balancing::routes::{Routes, Service};
use crate::limits::Limits;
use crate::proxy::upload::ReplayMemory;
use crate::shared::Shared;
use crate::telemetry::access_log::AccessLog;
use crate::telemetry::metrics::LbMetrics;

pub use balancing::policy::Policy;
pub(crate) use balancing::resolve::SystemResolver;
pub use balancing::resolve::{Lookup, Resolver};
pub use balancing::target::{PathRoute, Target};
pub use config::{AccessFormat, Config, FaultArgs, LimitArgs, TimeoutArgs};
pub use limits::Timeouts;

/// `/ready` allows at least this long between two successful lookups, however short the TTL is.
const RESOLVE_MAX_SILENCE: Duration = Duration::from_secs(60);

/// `/ready` allows at least this long between two rounds of health checks, however short the interval is.
const HEALTH_MAX_SILENCE: Duration = Duration::from_secs(60);

/// Parts that tests and `dronedispatch` may replace.
pub struct Parts {
    /// Where the access log goes.
    pub access_log: Box<dyn Write + Send>,
    /// Resolves names.
    pub resolver: Arc<dyn Resolver>,
    /// The timeouts.
    pub timeouts: Timeouts,
    /// Seed of the random choices among gateways.
    pub seed: u64,
}

impl Parts {
    /// The parts for production: standard output, the system's resolver, the timeouts of `config`, and a random seed.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        Self {
            access_log: Box::new(std::io::stdout()),
            resolver: Arc::new(SystemResolver),
            timeouts: Timeouts::from(config),
            seed: RandomState::new().hash_one(0),
        }
    }
}

/// Serves until `shutdown`. Then event streams end, other responses may finish within the grace period, and the access
/// log is flushed.
///
/// # Errors
/// If a setting cannot be used or the access log's writer cannot be started.
pub fn run(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    let parts = Parts::new(&config);
    run_with(config, listener, shutdown, parts)
}

/// Like [`run`], with replaced [`Parts`].
///
/// # Errors
/// As [`run`].
pub fn run_with(config: Config, listener: TcpListener, shutdown: Shutdown, parts: Parts) -> Running {
    Box::pin(balance(config, listener, shutdown, parts))
}

async fn balance(config: Config, listener: TcpListener, shutdown: Shutdown, parts: Parts) -> anyhow::Result<()> {
    config.validate()?;
    let limits = Limits::from(&config);
    let (setting, allowed) = (config.limits.lb_max_connections, limits.connections);
    if allowed < setting {
        tracing::warn!(
            "LB_MAX_CONNECTIONS is {setting}, but the limit on open files (ulimit -Hn) allows only {allowed}"
        );
    }
    let replay_bytes = config.limits.replay_memory_bytes();
    if replay_bytes > hard_limit_bytes() / 2 {
        tracing::warn!("LB_REPLAY_MEMORY_BYTES is {replay_bytes}, more than half of the memory (SERVICE_MEMORY)");
    }
    let registry = Metrics::new(Config::NAME);
    let metrics = Arc::new(LbMetrics::new(&registry));
    let log = AccessLog::start(config.access_log, parts.access_log, metrics.access_dropped.clone())
        .context("cannot start the access log")?;
    let tasks = Tasks::new(shutdown.child());
    let tracer = config.traces.start(Config::NAME, &registry, &tasks)?;
    let access = Access::new(Config::NAME, &config.door, KeySource::Optional(config.kv_url.as_deref()))?;
    access.start(&tasks);
    service::tasks::register_health(&registry, &tasks);
    let entrance = config.entrance(access.tls().clone())?;
    if config.lb_cert.is_some() {
        let (entrance, watched) = (entrance.clone(), entrance.clone());
        let expiry = Box::new(move || watched.public_expiry());
        service::tasks::watch_expiry(&tasks, "public certificate expiry", expiry);
        access::watch_files(&tasks, "public certificate", move || entrance.error());
    }
    let backends = Arc::new(Backends::new(BackendSettings::from(&config), parts.seed, Arc::clone(&metrics)));
    let ttl = limits::seconds(config.lb_resolve_ttl_sec);
    let others = start_routes(&config, parts.seed, ttl, &parts.resolver, &tasks);
    tasks.spawn("resolve", RESOLVE_MAX_SILENCE.max(ttl * 3), {
        let (backends, targets, resolver) = (Arc::clone(&backends), config.target_url.clone(), parts.resolver);
        move |heartbeat, shutdown| {
            balancing::resolve::keep_resolved(backends, targets, resolver, ttl, heartbeat, shutdown)
        }
    });
    if let Some(checks) = Checks::of(&config) {
        let (backends, path) = (Arc::clone(&backends), Arc::<str>::from(checks.path.as_str()));
        let (checked, tls) = (Arc::clone(&backends), access.tls().clone());
        let check = move |addr| {
            let (checked, tls, path) = (Arc::clone(&checked), tls.clone(), Arc::clone(&path));
            async move { balancing::check::check(&checked.hosts, &tls, addr, &path).await }
        };
        let max_silence = HEALTH_MAX_SILENCE.max((checks.interval + checks.timeout) * 3);
        tasks.spawn("health checks", max_silence, move |heartbeat, shutdown| {
            balancing::check::keep_checked(backends, checks, check, heartbeat, shutdown)
        });
    }
    let shared = Arc::new(Shared {
        routes: Routes::new(
            Service {
                backends,
                target: join(&config.target_url),
                route: None,
                expected_service: ExpectedService::new(Responder::Gateway),
            },
            others,
        ),
        limiter: RateLimiter::new(config.global_limit(), config.client_limit()),
        timeouts: parts.timeouts,
        limits,
        proxies: Proxies::new(config.trusted_proxies.clone()),
        origin_check: OriginCheck::new(&config.door, listener.local_addr()?.port()),
        per_client: ConnectionLimit::new(config.limits.lb_max_connections_per_client),
        forwarding: AtomicUsize::new(0),
        streams: AtomicUsize::new(0),
        wrong_keys: RateLimiter::new(None, Some(limits::WRONG_KEYS)),
        access,
        entrance,
        budget: Budget::of_process(),
        replay_memory: Arc::new(ReplayMemory::new(config.limits.replay_memory_bytes())),
        log: log.clone(),
        tracer,
        metrics: Arc::clone(&metrics),
        registry,
        tasks: tasks.clone(),
    });
    tracing::info!(target = join(&config.target_url), "forwarding");
    let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let workers = config.common.worker_threads.map_or(processors, NonZeroUsize::get);
    let served = worker::serve(&shared, listener, workers, &shutdown).await;
    tasks.stop().await;
    tokio::task::spawn_blocking(move || log.close()).await.context("cannot flush the access log")?;
    served.context("cannot start the workers")
}

/// The services of `ROUTES`. Readiness does not depend on them, and the metrics describe only the gateways.
fn start_routes(
    config: &Config,
    seed: u64,
    ttl: Duration,
    resolver: &Arc<dyn Resolver>,
    tasks: &Tasks,
) -> Vec<(String, Service)> {
    let start = |route: &PathRoute| {
        let metrics = Arc::new(LbMetrics::new(&Metrics::new(Config::NAME)));
        let backends = Arc::new(Backends::new(BackendSettings::from(config), seed, metrics));
        let (resolved, targets, resolver) = (Arc::clone(&backends), vec![route.target.clone()], Arc::clone(resolver));
        tasks.spawn("routes", Duration::MAX, move |heartbeat, shutdown| {
            heartbeat.ok();
            balancing::resolve::keep_resolved(resolved, targets, resolver, ttl, heartbeat, shutdown)
        });
        let target = route.target.to_string();
        let (prefix, route) = (route.prefix.clone(), Some(Arc::new(route.clone())));
        (prefix, Service { backends, target, route, expected_service: ExpectedService::new(Responder::Routed) })
    };
    config.routes.iter().map(start).collect()
}

fn join(targets: &[Target]) -> String {
    let names: Vec<String> = targets.iter().map(Target::to_string).collect();
    names.join(", ")
}
