//! Whose destinations, rules and subscriptions a caller reads, and which key made them.

use api_common::TenantId;
use db::Json;
use distributor_api::LIMIT_MAX;
use distributor_api::ownership::ListQuery;
use error::{Error, Result};
use serde::Deserialize;
use service::auth::DEFAULT_TENANT;

use super::caller::{Caller, Key};
use crate::model::page::Page;

/// The columns of a rule or subscription that say where it comes from.
#[derive(Debug, Deserialize)]
pub(crate) struct Provenance {
    pub(crate) owner: TenantId,
    pub(crate) created_by: Option<Json<Key>>,
}

/// The rows that a caller asks for, and may read.
#[derive(Debug, Clone)]
pub(crate) struct Selection {
    /// None: those of all tenants.
    pub(crate) owner: Option<TenantId>,
    pub(crate) page: Page,
}

impl Selection {
    /// Validates the parameters of a list.
    pub(crate) fn new(caller: &Caller, query: ListQuery) -> Result<Self> {
        let is_for_all = query.all_tenants == Some(true);
        if is_for_all {
            require_all_tenants(caller, "all_tenants")?;
        }
        Ok(Self {
            owner: match query.tenant {
                None if is_for_all => None,
                tenant => Some(readable_tenant(caller, tenant)?),
            },
            page: Page::new(query.limit.or(Some(LIMIT_MAX)), query.offset)?,
        })
    }

    pub(crate) fn of_tenant(owner: &TenantId) -> Self {
        Self { owner: Some(owner.clone()), page: Page::LARGEST }
    }
}

/// Validates the parameter `tenant`. Its default is the caller's own.
pub(crate) fn readable_tenant(caller: &Caller, tenant: Option<TenantId>) -> Result<TenantId> {
    let tenant = tenant.unwrap_or_else(|| caller.tenant.clone());
    if tenant != caller.tenant {
        require_all_tenants(caller, "tenant")?;
    }
    Ok(tenant)
}

/// The staff of the default tenant run the installation.
fn require_all_tenants(caller: &Caller, parameter: &str) -> Result<()> {
    if caller.tenant.as_str() == DEFAULT_TENANT && !caller.creator.is_customer() {
        return Ok(());
    }
    let message = format!("{parameter}: only staff of the tenant {DEFAULT_TENANT:?} can read what other tenants have");
    Err(Error::forbidden(parameter, message))
}
