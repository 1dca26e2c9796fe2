//! The city: its area, grid, chargers and no-fly zones.
//!
//! The copy in the KV is authoritative. When it is missing, it is created from the settings; when it cannot be used, it is left
//! as it is and the last valid one is used (see [`city_store`]).
//!
//! - `routes`: `/zones`; `replace`: stores a new city; `setting`: applies a changed `NO_FLY_ZONES`
//! - `loops`: following the KV, and removing old chunks; `logging`: logs which settings a stored city overrides

use std::sync::Arc;
use std::time::Duration;

use city_store::{Follower, Snapshot, Source as _, Status, StoreError, store};
use domain::geo::Point;
use domain::keys::ZONES_CONFIG;
use domain::order::NewOrder;
use domain::zones::ZonesConfig;
use kv_client::{Kv, KvError};
use serde::Deserialize;
use serde_json::{Map, Value};
use service::http::ApiError;
use tokio::sync::{Mutex, Notify, OnceCell, Semaphore, watch};
use tokio::time::{Instant, timeout};

use crate::api::asset::Asset;
use crate::clock::Clock;
use crate::kv::error::api_error;

mod logging;
mod loops;
mod replace;
mod routes;
mod setting;

pub(crate) use loops::start;
pub(crate) use routes::routes;

/// Longest time that a request waits for a KV that may be down.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Longest time that an order waits for a newer city that the KV is known to have. A large one takes a while to prepare.
const NEWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Cities that are received and converted at a time. Each may take several times its size in memory.
const UPLOADS_MAX: usize = 2;

/// The city as this gateway knows it.
pub(crate) struct Zones {
    kv: Kv,
    clock: Clock,
    /// The city that the settings describe.
    configured: ZonesConfig,
    /// `BATTERY_PER_KM`. The import of a city needs it to decide which distant no-fly zones to keep.
    battery_per_km: f64,
    /// Locked for a whole refresh, so that a city is prepared once and an older one never replaces a newer one.
    follower: Mutex<Follower>,
    /// The result of the last refresh. Requests read this, and so never wait for the follower.
    current: watch::Sender<Arc<Current>>,
    /// Makes the loop refresh at once.
    wake: Notify,
    /// When the loop last read the KV; `None` after a failure.
    kv_checked_at: watch::Sender<Option<Instant>>,
    uploads: Semaphore,
    /// Changes only while `follower` is locked.
    setting: parking_lot::Mutex<setting::Progress>,
}

struct Current {
    snapshot: Snapshot,
    /// The body of `GET /zones`, made by the first request for this city.
    body: Arc<OnceCell<Asset>>,
}

impl Zones {
    /// The grid that the settings describe, until the KV has been read.
    pub(crate) fn new(kv: Kv, configured: ZonesConfig, battery_per_km: f64, clock: Clock) -> Self {
        let follower = Follower::new(configured.clone());
        let current = Current { snapshot: follower.snapshot().clone(), body: Arc::default() };
        Self {
            kv,
            clock,
            configured,
            battery_per_km,
            follower: Mutex::new(follower),
            current: watch::Sender::new(Arc::new(current)),
            wake: Notify::new(),
            kv_checked_at: watch::Sender::new(None),
            uploads: Semaphore::new(UPLOADS_MAX),
            setting: parking_lot::Mutex::new(setting::Progress::Due),
        }
    }

    /// The whole city as last read. Accepting an order must not cost a KV read of data that hardly ever changes.
    pub(crate) fn known(&self) -> Arc<ZonesConfig> {
        Arc::clone(&self.current.borrow().snapshot.city)
    }

    /// The city to plan routes on at `now`, Unix seconds.
    pub(crate) fn in_force(&self, now: f64) -> Arc<ZonesConfig> {
        self.current().snapshot.in_force_at(now)
    }

    /// Why `zones_config` cannot be used, and which city is used instead.
    pub(crate) fn problem(&self) -> Option<String> {
        self.current().snapshot.problem_text()
    }

    /// A short text that changes with the city.
    pub(crate) fn tag(&self) -> String {
        self.current.borrow().snapshot.tag.to_string()
    }

    /// Whether [`Self::known`] is the installation's city. After a start it is only the grid of the settings.
    pub(crate) fn is_read(&self) -> bool {
        self.current.borrow().snapshot.is_known()
    }

