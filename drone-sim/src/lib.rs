//! The simulated fleet: motion, battery, charging and telemetry.
//!
//! Promises:
//! - Every drone of the fleet has a record in the KV from the start on, and keeps it over restarts.
//! - Drones with a delivery fly to the end of its current leg. Drones told to charge fly to their charge
//!   point and charge there. All others stand still.
//! - The dispatcher assigns deliveries and notices arrivals. After registration, this service writes only
//!   `pos`, `battery`, `at_charge`, `charge_since`, `charge_queue` and the times of its reports.
//! - Several processes may fly the fleet together, each its part ([`Shard`]).
//! - On [real data](domain::fleet_kind) it writes no drone, and stays ready. It resumes when they are a demo again.
//! - Without the broker, drones fly on. Without the KV they wait, and then continue from its state.
//!
//! Modules:
//! - [`simulator`]: the tick over the fleet; [`motion`]: how a record changes with time, as pure functions
//! - [`schedule`]: when a drone is written; `roster`: the copy of the records
//! - [`shard`]: which part of the fleet this process flies; [`slots`]: charging slots shared with the other
//!   processes
//! - [`legs`]: targets of busy drones; [`flights`]: trace spans of flights
//! - [`fleet`]: registration and zones
//! - [`telemetry`]: events for the bus

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use access::{Access, KeySource};
use anyhow::Context;
use bus::{Bus, Topic};
use city_store::Follower;
use domain::fleet_kind::{DEMO_COMMAND, FleetKind};
use domain::zones::ZonesConfig;
use kv_client::{Kv, KvError, Options};
use rand::RngExt;
use rand::rngs::StdRng;
use service::auth::Right;
use service::clock::backoff::Backoff;
use service::http::{Routes, Server, health, serve_router};
use service::metrics::Metrics;
use service::program::Program;
use service::{Heartbeat, Running, Shutdown, Tasks};
use tokio::net::TcpListener;
use trace::Tracer;

pub use clock::{Clock, Now, SystemClock};
pub use config::{Config, DRONE_POOL_LIMIT, Motion};
pub use metrics::FleetMetrics;
pub use shard::{Part, Shard};
pub use simulator::{Simulator, TickReport};
pub use telemetry::Telemetry;

mod clock;
mod config;
pub mod fleet;
pub mod flights;
pub mod legs;
mod metrics;
pub mod motion;
mod pulse;
mod roster;
pub mod schedule;
pub mod shard;
pub mod simulator;
pub mod slots;
pub mod telemetry;

/// The fleet counts as not ready when no tick has succeeded for this long, or ten ticks if that is longer.
const TICK_SILENCE: Duration = Duration::from_secs(5);

/// First pause after the KV did not respond; doubles up to [`KV_BACKOFF_MAX`], each with ±50 % of jitter.
const KV_BACKOFF_MIN: Duration = Duration::from_millis(100);

/// Longest pause (before jitter) after the KV did not respond.
const KV_BACKOFF_MAX: Duration = Duration::from_secs(2);

/// How often it reads whether the data are real.
const KIND_EVERY: Duration = Duration::from_secs(1);

/// Largest request body, bytes: nothing here takes one.
const BODY_LIMIT_BYTES: usize = 1_024;

/// Runs the fleet with RabbitMQ at the configured address as its bus, until `shutdown`.
///
/// # Errors
/// When the settings cannot be used.
pub fn run_with_rabbit(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    let (url, broker) = (config.rabbit_url.clone(), config.broker.clone());
    bus::serve_with_rabbit(&url, &broker, config.door.security.clone(), |bus| run(config, listener, bus, shutdown))
}

/// Runs the fleet until `shutdown`. An unreachable KV or bus is not an error.
///
/// # Errors
/// When the settings cannot be used.
pub fn run(config: Config, listener: TcpListener, bus: Arc<dyn Bus>, shutdown: Shutdown) -> Running {
    Box::pin(serve(config, listener, bus, shutdown))
}

