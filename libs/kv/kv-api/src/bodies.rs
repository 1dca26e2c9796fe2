//! The queries and bodies of `/kv` and `/watch`, and of errors.

use std::borrow::Cow;

use register::Ballot;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::rules::{DEFAULT_SCAN_LIMIT, MAX_SCAN_LIMIT};
use crate::schema::{Fence, Prefix, TtlSec};

/// An opaque text that changes with every change of the value, and only then.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline, extend("pattern" = "^[0-9a-f]{16}-[0-9a-f]{16}$"))]
pub struct Version(pub String);

impl From<Ballot> for Version {
    fn from(ballot: Ballot) -> Self {
        Self(ballot.to_string())
    }
}

impl Version {
    /// The ballot behind the version.
    ///
    /// # Errors
    /// If the text is not a valid version.
    pub fn ballot(&self) -> Result<Ballot, register::paxos::ballot::ParseBallotError> {
        self.0.parse()
    }
}

/// How many replicas must respond to a get or put.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Consistency {
    /// One copy is enough. It is faster, but a get may be stale.
    One,
    /// Linearizable.
    Quorum,
}

/// Query of `GET` and `PUT /kv/{key}`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ConsistencyQuery {
    /// By default, that of the kvfront's settings.
    pub consistency: Option<Consistency>,
}

/// A key and its value.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Item {
    /// The key.
    pub key: String,
    /// The value.
    pub value: Box<RawValue>,
    /// Its version, also sent as `ETag`.
    // kvfront always sends it. A kvstore's own responses have none: its value is the stored envelope.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Version", !skip_serializing_if)]
    pub version: Option<Version>,
}

/// Appends an [`Item`] as JSON, without its closing brace. `value` is JSON text: a stored one is copied as it is, not read once more.
pub fn write_open_item(out: &mut Vec<u8>, key: &str, value: &str, version: Ballot) {
    out.extend_from_slice(b"{\"key\":");
    write_json_text(out, key);
    out.extend_from_slice(b",\"value\":");
    out.extend_from_slice(value.as_bytes());
    out.extend_from_slice(b",\"version\":\"");
    out.extend_from_slice(&version.to_text());
    out.push(b'"');
}

/// Appends a text as JSON.
pub fn write_json_text(out: &mut Vec<u8>, text: &str) {
    let is_plain = |byte: u8| byte >= b' ' && byte != b'"' && byte != b'\\';
    if text.bytes().all(is_plain) {
        out.push(b'"');
        out.extend_from_slice(text.as_bytes());
        out.push(b'"');
    } else {
        // Serializing a string into a `Vec` cannot fail.
        let _ = serde_json::to_writer(out, text);
    }
}

/// Body of `PUT /kv/{key}`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Put")]
pub struct PutBody {
    /// The new value: any JSON.
    pub value: Box<RawValue>,
    /// Seconds until the value expires.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<TtlSec>")]
    pub ttl_sec: Option<f64>,
    /// The fence of a lock. The write is rejected if the key has seen a higher one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub fence: Option<u64>,
}

/// The response to `PUT /kv/{key}`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PutAnswer {
    /// False only if the key has seen a higher fence.
    pub ok: bool,
    /// Copies that had acknowledged it when this was sent.
    pub written: usize,
    /// Copies wanted.
    pub rf: usize,
    /// Version of the value written.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Version")]
    pub version: Option<Version>,
    /// If rejected: the fence that the key has seen.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence_seen: Option<u64>,
}

/// Body of `POST /kv/cas`: either `old` or `version` says what is expected. `"version": null` means absent; `"old": null` (or neither)
/// means absent or null.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CasBody {
    /// The key.
    pub key: String,
    /// The expected value.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub old: Option<serde_json::Value>,
    /// The expected version; the outer option distinguishes a missing field from `null`.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "given")]
    pub version: Option<Option<Version>>,
    /// The new value.
    pub new: Box<RawValue>,
    /// The fence of a lock. The write is rejected if the key has seen a higher one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub fence: Option<u64>,
}

/// Distinguishes a field that is `null` from a missing one.
pub(crate) fn given<'de, D, T>(deserializer: D) -> Result<Option<Option<T>>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de>,
{
    Option::<T>::deserialize(deserializer).map(Some)
}

/// The response to a compare-and-swap or a delete.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct CasAnswer {
    /// Whether the change was made.
    pub ok: bool,
    /// If rejected: the current value, or null.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "given_raw")]
    pub current: Option<Box<RawValue>>,
    /// The current version, unless the key is absent.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Version")]
    pub version: Option<Version>,
    /// If rejected by a fence: the fence that the key has seen.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence_seen: Option<u64>,
}

/// Keeps a `null` value apart from a missing one: both sides write `current` whenever the swap was rejected.
fn given_raw<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(deserializer).map(Some)
}

