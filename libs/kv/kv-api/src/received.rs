//! A CAS and a batch as servers read them: with every option, with the expected value as it was written, and with the names of the fields
//! that have no effect.

use std::collections::BTreeSet;
use std::fmt;

use schemars::{JsonSchema, Schema};
use serde::de::{DeserializeOwned, Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use serde_json::value::RawValue;

use crate::bodies::{CasBody, PutBody, Version, given};
use crate::counter::IncrRequest;
use crate::lock::{AcquireQuery, ReleaseQuery};
use crate::rules::MAX_BATCH_OPS;
use crate::schema::{Key, RequestId, TtlSec};

/// Body of `POST /kv/cas`. Either `old` or `version` says what is expected.
// Unlike `CasBody`, it has a time to live and keeps all digits of the expected value.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cas", extend("examples" = [{"key": "counter", "old": null, "new": 1}]))]
#[schemars(extend("not" = {"required": ["old", "version"], "properties": {"old": {"not": {"type": "null"}}}}))]
pub struct CasRequest {
    /// The key.
    #[schemars(with = "Key")]
    pub key: String,
    /// The expected value. Null, or neither this nor `version`, means absent or null.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub old: Option<Box<RawValue>>,
    /// The expected version. Null means that the key must be absent.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "given")]
    pub version: Option<Option<Version>>,
    /// The new value.
    pub new: Box<RawValue>,
    /// Seconds until the new value expires.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<TtlSec>")]
    pub ttl_sec: Option<f64>,
    /// The fence of a lock. The change is rejected if the key has seen a higher one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub fence: Option<u64>,
}

impl From<CasBody> for CasRequest {
    fn from(body: CasBody) -> Self {
        let raw = |old| serde_json::value::to_raw_value(&old).expect("a parsed value is JSON");
        Self {
            key: body.key,
            old: body.old.map(raw),
            version: body.version,
            new: body.new,
            ttl_sec: None,
            fence: body.fence,
        }
    }
}

/// Query of `DELETE /kv/{key}`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct DeleteQuery {
    /// Deletes only while the value still has this version.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub version: Option<Version>,
    /// The fence of a lock. The change is rejected if the key has seen a higher one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub fence: Option<u64>,
}

/// Body of `POST /kv/batch`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[schemars(rename = "Batch")]
pub struct ReceivedBatch {
    /// The operations.
    #[schemars(with = "Vec<OpSchema>", length(max = MAX_BATCH_OPS))]
    pub ops: Vec<ReceivedOp>,
    /// Runs the operations one after the other, and stops at the first that fails or is rejected.
    #[serde(default)]
    pub ordered: bool,
    /// The KV has no transactions, so true is rejected.
    #[serde(default)]
    #[schemars(extend("enum" = [false, null]))]
    pub atomic: Option<bool>,
}

/// One entry of a batch.
#[derive(Debug, Clone)]
pub struct ReceivedOp {
    /// The operation.
    pub op: Operation,
    /// As in [`crate::NamedOp`].
    pub request_id: Option<String>,
    /// The fields that this kind of operation does not have.
    pub ignored: Vec<IgnoredField>,
}

/// A field without effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredField {
    /// Its name.
    pub name: String,
    /// Whether it is null. Typed clients send the fields of all operations, with null for those that they do not use.
    pub is_null: bool,
}

/// An operation with its key or lock name, and the body or query of its single call.
#[derive(Debug, Clone)]
pub enum Operation {
    /// `GET /kv/{key}`
    Get(String),
    /// `PUT /kv/{key}`
    Put(String, PutBody),
    /// `POST /kv/cas`
    Cas(CasRequest),
    /// `POST /kv/incr`
    Incr(IncrRequest),
    /// `DELETE /kv/{key}`
    Delete(String, DeleteQuery),
    /// `POST /lock/acquire/{key}`
    Lock(String, AcquireQuery),
    /// `POST /lock/release/{key}`
    Unlock(String, ReleaseQuery),
}

impl Operation {
    /// The key or lock name it acts on, and whether it is a lock.
    #[must_use]
    pub fn target(&self) -> (&str, bool) {
        match self {
            Self::Get(key)
            | Self::Put(key, _)
            | Self::Cas(CasRequest { key, .. })
            | Self::Incr(IncrRequest { key, .. })
            | Self::Delete(key, _) => (key, false),
            Self::Lock(name, _) | Self::Unlock(name, _) => (name, true),
        }
    }

