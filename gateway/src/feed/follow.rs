//! Keeps the mirror up to date: reads everything once, then follows the KV's change feed.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use domain::keys::{self, DELIVERY_PREFIX, DRONE_PREFIX};
use domain::telemetry::screen;
use kv_api::RawValue;
use kv_client::{Change, Kv, KvError, Version, WatchEvent};
use serde_json::{Map, Value};
use service::{Heartbeat, Shutdown};
use tokio::time::{Instant, timeout};

use super::Feed;
use super::mirror::{ClusterState, DRONES_MAX, OTHERS_MAX, Record};
use crate::alerts::{AlertStore, DISPATCHER_GRACE, Deadlines, Observer};
use crate::archive::Copier;
use crate::clock::Clock;
use crate::kv::quorum::has_quorum;
use crate::stats::Stats;
use crate::zones::{Zones, with_zone};

/// Pause after a failed read of everything.
const RELOAD_PAUSE: Duration = Duration::from_millis(500);

/// How often viewers get the state of the KV cluster.
const CLUSTER_EVERY: Duration = Duration::from_secs(1);
/// Longest wait for that state, retries included. After four seconds of silence the dashboard assumes that the gateway is dead.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the state of the KV cluster, and whether a dispatcher runs, while there are viewers, until `shutdown`.
pub(crate) async fn follow_cluster(
    kv: Kv,
    zones: Arc<Zones>,
    feed: Arc<Feed>,
    alerts: Arc<AlertStore>,
    clock: Clock,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    beat.ok();
    let mut readable_since = Instant::now();
    let mut polled_at = Instant::now();
    while shutdown.sleep(CLUSTER_EVERY.saturating_sub(polled_at.elapsed())).await {
        polled_at = Instant::now();
        if !feed.has_viewers() {
            beat.ok();
            continue;
        }
        let (response, alive) = tokio::select! {
            responses = async { tokio::join!(with_timeout(kv.cluster()), with_timeout(kv.get::<Value>(keys::DISPATCHER_ALIVE))) } => responses,
            () = shutdown.stopped() => return,
        };
        let dispatching = match alive {
            Ok(Some(_)) => Some(true),
            Ok(None) => (readable_since.elapsed() >= DISPATCHER_GRACE).then_some(false),
            Err(_) => {
                readable_since = Instant::now();
                None
            }
        };
        match &response {
            Ok(_) => beat.ok(),
            Err(error) => beat.failed(error),
        }
        feed.change_cluster(ClusterState {
            at: clock(),
            ok: response.is_ok(),
            has_quorum: response.as_ref().is_ok_and(|cluster| has_quorum(cluster)),
            error: response.as_ref().err().map(ToString::to_string),
            cluster: response.ok().map(Record::new),
            dispatching,
            city: zones.is_read().then(|| zones.tag()),
            alerts: alerts.summary(),
            out_of_service: alerts.fleet_stop(),
        });
    }
}

async fn with_timeout<T>(call: impl Future<Output = Result<T, KvError>>) -> Result<T, KvError> {
    timeout(CLUSTER_TIMEOUT, call).await.unwrap_or_else(|_| {
        let detail = format!("no response within {} s", CLUSTER_TIMEOUT.as_secs());
        Err(KvError::Unavailable { detail })
    })
}

/// Follows the drones until `shutdown`.
pub(crate) async fn follow_drones(
    kv: Kv,
    zones: Arc<Zones>,
    observer: Arc<Observer>,
    feed: Arc<Feed>,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    let load = || load_drones(&kv, &zones, &observer, &feed);
    follow(
        &kv,
        DRONE_PREFIX,
        load,
        |_| {},
        |change| {
            let (zones, id) = (zones.known(), keys::drone_id(&change.key).unwrap_or_default());
            if change.value.is_none() {
                observer.forget(id);
            }
            feed.change_drone(&change, |record| {
                observer.note(id, &change.version, with_zone(screen(id, record), &zones))
            });
        },
        &beat,
        &shutdown,
    )
    .await;
}

/// Follows the deliveries until `shutdown`.
pub(crate) async fn follow_deliveries(
    kv: Kv,
    stats: Arc<Stats>,
    feed: Arc<Feed>,
    deadlines: Arc<Deadlines>,
    copier: Option<Arc<Copier>>,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    let load = || async {
        stats.feed_restarted();
        if let Some(copier) = &copier {
            copier.note_gap();
        }
        load_deliveries(&kv, &feed).await?;
        deadlines.note_gap();
        Ok(())
    };
    let following = follow(
        &kv,
        DELIVERY_PREFIX,
        load,
        |is_followed| stats.set_followed(is_followed),
        |change| {
            stats.add_change(&change);
            deadlines.add_change(&change);
            if let Some(copier) = &copier {
                copier.add_change(&change);
            }
            feed.change_delivery(change);
        },
        &beat,
        &shutdown,
    );
    tokio::select! {
        () = following => {}
        () = deadlines.scan_after_gaps(&kv) => {}
    }
}

