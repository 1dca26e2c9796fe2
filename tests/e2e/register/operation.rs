//! One operation on one key: as a call, as part of a batch, and the meaning of its responses.

use std::num::NonZeroU32;

use linearizability::{Holder, Op};
use reqwest::Method;
use serde_json::{Value, json};

use super::record::{LastSeen, TTL};

/// One acquisition in this many waits, unless it is part of a batch.
const WAITS_EVERY: u32 = 4;
/// Long enough for other clients to release the lock now and then.
const WAIT: &str = "&wait_sec=0.05";

/// One operation on one key.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Operation {
    Get,
    Put {
        id: u32,
        expires: bool,
        fence: Option<u64>,
    },
    Delete,
    /// With the key's name as the prefix.
    DeletePrefix,
    DeleteVersion {
        expected: u32,
        version: String,
    },
    Cas {
        expected: Option<u32>,
        by: Compared,
        id: u32,
        fence: Option<u64>,
    },
    Incr(NonZeroU32),
    Inspect,
    Acquire {
        id: u32,
        owned: bool,
    },
    Renew {
        id: u32,
        token: String,
    },
    /// With the token, or without one, which releases the lock of any holder.
    Release(Option<(u32, String)>),
}

/// The property that a CAS compares.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Compared {
    Value,
    Version(Option<String>),
}

impl Operation {
    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Self::Get | Self::Inspect)
    }

    pub(crate) fn waits(&self) -> bool {
        matches!(self, Self::Acquire { id, .. } if id % WAITS_EVERY == 0)
    }

    pub(crate) fn fence(&self) -> Option<u64> {
        match self {
            Self::Put { fence, .. } | Self::Cas { fence, .. } => *fence,
            _ => None,
        }
    }

    /// The operation as a separate call: method, path and body.
    pub(crate) fn as_call(&self, key: &str) -> (Method, String, Option<Value>) {
        let ttl_sec = TTL.as_secs_f64();
        match self {
            Self::Get => (Method::GET, format!("/kv/{key}"), None),
            Self::Put { .. } => (Method::PUT, format!("/kv/{key}"), Some(self.fields())),
            Self::Delete => (Method::DELETE, format!("/kv/{key}"), None),
            Self::DeletePrefix => (Method::DELETE, format!("/kv?prefix={key}"), None),
            Self::DeleteVersion { version, .. } => (Method::DELETE, format!("/kv/{key}?version={version}"), None),
            Self::Cas { .. } => {
                let mut body = self.fields();
                body["key"] = key.into();
                (Method::POST, "/kv/cas".to_owned(), Some(body))
            }
            Self::Incr(by) => (Method::POST, "/kv/incr".to_owned(), Some(json!({ "key": key, "by": by }))),
            Self::Inspect => (Method::GET, format!("/lock/{key}"), None),
            Self::Acquire { id, owned } => {
                let owner = if *owned { format!("&owner=client-{id}") } else { String::new() };
                let wait = if self.waits() { WAIT } else { "" };
                (Method::POST, format!("/lock/acquire/{key}?ttl_sec={ttl_sec}{owner}{wait}"), None)
            }
            Self::Renew { token, .. } => {
                (Method::POST, format!("/lock/renew/{key}?token={token}&ttl_sec={ttl_sec}"), None)
            }
            Self::Release(Some((_, token))) => (Method::POST, format!("/lock/release/{key}?token={token}"), None),
            Self::Release(None) => (Method::POST, format!("/lock/release/{key}"), None),
        }
    }

    /// The operation as part of a batch; none if a batch does not support it.
    pub(crate) fn as_batch_op(&self, key: &str) -> Option<Value> {
        let name = match self {
            Self::Get => "get",
            Self::Put { .. } => "put",
            Self::Delete | Self::DeleteVersion { .. } => "delete",
            Self::Cas { .. } => "cas",
            Self::Acquire { .. } => "lock",
            Self::Release(_) => "unlock",
            Self::Incr(_) => "incr",
            Self::DeletePrefix | Self::Inspect | Self::Renew { .. } => return None,
        };
        let mut op = self.fields();
        op["op"] = name.into();
        op["key"] = key.into();
        Some(op)
    }

    /// The fields that a call's body and an operation of a batch have in common.
    fn fields(&self) -> Value {
        let ttl_sec = TTL.as_secs_f64();
        let mut fields = match self {
            Self::Put { id, expires: false, .. } => json!({ "value": id }),
            Self::Put { id, expires: true, .. } => json!({ "value": id, "ttl_sec": ttl_sec }),
            Self::DeleteVersion { version, .. } => json!({ "version": version }),
            Self::Cas { expected, by: Compared::Value, id, .. } => json!({ "old": expected, "new": id }),
            Self::Cas { by: Compared::Version(version), id, .. } => json!({ "version": version, "new": id }),
            Self::Acquire { owned: false, .. } => json!({ "ttl_sec": ttl_sec }),
            Self::Acquire { owned: true, id } => json!({ "ttl_sec": ttl_sec, "owner": format!("client-{id}") }),
            Self::Release(Some((_, token))) => json!({ "token": token }),
            Self::Incr(by) => json!({ "by": by }),
            Self::Get
            | Self::Delete
            | Self::DeletePrefix
            | Self::Inspect
            | Self::Renew { .. }
            | Self::Release(None) => json!({}),
        };
        if let Self::Put { fence: Some(fence), .. } | Self::Cas { fence: Some(fence), .. } = self {
            fields["fence"] = (*fence).into();
        }
        fields
    }
}

/// A response in the form that the checker uses.
pub(crate) struct ParsedResponse {
    pub(crate) op: Op,
    /// The current value, as far as the response contains it.
    pub(crate) seen: Option<LastSeen>,
    pub(crate) fence: Option<u64>,
    pub(crate) refused_below: Option<u64>,
}