async fn serve(config: Config, listener: TcpListener, bus: Arc<dyn Bus>, shutdown: Shutdown) -> anyhow::Result<()> {
    config.validate()?;
    let access = Access::new(Config::NAME, &config.door, KeySource::Optional(Some(&config.kv_url)))?;
    // No retries of reads: the next tick reads again.
    let kv =
        access.kv(&config.kv_url, Options { read_retries: 0, ..Options::default() }).context("KV_URL (--kv-url)")?;
    let metrics = Metrics::new(Config::NAME);
    let counts = FleetMetrics::new(&metrics);
    let tasks = Tasks::new(shutdown.child());
    let tracer = config.traces.start(Config::NAME, &metrics, &tasks)?;
    let telemetry = Telemetry::new(config.event_queue_max, counts.clone());

    let topic = Topic::work(config.drone_updates_queue.clone());
    let publisher = Arc::clone(&telemetry);
    tasks.spawn("events", telemetry::MAX_SILENCE, |beat, shutdown| {
        publisher.publish(bus, topic, rand::make_rng(), beat, shutdown)
    });
    let silence = TICK_SILENCE.max(config.tick() * 10);
    let ticker = Ticker {
        kv,
        config,
        telemetry,
        metrics: counts,
        clock: Arc::new(SystemClock::new()),
        rng: rand::make_rng(),
        tracer,
    };
    tasks.spawn("ticks", silence, |beat, shutdown| ticker.run(beat, shutdown));

    let routes = Routes::new().get("/health", Right::Public, health);
    let router = Server::new(tasks.clone(), metrics, BODY_LIMIT_BYTES, access.guard()).router(routes);
    access.start(&tasks);
    serve_router(listener, router, access.limits(), shutdown).await;
    tasks.stop().await;
    Ok(())
}

/// The loop that makes the ticks.
struct Ticker {
    kv: Kv,
    config: Config,
    telemetry: Arc<Telemetry>,
    metrics: FleetMetrics,
    clock: Arc<dyn Clock>,
    rng: StdRng,
    tracer: Tracer,
}

impl Ticker {
    async fn run(mut self, beat: Heartbeat, shutdown: Shutdown) {
        // A tick may be cut off half-way: each of its writes is complete in itself.
        tokio::select! {
            () = shutdown.stopped() => {}
            () = self.fly(&beat, &shutdown) => {}
        }
    }

    async fn fly(&mut self, beat: &Heartbeat, shutdown: &Shutdown) {
        let kv = self.kv.clone();
        loop {
            let city = self.await_city(beat, shutdown).await;
            match self.retry_until_done(beat, "kind of the data", || fleet::kind(&kv)).await {
                FleetKind::Demo => self.simulate(beat, city).await,
                FleetKind::Real => self.idle(beat).await,
            }
        }
    }

    /// Does nothing until the data are a demo again.
    async fn idle(&mut self, beat: &Heartbeat) {
        tracing::warn!(
            "the data belong to a real fleet, so no drone is simulated; `{DEMO_COMMAND}` makes them a demo again"
        );
        self.metrics.set_drones(std::iter::empty());
        let kv = self.kv.clone();
        while self.retry_until_done(beat, "kind of the data", || fleet::kind(&kv)).await == FleetKind::Real {
            beat.ok();
            tokio::time::sleep(KIND_EVERY).await;
        }
    }