    /// The fields that it may have in a batch.
    #[must_use]
    pub fn field_names(&self) -> &'static [&'static str] {
        match self {
            Self::Get(_) => &["op", "key", "request_id"],
            Self::Put(..) => &["op", "key", "value", "ttl_sec", "fence", "request_id"],
            Self::Cas(_) => &["op", "key", "old", "version", "new", "ttl_sec", "fence", "request_id"],
            Self::Incr(_) => &["op", "key", "by", "ttl_sec", "fence", "request_id"],
            Self::Delete(..) => &["op", "key", "version", "fence", "request_id"],
            Self::Lock(..) => &["op", "key", "ttl_sec", "owner", "request_id"],
            Self::Unlock(..) => &["op", "key", "token", "request_id"],
        }
    }
}

/// An operation of a batch, with the fields of its single request.
// The schema of what `OpVisitor` reads.
#[derive(JsonSchema)]
#[serde(tag = "op", rename_all = "lowercase", rename = "Operation")]
#[schemars(transform = forbid_foreign_fields)]
#[expect(dead_code, reason = "only its schema is used")]
enum OpSchema {
    Get(InBatch<()>),
    Put(InBatch<PutBody>),
    Cas(InBatch<CasRequest>),
    Incr(InBatch<IncrRequest>),
    Delete(InBatch<DeleteQuery>),
    Lock(InBatch<AcquireQuery>),
    Unlock(InBatch<ReleaseQuery>),
}

#[derive(JsonSchema)]
#[schemars(inline)]
#[expect(dead_code, reason = "only its schema is used")]
struct InBatch<T> {
    key: Key,
    request_id: Option<RequestId>,
    #[serde(flatten)]
    fields: T,
}

/// A field of another operation may be a condition or an expiry, which this one would ignore.
fn forbid_foreign_fields(schema: &mut Schema) {
    let Some(serde_json::Value::Array(variants)) = schema.get_mut("oneOf") else {
        return;
    };
    let all = variants.iter().filter_map(|variant| variant["properties"].as_object());
    let all: BTreeSet<String> = all.flat_map(|fields| fields.keys().cloned()).collect();
    for variant in variants.iter_mut().filter_map(serde_json::Value::as_object_mut) {
        let foreign: Vec<_> = all.iter().filter(|name| variant["properties"].get(name).is_none()).collect();
        variant.insert("propertyNames".to_owned(), json!({"not": {"enum": foreign}}));
        // Those of the single request lack `op`.
        variant.remove("examples");
        // `InBatch` and `CasRequest` both have `key`, and JSON Schema forbids a name to be required twice.
        if let Some(serde_json::Value::Array(required)) = variant.get_mut("required") {
            required.dedup();
        }
    }
}

/// The values of `op`.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Get,
    Put,
    Cas,
    Incr,
    Delete,
    Lock,
    Unlock,
}

/// The name of a field. Those of nearly every operation need no allocation.
#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "snake_case")]
enum Name {
    Op,
    Key,
    RequestId,
    Value,
    Other(String),
}

/// The fields that stay raw JSON until `op` shows whether they are needed.
#[derive(Default)]
struct RawFields {
    value: Option<Box<RawValue>>,
    others: Vec<(String, Box<RawValue>)>,
}

impl RawFields {
    fn take_raw<E: Error>(&mut self, name: &'static str) -> Result<Option<Box<RawValue>>, E> {
        let mut found = self.others.extract_if(.., |(other, _)| other == name);
        match (found.next(), found.next()) {
            (first, None) => Ok(first.map(|(_, raw)| raw)),
            _ => Err(E::duplicate_field(name)),
        }
    }

    /// `None` if the field is missing, `Some(None)` if it is null. An error includes the field's name.
    fn take_given<T: DeserializeOwned, E: Error>(&mut self, name: &'static str) -> Result<Option<Option<T>>, E> {
        let parsed = self.take_raw::<E>(name)?.map(|raw| serde_json::from_str(raw.get()));
        parsed.transpose().map_err(|error| E::custom(format_args!("{name}: {error}")))
    }

