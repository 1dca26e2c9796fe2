//! How much one tenant may register. Nothing removes these rows, and all tenants share the database.

use jobs::Transaction;
use requests::Refusal;
use service::auth::DEFAULT_TENANT;

use crate::caller::Caller;

/// Most rows of a tenant in one table. In `default` it limits only the customers, because its staff run the installation.
const ROWS_MAX: i64 = 100;

/// Enforces the quota after an insert. The error rolls the transaction back.
pub(crate) fn check(tx: &mut dyn Transaction, table: &'static str, caller: &Caller) -> Result<(), Refusal> {
    let owner = caller.tenant.as_str();
    let (counted, who) = match (owner == DEFAULT_TENANT, caller.creator.is_customer()) {
        (true, false) => return Ok(()),
        (true, true) => ("creator = 'customer'", "the customers of a tenant"),
        (false, _) => ("TRUE", "a tenant"),
    };
    let beyond = format!("SELECT 1 FROM {table} WHERE owner = $1 AND {counted} LIMIT 1 OFFSET {ROWS_MAX}");
    if tx.query(&beyond, &[owner.into()])?.is_empty() {
        return Ok(());
    }
    Err(Refusal::Conflict(format!(
        "{who} may have {ROWS_MAX} {table}; change one that is no longer used"
    )))
}
