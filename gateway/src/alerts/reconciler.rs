//! Raises and ends the stored alerts, so that they match what the gateway observes.
//!
//! A gateway writes only while it holds a lock, and keeps it while an alert is active. So two gateways that see the fleet differently
//! do not alternately raise and end one alert. Without alerts, no gateway holds the lock, nothing is written, and the alerts are
//! rarely read.

use std::sync::Arc;
use std::time::Duration;

use domain::alert::{Alert, AlertId, AlertKind, KEEP_ENDED};
use domain::keys::{self, ALERTS_LOCK, FLEET_OUT_OF_SERVICE, OPEN_ALERT_PREFIX};
use kv_api::MAX_BATCH_OPS;
use kv_client::{KvError, LockGuard, ReadGate, Versioned, op};
use service::http::ApiError;
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::family::Family;
use service::metrics::prometheus_client::metrics::gauge::Gauge;
use service::{Heartbeat, Shutdown};
use tokio::time::Instant;
use uuid::Uuid;

use super::Alerts;
use super::deadlines::Suspects;
use super::plan::Plan;
use super::store::Snapshot;
use crate::clock::aligned;
use crate::kv::error::api_error;

/// Time between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(500);
/// How long the lock outlives a gateway that has crashed.
const LOCK_TTL: Duration = Duration::from_secs(2);
/// A read that takes longer counts as an outage, because drones could not report either.
const READ_SLOW: Duration = Duration::from_secs(2);
/// Most alerts that one round raises, ends or moves. The next round continues.
const CHANGES_MAX: usize = MAX_BATCH_OPS / 2;
/// The kinds that only a request computes. They have no gauge here, because other metrics cover them.
const UNMEASURED: [AlertKind; 3] = [AlertKind::KvUnavailable, AlertKind::NoDispatcher, AlertKind::PromiseBroken];

/// The background loop of the alerts.
pub(crate) struct Reconciler {
    alerts: Arc<Alerts>,
    /// For the two parts of a [`Snapshot`].
    gates: [ReadGate; 2],
    lock: Option<LockGuard>,
    gauges: Family<[(&'static str, &'static str); 1], Gauge>,
}

impl Reconciler {
    pub(crate) fn new(alerts: Arc<Alerts>, metrics: &Metrics) -> Self {
        let help = "Active alerts by kind; the same on all gateways";
        Self {
            gates: [OPEN_ALERT_PREFIX, FLEET_OUT_OF_SERVICE].map(|prefix| alerts.kv.read_gate(prefix)),
            alerts,
            lock: None,
            gauges: metrics.register("alerts", help, Family::default()),
        }
    }

    /// Runs rounds until `shutdown`.
    pub(crate) async fn run(mut self, beat: Heartbeat, shutdown: Shutdown) {
        // The gateway accepts orders without alerts, so this check is healthy from the start.
        beat.ok();
        while let Some(outcome) = shutdown.token().run_until_cancelled(self.round()).await {
            match outcome {
                Ok(()) => beat.ok(),
                Err(error) => {
                    self.alerts.observer.note_outage();
                    self.gates.iter_mut().for_each(ReadGate::suspend);
                    beat.failed(error.detail);
                }
            }
            shutdown.sleep(aligned(ROUND_PAUSE)).await;
        }
    }

    /// Waits until there is a reason to read the alerts, and then updates them.
    async fn round(&mut self) -> Result<(), ApiError> {
        while let Some(snapshot) = self.idle_snapshot() {
            self.alerts.observer.restore_from_alerts(snapshot.active());
            self.update_gauges(&snapshot);
            self.alerts.zones.next_kv_check().await;
        }
        let began = Instant::now();
        let snapshot = self.alerts.store.read().await?;
        self.gates.iter_mut().for_each(ReadGate::done);
        if began.elapsed() > READ_SLOW {
            self.alerts.observer.note_outage();
        }
        self.alerts.observer.restore_from_alerts(snapshot.active());
        self.update_gauges(&snapshot);
        let written = async {
            self.reconcile(&snapshot).await?;
            self.move_ended(&snapshot).await
        };
        written.await.map_err(|error| api_error(&error))
    }

    /// The last snapshot, if the KV responds, no alert is stored, and none has to be raised.
    fn idle_snapshot(&mut self) -> Option<Arc<Snapshot>> {
        let is_due = self.gates.each_mut().map(ReadGate::is_due).contains(&true);
        if is_due || self.lock.is_some() || !self.alerts.zones.has_kv_responded() {
            return None;
        }
        let last = self.alerts.store.last()?;
        (last.stored.is_empty() && self.plan(&last).is_empty() && self.suspects(&last).is_empty()).then_some(last)
    }

