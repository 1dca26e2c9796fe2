//! The `metadata` of a submission: any fields, of which a few have an effect.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;

use api_common::checks::KEY_MAX;
use schemars::JsonSchema;
use serde::de::{DeserializeOwned, Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::schema::Line;

/// Any fields. They are stored and erased with the payload, and shown in its status. Receivers do not get them.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct Metadata {
    /// The person that the payload is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Line<KEY_MAX>>")]
    pub data_subject: Option<String>,
    /// The same as beside `metadata`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption_required: Option<bool>,
    /// The same as beside `metadata`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = u32::MAX))]
    pub retention_days: Option<NonZeroU32>,
    #[serde(flatten)]
    pub others: BTreeMap<String, Box<RawValue>>,
}

impl Metadata {
    pub const FIELDS: [&str; 3] = ["data_subject", "encryption_required", "retention_days"];

    /// Whether it has nothing but `data_subject`, which has a column of its own.
    pub fn is_empty(&self) -> bool {
        self.encryption_required.is_none() && self.retention_days.is_none() && self.others.is_empty()
    }

    /// One of the other fields, if it has this type.
    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_str(self.others.get(name)?.get()).ok()
    }

    pub fn size_bytes(&self) -> usize {
        self.others.iter().map(|(name, value)| name.len() + value.get().len()).sum()
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

/// The derived one cannot keep the text of the other fields.
impl<'de> Visitor<'de> for Metadata {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some(name) = map.next_key::<String>()? {
            match name.as_str() {
                "data_subject" if self.data_subject.is_none() => self.data_subject = map.next_value()?,
                "encryption_required" if self.encryption_required.is_none() => {
                    self.encryption_required = map.next_value()?
                }
                "retention_days" if self.retention_days.is_none() => self.retention_days = map.next_value()?,
                known if Self::FIELDS.contains(&known) => {
                    return Err(Error::custom(format!("duplicate field `{known}`")));
                }
                _ => drop(self.others.insert(name, map.next_value()?)),
            }
        }
        Ok(self)
    }
}
