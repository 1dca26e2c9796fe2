//! `GET` and `PUT /fleet/kind`: whether the data are [real](domain::fleet_kind), and the only way back to a demo.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use domain::drone::{Drone, HEARTBEAT_SEC};
use domain::fleet_kind::{Census, FleetKind, KindRequest, KindResponse, Pilot};
use domain::keys::{self, DRONE_PREFIX, FLEET_KIND, OPEN_PREFIX};
use domain::telemetry::screen;
use kv_client::{Kv, key_of};
use serde::de::IgnoredAny;
use serde_json::{Map, Value};
use service::auth::Right;
use service::http::route::{Route, get, put};
use service::http::{ApiError, Effect, Json, detached};
use service::{Heartbeat, Shutdown};

use crate::alerts::Observer;
use crate::clock::Clock;
use crate::drones::DRONES_MAX;
use crate::feed::Feed;
use crate::kv::error::api_error;
use crate::kv::known_kind::KnownKind;
use crate::kv::read::read;
use crate::report::Reports;

/// How often the key is read. Orders and figures follow another gateway's change this much later.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// A drone that has not reported for this long counts as switched off, seconds.
const SWITCHED_OFF_SEC: f64 = 1.5 * HEARTBEAT_SEC;

/// The state of these handlers.
pub(crate) struct KindSwitch {
    pub(crate) kv: Kv,
    pub(crate) clock: Clock,
    pub(crate) kind: Arc<KnownKind>,
    pub(crate) observer: Arc<Observer>,
    pub(crate) reports: Arc<Reports>,
}

pub(crate) fn routes() -> [Route<Arc<KindSwitch>>; 2] {
    [
        get("/fleet/kind", Right::View, show).doc("getFleetKind", "Get whether the data are real or a demo"),
        put("/fleet/kind", Right::Operate, change)
            .effect(Effect::Bulk)
            .doc("setFleetKind", "Make the data real, or a demo again")
            .description(
                "`real` removes the simulated drones, and fails the made-up orders. `demo` deletes the records of your own drones, and \
                 gets 409 while one of them reports or an order is open.",
            )
            .errors(&[409, 422]),
    ]
}

/// Keeps `kind` up to date until `shutdown`.
pub(crate) async fn follow(kind: Arc<KnownKind>, feed: Arc<Feed>, beat: Heartbeat, shutdown: Shutdown) {
    let pilot = |record: &&Map<String, Value>| {
        Pilot::of(record.get("id").and_then(Value::as_str).unwrap_or_default(), record.get("self_reporting"))
    };
    // The gateway serves without this loop, so its check is healthy from the start.
    beat.ok();
    loop {
        let drones = feed.with_drones(|records| records.iter().map(pilot).collect::<Census>());
        match shutdown.token().run_until_cancelled(kind.poll(drones)).await {
            Some(Ok(())) => beat.ok(),
            Some(Err(error)) => beat.failed(error),
            None => return,
        }
        if !shutdown.sleep(POLL_EVERY).await {
            return;
        }
    }
}

async fn show(State(switch): State<Arc<KindSwitch>>) -> Result<Json<KindResponse>, ApiError> {
    switch.current().await.map(Json)
}

async fn change(
    State(switch): State<Arc<KindSwitch>>,
    Json(request): Json<KindRequest>,
) -> Result<Json<KindResponse>, ApiError> {
    detached(async move {
        if switch.current().await?.kind != request.kind {
            match request.kind {
                FleetKind::Real => switch.make_real().await?,
                FleetKind::Demo => switch.make_demo(request).await?,
            }
        }
        switch.current().await.map(Json)
    })
    .await
}

impl KindSwitch {
    async fn current(&self) -> Result<KindResponse, ApiError> {
        Ok(KindResponse { kind: read(|| self.kind.read()).await? })
    }

    async fn make_real(&self) -> Result<(), ApiError> {
        self.kv.put(FLEET_KIND, &FleetKind::Real).await.map(drop).map_err(|error| api_error(&error))
    }

    /// The user's drones go first: their records alone would make the data real again, and they would get made-up orders.
    async fn make_demo(&self, request: KindRequest) -> Result<(), ApiError> {
        let key = read(|| kind_store::stored(&self.kv)).await?;
        let mut own = self.switched_off_drones().await?;
        if !request.simulate_open_orders {
            self.check_no_open_order().await?;
        }
        // A drone with an open order cannot be deleted, so those come first, before anything has changed.
        own.sort_by_key(|(_, has_order)| !has_order);
        for (id, _) in own {
            self.reports.remove(&id).await?;
        }
        let swap = self.kv.cas_version(FLEET_KIND, key.version.as_ref(), &FleetKind::Demo, None).await;
        if swap.map_err(|error| api_error(&error))?.is_done() {
            return Ok(());
        }
        Err(ApiError::conflict("the kind of the data was changed meanwhile; check it, and repeat the request"))
    }

    /// The ids of the user's drones, and whether the record of each names an order.
    ///
    /// # Errors
    /// 409 if one of them still reports, 503.
    async fn switched_off_drones(&self) -> Result<Vec<(String, bool)>, ApiError> {
        let page = read(|| self.kv.scan_all::<Value>(DRONE_PREFIX, DRONES_MAX)).await?;
        let mut own = Vec::new();
        for item in page.items {
            let id = keys::drone_id(key_of(&item)).unwrap_or_default().to_owned();
            let found = item.ok();
            if Pilot::of(&id, found.as_ref().and_then(|found| found.value.get("self_reporting"))) == Pilot::Simulator {
                continue;
            }
            let drone = found.as_ref().and_then(|found| Drone::from_record(&id, &found.value).ok());
            let reported_at = found.and_then(|found| {
                let record = screen(&id, found.value.as_object()?.clone());
                self.observer.last_report(&id, &found.version, &record).reported_at
            });
            if reported_at.is_some_and(|at| (self.clock)() - at < SWITCHED_OFF_SEC) {
                return Err(ApiError::conflict(format!(
                    "drone {id:?} still reports, and would fly made-up orders; switch it off, and wait {SWITCHED_OFF_SEC} s"
                )));
            }
            own.push((id, drone.is_none_or(|drone| drone.order_id().is_some())));
        }
        Ok(own)
    }

    async fn check_no_open_order(&self) -> Result<(), ApiError> {
        let page = read(|| self.kv.scan::<IgnoredAny>(OPEN_PREFIX, None, 1, false)).await?;
        let Some(id) = page.items.first().map(key_of).and_then(keys::open_id) else {
            return Ok(());
        };
        Err(ApiError::conflict(format!(
            "order {id:?} is open, and a simulated drone would report it as delivered; cancel the open orders, or set \
             simulate_open_orders (--simulate-open-orders)"
        )))
    }
}
