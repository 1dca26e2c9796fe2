//! The installation's secret, and what is derived from it with HKDF.
//!
//! Derived keys are stored nowhere. So services can call each other before the KV answers, and the first administrator needs no other
//! key. They end only when the secret changes.

use http::HeaderValue;
use ring::{hkdf, hmac};
use service::auth::{Identity, Role};

use crate::token::{self, DERIVED};

/// The derived key of whoever has the secret and runs `dronedispatch key`.
pub const ADMIN: &str = "admin";
/// The derived key for monitoring. It also works while the KV is away.
pub const METRICS: &str = "metrics";
/// The derived key with which the order generator and workflows act as a tenant's customer.
pub const CUSTOMER: &str = "customer";
/// The derived key with which a tenant's workflows act as its operator.
pub const WORKFLOW_STEP: &str = "workflow-step";

/// A secret for a new installation: 32 random bytes as hexadecimal digits.
#[must_use]
pub fn new_secret() -> String {
    base16ct::lower::encode_string(&rand::random::<[u8; 32]>())
}

/// The installation's secret. `Debug` does not show it.
#[derive(Debug, Clone)]
pub struct Secret(hkdf::Prk);

impl Secret {
    /// From the text of `SECRET`.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(hkdf::Salt::new(hkdf::HKDF_SHA256, b"dronedispatch").extract(text.as_bytes()))
    }

    pub(crate) fn derive(&self, purpose: &str) -> [u8; 32] {
        let mut bytes = [0; 32];
        let filled = self.0.expand(&[purpose.as_bytes()], hkdf::HKDF_SHA256).and_then(|key| key.fill(&mut bytes));
        filled.expect("SHA-256 gives 32 bytes");
        bytes
    }

    /// The derived key of `name`, acting for `tenant`.
    #[must_use]
    pub fn key(&self, name: &str, tenant: &str) -> String {
        self.token(&format!("{DERIVED}{name}.{tenant}"))
    }

    /// [`Self::key`] as an `Authorization` header value.
    ///
    /// # Panics
    /// If a name has control characters, which [`service::auth::check_tenant`] refuses.
    #[must_use]
    pub fn authorization(&self, name: &str, tenant: &str) -> HeaderValue {
        http_client::bearer(&self.key(name, tenant)).expect("names have no control characters")
    }

    fn token(&self, id: &str) -> String {
        token::compose(id, &self.derive(id))
    }

    /// The identity of a derived key; `None` if it was not derived from this secret.
    pub(crate) fn identify(&self, id: &str, token: &str) -> Option<Identity> {
        let (name, tenant) = id.strip_prefix(DERIVED)?.split_once('.')?;
        token::is_same(token, &self.token(id)).then(|| Identity {
            id: [DERIVED, name].concat(),
            name: name.to_owned(),
            tenant: tenant.to_owned(),
            roles: match name {
                ADMIN => vec![Role::Admin],
                METRICS => vec![Role::Metrics],
                CUSTOMER => vec![Role::Customer],
                WORKFLOW_STEP => vec![Role::Customer, Role::Operator],
                _ => vec![Role::Service],
            },
        })
    }

    /// The key that seals records.
    pub(crate) fn sealing_key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.derive("records"))
    }
}
