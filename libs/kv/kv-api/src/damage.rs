//! `GET /damage` and `POST /damage/rescue`: records that nodes cannot read.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum keys in a [`DamageReport`].
pub const MAX_DAMAGE_REPORT_KEYS: usize = 1_000;

/// The damage on a node's disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeDamage {
    /// Keys whose record it cannot read. It does not vote on them until they are restored.
    pub keys: u64,
    /// How often it has found a damaged file since its start, repaired ones included.
    pub found: u64,
    /// It could not name the damaged keys, so it counts as a lost disk until it is refilled.
    pub salvaged: bool,
    /// The folders in which it keeps damaged files for a rescue.
    pub kept_folders: Vec<String>,
    /// Those of `keys` that have no quorum of readable copies.
    pub unrestorable: u64,
}

/// The keys that some node cannot read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DamageReport {
    /// Unrestorable keys come first.
    #[schemars(length(max = MAX_DAMAGE_REPORT_KEYS))]
    pub keys: Vec<DamagedKey>,
    /// Whether there are more.
    pub truncated: bool,
}

/// A key that some node cannot read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DamagedKey {
    /// The key, or the name of the lock.
    pub key: String,
    /// Its namespace.
    pub kind: KeyKind,
    /// The names of the nodes that cannot read it.
    pub nodes: Vec<String>,
    /// False if the other nodes are no quorum, even once all are up. The key then returns 503 until it is rescued.
    pub restorable: bool,
}

/// The namespace of a key. `ring` keys are internal: they decide the ring's next document.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum KeyKind {
    /// A key of `/kv`.
    #[default]
    Data,
    /// A lock.
    Lock,
    /// A proposal for the ring's next document.
    Ring,
}

impl KeyKind {
    /// As in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Lock => "lock",
            Self::Ring => "ring",
        }
    }
}

/// Body of `POST /damage/rescue`. Unknown fields are rejected, because a misspelt one would name another key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("examples" = [{"key": "acct:19"}]))]
pub struct RescueBody {
    /// An unrestorable key, as `GET /damage` lists it.
    #[schemars(with = "crate::schema::Key")]
    pub key: String,
    /// Its namespace.
    #[serde(default)]
    pub kind: KeyKind,
}

/// The result of a rescue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RescueAnswer {
    /// Whether a value has survived. If not, the key is absent now.
    pub found: bool,
    /// The name of the node whose copy was taken; null if none had one.
    pub source: Option<String>,
}
