//! How much one tenant may register. Nothing removes these rows, and all tenants share the database.

use jobs::Transaction;
use requests::Refusal;
use service::auth::DEFAULT_TENANT;

/// Most rows of a tenant in one table. The tenant `default` runs the installation, and has no limit.
const ROWS_MAX: i64 = 100;

/// Enforces the quota after an insert. The error rolls the transaction back.
pub(crate) fn check(tx: &mut dyn Transaction, table: &'static str, owner: &str) -> Result<(), Refusal> {
    let beyond = format!("SELECT 1 FROM {table} WHERE owner = $1 LIMIT 1 OFFSET {ROWS_MAX}");
    if owner == DEFAULT_TENANT || tx.query(&beyond, &[owner.into()])?.is_empty() {
        return Ok(());
    }
    Err(Refusal::Conflict(format!(
        "a tenant may have {ROWS_MAX} {table}; change one that is no longer used"
    )))
}
