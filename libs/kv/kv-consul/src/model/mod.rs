//! The stored formats and Consul's rules, without I/O.

pub(crate) mod duration;
pub(crate) mod index;
pub(crate) mod record;
pub(crate) mod selection;
pub(crate) mod session;
pub(crate) mod write;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};

/// The prefix of everything that the adapter stores.
pub(crate) const ROOT_PREFIX: &str = "consul:";
/// The store's key for a Consul key is this prefix and its name.
pub(crate) const KEY_PREFIX: &str = kv_api::consul::KEY_PREFIX;
/// The store's key for a session is this prefix and its id.
pub const SESSION_PREFIX: &str = kv_api::consul::SESSION_PREFIX;

/// Parses the stored value of `key`.
pub(crate) fn decode<T: DeserializeOwned>(key: &str, json: &str) -> Result<T> {
    serde_json::from_str(json)
        .map_err(|error| Error::Foreign { key: key.to_owned(), problem: format!("{:.200}", error.to_string()) })
}

pub(crate) fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("the adapter's types have no maps, so they always serialize")
}
