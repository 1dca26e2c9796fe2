//! A snapshot of the city that a program uses, with its origin and any problem of the stored one.

use std::sync::Arc;

use domain::keys::ZONES_CONFIG;
use domain::zones::ZonesConfig;
use kv_client::{KvError, Version};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::head::Tag;
use crate::problem::Problem;

/// Where the city in use comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The KV has not been read, or has a city that cannot be read. The default is only a placeholder, and must not be acted on.
    Unknown,
    /// The KV has never had a usable city, so the default is used.
    Default,
    /// `zones_config` is absent or cannot be used, so the last good city is used.
    LastGood,
    /// `zones_config`.
    Stored,
}

/// The city in use. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// The whole city.
    pub city: Arc<ZonesConfig>,
    /// The city with the no-fly zones in force at the last refresh, prepared for routing. It stays the same `Arc` until those change.
    pub in_force: Arc<ZonesConfig>,
    /// Changes with `city`.
    pub tag: Tag,
    /// Where `city` comes from.
    pub origin: Origin,
    /// The version of `zones_config`; `None` if it is absent.
    pub version: Option<Version>,
    /// Why that version cannot be used.
    pub problem: Option<Problem>,
}

/// The city in use, in short.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CityStatus")]
pub struct Status {
    /// Its name; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// A short text that changes with the city. It is also `city` in the stream's `cluster` event.
    pub version: String,
    /// Whether it is the grid that the gateway's settings describe.
    pub is_default: bool,
    /// The number of places where drones charge.
    pub chargers: usize,
    /// The number of no-fly zones, in force or not.
    pub no_fly_zones: usize,
    /// Why `zones_config` in the KV cannot be used; absent if it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub problem: Option<String>,
}

impl Snapshot {
    /// Whether decisions about orders and drones may rely on this city.
    #[must_use]
    pub fn is_known(&self) -> bool {
        self.origin != Origin::Unknown
    }

    /// Like [`Self::is_known`], for callers that retry after an outage.
    ///
    /// # Errors
    /// [`KvError::Unavailable`] with the reason.
    pub fn require_known(&self) -> Result<(), KvError> {
        if self.is_known() {
            return Ok(());
        }
        let detail = self.problem_text();
        let detail = detail.unwrap_or_else(|| "the city has not yet been read from the KV".to_owned());
        Err(KvError::Unavailable { detail })
    }

    /// The city with the no-fly zones in force at `now`, Unix seconds. It is `in_force` unless those differ.
    #[must_use]
    pub fn in_force_at(&self, now: f64) -> Arc<ZonesConfig> {
        if self.city.no_fly.in_force(now).routes_like(&self.in_force.no_fly) {
            Arc::clone(&self.in_force)
        } else {
            Arc::new(self.city.in_force(now))
        }
    }

    /// The problem and its consequence, for people.
    #[must_use]
    pub fn problem_text(&self) -> Option<String> {
        let consequence = match self.origin {
            Origin::Unknown => "No other city can be read, so nothing is dispatched",
            Origin::Default => "The default city is in use",
            Origin::LastGood | Origin::Stored => "The last good city stays in use",
        };
        let problem = self.problem.as_ref()?;
        Some(format!("{ZONES_CONFIG} cannot be used: {problem}. {consequence}"))
    }

    /// Its summary, where the settings describe `default`.
    #[must_use]
    pub fn status(&self, default: &ZonesConfig) -> Status {
        Status {
            name: self.city.name.clone(),
            version: self.tag.to_string(),
            is_default: *self.city == *default,
            chargers: self.city.charge_points().len(),
            no_fly_zones: self.city.no_fly.zones().len(),
            problem: self.problem_text(),
        }
    }
}
