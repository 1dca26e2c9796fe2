//! `/v1/txn`, for transactions of one operation. The store cannot change several keys atomically.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use base64::{Engine as _, alphabet};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use service::auth::KvAccess;

use super::auth;
use super::request::{Call, check_default};
use super::response::{READ_HEADERS, json, uncancelled};
use crate::error::{Error, Result};
use crate::keys::{Consistency, Format, Keys};
use crate::model::encode;
use crate::model::record::{Key, Pair, TxnResult};
use crate::model::session::Scope;
use crate::model::write::{Content, MAX_VALUE_BYTES, Outcome, Rejection, Write};

/// Room for the largest value in Base64, and the other fields.
const MAX_BODY_BYTES: usize = MAX_VALUE_BYTES * 3 / 2;
/// Like Go's decoder, it ignores the unused bits of the last character.
const BASE64: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct Operation {
    kv: Option<KvOperation>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct KvOperation {
    verb: Verb,
    #[serde(default)]
    key: String,
    value: Option<EncodedValue>,
    #[serde(default)]
    flags: u64,
    #[serde(default)]
    index: u64,
    #[serde(default)]
    session: String,
    namespace: Option<String>,
    partition: Option<String>,
}

/// The two forms in which Go reads bytes from JSON.
#[derive(Deserialize)]
#[serde(untagged, expecting = "Base64 or an array of bytes is expected")]
enum EncodedValue {
    Base64(String),
    Bytes(Vec<u8>),
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Verb {
    Set,
    Cas,
    Lock,
    Unlock,
    Delete,
    DeleteCas,
    DeleteTree,
    Get,
    GetOrEmpty,
    GetTree,
    CheckIndex,
    CheckSession,
    CheckNotExists,
}

enum Verdict {
    /// The results, as a JSON array.
    Committed(String),
    /// The reason, in Consul's words.
    RolledBack(String),
}

impl Verdict {
    fn of(pair: Option<Pair<'_>>) -> Self {
        Self::Committed(encode(&pair.map(|kv| TxnResult { kv }).as_slice()))
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TxnResponse<'a> {
    results: Option<&'a RawValue>,
    errors: Option<[TxnError<'a>; 1]>,
    #[serde(flatten)]
    read: Option<ReadMeta>,
}

/// Consul adds these fields to the response of a transaction that writes nothing.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ReadMeta {
    index: u64,
    last_contact: u64,
    known_leader: bool,
    consistency_level: &'static str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TxnError<'a> {
    op_index: usize,
    what: &'a str,
}

pub(super) async fn run(mut call: Call) -> Response {
    uncancelled(async move {
        call.accept(&[])?;
        let operations: Vec<Operation> = call.json(MAX_BODY_BYTES, true).await?;
        let operation = match operations.as_slice() {
            [] => return Ok(render(&Verdict::of(None), false)),
            [Operation { kv: Some(operation) }] => operation,
            [_] => {
                return Err(Error::Unsupported(
                    "an operation other than KV; there are no services and no health checks".to_owned(),
                ));
            }
            several => {
                return Err(not_atomic(
                    &format!("a transaction of {} operations", several.len()),
                    "send one operation",
                ));
            }
        };
        check_default("Namespace", operation.namespace.as_deref())?;
        check_default("Partition", operation.partition.as_deref())?;
        let key = match operation.verb {
            Verb::Set | Verb::Cas | Verb::Lock => Key::new(&operation.key)?,
            _ => Key::existing(&operation.key)?,
        };
        if matches!(operation.verb, Verb::Lock | Verb::Unlock) && operation.session.is_empty() {
            return Ok(render(&Verdict::RolledBack("missing session".to_owned()), true));
        }
        let write = operation.as_write(&call)?;
        if operation.verb == Verb::GetTree && !operation.key.is_empty() {
            let selection = auth::select(&call.principal, &key)?;
            let listing = call.keys().list(&selection, Format::TxnResults, Consistency::Atomic).await?;
            return Ok(render(&Verdict::Committed(listing.into_json()), false));
        }
        let access = write.as_ref().map_or(KvAccess::Read, |_| KvAccess::Write);
        auth::check_key(&call.principal, &key, access)?;
        let verdict = match &write {
            _ if operation.key.is_empty() => Verdict::RolledBack("Must provide key".to_owned()),
            Some(write) => operation.write(call.keys(), key, write, &auth::scope(&call.principal)).await?,
            None => operation.read(call.keys(), key).await?,
        };
        Ok(render(&verdict, write.is_some()))
    })
    .await
}

fn not_atomic(what: &str, remedy: &str) -> Error {
    Error::Unsupported(format!(
        "{what}; this store cannot change several keys atomically, so {remedy}; nothing was changed"
    ))
}

impl KvOperation {
    fn as_write(&self, call: &Call) -> Result<Option<Write>> {
        let value = match &self.value {
            None => Vec::new(),
            Some(EncodedValue::Bytes(bytes)) => bytes.clone(),
            // The `base64` command and Ruby's encoder wrap their lines.
            Some(EncodedValue::Base64(text)) => {
                BASE64.decode(text.replace(['\r', '\n'], "")).map_err(|_| Error::invalid("Value", text, "Base64"))?
            }
        };
        let content = Content::new(&value, self.flags)?;
        Ok(Some(match self.verb {
            Verb::Set => Write::Set(content),
            Verb::Cas => Write::Cas(content, self.index),
            Verb::Lock => Write::Acquire(content, call.session_id("Session", &self.session)?),
            Verb::Unlock => Write::Release(content, call.session_id("Session", &self.session)?),
            Verb::Delete => Write::Delete,
            Verb::DeleteCas => Write::DeleteCas(self.index),
            Verb::DeleteTree => return Err(not_atomic("delete-tree in a transaction", "use DELETE with ?recurse")),
            Verb::Get
            | Verb::GetOrEmpty
            | Verb::GetTree
            | Verb::CheckIndex
            | Verb::CheckSession
            | Verb::CheckNotExists => {
                return Ok(None);
            }
        }))
    }

    async fn write(&self, keys: &Keys, key: Key, write: &Write, scope: &Scope) -> Result<Verdict> {
        let name = &self.key;
        Ok(match keys.write(&key, write, scope).await? {
            Outcome::Written(record) | Outcome::Unchanged(record) => Verdict::of(record.without_value().pair(&key)),
            Outcome::Rejected(rejection) => Verdict::RolledBack(match rejection {
                Rejection::StaleIndex if self.verb == Verb::Cas => {
                    format!("failed to set key {name:?}, index is stale")
                }
                Rejection::StaleIndex => format!("failed to delete key {name:?}, index is stale"),
                Rejection::Held => format!("failed to lock key {name:?}, lock is already held"),
                Rejection::LockDelay => format!("failed to lock key {name:?} due to lock delay"),
                Rejection::NotHeld => {
                    format!("failed to unlock key {name:?}, lock isn't held, or is held by another session")
                }
                Rejection::SessionEnded => Error::SessionEnded(self.session.clone()).to_string(),
            }),
        })
    }

    async fn read(&self, keys: &Keys, key: Key) -> Result<Verdict> {
        let (name, record) = (&self.key, keys.get(&key).await?);
        let (exists, index) = (record.entry.is_some(), record.modify_index);
        let holder = record.holder().map(|holder| holder.session.0.to_string()).unwrap_or_default();
        Ok(match self.verb {
            Verb::Get if exists => Verdict::of(record.pair(&key)),
            Verb::GetOrEmpty => Verdict::of(record.pair(&key).or(Some(Pair::empty(&key)))),
            Verb::Get => Verdict::RolledBack(format!("key {name:?} doesn't exist")),
            Verb::CheckNotExists if exists => Verdict::RolledBack(format!("key {name:?} exists")),
            Verb::CheckIndex if !exists => {
                Verdict::RolledBack(format!("failed to check index, key {name:?} doesn't exist"))
            }
            Verb::CheckIndex if index != self.index => Verdict::RolledBack(format!(
                "failed index check for key {name:?}, current modify index {index} != {}",
                self.index
            )),
            Verb::CheckSession if !exists => {
                Verdict::RolledBack(format!("failed to check session, key {name:?} doesn't exist"))
            }
            Verb::CheckSession if holder != self.session => Verdict::RolledBack(format!(
                "failed session check for key {name:?}, current session {holder:?} != {:?}",
                self.session
            )),
            _ => Verdict::of(record.without_value().pair(&key)),
        })
    }
}

fn render(verdict: &Verdict, is_write: bool) -> Response {
    let read = (!is_write).then_some(ReadMeta { index: 0, last_contact: 0, known_leader: true, consistency_level: "" });
    let (status, results, errors) = match verdict {
        Verdict::Committed(results) => {
            let results = serde_json::from_str(results).expect("the adapter has encoded them");
            (StatusCode::OK, Some(results), None)
        }
        Verdict::RolledBack(what) => (StatusCode::CONFLICT, None, Some([TxnError { op_index: 0, what }])),
    };
    let headers = (!is_write).then_some(READ_HEADERS);
    (status, headers, json(&TxnResponse { results, errors, read })).into_response()
}
