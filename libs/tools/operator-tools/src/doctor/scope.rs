//! Distinguishes a KV that runs alone from a full system that lacks services.

use domain::keys::ZONES_CONFIG;
use serde::de::IgnoredAny;

use super::finding::Finding;
use crate::gateway::Gateway;

/// The services that an installation must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// All of them.
    Full,
    /// All of them, although only the KV was found: it holds a fleet's data.
    StoppedFleet,
    /// kvfront and its nodes.
    KvAlone,
}

impl Scope {
    /// Explains why the fleet's services are, or are not, reported as missing.
    pub(super) fn finding(self) -> Option<Finding> {
        match self {
            Self::Full => None,
            Self::StoppedFleet => Some(Finding::hint(
                "system",
                "only the KV runs here, but it holds a fleet's city",
                format!("if the fleet is gone for good, delete the key `{ZONES_CONFIG}`"),
            )),
            Self::KvAlone => Some(Finding::ok("system", "the KV runs alone here")),
        }
    }
}

/// Whether the KV has the city that every gateway stores when it starts. False if we may not read it.
pub(super) async fn has_city(kvfront: &Gateway) -> bool {
    kvfront.get::<IgnoredAny>(&format!("/kv/{ZONES_CONFIG}")).await.is_ok()
}