/// Loads everything with `load`, then calls `apply` for each change below `prefix`. Calls `followed` with
/// whether the change feed is connected.
async fn follow<L, F>(
    kv: &Kv,
    prefix: &str,
    load: L,
    followed: impl Fn(bool),
    mut apply: impl FnMut(Change),
    beat: &Heartbeat,
    shutdown: &Shutdown,
) where
    L: Fn() -> F,
    F: Future<Output = Result<(), KvError>>,
{
    // The gateway accepts orders without the feed, so this check is healthy from the start.
    beat.ok();
    let mut watch = kv.watch(prefix);
    let mut loaded = false;
    loop {
        let event = tokio::select! {
            event = watch.next() => event,
            () = shutdown.stopped() => return,
        };
        let event = match event {
            Ok(event) => event,
            Err(error) => {
                followed(false);
                beat.failed(error);
                continue;
            }
        };
        if let WatchEvent::Gap { reason } = &event {
            tracing::info!(prefix, reason, "reloading all records");
            loaded = false;
        }
        // The records are read after the feed has begun, so no change is missed in between.
        while !loaded {
            let read = tokio::select! {
                read = load() => read,
                () = shutdown.stopped() => return,
            };
            match read {
                Ok(()) => loaded = true,
                Err(error) => {
                    beat.failed(error);
                    if !shutdown.sleep(RELOAD_PAUSE).await {
                        return;
                    }
                }
            }
        }
        if let WatchEvent::Change(change) = event {
            apply(change);
        }
        followed(true);
        beat.ok();
    }
}

async fn load_drones(kv: &Kv, zones: &Zones, observer: &Observer, feed: &Feed) -> Result<(), KvError> {
    let page = kv.scan_all::<Map<String, Value>>(DRONE_PREFIX, DRONES_MAX).await?;
    let zones = zones.known();
    let drones = page.into_good().filter_map(|item| {
        let id = keys::drone_id(&item.key)?.to_owned();
        let record = with_zone(screen(&id, item.value), &zones);
        Some((id, item.version, record))
    });
    let mut drones: Vec<_> = drones.collect();
    observer.load(&mut drones);
    feed.reload(|mirror| mirror.load_drones(drones.into_iter()));
    Ok(())
}

async fn load_deliveries(kv: &Kv, feed: &Feed) -> Result<(), KvError> {
    let mut found = newest(kv).await?;
    for item in assigned_deliveries(kv, &found).await? {
        found.insert(item.0, item.1);
    }
    let deliveries = found
        .into_iter()
        .filter_map(|(key, (version, record))| Some((keys::delivery_id(&key)?.to_owned(), version, record)));
    feed.reload(|mirror| mirror.load_deliveries(deliveries));
    Ok(())
}

type Found = (String, (Version, Record));

/// Reads the newest [`OTHERS_MAX`] deliveries.
async fn newest(kv: &Kv) -> Result<BTreeMap<String, (Version, Record)>, KvError> {
    let (mut found, mut after) = (BTreeMap::new(), None);
    loop {
        let page = kv.scan(DELIVERY_PREFIX, after.as_deref(), OTHERS_MAX - found.len(), true).await?;
        after.clone_from(&page.next);
        found.extend(page.into_good().map(|item| (item.key, (item.version, Record::new(item.value)))));
        if after.is_none() || found.len() >= OTHERS_MAX {
            return Ok(found);
        }
    }
}

/// Reads the deliveries assigned to drones that are not in `known`.
async fn assigned_deliveries(kv: &Kv, known: &BTreeMap<String, (Version, Record)>) -> Result<Vec<Found>, KvError> {
    let drones = kv.scan_all::<Map<String, Value>>(DRONE_PREFIX, DRONES_MAX).await?;
    let wanted: HashSet<String> = drones
        .into_good()
        .filter_map(|item| Some(keys::delivery(item.value.get("current_delivery")?.as_str()?)))
        .filter(|key| !known.contains_key(key))
        .collect();
    let wanted: Vec<String> = wanted.into_iter().collect();
    let mut found = Vec::new();
    for keys in wanted.chunks(kv_api::MAX_BATCH_OPS) {
        for result in kv.get_many::<Box<RawValue>>(keys).await? {
            if let Some(item) = result? {
                found.push((item.key, (item.version, Record::new(item.value))));
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use kv_client::testing::FakeKv;

    use super::*;

    #[tokio::test]
    async fn the_newest_deliveries_are_read_from_short_pages() {
        let (fake, key) = (FakeKv::start().await, |number: usize| keys::delivery(&format!("{number:05}")));
        (0..=OTHERS_MAX).for_each(|number| fake.set(&key(number), &Map::new()));
        fake.shorten_pages(300);
        let found = newest(&fake.client()).await.unwrap();
        assert!(found.into_keys().eq((1..=OTHERS_MAX).map(key)));
    }
}
