//! The *head*, which is the value of `zones_config`, and how a city is divided between it and the chunks.

use std::fmt;

use domain::city::{Charger, Outline};
use domain::no_fly::{NoFly, NoFlyZone};
use domain::zones::{ZonesConfig, ZonesError};
use kv_client::{RawValue, Version};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::chunks::{Chunks, sha256};
use crate::problem::Problem;

/// The largest geometry that stays in the head, in bytes of JSON. Drones may read the head several times a second.
const INLINE_MAX_BYTES: usize = 64 * 1024;

/// A short text that changes with the city, and is the same in every program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Tag(String);

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A value of `zones_config`.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) value: Value,
    pub(crate) tag: Tag,
}

/// The text of the chunks. Its lists are appended to the head's, so a zone that was added to the head by hand is kept.
#[derive(Serialize, Deserialize)]
struct Geometry {
    #[serde(default)]
    area: Vec<Outline>,
    #[serde(default)]
    chargers: Vec<Charger>,
    #[serde(default)]
    no_fly: Vec<NoFlyZone>,
}

/// A city, split into head and chunks for writing.
pub(crate) struct Divided {
    pub(crate) head: Head,
    /// The chunks with their texts; `None` for a small city.
    pub(crate) chunks: Option<(Chunks, Vec<String>)>,
}

impl Head {
    fn new(value: Value) -> Self {
        let tag = Tag(sha256(&value.to_string())[..16].to_owned());
        Self { value, tag }
    }

    /// The head that holds all of `city`.
    pub(crate) fn whole(city: &ZonesConfig) -> Self {
        Self::new(value_of(city))
    }

    pub(crate) fn parse(text: &RawValue) -> Result<Self, Problem> {
        let found = match serde_json::from_str(text.get()).map_err(|error| Problem::Shape(error.to_string()))? {
            value @ Value::Object(_) => return Ok(Self::new(value)),
            Value::String(_) => "a string",
            Value::Array(_) => "an array",
            Value::Number(_) => "a number",
            Value::Bool(_) => "a boolean",
            Value::Null => "null",
        };
        Err(Problem::Shape(format!(
            "the value is {found}; expected an object with bounds, rows, cols, zones and adjacency"
        )))
    }

    /// Divides `city` for a write that replaces the version `base`.
    pub(crate) fn divide(city: &ZonesConfig, base: Option<&Version>) -> Divided {
        let mut rest = city.clone().with_airspace(NoFly::default());
        let mut geometry = Geometry {
            area: std::mem::take(&mut rest.area),
            chargers: Vec::new(),
            no_fly: city.no_fly.zones().to_vec(),
        };
        let has_many_chargers = text_of(&city.chargers).len() > INLINE_MAX_BYTES;
        if has_many_chargers {
            geometry.chargers = std::mem::take(&mut rest.chargers);
        }
        let text = text_of(&geometry);
        if text.len() <= INLINE_MAX_BYTES {
            let head = Self::whole(city);
            return Divided { head, chunks: None };
        }
        let (chunks, pieces) = Chunks::cut(&text, base);
        let mut value = value_of(&rest);
        value["chunks"] = value_of(&chunks);
        Divided { head: Self::new(value), chunks: Some((chunks, pieces)) }
    }

    pub(crate) fn chunks(&self) -> Result<Option<Chunks>, Problem> {
        #[derive(Deserialize)]
        struct Reference {
            chunks: Option<Chunks>,
        }
        let reference: Reference =
            serde_path_to_error::deserialize(&self.value).map_err(|error| Problem::at(&error))?;
        Ok(reference.chunks)
    }

    /// The checked city of this head and the text of its chunks.
    pub(crate) fn city(&self, geometry: Option<&str>) -> Result<ZonesConfig, Problem> {
        let mut city: ZonesConfig =
            serde_path_to_error::deserialize(&self.value).map_err(|error| Problem::at(&error))?;
        if let Some(text) = geometry {
            let mut reader = serde_json::Deserializer::from_str(text);
            let geometry: Geometry =
                serde_path_to_error::deserialize(&mut reader).map_err(|error| Problem::at(&error))?;
            city.area.extend(geometry.area);
            city.chargers.extend(geometry.chargers);
            let zones = city.no_fly.zones().iter().cloned().chain(geometry.no_fly);
            let no_fly = NoFly::new(zones.collect()).map_err(ZonesError::from)?;
            city = city.with_airspace(no_fly);
        }
        city.check()?;
        Ok(city)
    }
}

fn value_of(part: &impl Serialize) -> Value {
    serde_json::to_value(part).expect("all keys in a city are strings")
}

fn text_of(part: &impl Serialize) -> String {
    serde_json::to_string(part).expect("all keys in a city are strings")
}
