//! Finds the roles and the tenant among a token's claims. Each identity provider has its own names for them.

use serde_json::Value;
use service::auth::{DEFAULT_TENANT, Role, SecurityArgs};

/// The claim of OAuth 2.0 for what a token permits.
const SCOPE: &str = "scope";
const TENANT: &str = "tenant";

/// Which claims hold roles and tenant.
#[derive(Debug, Clone)]
pub(crate) struct ClaimNames {
    roles: Vec<String>,
    /// `None` unless the operator has named one.
    tenant: Option<String>,
}

/// Why a token has no tenant. Each holds the name of the claim.
#[derive(Debug, thiserror::Error)]
pub(super) enum TenantError {
    #[error("`{0}` is not a string")]
    NoText(String),
    #[error("`{0}` has {1} entries; expected one tenant")]
    NotOne(String, usize),
    #[error("it has the role customer, but no `{0}`, which JWT_TENANT_CLAIM names")]
    Missing(String),
}

impl ClaimNames {
    pub(crate) fn new(settings: &SecurityArgs) -> Self {
        let trimmed = |name: &String| name.trim().to_owned();
        let mut roles: Vec<_> = settings.jwt_roles_claim.iter().map(trimmed).collect();
        if roles.is_empty() {
            roles.push(SCOPE.to_owned());
        }
        let tenant = settings.jwt_tenant_claim.as_ref().map(trimmed);
        Self { roles, tenant }
    }

    /// The roles in all of their claims. Other entries, such as `openid`, are ignored.
    pub(super) fn roles(&self, claims: &Value) -> Vec<Role> {
        let mut entries = Vec::new();
        for name in &self.roles {
            match find(claims, name) {
                Some(Value::String(text)) => entries.extend(text.split_whitespace()),
                Some(Value::Array(items)) => {
                    let texts = items.iter().filter_map(Value::as_str);
                    if name == SCOPE {
                        entries.extend(texts.flat_map(str::split_whitespace));
                    } else {
                        // A scope has no spaces, but a group may: "former admin" must not make an admin.
                        entries.extend(texts);
                    }
                }
                _ => {}
            }
        }
        let mut roles = Vec::new();
        for role in entries.into_iter().filter_map(|entry| entry.parse().ok()) {
            if !roles.contains(&role) {
                roles.push(role);
            }
        }
        roles
    }

    /// The tenant: a string, an integer, or a list of one. Its characters are not checked.
    pub(super) fn tenant(&self, claims: &Value, roles: &[Role]) -> Result<String, TenantError> {
        let name = self.tenant.as_deref().unwrap_or(TENANT);
        let claim = match find(claims, name) {
            // A misspelt setting would otherwise put the customers of all tenants into one.
            None if self.tenant.is_some() && roles.contains(&Role::Customer) => {
                return Err(TenantError::Missing(name.to_owned()));
            }
            None => return Ok(DEFAULT_TENANT.to_owned()),
            Some(Value::Array(items)) if items.len() == 1 => &items[0],
            Some(Value::Array(items)) => return Err(TenantError::NotOne(name.to_owned(), items.len())),
            Some(claim) => claim,
        };
        match claim {
            Value::String(text) => Ok(text.clone()),
            Value::Number(number) if number.is_u64() => Ok(number.to_string()),
            _ => Err(TenantError::NoText(name.to_owned())),
        }
    }
}

/// The claim at a dotted path. A dot may also be part of a name, as in `https://example.com/roles`; the longest name wins.
fn find<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        let mut dots = path.rmatch_indices('.');
        dots.find_map(|(at, _)| find(claims.get(&path[..at])?, &path[at + 1..]))
    })
}
