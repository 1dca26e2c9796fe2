//! Authorization per key. The route's right only admits a client to the KV as a whole.

use access::drone_keys as keys;
use access::{AUDIT_PREFIX, AUTH_PREFIX};
use kv_api::{CasRequest, Operation, PutBody, RawValue};
use serde_json::Value;
use service::auth::{KvAccess, Principal, Role};
use service::http::ApiError;

use crate::prefix::RESERVED;

/// Largest record that a drone may write. Several services read the whole fleet many times a second.
const DRONE_RECORD_MAX_BYTES: usize = 16 * 1024;

/// The kind of access to a key.
#[derive(Debug, Clone, Copy)]
pub(super) enum Action<'a> {
    Read,
    /// Writes this value.
    Write(&'a RawValue),
    /// Adds to its value.
    Increment,
    /// Deletes it, or uses the lock of that name.
    Change,
    /// Scans, watches, counts or exports all keys that begin with it.
    List,
    /// Deletes all keys that begin with it.
    DeleteAll,
}

impl Action<'_> {
    fn access(self) -> KvAccess {
        match self {
            Self::Read | Self::List => KvAccess::Read,
            Self::Write(_) | Self::Increment | Self::Change | Self::DeleteAll => KvAccess::Write,
        }
    }

    fn is_by_prefix(self) -> bool {
        matches!(self, Self::List | Self::DeleteAll)
    }
}

impl<'a> From<&'a Operation> for Action<'a> {
    fn from(op: &'a Operation) -> Self {
        match op {
            Operation::Get(_) => Self::Read,
            Operation::Put(_, PutBody { value, .. }) | Operation::Cas(CasRequest { new: value, .. }) => {
                Self::Write(value)
            }
            Operation::Incr(_) => Self::Increment,
            Operation::Delete(..) | Operation::Lock(..) | Operation::Unlock(..) => Self::Change,
        }
    }
}

/// Rejects with 403 unless one of the sender's roles allows the action.
pub(super) fn check(principal: &Principal, key: &str, action: Action<'_>) -> Result<(), ApiError> {
    if principal.roles.iter().any(|role| allows(role, key, action)) {
        return Ok(());
    }
    let roles = principal.roles.iter();
    let prefixes: Vec<&str> = roles.filter_map(|role| role.kv_prefix(action.access())).collect();
    Err(principal.forbidden(&match action {
        _ if action.is_by_prefix()
            && !prefixes.is_empty()
            && !prefixes.iter().any(|prefix| key.starts_with(*prefix)) =>
        {
            let prefixes: Vec<String> = prefixes.iter().map(|prefix| format!("{prefix:?}")).collect();
            format!("prefix: got {key:?}; one that begins with {} is expected", prefixes.join(" or "))
        }
        _ if is_reserved(key, action) => {
            format!("{key:?} reaches into {AUTH_PREFIX} or {AUDIT_PREFIX}, which need the role admin")
        }
        Action::Read => format!("no right to read {key:?}"),
        Action::Write(_) if keys::drone_id(key).is_some_and(|id| principal.is_drone(id)) => {
            format!("a drone's record must have its own `id`, and at most {DRONE_RECORD_MAX_BYTES} bytes")
        }
        Action::Write(_) => format!("no right to write {key:?}"),
        Action::Increment => format!("no right to increment {key:?}"),
        Action::Change => format!("no right to delete or lock {key:?}"),
        Action::List => format!("no right to all keys that begin with {key:?}"),
        Action::DeleteAll => format!("no right to delete all keys that begin with {key:?}"),
    }))
}

fn allows(role: &Role, key: &str, action: Action<'_>) -> bool {
    match role {
        Role::Admin | Role::Service => true,
        Role::Kv(_) | Role::KvRead(_) => {
            role.kv_prefix(action.access()).is_some_and(|prefix| key.starts_with(prefix) && !is_reserved(key, action))
        }
        Role::Drone(id) => {
            let is_own = keys::drone_id(key) == Some(id);
            match action {
                Action::Read => is_own || is_city(key),
                // Other services act on the id in the record, so it must not name another drone.
                Action::Write(value) => {
                    is_own
                        && value.get().len() <= DRONE_RECORD_MAX_BYTES
                        && field(value.get(), "id").is_some_and(|named| named.is_null() || named == *id)
                }
                // The only key that a drone may write holds its record, which is no number.
                Action::Increment => false,
                Action::Change => is_own,
                // `drone:drone-1` is also the beginning of `drone:drone-10`.
                Action::List | Action::DeleteAll => false,
            }
        }
        Role::Customer | Role::Viewer | Role::Operator | Role::Metrics => false,
    }
}

fn is_city(key: &str) -> bool {
    [keys::ZONES_CONFIG, keys::ZONES_FALLBACK].contains(&key) || key.starts_with(keys::ZONES_GEOMETRY_PREFIX)
}

fn is_reserved(key: &str, action: Action<'_>) -> bool {
    RESERVED.iter().any(|prefix| key.starts_with(prefix) || action.is_by_prefix() && prefix.starts_with(key))
}

/// Whether a drone requests an order. Ownership can only be checked after the read: see [`is_flown_by`].
pub(super) fn may_be_own_order(principal: &Principal, key: &str) -> bool {
    keys::delivery_id(key).is_some() && principal.roles.iter().any(|role| matches!(role, Role::Drone(_)))
}

pub(super) fn is_flown_by(order: &str, principal: &Principal) -> bool {
    field(order, "drone_id").is_some_and(|id| id.as_str().is_some_and(|id| principal.is_drone(id)))
}

/// A field of a record, or null; `None` if the text cannot be read.
fn field(record: &str, name: &str) -> Option<Value> {
    Some(serde_json::from_str::<Value>(record).ok()?[name].clone())
}

/// How many `operations` a request counts as. Our services' requests for API keys and stops count as none, so that a key which overloads the
/// KV can still be revoked, and a fleet that overloads it can be stopped.
pub(super) fn cost(principal: &Principal, key: &str, operations: usize) -> usize {
    let is_urgent = key.starts_with(AUTH_PREFIX) || kv_api::reserved::is_stop_key(key);
    if is_urgent && principal.roles == [Role::Service] { 0 } else { operations }
}

#[cfg(test)]
mod tests {
    use service::auth::Identity;

    use super::*;

    #[test]
    fn a_rejected_list_names_the_prefixes_that_the_sender_may_use() {
        let detail = |roles: &[&str], prefix| {
            let identity =
                Identity { roles: roles.iter().map(|role| role.parse().unwrap()).collect(), ..Identity::default() };
            check(&identity.into(), prefix, Action::List).unwrap_err().detail
        };
        let expected = r#"prefix: got ""; one that begins with "app:" or "web:" is expected"#;
        assert!(detail(&["kv:app:", "kv:web:"], "").starts_with(expected));
        assert!(detail(&["kv:"], "a").contains("reaches into auth:"));
    }
}
