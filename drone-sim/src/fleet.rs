//! Registration of the fleet's records.
//!
//! Promises:
//! - `drone-1` … `drone-N` exist, and existing records stay as they are. A drone that was stopped before its removal returns stopped.
//! - `drones_index` names every drone, sorted by number, even if several processes register parts of the
//!   fleet at the same time.
//! - No drone is placed by the default grid while the KV has another city, or is getting one.

use std::collections::HashMap;
use std::time::Duration;

use city_store::{Follower, Origin};
use domain::control::stops::{Stop, Stops};
use domain::drone::{Drone, number_of};
use domain::fleet_kind::{FleetKind, Simulator};
use domain::keys::{self, STOP_PREFIX};
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ZonesConfig};
use kv_api::MAX_BATCH_OPS;
use kv_client::{Kv, KvError, OpResult, op};
use serde_json::Value;
use service::Shutdown;
use service::clock::unix_sec;

/// Most drone records read: the largest fleet, and as many again from earlier, larger settings.
pub(crate) const MAX_RECORDS: usize = 2 * crate::config::DRONE_POOL_LIMIT as usize;

/// How many times the index is tried when other processes write it at the same time.
const INDEX_ATTEMPTS: u32 = 5;

/// How long the first start waits for the gateway's zones, before it places the new drones by the default
/// grid.
const ZONES_WAIT: Duration = Duration::from_secs(3);

/// The interval for polling the zones.
const ZONES_POLL: Duration = Duration::from_millis(200);

/// The grid used while there is none in the KV.
#[must_use]
pub fn default_zones() -> ZonesConfig {
    ZonesConfig::rome(DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS).expect("the default grid is within the limits")
}

/// Refreshes `city` until it has the city of the KV. If the KV has none, it waits a little and then settles for the default.
///
/// # Errors
/// When the KV does not respond, or has a city that cannot be read yet.
pub async fn await_city(kv: &Kv, city: &mut Follower, shutdown: &Shutdown) -> Result<(), KvError> {
    let until = tokio::time::Instant::now() + ZONES_WAIT;
    loop {
        city.refresh(kv, unix_sec()).await?;
        if matches!(city.snapshot().origin, Origin::Stored | Origin::LastGood)
            || tokio::time::Instant::now() >= until
            || !shutdown.sleep(ZONES_POLL).await
        {
            return city.snapshot().require_known();
        }
    }
}

/// Whether the data are real.
pub(crate) async fn kind(kv: &Kv) -> Result<FleetKind, KvError> {
    Ok(kind_store::settle(kv, Simulator::MayRun, None).await?.kind())
}

/// As [`register`], but on real data it creates nothing, and returns `None`. Data that become real in between stay so, because the key
/// says it, and the dispatcher deletes these records.
pub(crate) async fn register_in_demo(kv: &Kv, numbers: &[u32], zones: &ZonesConfig) -> Result<Option<usize>, KvError> {
    match kind(kv).await? {
        FleetKind::Demo => register(kv, numbers, zones).await.map(Some),
        FleetKind::Real => Ok(None),
    }
}

/// Creates missing records of the drones with these numbers, and completes the index. Returns how many were
/// created. It may be repeated.
///
/// # Errors
/// When the KV does not respond. The records created so far stay, and a repetition creates the rest.
pub async fn register(kv: &Kv, numbers: &[u32], zones: &ZonesConfig) -> Result<usize, KvError> {
    let stops = kv.scan_all::<Value>(STOP_PREFIX, MAX_RECORDS).await?.into_good();
    let stops: HashMap<String, Stop> =
        stops.filter_map(|found| Stop::of_key(&found.key, &found.value, found.version.0)).collect();
    let mut created = 0;
    for chunk in numbers.chunks(MAX_BATCH_OPS) {
        let ops = chunk
            .iter()
            .map(|number| Drone::new(*number, zones))
            .map(|drone| Stops { own: stops.get(&drone.id), ..Stops::default() }.applied_to(&drone).unwrap_or(drone))
            .map(|drone| op::cas(keys::drone(&drone.id), None, &drone))
            .collect::<Result<_, _>>()?;
        for result in kv.batch(ops, false).await? {
            match result {
                OpResult::Failed(error) => return Err(error),
                done => created += usize::from(done.is_done()),
            }
        }
    }
    complete_index(kv, numbers).await?;
    Ok(created)
}

async fn complete_index(kv: &Kv, numbers: &[u32]) -> Result<(), KvError> {
    for _ in 0..INDEX_ATTEMPTS {
        let found = match kv.get::<Vec<String>>(keys::DRONES_INDEX).await {
            Ok(found) => found,
            // The value is not a list of ids. Its version is still needed to replace it.
            Err(KvError::Decode { .. }) => {
                let any = kv.get::<Value>(keys::DRONES_INDEX).await?;
                any.map(|any| kv_client::Versioned { value: Vec::new(), version: any.version, key: any.key })
            }
            Err(error) => return Err(error),
        };
        // The records are read after the index. A process that creates drones after this read writes the
        // index later, so its write or this one fails and is repeated.
        let records = kv.scan_all::<Value>(keys::DRONE_PREFIX, MAX_RECORDS).await?;
        let mut ids: Vec<String> = records
            .into_good()
            .filter_map(|record| keys::drone_id(&record.key).map(str::to_owned))
            .chain(numbers.iter().map(|number| format!("drone-{number}")))
            .collect();
        // Sorted by number; ids without a number come last.
        ids.sort_by_cached_key(|id| (number_of(id).unwrap_or(u32::MAX), id.clone()));
        ids.dedup();
        if found.as_ref().is_some_and(|found| found.value == ids) {
            return Ok(());
        }
        let expected = found.as_ref().map(|found| &found.version);
        if kv.cas_version(keys::DRONES_INDEX, expected, &ids, None).await?.is_done() {
            return Ok(());
        }
    }
    Err(KvError::Unavailable {
        detail: format!(
            "cannot update {}: another writer changed it during each of {INDEX_ATTEMPTS} attempts",
            keys::DRONES_INDEX
        ),
    })
}
