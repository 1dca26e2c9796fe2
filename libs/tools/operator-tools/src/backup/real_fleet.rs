//! Stops a real fleet whose state a restore has turned back.
//!
//! The backup lacks the stops and no-fly zones that came after it, and its open orders may have been flown since. Only an operator can
//! know, so nothing flies until one has resumed the fleet.

use std::fmt::Write as _;

use domain::control::OutOfService;
use domain::control::stops::{Stop, Stops};
use domain::fleet_kind::{FleetKind, Pilot};
use domain::keys::{self, DRONE_PREFIX, FLEET_KIND, FLEET_OUT_OF_SERVICE, OPEN_PREFIX};
use kv_api::MAX_BATCH_OPS;
use kv_client::{Kv, KvError, OpResult, Versioned, op};
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use super::with_retries;

/// Most records that are read: twice the largest fleet.
const DRONES_MAX: usize = 10_000;
/// Most open orders that the advice names.
const LISTED_MAX: usize = 20;

/// Whether restoring this key can change where drones fly.
pub(super) fn is_concerned(key: &str) -> bool {
    let prefixes = [DRONE_PREFIX, keys::DELIVERY_PREFIX, OPEN_PREFIX, keys::STOP_PREFIX, keys::ZONES_CONFIG];
    prefixes.iter().any(|prefix| key.starts_with(prefix))
}

/// Stops the fleet in `kv`, unless all of it is simulated. Returns whether it has. It may be repeated.
pub(super) async fn stop(kv: &Kv, saved_at_ms: u64) -> Result<bool, KvError> {
    let kind = with_retries(|| kv.get::<Value>(FLEET_KIND)).await?.map(|found| found.value);
    let drones = with_retries(|| kv.scan_all::<Map<String, Value>>(DRONE_PREFIX, DRONES_MAX)).await?;
    let drones: Vec<_> = drones.into_good().collect();
    // A drone of the user's own that has joined a demo is a real aircraft too.
    let is_own = |drone: &Versioned<Map<String, Value>>| {
        Pilot::of(keys::drone_id(&drone.key).unwrap_or_default(), drone.value.get("self_reporting")) == Pilot::Own
    };
    if FleetKind::stored(kind.as_ref()) == FleetKind::Demo && !drones.iter().any(is_own) {
        return Ok(false);
    }
    let earlier = with_retries(|| kv.get::<Value>(FLEET_OUT_OF_SERVICE)).await?;
    let now = service::clock::system_clock()() as f64 / 1_000.0;
    let value = Stop::value(&mark(earlier.map(|found| OutOfService::of_fleet(&found.value)), saved_at_ms, now), now);
    with_retries(|| kv.put(FLEET_OUT_OF_SERVICE, &value)).await?;
    // A drone in the air would otherwise get its old goal until a dispatcher has marked it. A record that has changed meanwhile belongs
    // to a running system, whose dispatcher does that.
    let stop = Stop::of_fleet(&value, String::new());
    let stops = Stops { fleet: Some(&stop), ..Stops::default() };
    for drones in drones.chunks(MAX_BATCH_OPS) {
        let marked = drones.iter().filter_map(|drone| Some((drone, stops.applied_to(&drone.value)?)));
        let writes = marked.map(|(drone, record)| op::cas(&drone.key, Some(&drone.version), &record));
        let writes = writes.collect::<Result<Vec<_>, _>>()?;
        with_retries(|| async { kv.batch(writes.clone(), false).await?.into_iter().try_for_each(OpResult::check) })
            .await?;
    }
    Ok(true)
}

/// The stop after a restore. It keeps the reason of an `earlier` one.
fn mark(earlier: Option<OutOfService>, saved_at_ms: u64, now: f64) -> OutOfService {
    let restored = format!("restored from a backup of {}", text::time::show(saved_at_ms));
    let reason = match earlier.and_then(|stop| Some((stop.restored, stop.reason?))) {
        Some((true, reason)) if reason.starts_with(&restored) => reason,
        Some((false, reason)) => format!("{restored}; {reason}"),
        _ => restored,
    };
    OutOfService { since: now, reason: Some(reason), fleet: true, restored: true }
}

