//! Stores a report, and responds with the drone's goal.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use domain::chargers;
use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};
use domain::fleet_kind::{FleetKind, PerKind, Pilot};
use domain::jump::{Jump, JumpFilter};
use domain::keys;
use domain::mission::{Decision, Goal, Rule};
use domain::parcel::Confirmation;
use domain::zones::ZonesConfig;
use kv_api::RawValue;
use kv_client::{Kv, KvError};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};
use service::http::{ApiError, Warnings};
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::counter::Counter;

use super::body::{Report, invalid};
use super::confirmation::{Accepted, Rejection, check_confirmation, track_old_parcel};
use super::fleet::Fleet;
use super::record::{check_id, merge};
use crate::clock::Clock;
use crate::config::Config;
use crate::kv::error::api_error;
use crate::kv::known_kind::KnownKind;
use crate::kv::retry::Budget;
use crate::kv::stops::read_stops;
use crate::zones::Zones;

/// What became of a confirmation.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum ConfirmationOutcome {
    /// It counts, or did so before.
    Accepted,
    /// It does not count, and `warnings` says why. Position and battery are stored.
    Rejected,
}

/// What a drone is to do now.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ReportResponse {
    /// The status in its record.
    status: DroneStatus,
    goal: Goal,
    /// Whether it stands at a charger and may use it.
    may_charge: bool,
    /// Present if the report had `loaded` or `unloaded`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ConfirmationOutcome")]
    confirmation: Option<ConfirmationOutcome>,
}

/// Accepts the reports of drones.
pub(crate) struct Reports {
    pub(super) kv: Kv,
    pub(super) kind: Arc<KnownKind>,
    zones: Arc<Zones>,
    clock: Clock,
    fleet: Fleet,
    rule: PerKind<Rule>,
    jumps: PerKind<JumpFilter>,
    arrive_eps_km: f64,
    charger_slots: u32,
    accepted: Counter,
    rejected: Counter,
}

/// A report that is in the KV.
struct Stored {
    drone: Drone,
    decision: Decision,
    jump: Option<Jump>,
    verdict: Option<Result<Accepted, Rejection>>,
}

/// Why an attempt to store a report failed.
enum Failure {
    /// A retry may succeed. A lost race is among these.
    Kv(KvError),
    Final(ApiError),
}

impl From<KvError> for Failure {
    fn from(error: KvError) -> Self {
        Self::Kv(error)
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self::Final(error)
    }
}

impl Reports {
    pub(crate) fn new(
        config: &Config,
        kv: Kv,
        kind: Arc<KnownKind>,
        zones: Arc<Zones>,
        clock: Clock,
        metrics: &Metrics,
    ) -> Self {
        let counter = |name, help| metrics.register(name, help, Counter::default());
        Self {
            fleet: Fleet::new(kv.clone()),
            kv,
            kind,
            zones,
            clock,
            rule: PerKind::new(|kind| {
                Rule::new(config.energy(), config.arrive_eps_km).cruising(config.km_per_sec(kind))
            }),
            jumps: PerKind::new(|kind| JumpFilter::new(config.energy(), config.km_per_sec(kind))),
            arrive_eps_km: config.arrive_eps_km,
            charger_slots: config.charger_slots,
            accepted: counter("reports_accepted", "Reports of drones that were stored"),
            rejected: counter("reports_rejected", "Reports of drones that were invalid, or found the fleet full"),
        }
    }

    /// Counts a report that ended with this error, or with none.
    pub(super) fn count(&self, error: Option<&ApiError>) {
        match error {
            None => self.accepted.inc(),
            Some(error) => self.rejected.inc_by(u64::from(error.status.is_client_error())),
        };
    }

    /// # Errors
    /// 409 and 422, which store nothing; 503.
    pub(super) async fn accept(
        &self,
        id: &str,
        report: &Report,
        warnings: &Warnings,
    ) -> Result<ReportResponse, ApiError> {
        self.zones.wait_until_read().await?;
        let zones = self.zones.in_force((self.clock)());
        report.check_exchanged(&zones.bounds)?;
        let has_tried = AtomicBool::new(false);
        let attempt = || async {
            let is_retry = has_tried.swap(true, Ordering::Relaxed);
            match self.store(id, report, &zones, is_retry).await {
                Ok(stored) => Ok(Ok(stored)),
                Err(Failure::Final(error)) => Ok(Err(error)),
                Err(Failure::Kv(error)) => Err(error),
            }
        };
        let stored = Budget::start().run(attempt).await;
        let Stored { drone, decision, jump, verdict } = stored.map_err(|failure| api_error(&failure.error))??;
        if let Some(jump) = jump {
            warnings.add(jump.to_string());
        }
        if drone.status == DroneStatus::Idle && !drone.at_charge && !zones.bounds.contains(drone.pos) {
            warnings.add("pos is outside the served area; the drone gets only orders that its battery reaches");
        }
        let confirmation = verdict.zip(report.confirmation());
        let confirmation = confirmation.map(|(verdict, sent)| outcome(verdict, &sent, warnings));
        let (status, may_charge) = (drone.status, self.may_charge(&drone, &zones));
        Ok(ReportResponse {
            status,
            goal: off_thread(move || Goal::of(&drone, &decision, &zones)).await?,
            may_charge,
            confirmation,
        })
    }

