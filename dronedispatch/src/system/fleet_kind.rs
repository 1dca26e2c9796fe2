//! Finds out for the banner whether the data are [real](domain::fleet_kind).

use std::time::Duration;

use domain::fleet_kind::{FleetKind, Simulator};
use domain::keys::DRONE_PREFIX;
use kv_client::{Kv, KvError};
use serde_json::Value;
use tokio::time::{sleep, timeout};

/// Longest wait for the simulator's first records.
const REGISTERED_WITHIN: Duration = Duration::from_secs(10);
/// Pause between two looks.
const POLL: Duration = Duration::from_millis(50);

/// The kind of the data, unless it cannot be told in time. A new demo waits for its simulated drones: a drone that a student starts
/// on seeing the banner would otherwise be the first one, and make the data real.
pub(super) async fn at_start(kv: &Kv, simulator: Simulator) -> Option<FleetKind> {
    let wait = async {
        loop {
            if let Ok(Some(kind)) = look(kv, simulator).await {
                return kind;
            }
            sleep(POLL).await;
        }
    };
    timeout(REGISTERED_WITHIN, wait).await.ok()
}

async fn look(kv: &Kv, simulator: Simulator) -> Result<Option<FleetKind>, KvError> {
    let has_drones = !kv.scan::<Value>(DRONE_PREFIX, None, 1, false).await?.items.is_empty();
    let kind = kind_store::settle(kv, simulator, None).await?.kind();
    Ok((has_drones || kind == FleetKind::Real || simulator == Simulator::Off).then_some(kind))
}
