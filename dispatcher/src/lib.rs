//! Assigns drones to deliveries, follows them to the end, charges drones and sizes the fleet.
//!
//! An order's way through the modules:
//!
//! 1. [`notifications`] or a sweep finds it, and [`engine`] reads its record.
//! 2. [`policy`] chooses its drone, and the engine writes both records by compare-and-swap.
//! 3. `steps::advance` follows the drone. Each transition is published on the bus.
//!
//! [`steps::charge`] and `steps::scale` keep enough charged drones available, and `steps::control` plans for those that an operator
//! withholds. Each step has a folder in [`steps`], and `state/` holds what they share. [`Engine::round`] runs the steps, and this file
//! connects it to the network.

mod bus_loops;
pub mod chargers;
pub mod clock;
pub mod config;
pub mod engine;
pub mod fleet;
pub mod limits;
mod low_battery;
pub mod metrics;
pub mod notifications;
pub mod policy;
mod presence;
mod reach;
pub mod rules;
pub mod silence;
mod state;
pub mod steps;
pub mod store;
#[cfg(test)]
mod testing;
mod traces;

use std::sync::Arc;
use std::time::Duration;

use access::{Access, KeySource};
use bus::Bus;
use domain::fleet_kind::PerKind;
use kv_client::Options;
use service::auth::Right;
use service::http::{Routes, Server, health, serve_router};
use service::metrics::Metrics;
use service::program::Program;
use service::{Heartbeat, Running, Shutdown, Tasks};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

pub use config::Config;

use crate::bus_loops::{Source, Topics, consume_orders, consume_updates, publish_status};
use crate::clock::SystemClock;
use crate::engine::{Engine, Parts};
use crate::limits::{
    BEAT_EVERY, BODY_MAX_BYTES, DEFERRING_TICK_MAX, OUTBOX_MAX, ROUND_GAP, ROUND_GAP_MAX, ROUND_MAX_SILENCE, ROUND_REST,
};
use crate::metrics::DispatchMetrics;
use crate::notifications::Inbox;

/// Runs a standalone dispatcher, over the RabbitMQ that its settings name.
///
/// # Errors
/// When the settings cannot be used.
pub fn run_with_rabbit(config: Config, listener: TcpListener, shutdown: Shutdown) -> Running {
    let (url, broker) = (config.rabbit_url.clone(), config.broker.clone());
    bus::serve_with_rabbit(&url, &broker, config.door.security.clone(), |bus| run(config, listener, bus, shutdown))
}

/// Runs a dispatcher until `shutdown`: serves `/health`, `/ready` and `/metrics` on `listener`, and dispatches. It keeps no
/// state of its own, so it may be killed and started again anywhere, and several may run.
///
/// # Errors
/// When the settings cannot be used (a bad `KV_URL`).
pub fn run(config: Config, listener: TcpListener, bus: Arc<dyn Bus>, shutdown: Shutdown) -> Running {
    Box::pin(serve(config, listener, bus, shutdown))
}

