//! A batch as clients build it. Servers read [`ReceivedOp`].

use schemars::JsonSchema;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::bodies::Version;
use crate::received::{Operation, ReceivedOp};
use crate::token::Token;
#[cfg(doc)]
use crate::{AcquireQuery, CasBody, IncrRequest, MAX_BATCH_OPS, PutBody, REQUEST_ID_HEADER, ReleaseQuery, RequestName};

/// Body of `POST /kv/batch`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BatchBody {
    /// At most [`MAX_BATCH_OPS`]. Operations on one key run in their order, others in parallel.
    pub ops: Vec<NamedOp>,
    /// Runs all operations one after the other, and stops at the first that fails or is rejected: the rest return 424 and were not run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ordered: bool,
}

/// The response to `POST /kv/batch`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct BatchAnswer {
    /// One per operation, in their order.
    #[schemars(with = "Vec<OpResult>")]
    pub results: Vec<serde_json::Value>,
}

#[derive(JsonSchema)]
#[schemars(inline)]
#[expect(dead_code, reason = "only its schema is used")]
struct OpResult {
    /// The status of the single request, whose body the other fields are. 424 if the operation was not run.
    status: u16,
}

/// One operation of a batch, and its request id.
#[derive(Debug, Clone, Serialize)]
pub struct NamedOp {
    /// The operation.
    #[serde(flatten)]
    pub op: BatchOp,
    /// A [`RequestName`], as [`REQUEST_ID_HEADER`] carries it for a single change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
}

/// One operation of a batch, with the fields of its single request. Fields of other operations are ignored.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub enum BatchOp {
    /// `GET /kv/{key}`
    Get {
        /// The key.
        key: String,
    },
    /// `PUT /kv/{key}`
    Put {
        /// The key.
        key: String,
        /// As in [`PutBody`].
        value: Box<RawValue>,
        /// As in [`PutBody`].
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl_sec: Option<f64>,
        /// As in [`PutBody`].
        #[serde(skip_serializing_if = "Option::is_none")]
        fence: Option<u64>,
    },
    /// `POST /kv/cas`
    Cas {
        /// The key.
        key: String,
        /// As in [`CasBody`].
        #[serde(skip_serializing_if = "Option::is_none")]
        old: Option<serde_json::Value>,
        /// As in [`CasBody`].
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<Option<Version>>,
        /// As in [`CasBody`].
        new: Box<RawValue>,
        /// As in [`CasBody`].
        #[serde(skip_serializing_if = "Option::is_none")]
        fence: Option<u64>,
    },
    /// `POST /kv/incr`
    Incr {
        /// The key.
        key: String,
        /// As in [`IncrRequest`].
        #[serde(skip_serializing_if = "Option::is_none")]
        by: Option<i64>,
        /// As in [`IncrRequest`].
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl_sec: Option<f64>,
        /// As in [`IncrRequest`].
        #[serde(skip_serializing_if = "Option::is_none")]
        fence: Option<u64>,
    },
    /// `DELETE /kv/{key}`
    Delete {
        /// The key.
        key: String,
        /// Deletes only while the value still has this version; else `{"ok":false,"current",…}`.
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<Version>,
    },
    /// `POST /lock/acquire/{key}`
    Lock {
        /// The lock's name.
        key: String,
        /// As in [`AcquireQuery`].
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl_sec: Option<f64>,
        /// As in [`AcquireQuery`].
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
    },
    /// `POST /lock/release/{key}`
    Unlock {
        /// The lock's name.
        key: String,
        /// As in [`ReleaseQuery`].
        #[serde(skip_serializing_if = "Option::is_none")]
        token: Option<Token>,
    },
}

impl BatchOp {
    /// The key or lock name it acts on, and whether it is a lock.
    #[must_use]
    pub fn target(&self) -> (&str, bool) {
        match self {
            Self::Get { key }
            | Self::Put { key, .. }
            | Self::Cas { key, .. }
            | Self::Incr { key, .. }
            | Self::Delete { key, .. } => (key, false),
            Self::Lock { key, .. } | Self::Unlock { key, .. } => (key, true),
        }
    }
}