/// What the operator must check before resuming the fleet.
pub(super) async fn advice(kv: &Kv, saved_at_ms: u64) -> String {
    let mut text = format!(
        "The fleet has real drones, and is now out of service. The backup knows nothing after {}. Once everything runs, check:\n  \
         - Stops. Repeat the later ones: `dronedispatch fleet status`, `dronedispatch fleet stop DRONE`\n  \
         - No-fly zones. Add the later ones: `dronedispatch city show`, `dronedispatch city add FILE`\n  \
         - Later orders are missing. Unload their parcels, and have those placed again that were not delivered\n  \
         - Open orders would be flown again. End each that has arrived: `dronedispatch fleet end ORDER --delivered --reason TEXT`\n    \
         If it has ended otherwise, cancel it with DELETE /deliveries/ORDER, or after its pick-up leave out --delivered\n",
        text::time::show(saved_at_ms)
    );
    // The restore is complete, so a failure here only shortens the advice.
    if let Ok(page) = kv.scan::<IgnoredAny>(OPEN_PREFIX, None, LISTED_MAX, false).await {
        let (has_more, keys) = (page.next.is_some(), page.items.iter().map(kv_client::key_of));
        for id in keys.filter_map(keys::open_id) {
            let _ = writeln!(text, "      {}", service::visible::visible_in_line(id));
        }
        if has_more {
            text += "      and more: GET /deliveries?status=pending, assigned and in_flight\n";
        } else if page.items.is_empty() {
            text += "      (no order is open)\n";
        }
    }
    text + "Then resume it: `dronedispatch fleet resume --all`"
}

#[cfg(test)]
mod tests {
    use kv_client::testing::FakeKv;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn the_fleet_is_stopped_unless_it_is_only_simulated() {
        let (simulated, own) = (("drone:drone-1", json!({})), ("drone:copter", json!({})));
        for (keys, is_stopped) in [
            (vec![], false),
            (vec![simulated.clone()], false),
            (vec![own.clone()], true),
            (vec![simulated.clone(), own], true),
            (vec![("drone:drone-1", json!({"self_reporting": true}))], true),
            (vec![simulated, (FLEET_KIND, json!("real"))], true),
        ] {
            let fake = FakeKv::start().await;
            for (key, value) in &keys {
                fake.set(key, value);
            }
            assert_eq!(stop(&fake.client(), 0).await.unwrap(), is_stopped, "{keys:?}");
            assert_eq!(fake.value(FLEET_OUT_OF_SERVICE).is_some(), is_stopped, "{keys:?}");
        }
    }

    #[tokio::test]
    async fn a_repeated_stop_keeps_the_saved_reasons_and_marks_every_record() {
        let fake = FakeKv::start().await;
        fake.set(FLEET_OUT_OF_SERVICE, &json!({"since": 1, "reason": "wind"}));
        fake.set("drone:a", &json!({"out_of_service": {"since": 2, "reason": "rotor"}, "recall": {"since": 3}}));
        fake.set("drone:b", &json!({"battery": null}));
        fake.set("open:order-1", &json!({}));
        for _ in 0..2 {
            assert!(stop(&fake.client(), 60_000).await.unwrap());
            let reason = &fake.value(FLEET_OUT_OF_SERVICE).unwrap()["reason"];
            assert_eq!(reason, "restored from a backup of 1970-01-01T00:01:00Z; wind");
        }
        let (a, b) = (fake.value("drone:a").unwrap(), fake.value("drone:b").unwrap());
        assert_eq!(a["out_of_service"], json!({"since": 2.0, "reason": "rotor", "restored": true}));
        assert!(a["recall"]["since"].as_f64().unwrap() < 2.0, "{a}");
        assert_eq!([&b["out_of_service"]["fleet"], &b["out_of_service"]["restored"]], [true, true]);
        assert!(advice(&fake.client(), 60_000).await.contains("\n      order-1\nThen resume"));
    }
}
