//! Tenants: whether they are served, how many requests they may send, and how long their messages are kept.

use api_common::checks::NAME_MAX;
use api_common::{Pagination, TenantId};
use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::change::keep_null;
use crate::schema::Line;
use crate::values::{LIMIT_DEFAULT, LIMIT_MAX, TEXT_MAX};

/// The largest `rate_limit_requests` and `burst_limit`.
pub const REQUESTS_MAX: i64 = 100_000_000;
/// The largest `rate_limit_window_seconds`: a day.
pub const WINDOW_MAX_SEC: i64 = 86_400;
/// The largest `retention_days`: ten years.
pub const RETENTION_MAX_DAYS: i64 = 3_660;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TenantStatus {
    Active,
    /// Its requests get 403, and its messages wait.
    Suspended,
}

/// A tenant with the values that apply to it, whether they are its own or the defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Tenant {
    pub id: TenantId,
    pub name: Option<String>,
    pub description: Option<String>,
    pub status: TenantStatus,
    pub suspension_reason: Option<String>,
    pub suspended_at: Option<Timestamp>,
    /// Requests in each window. Null if there is no limit.
    pub rate_limit_requests: Option<u32>,
    pub rate_limit_window_seconds: Option<u32>,
    /// Requests at once.
    pub burst_limit: Option<u32>,
    /// How long a distribution is kept after its end.
    pub retention_days: u32,
    /// Null if it has no settings of its own.
    pub updated_at: Option<Timestamp>,
}

/// A field that is left out keeps its value, and null returns it to its default.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{"rate_limit_requests": 6000, "retention_days": 30}]))]
pub struct TenantChange {
    #[serde(default, deserialize_with = "keep_null")]
    #[schemars(with = "Option<Line<NAME_MAX>>")]
    pub name: Option<Option<String>>,
    #[serde(default, deserialize_with = "keep_null")]
    #[schemars(with = "Option<Line<TEXT_MAX>>")]
    pub description: Option<Option<String>>,
    #[serde(default, deserialize_with = "keep_null")]
    pub status: Option<Option<TenantStatus>>,
    /// The tenant sees it in each rejection.
    #[serde(default, deserialize_with = "keep_null")]
    #[schemars(with = "Option<Line<TEXT_MAX>>")]
    pub suspension_reason: Option<Option<String>>,
    /// By default 1,000, and no limit for the tenant `default`.
    #[serde(default, deserialize_with = "keep_null")]
    #[schemars(range(min = 1, max = REQUESTS_MAX))]
    pub rate_limit_requests: Option<Option<i64>>,
    /// By default 60.
    #[serde(default, deserialize_with = "keep_null")]
    #[schemars(range(min = 1, max = WINDOW_MAX_SEC))]
    pub rate_limit_window_seconds: Option<Option<i64>>,
    /// By default 200, or `rate_limit_requests` if that is less.
    #[serde(default, deserialize_with = "keep_null")]
    #[schemars(range(min = 1, max = REQUESTS_MAX))]
    pub burst_limit: Option<Option<i64>>,
    /// By default 90.
    #[serde(default, deserialize_with = "keep_null")]
    #[schemars(range(min = 1, max = RETENTION_MAX_DAYS))]
    pub retention_days: Option<Option<i64>>,
}

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct TenantListQuery {
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    pub limit: Option<i64>,
    #[schemars(range(min = 0))]
    pub offset: Option<i64>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct TenantList {
    /// Sorted by id.
    pub tenants: Vec<Tenant>,
    pub pagination: Pagination,
}