    fn take<T: DeserializeOwned, E: Error>(&mut self, name: &'static str) -> Result<Option<T>, E> {
        self.take_given(name).map(Option::flatten)
    }

    fn take_operation<E: Error>(&mut self, kind: &Kind, key: String) -> Result<Operation, E> {
        Ok(match kind {
            Kind::Get => Operation::Get(key),
            Kind::Put => {
                let body = PutBody {
                    value: self.value.take().ok_or_else(|| E::missing_field("value"))?,
                    ttl_sec: self.take("ttl_sec")?,
                    fence: self.take("fence")?,
                };
                Operation::Put(key, body)
            }
            Kind::Cas => Operation::Cas(CasRequest {
                key,
                old: self.take_raw::<E>("old")?.filter(|old| old.get() != "null"),
                version: self.take_given("version")?,
                new: self.take_raw::<E>("new")?.ok_or_else(|| E::missing_field("new"))?,
                ttl_sec: self.take("ttl_sec")?,
                fence: self.take("fence")?,
            }),
            Kind::Incr => Operation::Incr(IncrRequest {
                key,
                by: self.take("by")?,
                ttl_sec: self.take("ttl_sec")?,
                fence: self.take("fence")?,
            }),
            Kind::Delete => {
                let (version, fence) = (self.take("version")?, self.take("fence")?);
                Operation::Delete(key, DeleteQuery { version, fence })
            }
            Kind::Lock => {
                let (ttl_sec, owner) = (self.take("ttl_sec")?, self.take("owner")?);
                Operation::Lock(key, AcquireQuery { ttl_sec, owner })
            }
            Kind::Unlock => {
                let token = self.take("token")?;
                Operation::Unlock(key, ReleaseQuery { token })
            }
        })
    }

    fn into_ignored(self) -> Vec<IgnoredField> {
        let value = self.value.map(|raw| ("value".to_owned(), raw));
        let ignored = |(name, raw): (String, Box<RawValue>)| IgnoredField { name, is_null: raw.get() == "null" };
        value.into_iter().chain(self.others).map(ignored).collect()
    }
}

/// Written by hand, because a derived reader of a tagged enum keeps neither raw JSON text nor the names of unknown fields.
struct OpVisitor;

impl<'de> Visitor<'de> for OpVisitor {
    type Value = ReceivedOp;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with `op` and `key`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<ReceivedOp, A::Error> {
        fn once<T, E: Error>(slot: &mut Option<T>, name: &'static str, value: T) -> Result<(), E> {
            slot.replace(value).map_or(Ok(()), |_| Err(E::duplicate_field(name)))
        }
        let (mut kind, mut key, mut request_id, mut raw) = (None, None, None, RawFields::default());
        while let Some(name) = map.next_key()? {
            match name {
                Name::Op => once(&mut kind, "op", map.next_value::<Kind>()?)?,
                Name::Key => once(&mut key, "key", map.next_value::<String>()?)?,
                Name::RequestId => once(&mut request_id, "request_id", map.next_value::<Option<String>>()?)?,
                Name::Value => once(&mut raw.value, "value", map.next_value()?)?,
                Name::Other(name) => raw.others.push((name, map.next_value()?)),
            }
        }
        let kind = kind.ok_or_else(|| A::Error::missing_field("op"))?;
        let key = key.ok_or_else(|| A::Error::missing_field("key"))?;
        Ok(ReceivedOp {
            op: raw.take_operation(&kind, key)?,
            request_id: request_id.flatten(),
            ignored: raw.into_ignored(),
        })
    }
}

impl<'de> Deserialize<'de> for ReceivedOp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(OpVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schema_of_an_operation_has_the_fields_that_are_read() {
        let schema = schemars::schema_for!(OpSchema).to_value();
        let variants = schema["oneOf"].as_array().unwrap();
        assert_eq!(variants.len(), 7);
        for variant in variants {
            let op = json!({"op": variant["properties"]["op"]["const"], "key": "k", "value": 1, "new": 1});
            let read: ReceivedOp = serde_json::from_str(&op.to_string()).unwrap();
            let described = variant["properties"].as_object().unwrap().keys().map(String::as_str);
            assert_eq!(BTreeSet::from_iter(described), read.op.field_names().iter().copied().collect());
        }
    }
}