/// Query of `GET /kv`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ScanQuery {
    /// Only keys that start with this; all when empty.
    #[serde(default)]
    #[schemars(with = "Prefix")]
    pub prefix: String,
    /// The `next` of the previous page: only keys after it, or before it with `reverse`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<Prefix>")]
    pub after: Option<String>,
    /// The maximum number of items. A page may have fewer and still a `next`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(range(min = 1, max = MAX_SCAN_LIMIT), extend("default" = DEFAULT_SCAN_LIMIT))]
    pub limit: Option<usize>,
    /// From the last key to the first: `true` or `1`; `false` or `0`.
    #[serde(default, deserialize_with = "flag")]
    pub reverse: bool,
}

/// A boolean in a query, in the spellings that scripts and environment variables use.
fn flag<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    match Cow::<str>::deserialize(deserializer)?.as_ref() {
        "1" | "true" => Ok(true),
        "0" | "false" => Ok(false),
        other => Err(serde::de::Error::custom(format!("got {other:?}; true, false, 1 or 0 is expected"))),
    }
}

/// A page of `GET /kv`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Items")]
pub struct ScanAnswer {
    /// In key order (or reverse).
    pub items: Vec<Item>,
    /// Pass as `after` for the next page; null at the end.
    pub next: Option<String>,
}

/// Query of `GET /watch`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct WatchQuery {
    /// Only keys that start with this; all when empty.
    #[serde(default)]
    #[schemars(with = "Prefix")]
    pub prefix: String,
    /// The `id` of the last event received; from now on when not given. The header `Last-Event-ID` means the same.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub after: Option<String>,
}

/// Data of a `change` event of `GET /watch`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct WatchChange {
    /// The key.
    pub key: String,
    /// Its new value; null if it was deleted or has expired.
    pub value: Box<RawValue>,
    /// The version of the change. The versions of one key, compared as text, are in the order of its changes.
    pub version: Version,
    /// The key is gone.
    pub deleted: bool,
    /// Other changes of the key may lie between this and the event before.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub conflated: bool,
}

/// Data of a `gap` event of `GET /watch`: changes may have been missed, of any key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WatchGap {
    /// Why.
    pub reason: String,
}

/// The body of every error response.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ErrorBody {
    /// What is wrong.
    pub detail: String,
    /// `unknown` when the operation may or may not take effect.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub outcome: Option<String>,
}

/// The further fields of a 412.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct PreconditionFailure {
    /// With 412: always false.
    #[schemars(extend("const" = false))]
    pub ok: bool,
    /// With 412: the current version, unless the key is absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Version")]
    pub version: Option<Version>,
}

/// The further fields of a 503 for a missing quorum.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct QuorumFailure {
    /// Without a quorum: the number of nodes that responded.
    pub answered: usize,
    /// The number of nodes that must respond.
    pub needed: usize,
    /// The number of nodes that were asked.
    pub replicas: usize,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

/// A value as a kvstore's own API returns and accepts it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredEnvelope {
    /// Last-write-wins timestamp, Unix seconds.
    #[serde(rename = "_ts")]
    pub ts: f64,
    /// The value itself.
    pub data: Box<RawValue>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_null_and_present_fields_are_distinguished() {
        let cas = |text| serde_json::from_str::<CasBody>(text).unwrap();
        assert_eq!(cas(r#"{"key":"k","old":null,"new":1}"#).version, None);
        assert_eq!(cas(r#"{"key":"k","version":null,"new":1}"#).version, Some(None));
        assert!(serde_json::from_str::<CasBody>(r#"{"key":"k"}"#).is_err(), "`new` has to be there");
        assert_eq!(cas(r#"{"key":"k","new":null}"#).new.get(), "null");
        let rejected: CasAnswer = serde_json::from_str(r#"{"ok":false,"current":null}"#).unwrap();
        assert_eq!(rejected.current.unwrap().get(), "null");
    }

    #[test]
    fn an_appended_item_equals_its_serialized_form() {
        let version: Ballot = "0000000000000001-0000000000000002".parse().unwrap();
        for key in ["plain", "\"quoted\"\n\\ü"] {
            let mut out = Vec::new();
            write_open_item(&mut out, key, "[1.50]", version);
            out.push(b'}');
            let item = Item {
                key: key.to_owned(),
                value: RawValue::from_string("[1.50]".to_owned()).unwrap(),
                version: Some(version.into()),
            };
            assert_eq!(out, serde_json::to_vec(&item).unwrap());
        }
    }

    #[test]
    fn numbers_round_trip_exactly() {
        let text = r#"{"value":12345678901234567890123.10}"#;
        let body: PutBody = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&body).unwrap(), text);
    }
}
