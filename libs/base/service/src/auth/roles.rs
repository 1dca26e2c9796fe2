//! Roles, and the rights that they grant.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Longest role, in bytes.
const ROLE_MAX_BYTES: usize = 256;

/// The kind of access to the KV's keys and locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KvAccess {
    /// Get, list or watch them.
    Read,
    /// Change them in any way.
    Write,
}

/// What a route needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    /// Nothing.
    Public,
    /// A valid key with any role.
    AnyKey,
    /// Read the zones, one order or one drone. The handler hides what belongs to others.
    ReadOne,
    /// List and follow orders, and read what a tenant has subscribed to. The handler hides what belongs to others.
    ReadOwn,
    /// Cancel orders and manage subscriptions. The handler hides what belongs to others.
    ChangeOwn,
    /// Place orders.
    Order,
    /// Read the orders of all tenants, the fleet and the cluster.
    View,
    /// Cancel any order, start workflows and distributions, and break services on purpose.
    Operate,
    /// Use the KV. The handler checks each key.
    Kv,
    /// Read metrics and the details of readiness.
    Metrics,
    /// Everything else that people do.
    Admin,
    /// The replication protocol. No role grants it: see [`super::COORDINATOR`].
    Replicate,
}

/// What a key is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Role {
    /// Places, follows and cancels the orders of its tenant.
    Customer,
    /// Reads everything on the dashboard.
    Viewer,
    /// A viewer who may also intervene.
    Operator,
    /// The drone with this id.
    Drone(String),
    /// Uses the KV's keys and locks under a prefix.
    Kv(String),
    /// Only reads them.
    KvRead(String),
    /// A monitoring system.
    Metrics,
    /// May do everything.
    Admin,
    /// One of our own services. No stored key and no JWT can have this role.
    Service,
}

impl Role {
    /// The table of who may do what.
    #[must_use]
    pub(crate) fn grants(&self, right: Right) -> bool {
        use Right::{ChangeOwn, Kv, Metrics, Operate, Order, ReadOne, ReadOwn, Replicate, View};
        match self {
            _ if matches!(right, Right::Public | Right::AnyKey) => true,
            Self::Customer => matches!(right, ReadOne | ReadOwn | ChangeOwn | Order),
            Self::Viewer => matches!(right, ReadOne | ReadOwn | View),
            Self::Operator => matches!(right, ReadOne | ReadOwn | View | ChangeOwn | Operate),
            Self::Drone(_) => matches!(right, ReadOne | Kv),
            Self::Kv(_) | Self::KvRead(_) => right == Kv,
            Self::Metrics => right == Metrics,
            Self::Admin => right != Replicate,
            Self::Service => matches!(right, ReadOne | View | Kv | Metrics),
        }
    }

    /// The prefix under which a `kv:PREFIX` or `kv-read:PREFIX` allows this access.
    #[must_use]
    pub fn kv_prefix(&self, access: KvAccess) -> Option<&str> {
        match (self, access) {
            (Self::Kv(prefix), _) | (Self::KvRead(prefix), KvAccess::Read) => Some(prefix),
            _ => None,
        }
    }

    /// The roles that users can give, with placeholders.
    fn all() -> [Self; 8] {
        let (drone, kv) = (Self::Drone("ID".to_owned()), Self::Kv("PREFIX".to_owned()));
        [
            Self::Customer,
            Self::Viewer,
            Self::Operator,
            drone,
            kv,
            Self::KvRead("PREFIX".to_owned()),
            Self::Metrics,
            Self::Admin,
        ]
    }

    /// The names of roles, for a message.
    #[must_use]
    pub fn list(roles: &[Self]) -> String {
        let names: Vec<_> = roles.iter().map(Self::to_string).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    }
}

impl Right {
    /// The roles that grant it, with placeholders for ids and prefixes.
    #[must_use]
    pub(crate) fn roles(self) -> Vec<Role> {
        Role::all().into_iter().filter(|role| role.grants(self)).collect()
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Customer => f.write_str("customer"),
            Self::Viewer => f.write_str("viewer"),
            Self::Operator => f.write_str("operator"),
            Self::Drone(id) => write!(f, "drone:{id}"),
            Self::Kv(prefix) => write!(f, "kv:{prefix}"),
            Self::KvRead(prefix) => write!(f, "kv-read:{prefix}"),
            Self::Metrics => f.write_str("metrics"),
            Self::Admin => f.write_str("admin"),
            Self::Service => f.write_str("service"),
        }
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() > ROLE_MAX_BYTES || text.contains(char::is_control) {
            return Err(format!("a role has at most {ROLE_MAX_BYTES} bytes, and no control characters"));
        }
        let role = match text.split_once(':') {
            Some(("drone", id)) if !id.is_empty() => Some(Self::Drone(id.to_owned())),
            Some(("kv", prefix)) => Some(Self::Kv(prefix.to_owned())),
            Some(("kv-read", prefix)) => Some(Self::KvRead(prefix.to_owned())),
            _ => Self::all().into_iter().find(|role| role.to_string() == text),
        };
        role.ok_or_else(|| format!("{text:?} is not a role; expected one of {}", Self::list(&Self::all())))
    }
}

impl TryFrom<String> for Role {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Role> for String {
    fn from(role: Role) -> Self {
        role.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::{Right, Role};

    #[test]
    fn roles_are_read_as_they_are_written() {
        for role in Role::all().into_iter().chain([Role::Kv("a:b/é".to_owned())]) {
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        for text in ["", "Admin", "admin ", "drone", "drone:", "kv", "kv:a\n", "admin:x"] {
            assert!(text.parse::<Role>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn users_cannot_give_what_only_services_have() {
        assert!(Role::Service.to_string().parse::<Role>().is_err());
        assert_eq!(Right::Replicate.roles(), []);
    }
}
