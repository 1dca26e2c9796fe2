//! The sender of a request.

use std::convert::Infallible;
use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use axum::extract::FromRequestParts;
use http::StatusCode;
use http::request::Parts;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::roles::{Right, Role};
use super::tenant::DEFAULT_TENANT;
use crate::http::ApiError;

/// The identity of every sender in an open installation.
static ANYBODY: LazyLock<Identity> = LazyLock::new(|| Identity {
    id: DEFAULT_TENANT.to_owned(),
    name: DEFAULT_TENANT.to_owned(),
    tenant: DEFAULT_TENANT.to_owned(),
    roles: vec![Role::Admin],
});

/// What is known about a sender. The default is a stranger without any role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "The sender of a request.")]
pub struct Identity {
    /// The id of its key, or `jwt:SUBJECT`.
    pub id: String,
    /// Its display name.
    pub name: String,
    /// The tenant whose data it creates and may see.
    pub tenant: String,
    /// What it may do.
    #[schemars(with = "Vec<String>")]
    pub roles: Vec<Role>,
}

/// The sender of a request, as handlers get it. Cloning is cheap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal(Option<Arc<Identity>>);

impl Principal {
    /// Anybody in an open installation: tenant `default`, with all rights.
    pub const OPEN: Self = Self(None);

    /// Whether the installation asks for no keys.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.0.is_none()
    }

    /// Whether one of its roles grants the right.
    #[must_use]
    pub fn may(&self, right: Right) -> bool {
        self.roles.iter().any(|role| role.grants(right))
    }

    /// Whether it has the role `customer` and no role of the staff.
    #[must_use]
    pub fn is_customer(&self) -> bool {
        self.roles.contains(&Role::Customer) && !self.may(Right::View)
    }

    /// Whether it is the drone with this id.
    #[must_use]
    pub fn is_drone(&self, id: &str) -> bool {
        self.roles.iter().any(|role| matches!(role, Role::Drone(own) if own == id))
    }

    /// Refuses a sender without the right.
    ///
    /// # Errors
    /// 403, with the roles that grant the right.
    pub fn need(&self, right: Right) -> Result<(), ApiError> {
        if self.may(right) {
            return Ok(());
        }
        Err(self.forbidden(&format!("this needs one of the roles {}", Role::list(&right.roles()))))
    }

    /// A 403 with this reason and the sender's roles.
    #[must_use]
    pub fn forbidden(&self, reason: &str) -> ApiError {
        let detail = format!("{reason}; the roles of {:?} are: {}", self.name, Role::list(&self.roles));
        ApiError::new(StatusCode::FORBIDDEN, detail)
    }
}

impl From<Identity> for Principal {
    fn from(identity: Identity) -> Self {
        Self(Some(Arc::new(identity)))
    }
}

impl Deref for Principal {
    type Target = Identity;

    fn deref(&self) -> &Identity {
        self.0.as_deref().unwrap_or(&ANYBODY)
    }
}

impl<S: Sync> FromRequestParts<S> for Principal {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        // A guard that asks for keys gives every request a principal, on public routes too.
        Ok(parts.extensions.get().cloned().unwrap_or(Self::OPEN))
    }
}