impl<'de> Deserialize<'de> for NamedOp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let ReceivedOp { op, request_id, .. } = ReceivedOp::deserialize(deserializer)?;
        let op = match op {
            Operation::Get(key) => BatchOp::Get { key },
            Operation::Put(key, body) => {
                BatchOp::Put { key, value: body.value, ttl_sec: body.ttl_sec, fence: body.fence }
            }
            Operation::Cas(body) => {
                let old = body.old.map(|old| serde_json::from_str(old.get())).transpose();
                BatchOp::Cas {
                    key: body.key,
                    old: old.map_err(|error| D::Error::custom(format_args!("old: {error}")))?,
                    version: body.version,
                    new: body.new,
                    fence: body.fence,
                }
            }
            Operation::Incr(body) => {
                BatchOp::Incr { key: body.key, by: body.by, ttl_sec: body.ttl_sec, fence: body.fence }
            }
            Operation::Delete(key, query) => BatchOp::Delete { key, version: query.version },
            Operation::Lock(key, query) => BatchOp::Lock { key, ttl_sec: query.ttl_sec, owner: query.owner },
            Operation::Unlock(key, query) => BatchOp::Unlock { key, token: query.token },
        };
        Ok(Self { op, request_id })
    }
}

impl<'de> Deserialize<'de> for BatchOp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        NamedOp::deserialize(deserializer).map(|named| named.op)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<NamedOp, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn operations_parse_with_and_without_a_request_id() {
        let text = r#"{"op":"cas","key":"k","version":null,"new":{"a":[1,2.5]},"request_id":"x"}"#;
        let named: NamedOp = serde_json::from_str(text).unwrap();
        assert_eq!(named.request_id.as_deref(), Some("x"));
        assert!(matches!(&named.op, BatchOp::Cas { version: Some(None), old: None, .. }));
        let plain: NamedOp = serde_json::from_str(r#"{"op":"get","key":"k"}"#).unwrap();
        assert_eq!(serde_json::to_string(&plain).unwrap(), r#"{"op":"get","key":"k"}"#);
        let back: BatchOp = serde_json::from_str(&serde_json::to_string(&named).unwrap()).unwrap();
        assert!(matches!(back, BatchOp::Cas { version: Some(None), .. }));
    }

    #[test]
    fn operations_round_trip() {
        for text in [
            r#"{"op":"get","key":"k"}"#,
            r#"{"op":"put","key":"k","value":12345678901234567890123.10,"ttl_sec":2.5,"fence":7}"#,
            r#"{"op":"put","key":"k","value":null,"request_id":"r"}"#,
            r#"{"op":"cas","key":"k","old":{"a":[1]},"new":"x"}"#,
            r#"{"op":"cas","key":"k","version":null,"new":{"a":[1,2.5]},"fence":1,"request_id":"r"}"#,
            r#"{"op":"cas","key":"k","version":"v","new":0}"#,
            r#"{"op":"incr","key":"k"}"#,
            r#"{"op":"incr","key":"k","by":-9223372036854775808,"ttl_sec":2.5,"fence":7,"request_id":"r"}"#,
            r#"{"op":"delete","key":"k"}"#,
            r#"{"op":"delete","key":"k","version":"v"}"#,
            r#"{"op":"lock","key":"k","ttl_sec":1.5,"owner":"me"}"#,
            r#"{"op":"unlock","key":"k","token":"t"}"#,
        ] {
            assert_eq!(serde_json::to_string(&read(text).unwrap()).unwrap(), text);
        }
        let anyhow = r#" { "value" : [ 1 ] , "key":"k", "fence":null, "more":{}, "op":"put" } "#;
        let BatchOp::Put { value, fence: None, .. } = read(anyhow).unwrap().op else {
            panic!("a put");
        };
        assert_eq!(value.get(), "[ 1 ]");
    }

    #[test]
    fn errors_name_the_field_and_fields_of_other_operations_are_ignored() {
        for (text, problem) in [
            (r#"{"op":"steal","key":"k"}"#, "steal"),
            (r#"{"key":"k"}"#, "missing field `op`"),
            (r#"{"op":"get"}"#, "missing field `key`"),
            (r#"{"op":"put","key":"k"}"#, "missing field `value`"),
            (r#"{"op":"cas","key":"k","value":1}"#, "missing field `new`"),
            (r#"{"op":"put","key":"k","value":1,"ttl_sec":"x"}"#, "ttl_sec: invalid type"),
            (r#"{"op":"delete","key":"k","version":3}"#, "version: invalid type"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }
        assert!(read(r#"{"op":"get","key":"k","ttl_sec":"x","version":3,"value":[]}"#).is_ok());
    }
}
