//! `PUT /ring`, `GET /ring/change` and `DELETE /ring/change`: changes of the set of nodes and of the number of copies.

use std::fmt;

use schemars::JsonSchema;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::damage::NodeDamage;
use crate::disk::DiskStatus;
use crate::zones::{NodesByZone, zone_in};

/// Maximum nodes of a ring that `PUT /ring` accepts.
pub const MAX_RING_NODES: usize = 64;

/// Body of `PUT /ring`: the ring as it should be. Unknown fields are rejected, because a misspelt one would change another ring.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("examples" = [{"nodes": ["kv1", "kv2", "kv3", "kv4=http://kv4:9000"], "rf": 2}]))]
pub struct RingBody {
    /// All nodes of the next ring. Without it, the nodes stay as they are.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(length(min = 1, max = MAX_RING_NODES))]
    pub nodes: Option<Vec<NodeEntry>>,
    /// Copies of each key. Without it, the number stays as it is.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(range(min = 1, max = MAX_RING_NODES))]
    pub rf: Option<usize>,
    /// Changes the ring only while its document has this `number`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(range(min = 1, max = u64::MAX))]
    pub if_number: Option<u64>,
}

/// A node of the next ring.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum NodeEntry {
    /// An entry as in `BACKENDS`, or the name of a present node. It may begin with `ZONE/`, its availability zone, or with `/` for none.
    Text(String),
    /// Its parts, one by one.
    Described(NodeDescription),
}

/// A node of the next ring, with its parts named.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct NodeDescription {
    /// Its name, which may begin with `ZONE/` or `/`. Without it, the URL is the name.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub name: Option<String>,
    /// Where it listens. A present node needs none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub url: Option<String>,
    /// The name of a node that leaves. The new node takes its keys and no others.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub replaces: Option<String>,
}

// The derived form of an untagged enum would hide which field is wrong.
impl<'de> Deserialize<'de> for NodeEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TextOrObject;

        impl<'de> Visitor<'de> for TextOrObject {
            type Value = NodeEntry;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a name, a URL, \"name=URL\", or an object with name, url and replaces")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<NodeEntry, E> {
                Ok(NodeEntry::Text(text.to_owned()))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<NodeEntry, A::Error> {
                NodeDescription::deserialize(MapAccessDeserializer::new(map)).map(NodeEntry::Described)
            }
        }

        deserializer.deserialize_any(TextOrObject)
    }
}

/// The ring, and how far its change has come.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RingStatus {
    /// The number of the ring's document. It starts at 1 and grows with each phase.
    pub number: u64,
    /// How far a change has come.
    pub phase: RingPhase,
    /// Copies of each key in the settled ring.
    pub rf: usize,
    /// Copies of each key in the next ring; null while settled.
    pub next_rf: Option<usize>,
    /// The nodes of both rings, by name.
    pub nodes: Vec<RingNode>,
    /// Keys that this change has brought to their new homes; null while settled, and until they are counted.
    pub keys_copied: Option<u64>,
    /// An estimate of the keys that it has yet to bring there; null while settled, and until they are counted.
    pub keys_left: Option<u64>,
    /// An estimate of the time until they are copied; null while there is none.
    pub seconds_left: Option<u64>,
    /// Why the change, or the tidying after it, does not advance; null while it does.
    pub waiting_for: Option<String>,
    /// Whether copies that the last change left over are still being dropped. The ring serves meanwhile, and may change again.
    pub tidying: bool,
    /// How the last change ended; null during a change, and if there was none.
    pub last_change: Option<ChangeEnd>,
    /// When the present or the last change began, in Unix milliseconds; null if there was none.
    pub began_at_ms: Option<u64>,
    /// The documents of that change that this kvfront has taken since it started, oldest first. At most the first and the 31 newest.
    #[serde(default)]
    pub phases: Vec<PhaseSeen>,
    /// The nodes of each availability zone in the settled ring; empty without zones.
    pub zones: NodesByZone,
    /// The same in the next ring; missing while settled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "NodesByZone")]
    pub next_zones: Option<NodesByZone>,
}

impl RingStatus {
    /// The zones of the next ring, or else of the settled one.
    #[must_use]
    pub fn goal_zones(&self) -> &NodesByZone {
        self.next_zones.as_ref().unwrap_or(&self.zones)
    }

    /// A node's zone in the settled ring, or that of a joining node in the next one.
    #[must_use]
    pub fn zone_of(&self, name: &str) -> Option<&str> {
        let is_joining = (self.nodes.iter()).any(|node| node.name == name && node.role == NodeRole::Joining);
        zone_in(if is_joining { self.goal_zones() } else { &self.zones }, name)
    }
}