    /// Registers and flies the fleet until the data are real.
    async fn simulate(&mut self, beat: &Heartbeat, city: Follower) {
        let kv = self.kv.clone();
        let zones = ZonesConfig::clone(&city.snapshot().in_force);
        let part = self.config.part();
        let register = || fleet::register_in_demo(&kv, part.numbers(), &zones);
        let Some(created) = self.retry_until_done(beat, "registration", register).await else { return };
        let (shard, drones) = (self.config.shard, part.numbers().len());
        tracing::info!(%shard, drones, new = created, "the fleet is registered");

        let flight = self.config.flight();
        let (telemetry, metrics) = (Arc::clone(&self.telemetry), self.metrics.clone());
        let mut simulator = Simulator::new(kv, part, flight, zones, telemetry, metrics, self.clock.now())
            .following(city)
            .with_pulse()
            .gated()
            .reporting_every(self.config.report_sec())
            .traced(self.tracer.clone());
        let tick = self.config.tick();
        let mut outage = KvOutage::new();
        let mut due_sec = self.clock.now().steady_sec;
        let mut kind_read_sec = due_sec;
        loop {
            let now = self.clock.now();
            // Before the tick, so that a process that was paused finds out first.
            let mut kind = Ok(FleetKind::Demo);
            if now.steady_sec - kind_read_sec >= KIND_EVERY.as_secs_f64() {
                kind = kind_store::stored(&self.kv).await.map(|stored| stored.kind);
                if kind.is_ok() {
                    kind_read_sec = now.steady_sec;
                }
            }
            self.metrics.tick_lag_seconds.observe((now.steady_sec - due_sec).max(0.0));
            let outcome = match kind {
                Ok(FleetKind::Demo) => simulator.tick(now).await,
                Ok(FleetKind::Real) => return,
                Err(error) => Err(error),
            };
            let ended_sec = self.clock.now().steady_sec;
            self.metrics.tick_seconds.observe(ended_sec - now.steady_sec);
            simulator.measure_reports(ended_sec);
            if !matches!(outcome, Ok(TickReport { lost: 0, .. })) {
                simulator.suspend_gate();
            }
            match outcome {
                // It has not shown that the KV responds.
                Ok(TickReport { written: 0, .. }) if !simulator.has_read(now) => {}
                Ok(_) => {
                    beat.ok();
                    outage.end();
                }
                Err(error) => {
                    beat.failed(&error);
                    self.metrics.ticks_failed.inc();
                    outage.wait(&mut self.rng, &error).await;
                }
            }
            // Continues with the next tick that is still ahead. Late ticks are skipped, so they never pile
            // up.
            let late = ((self.clock.now().steady_sec - due_sec) / tick.as_secs_f64()).floor().max(0.0);
            self.metrics.ticks_skipped.inc_by(whole(late));
            due_sec += (late + 1.0) * tick.as_secs_f64();
            let pause_sec = (due_sec - self.clock.now().steady_sec).max(0.0);
            tokio::time::sleep(Duration::from_secs_f64(pause_sec)).await;
        }
    }

    async fn await_city(&mut self, beat: &Heartbeat, shutdown: &Shutdown) -> Follower {
        let mut city = Follower::new(fleet::default_zones());
        let mut outage = KvOutage::new();
        while let Err(error) = fleet::await_city(&self.kv, &mut city, shutdown).await {
            beat.failed(format_args!("zones: {error}"));
            outage.wait(&mut self.rng, &error).await;
        }
        city
    }

    /// Repeats `act` until it succeeds, because no drone can fly until then.
    async fn retry_until_done<T, Fut>(&mut self, beat: &Heartbeat, what: &str, mut act: impl FnMut() -> Fut) -> T
    where
        Fut: Future<Output = Result<T, KvError>>,
    {
        let mut outage = KvOutage::new();
        loop {
            match act().await {
                Ok(done) => return done,
                Err(error) => {
                    beat.failed(format_args!("{what}: {error}"));
                    outage.wait(&mut self.rng, &error).await;
                }
            }
        }
    }
}

/// Waits between retries while the KV fails. Only the first failure in a row is logged as a warning.
#[derive(Debug)]
struct KvOutage(Backoff);

impl KvOutage {
    fn new() -> Self {
        Self(Backoff::new(KV_BACKOFF_MIN, KV_BACKOFF_MAX))
    }

    async fn wait(&mut self, rng: &mut StdRng, error: &KvError) {
        if self.0.failures() == 0 {
            tracing::warn!(%error, "the KV is unreachable; the fleet is paused");
        } else {
            tracing::debug!(%error, failures = self.0.failures(), "the KV is unreachable");
        }
        let pause = self.0.next_delay();
        tokio::time::sleep(pause.mul_f64(rng.random_range(0.5..1.5))).await;
    }

    fn end(&mut self) {
        if self.0.failures() > 0 {
            tracing::info!("the KV is reachable again; the fleet resumes");
        }
        self.0.reset();
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a count of ticks, checked not to be negative"
)]
fn whole(ticks: f64) -> u64 {
    ticks.max(0.0) as u64
}
