//! Authentication and authorisation under `SECURE=1`. Every server builds one [`Access`] from its settings; see docs/operations/security.md.
//!
//! A request goes down this list:
//!
//! - `guard`: compares its sender with the route's right, and tells `audit`. `streams`: rechecks open streams.
//! - [`credential`]: finds the key, JWT or cookie in its headers. `token`: the format of our own credentials.
//! - `authenticator`: identifies the sender. It asks `secret` for derived keys, `mirror` for stored ones and sessions, and `jwt`.
//!
//! Beside that, `api` makes and removes keys and sessions. `record` is what is kept of them, and `store`
//! seals it in the KV.

mod api;
mod audit;
mod authenticator;
pub mod credential;
pub mod drone_keys;
mod guard;
mod jwt;
mod mirror;
mod record;
mod secret;
mod store;
mod streams;
#[cfg(test)]
mod tests;
mod token;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::HeaderValue;
use http_client::{Credentials, Tls};
use kv_client::{Kv, KvError, Options};
use service::Tasks;
use service::auth::{DEFAULT_TENANT, Guard, Right};
use service::clock::{WallClock, system_clock};
use service::http::{ApiError, Limits, Routes};
use service::origin_check::DoorArgs;
use service::settings::SettingError;
use service::tasks::watch_expiry;
use service::tls::{FileError, RELOAD_EVERY};

pub use crate::api::TAG;
use crate::authenticator::Authenticator;
pub use crate::guard::CLIENT_HEADER;
use crate::guard::RouteGuard;
pub use crate::secret::{ADMIN, CUSTOMER, METRICS, Secret, WORKFLOW_STEP, new_secret};
pub use crate::store::{AUDIT_PREFIX, AUTH_PREFIX};
pub use mirror::REVISION;

/// Where a server reads the stored keys.
#[derive(Debug, Clone, Copy)]
pub enum KeySource<'a> {
    /// From the KV at this URL. The server is not ready without them.
    Required(&'a str),
    /// From the KV at this URL, if any. Only the metrics need them. Without a URL the server accepts only derived keys.
    Optional(Option<&'a str>),
    /// From its own port: it is a kvfront.
    Itself(SocketAddr),
}

/// A server's access control, and its own credentials for calls to others. The default is open. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct Access {
    name: Option<&'static str>,
    door: Arc<DoorArgs>,
    credentials: Credentials,
    authenticator: Option<Arc<Authenticator>>,
    needs_keys: bool,
}

impl Access {
    /// Reads the secret and the certificates of the service `name`. Nothing is sent before [`Self::start`].
    ///
    /// # Errors
    /// A setting or a file cannot be used.
    pub fn new(name: &'static str, door: &DoorArgs, source: KeySource<'_>) -> Result<Self, SettingError> {
        Self::with_clock(name, door, source, system_clock())
    }

    fn with_clock(
        name: &'static str,
        door: &DoorArgs,
        source: KeySource<'_>,
        clock: WallClock,
    ) -> Result<Self, SettingError> {
        let settings = &door.security;
        settings.validate()?;
        let mut credentials = Credentials { authorization: None, tls: settings.tls.load()? };
        let mut authenticator = None;
        if settings.is_on() {
            let secret = Secret::new(settings.secret.required()?);
            credentials.authorization = Some(secret.authorization(name, DEFAULT_TENANT));
            let kv = source.client(credentials.clone())?;
            let for_issuer = Credentials {
                authorization: None,
                tls: settings.issuer_tls()?.unwrap_or_else(|| credentials.tls.clone()),
            };
            authenticator = Some(Arc::new(Authenticator::new(name, settings, secret, kv, &for_issuer, clock)));
        }
        Ok(Self {
            name: Some(name),
            door: Arc::new(door.clone()),
            credentials,
            authenticator,
            needs_keys: !matches!(source, KeySource::Optional(_)),
        })
    }

    /// Starts the loops that keep keys and certificates current and write the audit log.
    pub fn start(&self, tasks: &Tasks) {
        if self.tls().has_files() {
            let (tls, watched) = (self.tls().clone(), self.tls().clone());
            watch_expiry(tasks, "certificate expiry", Box::new(move || watched.expiry()));
            watch_files(tasks, "certificates", move || tls.error());
        }
        if let Some(authenticator) = &self.authenticator {
            authenticator.start(tasks, self.needs_keys);
        }
    }

