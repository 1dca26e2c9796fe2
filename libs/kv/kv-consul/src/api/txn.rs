//! `/v1/txn`, for transactions of one operation. The store cannot change several keys atomically.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};

use super::auth;
use super::request::{Call, check_default};
use super::response::{READ_HEADERS, json, uncancelled};
use crate::error::{Error, Result};
use crate::keys::{Consistency, Detail, Keys};
use crate::model::record::{Key, Pair, Record};
use crate::model::session::{Scope, SessionId};
use crate::model::write::{Content, MAX_VALUE_BYTES, Outcome, Rejection, Write};

/// Room for the largest value in Base64, and the other fields.
const MAX_BODY_BYTES: usize = MAX_VALUE_BYTES * 3 / 2;

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct Operation {
    kv: Option<KvOperation>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct KvOperation {
    verb: Verb,
    key: String,
    #[serde(default)]
    value: String,
    #[serde(default)]
    flags: u64,
    #[serde(default)]
    index: u64,
    #[serde(default)]
    session: String,
    namespace: Option<String>,
    partition: Option<String>,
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
    GetTree,
    CheckIndex,
    CheckSession,
    CheckNotExists,
}

/// The records to return, or the reason for a rollback in Consul's words.
type Verdict = std::result::Result<Vec<(Key, Record)>, String>;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TxnResponse<'a> {
    results: Option<Vec<TxnResult<'a>>>,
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
struct TxnResult<'a> {
    #[serde(rename = "KV")]
    kv: Pair<'a>,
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
            [] => return Ok(render(&Ok(Vec::new()), None)),
            [Operation { kv: Some(operation) }] => operation,
            [_] => {
                return Err(Error::Unsupported(
                    "an operation other than KV; there is no catalogue and there are no health checks".to_owned(),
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
        let key = Key::new(&operation.key)?;
        auth::check_key(&call.principal, &key)?;
        let write = operation.as_write()?;
        let verdict = match &write {
            _ if operation.key.is_empty() => Err("Must provide key".to_owned()),
            Some(write) => {
                operation
                    .write(call.keys(), key, write, &auth::scope(&call.principal))
                    .await?
            }
            None => operation.read(call.keys(), key).await?,
        };
        Ok(render(&verdict, write.as_ref()))
    })
    .await
}

fn not_atomic(what: &str, remedy: &str) -> Error {
    Error::Unsupported(format!(
        "{what}; this store cannot change several keys atomically, so {remedy}; nothing was changed"
    ))
}

impl KvOperation {
    fn as_write(&self) -> Result<Option<Write>> {
        let value = BASE64_STANDARD
            .decode(&self.value)
            .map_err(|_| Error::invalid("Value", &self.value, "Base64"))?;
        let content = Content::new(&value, self.flags)?;
        Ok(Some(match self.verb {
            Verb::Set => Write::Set(content),
            Verb::Cas => Write::Cas(content, self.index),
            Verb::Lock => Write::Acquire(content, SessionId::parse("Session", &self.session)?),
            Verb::Unlock => Write::Release(content, SessionId::parse("Session", &self.session)?),
            Verb::Delete => Write::Delete,
            Verb::DeleteCas => Write::DeleteCas(self.index),
            Verb::DeleteTree => return Err(not_atomic("delete-tree in a transaction", "use DELETE with ?recurse")),
            Verb::Get | Verb::GetTree | Verb::CheckIndex | Verb::CheckSession | Verb::CheckNotExists => {
                return Ok(None);
            }
        }))
    }

    async fn write(&self, keys: &Keys, key: Key, write: &Write, scope: &Scope) -> Result<Verdict> {
        let name = &self.key;
        Ok(match keys.write(&key, write, scope).await? {
            Outcome::Written(record) | Outcome::Unchanged(record) => Ok(vec![(key, record.without_value())]),
            Outcome::Rejected(rejection) => Err(match rejection {
                Rejection::StaleIndex if self.verb == Verb::Cas => {
                    format!("failed to set key {name:?}, index is stale")
                }
                Rejection::StaleIndex => format!("failed to delete key {name:?}, index is stale"),
                Rejection::Held => format!("failed to lock key {name:?}, lock is already held"),
                Rejection::LockDelay => format!("failed to lock key {name:?} due to lock delay"),
                Rejection::NotHeld => {
                    format!("failed to unlock key {name:?}, lock isn't held, or is held by another session")
                }
                Rejection::SessionEnded(id) => Error::SessionEnded(id.0).to_string(),
            }),
        })
    }

    async fn read(&self, keys: &Keys, key: Key) -> Result<Verdict> {
        if self.verb == Verb::GetTree {
            return keys.list(&key, Detail::Values, Consistency::Snapshot).await.map(Ok);
        }
        let (name, record) = (&self.key, keys.get(&key).await?);
        let (exists, index) = (record.entry.is_some(), record.modify_index);
        let holder = record
            .holder()
            .map(|holder| holder.session.0.to_string())
            .unwrap_or_default();
        Ok(match self.verb {
            Verb::Get if exists => Ok(vec![(key, record)]),
            Verb::Get => Err(format!("key {name:?} doesn't exist")),
            Verb::CheckNotExists if exists => Err(format!("key {name:?} exists")),
            Verb::CheckIndex if !exists => Err(format!("failed to check index, key {name:?} doesn't exist")),
            Verb::CheckIndex if index != self.index => Err(format!(
                "failed index check for key {name:?}, current modify index {index} != {}",
                self.index
            )),
            Verb::CheckSession if !exists => Err(format!("failed to check session, key {name:?} doesn't exist")),
            Verb::CheckSession if holder != self.session => Err(format!(
                "failed session check for key {name:?}, current session {holder:?} != {:?}",
                self.session
            )),
            _ => Ok(vec![(key, record.without_value())]),
        })
    }
}

fn render(verdict: &Verdict, write: Option<&Write>) -> Response {
    let read = write.is_none().then_some(ReadMeta {
        index: 0,
        last_contact: 0,
        known_leader: true,
        consistency_level: "",
    });
    let (status, results, errors) = match verdict {
        Ok(records) => {
            let pairs = records.iter().filter_map(|(key, record)| record.pair(key));
            (StatusCode::OK, Some(pairs.map(|kv| TxnResult { kv }).collect()), None)
        }
        Err(what) => (StatusCode::CONFLICT, None, Some([TxnError { op_index: 0, what }])),
    };
    (status, READ_HEADERS, json(&TxnResponse { results, errors, read })).into_response()
}