    fn update_gauges(&self, snapshot: &Snapshot) {
        let counts = self.alerts.store.list(snapshot, &[], 0, |_| true).counts;
        for kind in AlertKind::ALL.into_iter().filter(|kind| !UNMEASURED.contains(kind)) {
            let count = counts.get(&kind).map_or(0, |count| i64::try_from(*count).unwrap_or(i64::MAX));
            self.gauges.get_or_create(&[("kind", kind.name())]).set(count);
        }
    }

    fn plan(&self, snapshot: &Snapshot) -> Plan {
        let plan = self.alerts.observer.evaluate(|fleet, now| Plan::new(&snapshot.stored, fleet, now));
        plan.unwrap_or_default()
    }

    fn suspects(&self, snapshot: &Snapshot) -> Suspects {
        self.alerts.deadlines.suspects(&snapshot.stored, (self.alerts.clock)())
    }

    /// Raises and ends alerts, unless another gateway holds the lock.
    async fn reconcile(&mut self, snapshot: &Snapshot) -> Result<(), KvError> {
        let mut plan = self.plan(snapshot);
        let suspects = self.suspects(snapshot);
        let is_settled = plan.is_empty() && suspects.is_empty();
        let keeps_lock = plan.has_active && self.lock.is_some();
        if is_settled && !keeps_lock {
            self.lock = None;
            return Ok(());
        }
        if !self.hold_lock().await? || is_settled {
            return Ok(());
        }
        if !plan.is_empty() {
            self.alerts.observer.refresh(&self.alerts.kv).await?;
            plan = self.plan(snapshot);
        }
        let orders = self.alerts.deadlines.confirm(&self.alerts.kv, suspects, (self.alerts.clock)()).await?;
        plan.raise.extend(orders.raise);
        plan.end.extend(orders.end);
        self.write(plan).await
    }

    /// Takes or renews the lock. Returns whether this gateway holds it.
    async fn hold_lock(&mut self) -> Result<bool, KvError> {
        if let Some(lock) = &mut self.lock
            && lock.renew(LOCK_TTL).await?
        {
            return Ok(true);
        }
        self.lock = self.alerts.kv.lock(ALERTS_LOCK, "gateway", LOCK_TTL).await?.guard();
        Ok(self.lock.is_some())
    }

    /// Each write is a compare-and-swap, so one from an outdated snapshot has no effect.
    async fn write(&self, plan: Plan) -> Result<(), KvError> {
        let now = (self.alerts.clock)();
        let raised = plan.raise.into_iter().take(CHANGES_MAX).map(|(key, alert)| {
            let (id, since) = (AlertId(Uuid::now_v7().to_string()), Some(now));
            (key, None, Alert { id, since, ..alert })
        });
        let ended = plan.end.into_iter().take(CHANGES_MAX);
        let ended = ended.map(|found| (found.key, Some(found.version), found.value.ended(now)));
        let changes: Vec<_> = raised.chain(ended).collect();
        let ops = changes.iter().map(|(key, version, alert)| op::cas(key, version.as_ref(), alert));
        let results = self.alerts.kv.batch(ops.collect::<Result<_, _>>()?, false).await?;
        for ((.., alert), result) in changes.iter().zip(results) {
            if result.into_swap()?.is_done() {
                log(alert);
            }
        }
        Ok(())
    }

    /// Moves ended alerts to keys that expire. Repeating that is harmless, so it needs no lock.
    async fn move_ended(&self, snapshot: &Snapshot) -> Result<(), KvError> {
        let ended = snapshot.stored.iter().filter(|found| found.value.ended_at.is_some());
        let ended: Vec<&Versioned<Alert>> = ended.take(CHANGES_MAX).collect();
        let copies =
            ended.iter().map(|found| op::put_expiring(keys::ended_alert(&found.value.id.0), &found.value, KEEP_ENDED));
        for result in self.alerts.kv.batch(copies.collect::<Result<_, _>>()?, false).await? {
            result.check()?;
        }
        let deletes = ended.iter().map(|found| op::delete_version(&found.key, &found.version));
        self.alerts.kv.batch(deletes.collect(), false).await.map(drop)
    }
}

fn log(alert: &Alert) {
    let (id, kind, drone) = (&alert.id.0, alert.kind.name(), alert.drone_id.as_deref());
    let order = alert.delivery_id.as_deref();
    if alert.ended_at.is_some() {
        tracing::info!(id, kind, drone, order, "alert ended");
    } else {
        tracing::warn!(id, kind, drone, order, zone = alert.no_fly_zone.as_deref(), "alert raised");
    }
}