/// Parses a response; none if it does not fit the operation.
pub(crate) fn parse_response(operation: &Operation, status: u16, body: &Value) -> Option<ParsedResponse> {
    let version = || body["version"].as_str().map(str::to_owned);
    let value = |value| Some(LastSeen { value, version: version(), holder: None });
    let parsed = |op, seen| Some(ParsedResponse { op, seen, fence: None, refused_below: None });
    if (status, operation) == (404, &Operation::Get) {
        return parsed(Op::Read(None), value(None));
    }
    if status != 200 {
        return None;
    }
    let ok = || body["ok"].as_bool();
    match operation {
        Operation::Get => {
            let id = id_of(&body["value"])?;
            parsed(Op::Read(id), value(id))
        }
        Operation::Put { id, fence, .. } => parse_change(*fence, body, Op::Write(Some(*id)), value(Some(*id))),
        Operation::Delete => (ok()?).then(|| parsed(Op::Write(None), value(None)))?,
        Operation::DeletePrefix => match (body["deleted"].as_u64()?, body["complete"].as_bool()?) {
            (0, true) => parsed(Op::Read(None), value(None)),
            (1, true) => parsed(Op::Write(None), value(None)),
            _ => None,
        },
        Operation::DeleteVersion { expected, .. } => parse_cas(Some(*expected), None, None, body, version()),
        Operation::Cas { expected, id, fence, .. } => parse_cas(*expected, Some(*id), *fence, body, version()),
        Operation::Incr(by) => {
            let result = Some(id_of(&body["value"])??);
            parsed(Op::Incr { by: *by, result }, value(result))
        }
        Operation::Inspect if body["held"].as_bool()? => parsed(Op::Inspect(Some(holder_of(body)?)), None),
        Operation::Inspect => parsed(Op::Inspect(None), None),
        Operation::Acquire { id, owned } if ok()? => Some(ParsedResponse {
            op: Op::Acquire { token: *id, owned: *owned, took: Some(true) },
            seen: Some(LastSeen { holder: Some((*id, body["token"].as_str()?.to_owned())), ..LastSeen::default() }),
            fence: Some(body["fence"].as_u64()?),
            refused_below: None,
        }),
        Operation::Acquire { .. } => parsed(Op::AcquireMissed(holder_of(body)?), None),
        Operation::Renew { id, .. } => parsed(Op::Renew { token: *id, held: Some(ok()?) }, None),
        Operation::Release(token) => {
            let token = token.as_ref().map(|(id, _)| *id);
            parsed(Op::Release { token, freed: Some(ok()?) }, None)
        }
    }
}

/// The response to a change that may have been rejected because of its fence.
fn parse_change(fence: Option<u64>, body: &Value, op: Op, seen: Option<LastSeen>) -> Option<ParsedResponse> {
    let ok = body["ok"].as_bool()?;
    let refused_below = body["fence_seen"].as_u64();
    // The response names the fence that caused the rejection.
    (ok == refused_below.is_none()).then_some(ParsedResponse { op, seen: seen.filter(|_| ok), fence, refused_below })
}

fn parse_cas(
    expected: Option<u32>,
    new: Option<u32>,
    fence: Option<u64>,
    body: &Value,
    version: Option<String>,
) -> Option<ParsedResponse> {
    let cas = |swapped| Op::Cas { expected, new, swapped };
    if body["ok"] == true || body.get("fence_seen").is_some() {
        return parse_change(fence, body, cas(Some(true)), Some(LastSeen { value: new, version, holder: None }));
    }
    let found = id_of(body.get("current")?)?;
    let seen = Some(LastSeen { value: found, version, holder: None });
    Some(ParsedResponse { op: Op::CasMissed { expected, found }, seen, fence, refused_below: None })
}

/// The holder that a response to somebody else names; none if the response lacks the fence or has the token.
fn holder_of(body: &Value) -> Option<Holder> {
    let owner = match body.get("owner") {
        Some(name) => Some(name.as_str()?.strip_prefix("client-")?.parse().ok()?),
        None => None,
    };
    let fence = body["fence"].as_u64()?;
    body.get("token").is_none().then_some(Holder { owner, fence })
}

/// The id that a value stands for; `Some(None)` for null, and none for a value that no client has written.
fn id_of(value: &Value) -> Option<Option<u32>> {
    if value.is_null() {
        return Some(None);
    }
    value.as_u64().and_then(|id| u32::try_from(id).ok()).map(Some)
}

/// A change with unknown outcome, and its fence. Reads are left out.
pub(crate) fn unknown_outcome(operation: &Operation) -> Option<(Op, Option<u64>)> {
    Some(match operation {
        Operation::Get | Operation::Inspect => return None,
        Operation::Incr(by) => (Op::Incr { by: *by, result: None }, None),
        Operation::Put { id, fence, .. } => (Op::Write(Some(*id)), *fence),
        Operation::Delete | Operation::DeletePrefix => (Op::Write(None), None),
        Operation::DeleteVersion { expected, .. } => {
            (Op::Cas { expected: Some(*expected), new: None, swapped: None }, None)
        }
        Operation::Cas { expected, id, fence, .. } => {
            (Op::Cas { expected: *expected, new: Some(*id), swapped: None }, *fence)
        }
        Operation::Acquire { id, owned } => (Op::Acquire { token: *id, owned: *owned, took: None }, None),
        Operation::Renew { id, .. } => (Op::Renew { token: *id, held: None }, None),
        Operation::Release(token) => (Op::Release { token: token.as_ref().map(|(id, _)| *id), freed: None }, None),
    })
}