async fn serve(config: Config, listener: TcpListener, bus: Arc<dyn Bus>, shutdown: Shutdown) -> anyhow::Result<()> {
    let access = Access::new(Config::NAME, &config.door, KeySource::Optional(Some(&config.kv_url)))?;
    let kv = access.kv(&config.kv_url, Options::default())?;
    if !config.auto_assign {
        tracing::info!("automatic assignment is off; orders wait for PUT /deliveries/ID/assignment");
    }
    let metrics = Metrics::new("dispatcher");
    let dispatch_metrics = DispatchMetrics::new(&metrics);
    let tasks = Tasks::new(shutdown.clone());
    let tracer = config.traces.start(Config::NAME, &metrics, &tasks)?;
    let inbox = Arc::new(Inbox::default());
    let topics = Topics::new(&config);
    let (outbox, messages) = mpsc::channel(OUTBOX_MAX);
    let address = listener.local_addr()?;
    tasks.spawn("presence", Duration::MAX, |beat, shutdown| presence::announce(kv.clone(), address, beat, shutdown));
    let engine = Engine::new(Parts {
        store: Arc::new(kv.clone()),
        clock: Arc::new(SystemClock),
        rules: config.rules(),
        policy: config.policy,
        owner: format!("dispatcher-{:016x}", rand::random::<u64>()),
        outbox,
        metrics: dispatch_metrics.clone(),
    })
    .repositioning(config.reposition)
    .locking(config.assign_locks)
    .assigning_automatically(config.auto_assign)
    .following_kind(PerKind::new(|kind| config.rules_for(kind)), config.simulator)
    .gated(&kv)
    .traced(tracer.clone());
    let tick = Duration::from_millis(config.assigner_tick_ms);
    let silence = ROUND_MAX_SILENCE.max(tick * 3);
    let rounds_inbox = Arc::clone(&inbox);
    tasks.spawn("rounds", silence, move |beat, shutdown| rounds(engine, rounds_inbox, tick, beat, shutdown));
    let alive = BEAT_EVERY * 6;
    let (orders_bus, orders_inbox, orders) = (Arc::clone(&bus), Arc::clone(&inbox), topics.orders);
    let orders_tracer = tracer.clone();
    tasks.spawn("delivery_requests", alive, move |beat, shutdown| {
        consume_orders(Source::new(orders_bus, orders, orders_tracer), orders_inbox, beat, shutdown)
    });
    let (updates_bus, updates, eps_km) = (Arc::clone(&bus), topics.updates, config.arrive_eps_km);
    tasks.spawn("drone_updates", alive, move |beat, shutdown| {
        consume_updates(Source::new(updates_bus, updates, tracer), inbox, eps_km, beat, shutdown)
    });
    let status = topics.status;
    tasks.spawn("delivery_status", alive, move |beat, shutdown| {
        publish_status(bus, status, messages, dispatch_metrics, beat, shutdown)
    });
    let routes = Routes::new().get("/health", Right::Public, health);
    let router = Server::new(tasks.clone(), metrics, BODY_MAX_BYTES, access.guard()).router(routes);
    access.start(&tasks);
    serve_router(listener, router, access.limits(), shutdown).await;
    tasks.stop().await;
    Ok(())
}

/// The minimum pause after a round that lasted `took`.
fn gap_after(took: Duration) -> Duration {
    (took * ROUND_REST).clamp(ROUND_GAP, ROUND_GAP_MAX)
}