    async fn store(
        &self,
        id: &str,
        report: &Report,
        zones: &Arc<ZonesConfig>,
        is_retry: bool,
    ) -> Result<Stored, Failure> {
        let key = keys::drone(id);
        let found = self.kv.get::<Box<RawValue>>(&key).await?;
        if found.is_none() {
            check_id(id).map_err(invalid)?;
            self.fleet.check_room().await?;
        }
        let fields = found.as_ref().and_then(|found| serde_json::from_str(found.value.get()).ok());
        let fields: Map<String, Value> = fields.unwrap_or_default();
        let pilot = found.is_some().then(|| Pilot::of(id, fields.get("self_reporting")));
        let kind = self.kind.after_report(id, pilot).await?;
        let now = (self.clock)();
        let (mut drone, jump) = merge(id, &fields, report, self.jumps.get(kind), zones, now)
            .map_err(|error| ApiError::internal(format!("the record of drone {id:?} cannot be repaired: {error}")))?;
        let order = self.order(drone.order_id()).await?;
        // The drone may still hold one from the demo, until a dispatcher fails it.
        let order = order.filter(|order| kind == FleetKind::Demo || !order.is_made_up());
        let verdict = match report.confirmation() {
            Some(confirmation) => Some(self.confirm(&mut drone, confirmation).await?),
            None => None,
        };
        // A stop holds from its response on, even if the record lacks it. After a lost race, a stop may be trying to mark the record.
        // A record without recent reports may be from copied files, which no dispatcher has marked yet.
        let is_recent = fields.get("next_report_at").and_then(Value::as_f64).is_some_and(|at| now <= at);
        if !is_recent || is_retry || drone.depends_on_stops(zones) {
            let keys = read_stops(&self.kv, id).await?;
            drone = keys.stops().applied_to(&drone).unwrap_or(drone);
        }
        let (rule, city) = (*self.rule.get(kind), Arc::clone(zones));
        let (drone, decision) = off_thread(move || {
            let decision = rule.decide(&drone, order.as_ref(), &city, now);
            (decision.apply(&drone).unwrap_or(drone), decision)
        })
        .await?;
        let drone = drone.placed(self.fleet.place(&drone, zones, self.charger_slots, now).await?);
        let version = found.as_ref().map(|found| &found.version);
        if !self.kv.cas_version(&key, version, &drone, None).await?.is_done() {
            let detail = format!("drone {id:?} keeps changing while its report is being stored");
            return Err(KvError::Unavailable { detail }.into());
        }
        if found.is_none() {
            tracing::info!(drone = id, class = drone.kind.name(), "a drone has registered");
        }
        Ok(Stored { drone, decision, jump, verdict })
    }

    /// Checks the confirmation, and puts a new one into the record.
    async fn confirm(
        &self,
        drone: &mut Drone,
        confirmation: Confirmation,
    ) -> Result<Result<Accepted, Rejection>, KvError> {
        let named = self.order(Some(&confirmation.delivery_id)).await?;
        // Even a rejected confirmation shows that the drone sends confirmations, so its position alone must not advance its order.
        drone.confirms = true;
        track_old_parcel(&confirmation, drone, named.as_ref());
        // A handover counts even if the drone was told to charge while it took place.
        let resumed = drone.order_id().and_then(|id| drone.resume(id).ok());
        let carrier = resumed.unwrap_or_else(|| drone.clone());
        let verdict = check_confirmation(&confirmation, &carrier, named.as_ref(), self.arrive_eps_km);
        if verdict == Ok(Accepted::New) {
            *drone = carrier;
            drone.confirmed = Some(confirmation);
        }
        Ok(verdict)
    }

    /// The delivery `id`; `None` also if no key can have that id, or if its record is invalid.
    async fn order(&self, id: Option<&str>) -> Result<Option<Delivery>, KvError> {
        let Some(id) = id else { return Ok(None) };
        match self.kv.get::<Delivery>(&keys::delivery(id)).await {
            Err(KvError::Invalid { .. } | KvError::Decode { .. }) => Ok(None),
            found => Ok(found?.map(|found| found.value)),
        }
    }

    /// Where slots are limited, only drones that were sent to charge get one.
    fn may_charge(&self, drone: &Drone, zones: &ZonesConfig) -> bool {
        let has_slot = || drone.charge_queue == Some(0) || chargers::slots_of(drone, zones, self.charger_slots) == 0;
        drone.at_charge && drone.status != DroneStatus::Busy && has_slot()
    }
}

/// Runs `work` on another thread. Computing the first route among many zones would block an async thread for too long.
async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| ApiError::internal(format!("the route was not computed: {error}")))
}

fn outcome(verdict: Result<Accepted, Rejection>, sent: &Confirmation, warnings: &Warnings) -> ConfirmationOutcome {
    let Err(rejection) = verdict else {
        return ConfirmationOutcome::Accepted;
    };
    let (field, id) = (sent.state.name(), &sent.delivery_id);
    warnings.add(format!("{field} is rejected: got {id:?}, but {rejection}"));
    ConfirmationOutcome::Rejected
}
