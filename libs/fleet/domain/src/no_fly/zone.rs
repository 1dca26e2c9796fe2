//! One no-fly zone, as it is given and stored.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::limits::{LEAD_SEC, NAME_MAX_CHARS, TEMPORARY_SEC, VERTICES_MAX};
use super::validity::Period;
use crate::geo::Point;

/// A polygon that no drone flies over.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NoFlyZone {
    /// Its name, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", length(max = NAME_MAX_CHARS))]
    pub name: Option<String>,
    /// Its corners in order, in either direction. The first one may be repeated at the end.
    #[schemars(length(min = 3, max = VERTICES_MAX))]
    pub vertices: Vec<Point>,
    /// Places inside it that do not belong to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holes: Vec<Vec<Point>>,
    /// When it applies; absent means always.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub valid: Vec<Period>,
    /// How it came into the city; absent if that was not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "SetBy")]
    pub set_by: Option<SetBy>,
}

/// How a zone came into the city. New files replace only the zones of files, and a new `NO_FLY_ZONES` only its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ZoneSetBy")]
pub enum SetBy {
    /// `city set`, `up --city`, or `PUT /zones` without `add`.
    Files,
    /// `city add`, or `PUT /zones` with `add`.
    Add,
    /// `NO_FLY_ZONES`.
    Setting,
}

impl NoFlyZone {
    /// A zone without a name or holes, which always applies.
    #[must_use]
    pub fn new(vertices: Vec<Point>) -> Self {
        Self { vertices, ..Self::default() }
    }

    /// Whether both are the same zone, however they came into a city.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        let Self { name, vertices, holes, valid, set_by: _ } = self;
        *name == other.name && *vertices == other.vertices && *holes == other.holes && *valid == other.valid
    }

    /// Whether it applies at some moment from `begin` to `end`, Unix seconds.
    #[must_use]
    pub fn applies(&self, begin: f64, end: f64) -> bool {
        self.valid.is_empty() || self.valid.iter().any(|period| period.meets(begin, end))
    }

    /// Whether it applies without end and at all hours, now or from some day on.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        let is_endless = |period: &Period| period.until.is_none() && period.weekly.is_empty();
        self.valid.is_empty() || self.valid.iter().any(is_endless)
    }

    /// Whether it stays in force for over a day from `now`, Unix seconds. A pause of less than [`LEAD_SEC`] opens nothing.
    pub(super) fn is_lasting(&self, now: f64) -> bool {
        let mut at = now;
        // Any two iterations advance by `LEAD_SEC` at least.
        loop {
            let ends = self.valid.iter().filter_map(|period| period.applies_until(at, at + LEAD_SEC));
            match ends.reduce(f64::max) {
                None => return self.valid.is_empty(),
                Some(end) if end > now + TEMPORARY_SEC => return true,
                Some(end) => at = end.next_up(),
            }
        }
    }

    /// Its corners, those of the holes included.
    pub(super) fn corner_count(&self) -> usize {
        self.vertices.len() + self.holes.iter().map(Vec::len).sum::<usize>()
    }
}

/// The corners of `ring` without those that repeat the one before, as the last of a closed ring does.
pub(super) fn without_repeats(ring: &[Point]) -> Vec<Point> {
    let mut corners = ring.to_vec();
    corners.dedup();
    if corners.len() > 1 && corners.first() == corners.last() {
        corners.pop();
    }
    corners
}