/// Runs a round every tick, and earlier when a notification arrives. The shorter the last round was, the sooner the next may start.
async fn rounds(mut engine: Engine, inbox: Arc<Inbox>, tick: Duration, beat: Heartbeat, shutdown: Shutdown) {
    let mut failing = false;
    while !shutdown.is_stopping() {
        let begun = tokio::time::Instant::now();
        engine.prepare_gates(failing);
        // A round is never cut off half-way: it ends within the KV client's timeouts, and leaves no locks behind.
        let again = match engine.round(inbox.take()).await {
            Ok(report) => {
                if std::mem::take(&mut failing) {
                    tracing::info!("the KV is reachable again");
                }
                beat.ok();
                inbox.watch(engine.watches());
                inbox.defer_orders(tick <= DEFERRING_TICK_MAX && engine.is_saturated());
                report.again
            }
            Err(error) => {
                if !std::mem::replace(&mut failing, true) {
                    tracing::warn!(%error, "round failed; retrying");
                }
                beat.failed(&error);
                false
            }
        };
        let gap = if again { ROUND_GAP } else { gap_after(begun.elapsed()) };
        if !shutdown.sleep(gap).await {
            break;
        }
        // While the KV is down, notifications do not start a round early.
        let pause = if again { Duration::ZERO } else { tick.saturating_sub(gap) };
        tokio::select! {
            () = shutdown.stopped() => break,
            () = tokio::time::sleep(pause) => {}
            () = inbox.notified(), if !failing => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use async_trait::async_trait;
    use domain::geo::Point;
    use domain::keys::{ZONES_CONFIG, ZONES_FALLBACK, delivery_id};
    use kv_client::{BatchOp, KvError, OpResult, Page, Version, Versioned};
    use serde_json::Value;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::policy::Policy;
    use crate::store::Store;

    /// A KV with a city, no drones, and every order whose id begins with `stored`, in which every call lasts `call`.
    struct SlowKv {
        call: Duration,
        calls: Arc<AtomicU64>,
    }

    #[async_trait]
    impl Store for SlowKv {
        async fn batch(&self, ops: Vec<BatchOp>, _: bool) -> Result<Vec<OpResult>, KvError> {
            self.calls.fetch_add(1, Ordering::Relaxed);
            sleep(self.call).await;
            let found = |op: BatchOp| match op {
                BatchOp::Get { key } if [ZONES_CONFIG, ZONES_FALLBACK].contains(&key.as_str()) => Some(Versioned {
                    value: serde_json::to_value(testing::zones()).unwrap(),
                    version: Version("1".to_owned()),
                    key,
                }),
                BatchOp::Get { key } if key.starts_with("delivery:stored") => {
                    let order = testing::order(delivery_id(&key)?, Point::new(41.9, 12.5), 1.0);
                    Some(Versioned {
                        value: serde_json::to_value(order).unwrap(),
                        version: Version("1".to_owned()),
                        key,
                    })
                }
                _ => None,
            };
            Ok(ops.into_iter().map(found).map(OpResult::Got).collect())
        }

        async fn scan(&self, _: &str, _: Option<&str>, _: usize) -> Result<Page<Value>, KvError> {
            self.calls.fetch_add(1, Ordering::Relaxed);
            sleep(self.call).await;
            let (items, next) = (Vec::new(), None);
            Ok(Page { items, next })
        }
    }

    struct TestClock(Instant);

    impl clock::Clock for TestClock {
        fn now_unix_sec(&self) -> f64 {
            1e9 + self.0.elapsed().as_secs_f64()
        }
    }

    /// Calls of the KV in a minute in which there is a new order every millisecond.
    async fn calls_in_a_minute(call: Duration) -> u32 {
        calls_for(call, (0..60_000).map(|number| number.to_string())).await
    }

    /// Calls of the KV while one of these orders is announced every millisecond.
    async fn calls_for(call: Duration, ids: impl Iterator<Item = String>) -> u32 {
        let calls = Arc::new(AtomicU64::new(0));
        let engine = Engine::new(Parts {
            store: Arc::new(SlowKv { call, calls: Arc::clone(&calls) }),
            clock: Arc::new(TestClock(Instant::now())),
            rules: testing::rules(),
            policy: Policy::Greedy,
            owner: "test".to_owned(),
            outbox: mpsc::channel(1).0,
            metrics: DispatchMetrics::new(&Metrics::new("test")),
        });
        let (inbox, shutdown) = (Arc::new(Inbox::default()), Shutdown::new());
        let beat = Tasks::new(Shutdown::new()).check("rounds", Duration::MAX);
        let tick = Duration::from_millis(200);
        let running = tokio::spawn(rounds(engine, Arc::clone(&inbox), tick, beat, shutdown.clone()));
        for id in ids {
            inbox.order(&id);
            sleep(Duration::from_millis(1)).await;
        }
        shutdown.stop();
        running.await.unwrap();
        u32::try_from(calls.load(Ordering::Relaxed)).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn orders_start_no_rounds_while_no_drone_is_free() {
        let calls = calls_for(Duration::ZERO, (0..1_000).map(|number| format!("stored-{number}"))).await;
        // Five ticks and the start, with two scans and two reads each. A round for each notification would make 200.
        assert!((20..=35).contains(&calls), "{calls}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_of_orders_leaves_the_kv_most_of_its_time_unless_it_is_slow() {
        let minute = Duration::from_secs(60);
        for call_ms in [10, 20, 40] {
            let call = Duration::from_millis(call_ms);
            let busy = (call * calls_in_a_minute(call).await).div_duration_f64(minute);
            assert!((0.25..0.35).contains(&busy), "calls of {call_ms} ms: busy for {busy} of the time");
        }
        // With a KV this slow, a pause of twice the round would not help, so it is capped.
        let call = Duration::from_secs(2);
        let busy = (call * calls_in_a_minute(call).await).div_duration_f64(minute);
        assert!(busy > 0.75, "{busy}");
    }
}
