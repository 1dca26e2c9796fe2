//! Applies [`domain::fleet_kind`] to the KV, and stores the result once the data are real.
//!
//! The key is read before the drones, and is written by compare-and-swap. The command that makes the data a demo deletes the user's drones
//! first, and writes the key last. So a program that is late cannot undo that command with drones that it saw earlier.

use async_trait::async_trait;
use domain::fleet_kind::{Census, FleetKind, Pilot, Simulator};
use domain::keys::{self, DRONE_PREFIX, FLEET_KIND};
use futures_util::future::BoxFuture;
use kv_client::{Kv, KvError, Page, Version, Versioned, key_of};
use serde_json::Value;
use serde_json::value::RawValue;

/// Drones that are read at a time. The first simulated one usually decides.
const PAGE: usize = 100;

/// Most pages that are read: twice the largest fleet.
const PAGES_MAX: usize = 100;

/// How often the key is tried while other programs write it.
const ATTEMPTS_MAX: usize = 3;

/// The part of the KV that this crate uses.
#[async_trait]
pub trait Store: Sync {
    /// As [`Kv::get`].
    async fn read(&self, key: &str) -> Result<Option<Versioned<Box<RawValue>>>, KvError>;

    /// As [`Kv::scan`].
    async fn page(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError>;

    /// As [`Kv::cas_version`]. Returns whether it was done.
    async fn swap(&self, key: &str, expected: Option<&Version>, new: FleetKind) -> Result<bool, KvError>;
}

#[async_trait]
impl Store for Kv {
    async fn read(&self, key: &str) -> Result<Option<Versioned<Box<RawValue>>>, KvError> {
        self.get(key).await
    }

    async fn page(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        self.scan(prefix, after, limit, false).await
    }

    async fn swap(&self, key: &str, expected: Option<&Version>, new: FleetKind) -> Result<bool, KvError> {
        Ok(self.cas_version(key, expected, &new, None).await?.is_done())
    }
}

/// The key, as it was read.
#[derive(Debug)]
pub struct StoredKind {
    /// What it says. The drones can still make the data real.
    pub kind: FleetKind,
    /// `None` if it is absent.
    pub version: Option<Version>,
}

/// The result of [`settle`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The data are a demo.
    Demo,
    /// The data are real, and the key says so.
    Real,
    /// The drones make the data real, but the key could not be written.
    RealUnstored,
}

impl Verdict {
    /// What the data are.
    #[must_use]
    pub const fn kind(self) -> FleetKind {
        match self {
            Self::Demo => FleetKind::Demo,
            Self::Real | Self::RealUnstored => FleetKind::Real,
        }
    }
}

/// Reads only the key.
///
/// # Errors
/// When the KV does not respond.
pub fn stored(store: &dyn Store) -> BoxFuture<'_, Result<StoredKind, KvError>> {
    Box::pin(async move {
        let found = store.read(FLEET_KIND).await?;
        let value: Option<Value> =
            found.as_ref().map(|found| serde_json::from_str(found.value.get()).unwrap_or_default());
        Ok(StoredKind { kind: FleetKind::stored(value.as_ref()), version: found.map(|found| found.version) })
    })
}

/// Reads the key and the drones, and writes the key if these make the data real. `reporter` is the id of a drone whose report is about to
/// be stored.
///
/// # Errors
/// When a read fails. A KV that is full cannot keep the data from being real.
pub fn settle<'a>(
    store: &'a dyn Store,
    simulator: Simulator,
    reporter: Option<&'a str>,
) -> BoxFuture<'a, Result<Verdict, KvError>> {
    Box::pin(async move {
        for _ in 0..ATTEMPTS_MAX {
            let key = stored(store).await?;
            if key.kind == FleetKind::Real {
                return Ok(Verdict::Real);
            }
            if key.kind.with(census(store, simulator, reporter).await?, simulator) == FleetKind::Demo {
                return Ok(Verdict::Demo);
            }
            match store.swap(FLEET_KIND, key.version.as_ref(), FleetKind::Real).await {
                Ok(true) => {
                    tracing::info!("a drone of the user's own has made the data real");
                    return Ok(Verdict::Real);
                }
                Ok(false) => {}
                Err(error) => {
                    tracing::debug!(%error, "cannot store that the data are real");
                    break;
                }
            }
        }
        Ok(Verdict::RealUnstored)
    })
}

/// Counts the drones until no further one can change the kind.
async fn census(store: &dyn Store, simulator: Simulator, reporter: Option<&str>) -> Result<Census, KvError> {
    let mut census = Census { has_own: reporter.is_some(), has_simulated: false };
    let mut after = None;
    for _ in 0..PAGES_MAX {
        let page = store.page(DRONE_PREFIX, after.as_deref(), PAGE).await?;
        for item in &page.items {
            if let Some(id) = keys::drone_id(key_of(item)).filter(|id| Some(*id) != reporter) {
                census.add(Pilot::of(id, item.as_ref().ok().and_then(|found| found.value.get("self_reporting"))));
            }
        }
        after = page.next;
        let is_decided = match simulator {
            Simulator::MayRun => census.has_simulated,
            Simulator::Off => census.has_own,
        };
        if is_decided || after.is_none() {
            break;
        }
    }
    Ok(census)
}

#[cfg(test)]
mod tests {
    use kv_client::testing::{Call, FakeKv, Fault};
    use serde_json::json;

    use super::*;

    async fn with_drones(ids: &[&str]) -> FakeKv {
        let kv = FakeKv::start().await;
        for id in ids {
            kv.set(&keys::drone(id), &json!({}));
        }
        kv
    }

    async fn settled(kv: &FakeKv, simulator: Simulator, reporter: Option<&str>) -> Verdict {
        settle(&kv.client(), simulator, reporter).await.unwrap()
    }

    #[tokio::test]
    async fn data_stay_real_without_their_drones() {
        let kv = with_drones(&["mine"]).await;
        assert_eq!(settled(&kv, Simulator::MayRun, None).await, Verdict::Real);
        kv.with(|store| store.remove("drone:mine"));
        kv.set("drone:drone-1", &json!({}));
        assert_eq!(settled(&kv, Simulator::MayRun, None).await, Verdict::Real);
    }

    #[tokio::test]
    async fn a_simulated_drone_on_any_page_keeps_a_demo_unless_the_simulator_is_off() {
        let kv = with_drones(&["a", "b", "drone-1", "drone-2"]).await;
        kv.shorten_pages(1);
        for reporter in [None, Some("new"), Some("drone-1")] {
            assert_eq!(settled(&kv, Simulator::MayRun, reporter).await, Verdict::Demo);
        }
        assert_eq!(kv.value(FLEET_KIND), None);
        assert_eq!(settled(&kv, Simulator::Off, None).await, Verdict::Real);
    }

    #[tokio::test]
    async fn data_are_real_although_the_key_cannot_be_written() {
        let kv = with_drones(&["mine"]).await;
        kv.fail_next(Call::Cas, 100, Fault::Unavailable);
        assert_eq!(settled(&kv, Simulator::MayRun, None).await, Verdict::RealUnstored);
    }

    #[tokio::test]
    async fn a_late_write_does_not_undo_the_return_to_a_demo() {
        let kv = with_drones(&["mine"]).await;
        kv.before_next(Call::Cas, |store| {
            store.remove("drone:mine");
            store.set(FLEET_KIND, &FleetKind::Demo);
        });
        assert_eq!(settled(&kv, Simulator::MayRun, None).await, Verdict::Demo);
        assert_eq!(kv.value(FLEET_KIND), Some(json!("demo")));
    }
}
