//! Availability zones in the responses about the ring.

use std::collections::BTreeMap;

use register::reconfiguration::Member;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The names of each zone's nodes. Empty for a ring without zones.
pub type NodesByZone = BTreeMap<String, Vec<String>>;

/// Groups the nodes of a ring.
#[must_use]
pub fn nodes_by_zone(nodes: &[Member]) -> NodesByZone {
    let mut zones = NodesByZone::new();
    for node in nodes {
        if let Some(zone) = node.zone() {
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
