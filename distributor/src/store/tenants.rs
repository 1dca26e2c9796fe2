//! The tables `tenant_settings` and `settings_version`.

use api_common::TenantId;
use db::{Transaction, params, select, sql};
use service::auth::DEFAULT_TENANT;

use super::Result;
use crate::model::page::Page;
use crate::model::tenants::tenant::TenantSettings;

/// The tenants that have settings or have registered something, and `$1`. Keys make tenants, so there is no list of all.
const KNOWN: &str = "(SELECT tenant FROM tenant_settings UNION SELECT owner FROM destinations
    UNION SELECT owner FROM report_subscriptions UNION SELECT owner FROM distribution_rules UNION SELECT owner FROM data_types
    UNION SELECT CAST($1 AS TEXT)) AS known";

/// The number of changes to tenants and data types so far.
pub(crate) fn version(tx: &mut dyn Transaction) -> Result<i64> {
    Ok(tx.query_opt("SELECT version FROM settings_version", &[])?.unwrap_or(0))
}

/// Counts a change and returns its number. Other changes wait until the commit, so call it before reading what is changed.
pub(crate) fn next_version(tx: &mut dyn Transaction) -> Result<i64> {
    tx.query_one(
        "INSERT INTO settings_version (id, version) VALUES (1, 1)
         ON CONFLICT (id) DO UPDATE SET version = settings_version.version + 1 RETURNING version",
        &[],
    )
}

pub(crate) fn get(tx: &mut dyn Transaction, tenant: &TenantId) -> Result<TenantSettings> {
    let query = select!(TenantSettings, "FROM tenant_settings WHERE tenant = $1");
    let found = tx.query_opt(query, params![tenant])?;
    Ok(found.unwrap_or_else(|| TenantSettings::defaults(tenant.clone())))
}

pub(crate) fn all(tx: &mut dyn Transaction) -> Result<Vec<TenantSettings>> {
    tx.query_as(select!(TenantSettings, "FROM tenant_settings"), &[])
}

pub(crate) fn count(tx: &mut dyn Transaction) -> Result<u64> {
    tx.query_one("SELECT count(*) FROM tenant_settings", &[])
}

/// One page of the known tenants, and the number of all.
pub(crate) fn list(tx: &mut dyn Transaction, page: Page) -> Result<(Vec<TenantSettings>, u64)> {
    let query = sql!(
        "SELECT {} FROM {KNOWN} LEFT JOIN tenant_settings USING (tenant) ORDER BY tenant LIMIT $2 OFFSET $3",
        db::columns::<TenantSettings>()
    );
    let tenants = tx.query_as(query, params![DEFAULT_TENANT, page.limit, page.offset])?;
    let total = tx.query_one(sql!("SELECT count(*) FROM {KNOWN}"), params![DEFAULT_TENANT])?;
    Ok((tenants, total))
}

/// Whether [`list`] has this tenant.
pub(crate) fn is_known(tx: &mut dyn Transaction, tenant: &TenantId) -> Result<bool> {
    let query = sql!("SELECT count(*) FROM {KNOWN} WHERE tenant = $2");
    Ok(tx.query_one::<u64>(query, params![DEFAULT_TENANT, tenant])? > 0)
}

pub(crate) fn save(tx: &mut dyn Transaction, settings: &TenantSettings) -> Result<()> {
    tx.upsert("tenant_settings", &["tenant"], settings)
}

pub(crate) fn delete(tx: &mut dyn Transaction, tenant: &TenantId) -> Result<()> {
    tx.send("DELETE FROM tenant_settings WHERE tenant = $1", params![tenant])
}