    /// Waits briefly for [`Self::is_read`].
    ///
    /// # Errors
    /// 503 if the city is still unknown then.
    pub(crate) async fn wait_until_read(&self) -> Result<(), ApiError> {
        if !self.is_read() {
            let _ = timeout(CATCH_UP_TIMEOUT, self.until(Snapshot::is_known)).await;
        }
        self.current().snapshot.require_known().map_err(|error| api_error(&error))
    }

    /// Looks for a newer city if `order` does not fit the known one. Its sender may just have stored one through another gateway.
    ///
    /// # Errors
    /// Like [`Self::wait_until_read`].
    pub(crate) async fn catch_up_for(&self, order: &NewOrder) -> Result<(), ApiError> {
        self.wait_until_read().await?;
        let known = self.current();
        let Snapshot { city, version, .. } = &known.snapshot;
        let fits = |end: Point| city.bounds.contains(end) && city.no_fly.zone_of(end).is_none();
        if fits(order.origin) && fits(order.destination) {
            return Ok(());
        }
        if timeout(CATCH_UP_TIMEOUT, self.is_outdated(&known)).await == Ok(Ok(true)) {
            // If that takes too long, the known city decides, and the dispatcher checks the order again.
            let _ = timeout(NEWER_TIMEOUT, self.until(|snapshot| snapshot.version != *version)).await;
        }
        Ok(())
    }

    async fn until(&self, holds: impl Fn(&Snapshot) -> bool) {
        self.wake.notify_one();
        // It fails only without a sender, which `self` is.
        let _ = self.current.subscribe().wait_for(|current| holds(&current.snapshot)).await;
    }

    fn current(&self) -> Arc<Current> {
        Arc::clone(&self.current.borrow())
    }

    fn status(&self, snapshot: &Snapshot) -> Status {
        snapshot.status(&self.configured)
    }

    async fn is_outdated(&self, known: &Current) -> Result<bool, KvError> {
        let version = self.kv.read(ZONES_CONFIG).await?.map(|found| found.version);
        Ok(version.is_none() || version != known.snapshot.version)
    }

    /// The city that the KV has now. Requests for an unchanged one do not wait for each other.
    async fn load(&self) -> Result<Arc<Current>, KvError> {
        let known = self.current();
        if self.is_outdated(&known).await? { self.refresh(|_| {}).await } else { Ok(known) }
    }

    /// Calls `prepare` with the follower, and reads the city.
    async fn refresh(&self, prepare: impl FnOnce(&mut Follower)) -> Result<Arc<Current>, KvError> {
        let mut follower = self.follower.lock().await;
        prepare(&mut follower);
        let outcome = self.read_or_create(&mut follower).await;
        if outcome.is_ok() {
            self.apply_setting(&mut follower).await;
        }
        let current = self.publish(follower.snapshot());
        outcome.map(|()| current)
    }

    async fn read_or_create(&self, follower: &mut Follower) -> Result<(), KvError> {
        follower.refresh(&self.kv, (self.clock)()).await?;
        if follower.snapshot().version.is_some() {
            return follower.share_default(&self.kv).await;
        }
        match store(&self.kv, follower.snapshot(), self.configured.clone()).await {
            Ok(_) | Err(StoreError::Changed) => follower.refresh(&self.kv, (self.clock)()).await,
            Err(StoreError::Kv(error)) => Err(error),
            Err(error) => Err(KvError::Invalid { detail: format!("the city of the settings: {error}") }),
        }
    }

    fn publish(&self, snapshot: &Snapshot) -> Arc<Current> {
        let former = self.current();
        let body = if former.snapshot.tag == snapshot.tag {
            Arc::clone(&former.body)
        } else {
            logging::log(&snapshot.city, &self.configured);
            Arc::default()
        };
        let snapshot = snapshot.clone();
        let current = Arc::new(Current { snapshot, body });
        self.current.send_replace(Arc::clone(&current));
        current
    }
}

/// The name of the zone that a drone is in; `None` outside the served area.
pub(crate) fn zone_of(drone: &Map<String, Value>, zones: &ZonesConfig) -> Option<String> {
    zones.zone_name_of(Point::deserialize(drone.get("pos")?).ok()?)
}

/// Adds the drone's zone to its record.
pub(crate) fn with_zone(mut drone: Map<String, Value>, zones: &ZonesConfig) -> Map<String, Value> {
    drone.insert("zone".to_owned(), zone_of(&drone, zones).into());
    drone
}
