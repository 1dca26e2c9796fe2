//! A city as JSON, where its fence and ceiling are fields beside the no-fly zones.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use super::{Zone, ZonesConfig};
use crate::city::parts::{CHARGERS_MAX, Charger, NAME_MAX_CHARS, Outline};
use crate::geo::Bounds;
use crate::no_fly::{NO_FLY_MAX, NoFly, NoFlyZone};

/// The grid of zones over the served area.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Zones")]
pub(super) struct Document {
    /// The name of the city; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", length(max = NAME_MAX_CHARS), example = &"Bern")]
    name: Option<String>,
    /// The served area, or the rectangle around `area`.
    bounds: Bounds,
    /// Number of rows.
    rows: u32,
    /// Number of columns.
    cols: u32,
    /// All zones, row by row from the north-west.
    zones: Vec<Zone>,
    /// The `neighbors` of each zone, by its name.
    adjacency: BTreeMap<String, Vec<String>>,
    /// The served area; absent if that is all of `bounds`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    area: Vec<Outline>,
    /// Where drones charge; absent if they do at the `charge` of each zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = CHARGERS_MAX))]
    chargers: Vec<Charger>,
    /// Areas that drones fly around; absent when there are none.
    #[serde(default, skip_serializing_if = "has_no_zones")]
    #[schemars(with = "Vec<NoFlyZone>", length(max = NO_FLY_MAX))]
    no_fly: NoFly,
    /// Present if routes keep inside the served area, and a drone outside raises an alert.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stay_in_area: bool,
    /// The greatest height of flights, in metres above ground; absent if there is none. It applies when zones are imported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    ceiling_m: Option<f64>,
    /// The rectangle in which `no_fly` has all zones of the imported files; absent if that was not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Bounds")]
    no_fly_known_within: Option<Bounds>,
}

fn has_no_zones(no_fly: &NoFly) -> bool {
    no_fly.zones().is_empty()
}

impl From<Document> for ZonesConfig {
    fn from(document: Document) -> Self {
        let city = Self {
            name: document.name,
            bounds: document.bounds,
            rows: document.rows,
            cols: document.cols,
            zones: document.zones,
            adjacency: document.adjacency,
            area: document.area,
            chargers: document.chargers,
            no_fly: document.no_fly,
        };
        city.with_stay_in_area(document.stay_in_area)
            .with_ceiling_m(document.ceiling_m)
            .with_no_fly_known_within(document.no_fly_known_within)
    }
}

impl From<ZonesConfig> for Document {
    fn from(city: ZonesConfig) -> Self {
        Self {
            stay_in_area: city.stays_in_area(),
            ceiling_m: city.ceiling_m(),
            no_fly_known_within: city.no_fly_known_within(),
            name: city.name,
            bounds: city.bounds,
            rows: city.rows,
            cols: city.cols,
            zones: city.zones,
            adjacency: city.adjacency,
            area: city.area,
            chargers: city.chargers,
            no_fly: city.no_fly,
        }
    }
}

impl JsonSchema for ZonesConfig {
    fn schema_name() -> Cow<'static, str> {
        Document::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Document::json_schema(generator)
    }
}
