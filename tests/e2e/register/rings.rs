//! Changes of the ring for the soak: five stores, of which three to five are in the ring.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::faults::{FaultyCluster, STORES, name};
use crate::process::wait_until;
use crate::system::body;

/// The stores that run, in the ring or outside.
pub(super) const ALL_STORES: usize = 5;
/// How long a request may be rejected, for example while a store that has just left is erasing its data.
const ACCEPTED_WITHIN: Duration = Duration::from_secs(30);

/// The ring, with stores by number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ring {
    pub(super) stores: BTreeSet<usize>,
    rf: u64,
}

impl Ring {
    /// The ring that the first front reports.
    pub(super) async fn of(cluster: &FaultyCluster) -> Self {
        let view = cluster.view(0).await;
        let nodes = view["nodes"].as_array().expect("nodes");
        let is_member = |store: &usize| nodes.iter().any(|node| node["name"] == *name(*store));
        Self { stores: (0..ALL_STORES).filter(is_member).collect(), rf: view["rf"].as_u64().expect("a number") }
    }
}

/// A change from one ring to another.
#[derive(Debug)]
pub(super) struct Change {
    from: Ring,
    to: Ring,
    /// The stores that join take the seats of those that leave.
    replaces: bool,
}

impl Change {
    /// Any other ring that tolerates the failure of one node.
    pub(super) fn random(from: Ring, rng: &mut StdRng) -> Self {
        let all: Vec<usize> = (0..ALL_STORES).collect();
        loop {
            let size = rng.random_range(STORES..=ALL_STORES);
            let to = Ring {
                stores: all.sample(rng, size).copied().collect(),
                rf: if rng.random_ratio(1, 4) { 3 } else { 2 },
            };
            if to != from {
                let replaces = rng.random();
                return Self { from, to, replaces };
            }
        }
    }

    pub(super) fn adding(from: Ring, store: usize) -> Self {
        let mut to = from.clone();
        to.stores.insert(store);
        Self { from, to, replaces: false }
    }

    /// The stores of both rings.
    pub(super) fn stores(&self) -> BTreeSet<usize> {
        &self.from.stores | &self.to.stores
    }

    pub(super) async fn begin(&self, cluster: &FaultyCluster, front: usize) {
        let mut replaced = self.from.stores.difference(&self.to.stores).filter(|_| self.replaces);
        let node = |store: &usize| {
            if self.from.stores.contains(store) {
                return json!(name(*store));
            }
            let mut node = json!({ "name": name(*store), "url": cluster.shared_url(*store) });
            if let Some(old) = replaced.next() {
                node["replaces"] = json!(name(*old));
            }
            node
        };
        let request = json!({ "nodes": self.to.stores.iter().map(node).collect::<Vec<_>>(), "rf": self.to.rf });
        let url = format!("{}/ring", cluster.front_url(front));
        wait_until(ACCEPTED_WITHIN, &format!("{request} is accepted"), async || {
            let Ok(response) = cluster.http.put(&url).json(&request).send().await else {
                return false;
            };
            let is_accepted = response.status().is_success();
            if !is_accepted {
                super::report(&format!("           rejected: {}", body(response).await));
            }
            is_accepted
        })
        .await;
    }

    /// Sends the request once. The change may be over by now, or the response may be lost.
    pub(super) async fn abandon(cluster: &FaultyCluster, front: usize) {
        let url = format!("{}/ring/change", cluster.front_url(front));
        drop(cluster.http.delete(url).send().await);
    }

    /// Waits for a phase, but not beyond the end of the change.
    pub(super) async fn reaches(cluster: &FaultyCluster, front: usize, phase: &str) -> String {
        let mut seen = Value::Null;
        wait_until(ACCEPTED_WITHIN * 2, "the change makes progress", async || {
            seen = cluster.view(front).await["phase"].clone();
            seen == phase || seen == "settled"
        })
        .await;
        seen.as_str().expect("a phase").to_owned()
    }

    /// Whether it was completed. The only other end is the old ring.
    pub(super) fn was_completed(&self, ring: &Ring, was_abandoned: bool) -> bool {
        let is_completed = *ring == self.to;
        assert!(is_completed || was_abandoned && *ring == self.from, "{self} has ended with {ring:?}");
        is_completed
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, .. } = self;
        write!(f, "{:?} RF {} → {:?} RF {}", from.stores, from.rf, to.stores, to.rf)
    }
}