    /// Whether requests need a key.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.authenticator.is_some()
    }

    /// The guard that checks each request; `None` without both authentication and mutual TLS.
    #[must_use]
    pub fn guard(&self) -> Option<Arc<dyn Guard>> {
        let guard = RouteGuard { authenticator: self.authenticator.clone(), has_certificates: self.tls().is_mutual() };
        (self.is_closed() || guard.has_certificates).then(|| Arc::new(guard) as _)
    }

    /// The default server limits, with this server's name, `DoorArgs` and certificate.
    #[must_use]
    pub fn limits(&self) -> Limits {
        Limits { service: self.name, tls: self.tls().clone(), ..Limits::from(DoorArgs::clone(&self.door)) }
    }

    /// `/keys`, `/session` and `/audit`. An open installation answers them with 404.
    pub fn routes(&self) -> Routes {
        api::routes(self.authenticator.clone())
    }

    /// The credentials that this service presents to others.
    #[must_use]
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// This service's certificate and trusted authorities.
    #[must_use]
    pub fn tls(&self) -> &Tls {
        &self.credentials.tls
    }

    /// A client of the KV with these credentials. It treats a half-restored KV as unavailable.
    ///
    /// # Errors
    /// The URL cannot be used.
    pub fn kv(&self, url: &str, options: Options) -> Result<Kv, KvError> {
        Kv::with_credentials(url, options, &self.credentials).map(Kv::unless_half_restored)
    }

    /// An `Authorization` value with the derived key of `name` for `tenant`; `None` in an open installation.
    #[must_use]
    pub fn authorization(&self, name: &str, tenant: &str) -> Option<HeaderValue> {
        Some(self.authenticator.as_ref()?.secret.authorization(name, tenant))
    }

    /// What lb writes before a client's address in [`CLIENT_HEADER`]; `None` in an open installation.
    #[must_use]
    pub fn proxy_proof(&self) -> Option<&str> {
        Some(&self.authenticator.as_ref()?.proxy_proof)
    }

    /// Checks that a credential has a right, for a server that has no router.
    ///
    /// # Errors
    /// 401, 403, or 503 if that cannot be known now.
    pub fn check<'a>(&'a self, credential: Option<&'a str>, right: Right) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            match &self.authenticator {
                Some(authenticator) => {
                    guard::authorize(&authenticator.check(credential, false).await?.principal, right)
                }
                None => Ok(()),
            }
        })
    }

    /// Makes a token that logs an administrator in, once and within ten minutes; `None` in an open installation.
    ///
    /// # Errors
    /// 503: the KV does not take it.
    pub async fn login_token(&self) -> Result<Option<String>, ApiError> {
        match &self.authenticator {
            Some(authenticator) => api::login_token(authenticator.stored()?).await.map(Some),
            None => Ok(None),
        }
    }
}

impl KeySource<'_> {
    fn client(self, mut credentials: Credentials) -> Result<Option<Kv>, SettingError> {
        let url = match self {
            Self::Optional(None) => return Ok(None),
            Self::Required(url) | Self::Optional(Some(url)) => url.to_owned(),
            Self::Itself(addr) => {
                credentials.tls = credentials.tls.to_itself();
                service::net::own_url(addr)
            }
        };
        let kv = Kv::with_credentials(&url, Options::default(), &credentials);
        kv.map(Some).map_err(|error| SettingError::refused("KV_URL (--kv-url)", &url, &error, "http://host:port"))
    }
}

/// Shows in `/ready` why changed certificates are not in use. The server stays ready, because it still has the last good ones.
pub fn watch_files(tasks: &Tasks, name: &'static str, error: impl Fn() -> Option<FileError> + Send + 'static) {
    tasks.spawn(name, Duration::MAX, async move |beat, shutdown| {
        beat.ok();
        while shutdown.sleep(RELOAD_EVERY).await {
            error().map_or_else(|| beat.ok(), |error| beat.failed(error));
        }
    });
}
