//! Lists the destinations, subscriptions and rules that have no creator, so that an operator can assign them.

use jobs::db::Row;
use jobs::{DbError, Transaction};
use serde::Serialize;
use service::auth::DEFAULT_TENANT;

use crate::status::LIMIT_MAX;

/// The response of `GET /distribution/without-creator`. Each list has at most [`LIMIT_MAX`] rows.
#[derive(Debug, Serialize)]
pub(crate) struct Unassigned {
    destinations: Vec<UnassignedRow>,
    subscriptions: Vec<UnassignedRow>,
    rules: Vec<UnassignedRow>,
}

#[derive(Debug, Serialize)]
struct UnassignedRow {
    tenant: String,
    /// What the API identifies it by.
    id: String,
    name: String,
}

/// The rows of `tenant`. The tenant `default` runs the installation, and gets those of all tenants.
pub(crate) fn list(tx: &mut dyn Transaction, tenant: &str) -> Result<Unassigned, DbError> {
    let owned = if tenant == DEFAULT_TENANT {
        "(owner = $1 OR TRUE)"
    } else {
        "owner = $1"
    };
    let mut rows = |table: &str, id: &str, name: &str| {
        let query =
            format!("SELECT owner, {id}, {name} FROM {table} WHERE creator IS NULL AND {owned} ORDER BY 1, 3 LIMIT $2");
        let read = |row: &Row| {
            Ok(UnassignedRow {
                tenant: row.get(0)?,
                id: row.get(1)?,
                name: row.get(2)?,
            })
        };
        let rows = tx.query(&query, &[tenant.into(), LIMIT_MAX.into()])?;
        rows.iter().map(read).collect::<Result<Vec<_>, DbError>>()
    };
    Ok(Unassigned {
        destinations: rows("destinations", "id", "name")?,
        subscriptions: rows("report_subscriptions", "subscription_id", "subscription_id")?,
        rules: rows("distribution_rules", "name", "name")?,
    })
}
