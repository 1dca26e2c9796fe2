//! Tenants: the customers of one installation, who do not see each other's orders.

use serde::Deserialize;
use serde_json::Value;

/// The tenant of an open installation, and of keys that name none.
pub const DEFAULT_TENANT: &str = "default";

/// Longest name of a tenant, in characters.
const TENANT_MAX_CHARS: usize = 50;

/// The field of an order's record that names its tenant. Orders of [`DEFAULT_TENANT`] have none.
pub const TENANT_FIELD: &str = "tenant";

/// The tenant of a record in JSON; `None` if it cannot be read.
#[must_use]
pub fn tenant_of(record: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Owned {
        #[serde(default)]
        tenant: Value,
    }
    let owned: Owned = serde_json::from_str(record).ok()?;
    Some(owned.tenant.as_str().unwrap_or(DEFAULT_TENANT).to_owned())
}

/// Checks the name of a tenant. It becomes part of keys and headers, so it has few kinds of characters.
///
/// # Errors
/// What was expected, for the user.
pub fn check_tenant(name: &str) -> Result<(), String> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_plain && (1..=TENANT_MAX_CHARS).contains(&name.len()) {
        return Ok(());
    }
    Err(format!(
        "tenant: got {name:?}; expected 1 to {TENANT_MAX_CHARS} of the characters A-Z, a-z, 0-9, `.`, `_` and `-`"
    ))
}

/// Whether a record in JSON is one of this tenant.
#[must_use]
pub fn belongs_to(record: &str, tenant: &str) -> bool {
    tenant_of(record).is_some_and(|own| own == tenant)
}
