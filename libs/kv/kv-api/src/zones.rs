//! Availability zones in the responses about the ring. The released [`RingStatus`] gains no field, so a wrapper carries them.

use std::collections::BTreeMap;
use std::ops::Deref;

use register::reconfiguration::{Member, zone_of};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ring::{NodeRole, RingStatus};

/// The names of each zone's nodes. Empty for a ring without zones.
pub type NodesByZone = BTreeMap<String, Vec<String>>;

/// Groups the nodes of a ring.
#[must_use]
pub fn nodes_by_zone(nodes: &[Member]) -> NodesByZone {
    let mut zones = NodesByZone::new();
    for node in nodes {
        if let Some(zone) = zone_of(node) {
            zones.entry(zone.to_owned()).or_default().push(node.name.to_string());
        }
    }
    zones
}

/// The zone that has the node of this name.
#[must_use]
pub fn zone_in<'a>(zones: &'a NodesByZone, name: &str) -> Option<&'a str> {
    let zone = zones.iter().find(|(_, nodes)| nodes.iter().any(|node| node == name));
    zone.map(|(zone, _)| zone.as_str())
}

/// The ring, and how far its change has come.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RingStatus")]
pub struct ZonedStatus {
    /// All that does not concern zones.
    #[serde(flatten)]
    pub status: RingStatus,
    /// The nodes of each availability zone in the settled ring; empty without zones. Missing from a release that has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "NodesByZone")]
    pub zones: Option<NodesByZone>,
    /// The same in the next ring; missing while settled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "NodesByZone")]
    pub next_zones: Option<NodesByZone>,
}

impl ZonedStatus {
    /// The zones of the settled ring.
    #[must_use]
    pub fn settled_zones(&self) -> &NodesByZone {
        static NONE: NodesByZone = NodesByZone::new();
        self.zones.as_ref().unwrap_or(&NONE)
    }

    /// The zones of the next ring, or else of the settled one.
    #[must_use]
    pub fn goal_zones(&self) -> &NodesByZone {
        self.next_zones.as_ref().unwrap_or_else(|| self.settled_zones())
    }

    /// A node's zone in the settled ring, or that of a joining node in the next one.
    #[must_use]
    pub fn zone_of(&self, name: &str) -> Option<&str> {
        let is_joining = (self.nodes.iter()).any(|node| node.name == name && node.role == NodeRole::Joining);
        zone_in(if is_joining { self.goal_zones() } else { self.settled_zones() }, name)
    }
}

impl Deref for ZonedStatus {
    type Target = RingStatus;

    fn deref(&self) -> &RingStatus {
        &self.status
    }
}

/// The ring that a change would lead to.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RingPreview {
    /// Copies of each key.
    pub rf: usize,
    /// The nodes of each availability zone; empty without zones.
    pub zones: NodesByZone,
    /// The part of its copies that would have to be made on another node, from 0 to 1.
    pub moved_share: f64,
    /// Its nodes, by name.
    pub nodes: Vec<NodePreview>,
}

/// A node of the ring that a change would lead to.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodePreview {
    /// Its name.
    pub name: String,
    /// The part of all copies that it would hold, from 0 to 1.
    pub share: f64,
    /// The part of all keys that it would be a home or a spare of, from 0 to 1. It may have to hold all of them while other nodes are down.
    pub list_share: f64,
}
