//! The queries and responses of `/lock`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::bodies::Version;
use crate::rules::{DEFAULT_LOCK_TTL_SEC, DEFAULT_SCAN_LIMIT, MAX_LOCK_WAIT_SEC, MAX_OWNER_BYTES, MAX_SCAN_LIMIT};
use crate::schema::{Fence, Prefix, TtlSec};
use crate::token::Token;

/// The response to a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Ok")]
pub struct OkAnswer {
    /// Whether the lock is free.
    pub ok: bool,
}

/// An acquisition that does not wait: in a batch, or on a kvstore.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct AcquireQuery {
    /// Seconds until the lock expires.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<TtlSec>", extend("default" = DEFAULT_LOCK_TTL_SEC))]
    pub ttl_sec: Option<f64>,
    /// Who wants it. A lock taken with an owner is released only with its token.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(length(max = MAX_OWNER_BYTES))]
    pub owner: Option<String>,
}

/// Query of `POST /lock/acquire/{key}`.
// The fields of `AcquireQuery` are repeated, because unknown parameters go unnoticed behind `flatten`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct WaitingAcquireQuery {
    /// Seconds until the lock expires, from when it is granted.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<TtlSec>", extend("default" = DEFAULT_LOCK_TTL_SEC))]
    pub ttl_sec: Option<f64>,
    /// Who wants it; others can see this. A lock taken with an owner is released only with its token.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(length(max = MAX_OWNER_BYTES))]
    pub owner: Option<String>,
    /// Seconds to wait while somebody else holds the lock. Waiters are not served in order.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(range(min = 0, max = MAX_LOCK_WAIT_SEC), extend("default" = 0))]
    pub wait_sec: Option<f64>,
}

/// The response to an acquisition or a renewal.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LockAnswer {
    /// True when the caller holds the lock now.
    pub ok: bool,
    /// When the lock expires, whoever holds it, in Unix seconds.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "f64")]
    pub expires_at: Option<f64>,
    /// Seconds left. A holder should count them from before it sent the request.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "f64")]
    pub expires_in_sec: Option<f64>,
    /// Proves who holds it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Token")]
    pub token: Option<Token>,
    /// Grows with each acquisition. Pass it with writes, so that those of an earlier holder are rejected. If `ok` is false, it is the
    /// holder's fence, which the caller must not use.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence: Option<u64>,
    /// If rejected: the holder's `owner`, if it gave one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "String")]
    pub owner: Option<String>,
    /// If granted to a request with `wait_sec`: at least this many seconds passed between the request's arrival and the start of `expires_in_sec`. A
    /// holder counts the sum of both from before it sent the request.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "f64")]
    pub waited_sec: Option<f64>,
}

/// Query of `POST /lock/release/{key}`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ReleaseQuery {
    /// The holder's token. Without it, only a lock without an owner is released.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub token: Option<Token>,
}

/// Query of `POST /lock/renew/{key}`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct RenewQuery {
    /// The holder's token.
    pub token: Token,
    /// Seconds from now until the lock expires.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<TtlSec>", extend("default" = DEFAULT_LOCK_TTL_SEC))]
    pub ttl_sec: Option<f64>,
}

/// Whether a lock is held, and by whom: the response to `GET /lock/{key}`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LockStatus {
    /// The lock's name.
    pub name: String,
    /// Whether somebody holds it. If not, the other fields are missing.
    pub held: bool,
    /// The holder's `owner`, if it gave one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "String")]
    pub owner: Option<String>,
    /// The holder's fence.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence: Option<u64>,
    /// When the lock expires, in Unix seconds.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "f64")]
    pub expires_at: Option<f64>,
    /// Seconds left.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "f64")]
    pub expires_in_sec: Option<f64>,
}

/// Query of `GET /locks`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct LocksQuery {
    /// Only locks whose name starts with this; all when empty.
    #[serde(default)]
    #[schemars(with = "Prefix")]
    pub prefix: String,
    /// The `next` of the previous page: only names after it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Option<Prefix>")]
    pub after: Option<String>,
    /// The maximum number of items. A page may have fewer and still a `next`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(range(min = 1, max = MAX_SCAN_LIMIT), extend("default" = DEFAULT_SCAN_LIMIT))]
    pub limit: Option<usize>,
}

/// A page of `GET /locks`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LockPage {
    /// The locks that are held, in byte order of their names.
    pub items: Vec<LockStatus>,
    /// Pass as `after` for the next page; null at the end.
    pub next: Option<String>,
}

/// Data of a `change` event of `GET /locks/watch`: a lock was acquired, renewed or released, or has expired.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LockChange {
    /// The lock's name.
    pub name: String,
    /// Whether somebody holds it after the change.
    pub held: bool,
    /// The holder's `owner`, if it gave one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "String")]
    pub owner: Option<String>,
    /// The holder's fence. A renewal keeps it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence: Option<u64>,
    /// When the lock expires, in Unix seconds.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "f64")]
    pub expires_at: Option<f64>,
    /// The version of the change. The versions of one lock, compared as text, are in the order of its changes.
    pub version: Version,
    /// Other changes of the lock may lie between this and the event before.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub conflated: bool,
}
