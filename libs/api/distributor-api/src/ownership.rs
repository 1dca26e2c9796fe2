//! Whose destinations, rules and subscriptions a request reads, and who made them.

use api_common::TenantId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::values::LIMIT_MAX;

/// The key that made something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedBy {
    /// The id of the key, or `jwt:SUBJECT`.
    pub id: String,
    /// The name that the key had then.
    pub name: String,
}

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct TenantQuery {
    /// The default is the key's tenant. Only staff of the tenant `default` can read another one.
    pub tenant: Option<TenantId>,
}

#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub struct ListQuery {
    /// Lists those of all tenants. Only for staff of the tenant `default`.
    pub all_tenants: Option<bool>,
    /// The default is the key's tenant. Only staff of the tenant `default` can read another one.
    pub tenant: Option<TenantId>,
    #[schemars(range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_MAX))]
    pub limit: Option<i64>,
    #[schemars(range(min = 0))]
    pub offset: Option<i64>,
}
