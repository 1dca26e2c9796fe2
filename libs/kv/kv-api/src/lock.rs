//! The queries and responses of `/lock`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{DEFAULT_LOCK_TTL_SEC, MAX_OWNER_BYTES};
use crate::schema::{Fence, TtlSec};
use crate::token::Token;

/// The response to a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Ok")]
pub struct OkAnswer {
    /// Whether the lock is free.
    pub ok: bool,
}

/// Query of `POST /lock/acquire/{key}`.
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
    /// Grows with each acquisition. Pass it with writes, so that those of an earlier holder are rejected.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "Fence")]
    pub fence: Option<u64>,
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
