//! The column `creator`: which rows a reader sees, which have none, and how many a tenant may have.

use api_common::TenantId;
use db::{Transaction, params};
use distributor_api::destination::WithoutCreator;
use distributor_api::{Creator, LIMIT_MAX};
use error::Error;
use service::auth::DEFAULT_TENANT;

use super::Result;
use crate::model::tenants::caller::Caller;

/// Most rows of a tenant in one table. All tenants share the database.
const QUOTA: u64 = 100;

/// The parameter of `creator IS DISTINCT FROM $n` that selects the rows which `reader` [sees](Creator::sees).
pub(super) fn hidden_from(reader: Creator) -> Creator {
    // `Unknown` is stored as null, so its name hides no row.
    if reader.is_customer() { Creator::Staff } else { Creator::Unknown }
}

/// Enforces the quota after an insert. The error rolls the transaction back.
pub(super) fn check_quota(tx: &mut dyn Transaction, table: &str, caller: &Caller) -> error::Result<()> {
    let (counted, who) = match (caller.tenant.as_str() == DEFAULT_TENANT, caller.creator.is_customer()) {
        // The staff of this tenant run the installation.
        (true, false) => return Ok(()),
        (true, true) => (Some(Creator::Customer), "the customers of a tenant"),
        (false, _) => (None, "a tenant"),
    };
    let count = format!("SELECT count(*) FROM {table} WHERE owner = $1 AND (creator = $2 OR $2 IS NULL)");
    if tx.query_one::<u64>(&count, params![caller.tenant, counted])? > QUOTA {
        let message = format!("{who} may have {QUOTA} {table}; delete one that is no longer used");
        return Err(Error::conflict(message));
    }
    Ok(())
}

/// The rows of `tenant` without a creator. The default tenant runs the installation, and gets those of all tenants.
pub(crate) fn missing(tx: &mut dyn Transaction, tenant: &TenantId) -> Result<WithoutCreator> {
    let owner = Some(tenant).filter(|tenant| tenant.as_str() != DEFAULT_TENANT);
    let mut rows = |table: &str, id: &str, name: &str| {
        let query = format!(
            "SELECT owner AS tenant, {id} AS id, {name} AS name FROM {table}
             WHERE creator IS NULL AND owner = coalesce($1, owner) ORDER BY owner, {name} LIMIT $2"
        );
        tx.query_as(&query, params![owner, LIMIT_MAX])
    };
    Ok(WithoutCreator {
        destinations: rows("destinations", "id", "name")?,
        subscriptions: rows("report_subscriptions", "subscription_id", "subscription_id")?,
        rules: rows("distribution_rules", "name", "name")?,
    })
}
