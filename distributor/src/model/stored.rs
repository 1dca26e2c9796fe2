//! The form in which values are stored.

use error::{Error, Result};
use serde::Serialize;
use uuid::Uuid;

/// A fresh id. Ids sort in the order of their creation.
pub(crate) fn new_id<T: From<String>>() -> T {
    Uuid::now_v7().to_string().into()
}

/// The JSON of a payload that the distributor writes itself. Its keys are sorted, so that its bytes do not depend on the order of fields.
pub(crate) fn payload_json(payload: &impl Serialize) -> Result<String> {
    Ok(serde_json::to_value(payload).map_err(Error::internal)?.to_string())
}

/// For `#[serde(with)]` on a column in which null stands for the default: an unknown creator, or an empty chain.
pub(crate) mod null_as_default {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize + Default + PartialEq,
        S: Serializer,
    {
        super::unless_default(value).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, T, D>(column: D) -> Result<T, D::Error>
    where
        T: Deserialize<'de> + Default,
        D: Deserializer<'de>,
    {
        Option::deserialize(column).map(Option::unwrap_or_default)
    }
}

/// The parameter for a column of [`null_as_default`].
pub(crate) fn unless_default<T: Default + PartialEq>(value: &T) -> Option<&T> {
    (*value != T::default()).then_some(value)
}
