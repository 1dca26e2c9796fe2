//! Optional fields whose value never makes a record invalid.
//!
//! Users' drones and scripts write the records too. Rejecting a record for one odd value would lose a drone or an order that is otherwise
//! sound, and writing back only what was understood would lose the user's data.

use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// The type of a [`Lenient`] field.
pub trait Readable: Serialize + DeserializeOwned {
    /// The value that `json` stands for; `None` if it is unreadable.
    fn read(json: &Value) -> Option<Self> {
        Self::deserialize(json).ok()
    }
}

impl Readable for bool {}
impl Readable for u32 {}
impl Readable for u64 {}
impl Readable for usize {}
impl Readable for f64 {}
impl Readable for String {}

/// A field that may hold any JSON, which is parsed once.
///
/// - [`Self::get`] returns `None` for `null` and for an unreadable value, as for an absent field.
/// - The JSON is written back as it was read, with its unknown members, until the field is replaced.
/// - Two fields are equal if their JSON is. So replacing an unreadable value counts as a change of the record.
///
/// Declare it with `#[serde(default, skip_serializing_if = "Lenient::is_absent")]`.
#[derive(Clone)]
pub struct Lenient<T>(Option<Arc<Present<T>>>);

// Behind a shared pointer, because most fields are absent and every transition clones the record.
struct Present<T> {
    json: Value,
    value: Option<T>,
}

impl<T> Lenient<T> {
    /// The field of a record that lacks it.
    pub(crate) const ABSENT: Self = Self(None);

    /// The value, if it is present and readable.
    #[must_use]
    pub fn get(&self) -> Option<&T> {
        self.0.as_ref()?.value.as_ref()
    }

    /// What the record holds, readable or not.
    #[must_use]
    pub fn json(&self) -> Option<&Value> {
        self.0.as_ref().map(|present| &present.json)
    }

    /// Whether the record lacks the field. One that is `null` or unreadable is present.
    #[must_use]
    pub const fn is_absent(&self) -> bool {
        self.0.is_none()
    }
}

impl<T: Readable> Lenient<T> {
    /// The field with this value.
    #[must_use]
    pub fn new(value: T) -> Self {
        Self::from_json(serde_json::to_value(value).expect("no field is a map whose keys are not strings"))
    }

    /// The field of a record that holds `json` there.
    #[must_use]
    pub fn from_json(json: Value) -> Self {
        Self(Some(Arc::new(Present { value: T::read(&json), json })))
    }
}

impl<T> Default for Lenient<T> {
    fn default() -> Self {
        Self::ABSENT
    }
}

impl<T: Readable> From<Option<T>> for Lenient<T> {
    fn from(value: Option<T>) -> Self {
        value.map_or_default(Self::new)
    }
}

impl<T> PartialEq for Lenient<T> {
    fn eq(&self, other: &Self) -> bool {
        self.json() == other.json()
    }
}

impl<T> fmt::Debug for Lenient<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.json() {
            Some(json) => write!(f, "{json}"),
            None => f.write_str("absent"),
        }
    }
}

impl<T> Serialize for Lenient<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json().serialize(serializer)
    }
}

impl<'de, T: Readable> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Value::deserialize(deserializer).map(Self::from_json)
    }
}
