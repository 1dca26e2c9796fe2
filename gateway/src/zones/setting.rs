//! Applies `NO_FLY_ZONES` to a stored city, if its value is not the one that was applied last.
//!
//! A gateway does that once, when it starts. So gateways with different values do not take turns: the last one to start decides. An
//! empty value removes nothing, because it is usually a start that forgot the variable.

use city_store::{Follower, Origin, StoreError, store};
use domain::keys::ZONES_SETTING;
use domain::no_fly::{NoFly, NoFlyError, NoFlyZone, SetBy};
use domain::zones::{ZonesConfig, ZonesError};
use serde_json::Value;

use super::Zones;
use crate::hash::stable_hash;

/// How far this gateway is with its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    Due,
    /// The KV has failed, and that is logged.
    Failing,
    Done,
}

impl Zones {
    /// A failure is tried again at the next refresh. It does not fail this one, as the gateway must serve stops while the KV is full.
    pub(super) async fn apply_setting(&self, follower: &mut Follower) {
        let before = *self.setting.lock();
        if before == Progress::Done || follower.snapshot().origin != Origin::Stored {
            return;
        }
        let after = match self.store_setting(follower).await {
            Ok(()) => Progress::Done,
            Err(StoreError::Changed) => before,
            Err(StoreError::Kv(error)) => {
                if before == Progress::Due {
                    tracing::warn!(%error, "NO_FLY_ZONES is not compared with the stored city yet; retrying");
                }
                Progress::Failing
            }
            Err(error) => {
                tracing::error!(%error, "NO_FLY_ZONES is not applied, because the city has no room for its zones");
                Progress::Done
            }
        };
        *self.setting.lock() = after;
    }

    /// The checksum is written last and by CAS, so after a crash or a race with another gateway the value is applied again.
    async fn store_setting(&self, follower: &mut Follower) -> Result<(), StoreError> {
        let wanted = self.configured.no_fly.zones();
        let checksum = checksum(wanted);
        let last = self.kv.get::<Value>(ZONES_SETTING).await?;
        if last.as_ref().map_or(wanted.is_empty(), |last| last.value == checksum.as_str()) {
            return Ok(());
        }
        if !wanted.is_empty() {
            follower.refresh(&self.kv, (self.clock)()).await?;
            let stored = follower.snapshot();
            if stored.origin != Origin::Stored {
                return Err(StoreError::Changed);
            }
            let city = with_setting(&stored.city, wanted);
            let city = city.map_err(|error| StoreError::Unusable(ZonesError::from(error).into()))?;
            if let Some(stored) = store(&self.kv, stored, city).await? {
                tracing::info!(zones = wanted.len(), "NO_FLY_ZONES has changed, and is applied to the stored city");
                follower.expect(stored);
                follower.refresh(&self.kv, (self.clock)()).await?;
            }
        }
        let expected = last.as_ref().map(|last| &last.version);
        let swap = self.kv.cas_version(ZONES_SETTING, expected, checksum.as_str(), None).await?;
        if swap.is_done() { Ok(()) } else { Err(StoreError::Changed) }
    }
}

fn checksum(zones: &[NoFlyZone]) -> String {
    let corners: Vec<_> = zones.iter().map(|zone| &zone.vertices).collect();
    stable_hash(serde_json::to_string(&corners).expect("points have no keys but strings").as_bytes())
}

/// `city` with the `wanted` zones in place of those of an earlier value.
fn with_setting(city: &ZonesConfig, wanted: &[NoFlyZone]) -> Result<ZonesConfig, NoFlyError> {
    let stays = |zone: &&NoFlyZone| match zone.set_by {
        Some(SetBy::Files | SetBy::Add) => true,
        Some(SetBy::Setting) => false,
        None => !wanted.iter().any(|other| other.is_same(zone)),
    };
    let mut zones: Vec<_> = city.no_fly.zones().iter().filter(stays).cloned().collect();
    for zone in wanted {
        // The setting is checked against the default area, and the stored city may be elsewhere.
        if NoFly::new(vec![zone.clone()])?.check_area(&city.bounds).is_ok() {
            zones.push(zone.clone());
        }
    }
    Ok(city.clone().with_airspace(NoFly::new(zones)?))
}