/// A document, and when a kvfront took it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PhaseSeen {
    /// The document's number.
    pub number: u64,
    /// Its phase.
    pub phase: RingPhase,
    /// Unix milliseconds.
    pub at_ms: u64,
}

/// A node of the settled ring or of the next one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RingNode {
    /// Its name.
    pub name: String,
    /// Where it listens.
    pub url: String,
    /// Whether it stays, joins or leaves.
    pub role: NodeRole,
    /// The leaving node whose keys it takes.
    pub replaces: Option<String>,
    /// Whether it responds.
    pub up: bool,
    /// Why it is not up, or cannot be refilled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub error: Option<String>,
    /// Whether it votes, as it last said; null if it has not told.
    #[serde(default)]
    pub standing: Option<NodeStanding>,
    /// Records on its disk, with deleted keys and locks; null if it has not told.
    pub records: Option<u64>,
    /// The space on its disk; null if it has not told.
    #[serde(default)]
    pub disk: Option<DiskStatus>,
    /// The damage on its disk; missing if it has reported none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "NodeDamage")]
    pub damage: Option<NodeDamage>,
    /// The part of all copies that the settled ring gives it, from 0 to 1. The shares of all nodes add up to 1.
    pub share: f64,
    /// The same in the next ring; null while settled.
    pub next_share: Option<f64>,
}

/// How far a change has come. `copying`: the new homes are being filled, and count for nothing. `joint`: both rings vote, for seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RingPhase {
    /// No change is under way.
    Settled,
    /// The new homes are being filled.
    Copying,
    /// Every operation needs a quorum of both rings.
    Joint,
}

/// What a change means for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum NodeRole {
    /// It is in the settled ring, and stays.
    Member,
    /// It is only in the next ring.
    Joining,
    /// It is not in the next ring.
    Leaving,
}

/// Whether a node counts towards quorums.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum NodeStanding {
    /// It counts for all keys.
    Voting,
    /// It lost its disk, and is being refilled.
    Filling,
    /// It has restarted, and is not admitted yet.
    Returned,
    /// Its database is new, or cannot be trusted. It waits to be admitted as new, or refilled.
    Blank,
}

/// How a change ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum ChangeEnd {
    /// The next ring took over.
    Completed,
    /// The old ring stayed.
    Abandoned,
}

impl RingPhase {
    /// As in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Settled => "settled",
            Self::Copying => "copying",
            Self::Joint => "joint",
        }
    }
}

impl NodeRole {
    /// As in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Joining => "joining",
            Self::Leaving => "leaving",
        }
    }
}

impl NodeStanding {
    /// As in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Voting => "voting",
            Self::Filling => "filling",
            Self::Returned => "returned",
            Self::Blank => "blank",
        }
    }
}

impl From<register::Standing> for NodeStanding {
    fn from(standing: register::Standing) -> Self {
        match standing {
            register::Standing::Voting => Self::Voting,
            register::Standing::Filling { .. } => Self::Filling,
            register::Standing::Returned => Self::Returned,
            register::Standing::Blank => Self::Blank,
        }
    }
}

impl From<register::reconfiguration::Stage> for RingPhase {
    fn from(stage: register::reconfiguration::Stage) -> Self {
        match stage {
            register::reconfiguration::Stage::Settled => Self::Settled,
            register::reconfiguration::Stage::Copying => Self::Copying,
            register::reconfiguration::Stage::Joint => Self::Joint,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_a_text_or_an_object() {
        let text = r#"{"nodes":["a",{"name":"d","url":"http://d:1","replaces":"c"}],"if_number":7}"#;
        let body: RingBody = serde_json::from_str(text).unwrap();
        let nodes = body.nodes.as_deref().unwrap();
        assert_eq!(nodes[0], NodeEntry::Text("a".into()));
        assert!(matches!(&nodes[1], NodeEntry::Described(node) if node.replaces.as_deref() == Some("c")));
        assert_eq!(serde_json::to_string(&body).unwrap(), text);
    }

    #[test]
    fn a_misspelt_field_is_named() {
        for (text, word) in [
            (r#"{"nodes":[{"url":"http://d:1","replace":"c"}]}"#, "`replace`"),
            (r#"{"node":["a"]}"#, "`node`"),
            (r#"{"nodes":[4]}"#, "a name, a URL"),
        ] {
            let error = serde_json::from_str::<RingBody>(text).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }
}
