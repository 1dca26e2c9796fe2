//! The limits of plain texts and numbers, for `#[schemars(with)]`.

use schemars::JsonSchema;

use crate::rules::{MAX_KEY_BYTES, MAX_TTL_SEC};

/// A key or the name of a lock. The length limit is in bytes of UTF-8.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("not" = {"enum": [".", ".."]}))]
pub struct Key(#[schemars(length(min = 1, max = MAX_KEY_BYTES))] pub String);

/// The beginning of a key.
#[derive(Debug, JsonSchema)]
#[schemars(inline)]
pub struct Prefix(#[schemars(length(max = MAX_KEY_BYTES))] pub String);

/// Seconds until it expires.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("exclusiveMinimum" = 0))]
pub struct TtlSec(#[schemars(range(max = MAX_TTL_SEC))] pub f64);

/// A UUID of version 7 that is the same in every attempt, so that the change takes effect once.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("format" = "uuid"))]
pub struct RequestId(pub String);

/// The number of an attempt.
#[derive(Debug, JsonSchema)]
#[schemars(inline)]
pub struct Attempt(#[schemars(pattern("^[1-9][0-9]{0,8}$"))] pub String);

/// A fencing token. It needs 64 bits.
#[derive(Debug, JsonSchema)]
#[schemars(inline)]
pub struct Fence(#[schemars(range(max = u64::MAX))] pub u64);

/// A signed integer of 64 bits.
#[derive(Debug, JsonSchema)]
#[schemars(inline)]
pub struct Count(#[schemars(range(min = i64::MIN, max = i64::MAX))] pub i64);
