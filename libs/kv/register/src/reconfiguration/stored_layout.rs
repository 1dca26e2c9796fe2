//! A [`Layout`] as it is stored and sent.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::document::{Layout, Member};

/// More copies than a ring can have nodes.
pub const ZONES_MARK: usize = 1_000;

/// Only here is `rf` [marked](mark_of).
#[derive(Serialize, Deserialize)]
struct StoredLayout {
    nodes: Vec<Member>,
    rf: usize,
}

/// A ring with zones is stored and sent with 1000 added to its `rf`. The documents that 0.1.3 has stored have that form.
fn mark_of(ring: &Layout) -> usize {
    if ring.has_zones() { ZONES_MARK } else { 0 }
}

impl Serialize for Layout {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (nodes, rf) = (self.nodes.clone(), self.rf.saturating_add(mark_of(self)));
        StoredLayout { nodes, rf }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Layout {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let StoredLayout { nodes, rf } = StoredLayout::deserialize(deserializer)?;
        let mut ring = Self { nodes, rf };
        let unmarked = || D::Error::custom("a ring with zones lacks the mark in its rf");
        ring.rf = rf.checked_sub(mark_of(&ring)).ok_or_else(unmarked)?;
        Ok(ring)
    }
}
