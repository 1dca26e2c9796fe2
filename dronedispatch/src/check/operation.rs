//! A client's operation: its request to the program, and what the response means.

use std::fmt;
use std::time::Duration;

use http_client::{Client, Error, Method, StatusCode};
use linearizability::{Entry, NEVER, Op};
use serde_json::{Value, json};
use service::visible::visible_in_line;
use text::shorten::to_chars;

use super::faults::CopyId;

/// Longest time for a response. A simple program waits for a silent node once in each round.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest response that is read.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// Most characters that are quoted from a response.
const QUOTED_CHARS: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Call {
    Get,
    Put(u32),
    Cas { old: Option<u32>, new: u32 },
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Outcome {
    Written,
    /// The result of a get, or the `current` value of a CAS that did not swap. Null means absent.
    Found(Value),
    /// With the reason.
    Unknown(String),
}

#[derive(Debug, Clone)]
pub(super) struct Operation {
    pub(super) copy: CopyId,
    pub(super) call: Call,
    pub(super) outcome: Outcome,
    /// The positions of its start and its end among the events of its trace.
    pub(super) began: usize,
    pub(super) ended: usize,
}

impl Call {
    /// Sends it to the program at `url`.
    pub(super) async fn send(self, client: &Client, url: &str, key: &str) -> Outcome {
        let request = match self {
            Self::Get => client.get(format!("{url}/kv/{key}")),
            Self::Put(value) => client.request(Method::PUT, format!("{url}/kv/{key}")).json(&json!({ "value": value })),
            Self::Cas { old, new } => {
                client.post(format!("{url}/kv/cas")).json(&json!({ "key": key, "old": old, "new": new }))
            }
        };
        let response = async {
            let response = request.send().await?;
            Ok((response.status(), response.beginning(MAX_RESPONSE_BYTES).await?))
        };
        match response.await {
            Ok((status, body)) => self.outcome(status, &body),
            Err(Error::Timeout) => Outcome::Unknown(format!("no complete response within {RESPONSE_TIMEOUT:?}")),
            Err(error) => Outcome::Unknown(format!("no valid HTTP response: {error}")),
        }
    }

    /// An invalid body is an unknown outcome, because a crash can cut off a response that has no `Content-Length`.
    pub(super) fn outcome(self, status: StatusCode, body: &[u8]) -> Outcome {
        let fields: Value = serde_json::from_slice(body).unwrap_or_default();
        let found = |name| fields.get(name).cloned().map(Outcome::Found);
        let ok = fields["ok"].as_bool();
        let (outcome, expected) = match self {
            Self::Get if status == StatusCode::NOT_FOUND => return Outcome::Found(Value::Null),
            _ if !status.is_success() => (None, ""),
            Self::Get => (found("value"), r#"; expected {"value": …}, or status 404"#),
            Self::Put(_) => ((ok != Some(false)).then_some(Outcome::Written), ""),
            Self::Cas { .. } => (
                ok.and_then(|ok| if ok { Some(Outcome::Written) } else { found("current") }),
                r#"; expected {"ok": true}, or {"ok": false, "current": …}"#,
            ),
        };
        outcome.unwrap_or_else(|| {
            let (status, body) = (status.as_u16(), one_line(&String::from_utf8_lossy(body)));
            let body = if body.is_empty() { "no body" } else { &body };
            Outcome::Unknown(format!("status {status} with {body}{expected}"))
        })
    }

    pub(super) fn new_value(self) -> Option<u32> {
        match self {
            Self::Get => None,
            Self::Put(new) | Self::Cas { new, .. } => Some(new),
        }
    }
}

/// The beginning of a text that the program or a node has sent.
pub(super) fn one_line(text: &str) -> String {
    visible_in_line(&to_chars(&text.split_whitespace().collect::<Vec<_>>().join(" "), QUOTED_CHARS)).into_owned()
}

impl Operation {
    pub(super) fn is_known(&self) -> bool {
        !matches!(self.outcome, Outcome::Unknown(_))
    }

    /// The value that it has reported, if it wrote nothing. What no client can have written is 0.
    pub(super) fn found(&self) -> Option<linearizability::Value> {
        let Outcome::Found(value) = &self.outcome else {
            return None;
        };
        // Some languages write every number with a fraction, which `f64`'s `Display` omits.
        let whole = value.as_f64().and_then(|number| number.to_string().parse().ok());
        Some((!value.is_null()).then_some(whole.unwrap_or(0)))
    }

    /// Its entry for the checker. A get without a result has none.
    pub(super) fn entry(&self) -> Option<Entry> {
        let op = match (self.call, self.found()) {
            (Call::Get, found) => Op::Read(found?),
            (Call::Put(value), _) => Op::Write(Some(value)),
            (Call::Cas { old, .. }, Some(found)) => Op::CasMissed { expected: old, found },
            (Call::Cas { old, new }, None) => {
                Op::Cas { expected: old, new: Some(new), swapped: self.is_known().then_some(true) }
            }
        };
        let returned = if self.is_known() { self.ended as u64 } else { NEVER };
        Some(Entry::new(0, 0, self.began as u64, returned, op))
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Get => f.write_str("get"),
            Self::Put(value) => write!(f, "put {value}"),
            Self::Cas { old, new } => write!(f, "cas from {} to {new}", json!(old)),
        }
    }
}

impl fmt::Display for Operation {
    /// `put 2 → ok`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} → ", self.call)?;
        match (&self.outcome, self.call) {
            (Outcome::Written, _) => f.write_str("ok"),
            (Outcome::Found(Value::Null), Call::Get) => f.write_str("absent"),
            (Outcome::Found(value), Call::Get) => f.write_str(&one_line(&value.to_string())),
            (Outcome::Found(value), _) => write!(f, "not ok, current {}", one_line(&value.to_string())),
            (Outcome::Unknown(reason), _) => write!(f, "unknown ({reason})"),
        }
    }
}
