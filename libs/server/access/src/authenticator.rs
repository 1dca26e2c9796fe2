//! Resolves a credential to its principal.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use http::header::WWW_AUTHENTICATE;
use http::{HeaderValue, StatusCode};
use http_client::Credentials;
use kv_client::Kv;
use parking_lot::Mutex;
use service::Tasks;
use service::auth::{COORDINATOR, DEFAULT_TENANT, Principal, SecurityArgs};
use service::clock::WallClock;
use service::http::ApiError;
use service::secrets::KEY_PREFIX;

use crate::audit::AuditLog;
use crate::jwt::{ClaimNames, Issuer, JwtError};
use crate::mirror::{Mirror, STALE_AFTER};
use crate::secret::Secret;
use crate::store::Store;
use crate::token::{self, DERIVED, LINK};

const UNKNOWN_KEY: &str = "the key is unknown, revoked or expired";

/// A JWT starts with a JSON object, and this is `{"` and a letter in Base64.
const JWT_PREFIX: &str = "eyJ";

/// The state with which a server checks credentials under `SECURE=1`.
pub(crate) struct Authenticator {
    pub(crate) secret: Secret,
    pub(crate) proxy_proof: String,
    /// kvfront's derived key and its principal. They are precomputed, because every request to a kvstore carries this key.
    coordinator: (String, Option<Principal>),
    /// `None` for a server without `KV_URL`.
    pub(crate) stored: Option<Arc<KvParts>>,
    issuer: Option<Arc<Issuer>>,
    /// Open streams, by tenant and key.
    pub(crate) streams: Mutex<HashMap<(String, String), Arc<()>>>,
}

/// The parts that need the KV.
pub(crate) struct KvParts {
    pub(crate) store: Store,
    pub(crate) mirror: Mirror,
    pub(crate) audit: AuditLog,
}

/// The result of checking a valid credential.
#[derive(Debug)]
pub(crate) struct Authentication {
    pub(crate) principal: Principal,
    /// Unix seconds.
    pub(crate) expires_at: Option<u64>,
}

impl Authenticator {
    pub(crate) fn new(
        name: &'static str,
        settings: &SecurityArgs,
        secret: Secret,
        kv: Option<Kv>,
        for_issuer: &Credentials,
        clock: WallClock,
    ) -> Self {
        let store = kv.map(|kv| Store::new(kv, &secret, Arc::clone(&clock)));
        let issuer = settings.jwt_issuer.as_deref().zip(settings.jwt_audience.as_deref());
        let issuer = issuer.map(|(url, audience)| {
            let names = ClaimNames::new(settings);
            Arc::new(Issuer::new(url, audience, names, for_issuer, store.clone(), clock))
        });
        let stored = store.map(|store| {
            let audit = AuditLog::new(name, store.clone(), settings.audit_keep_days);
            Arc::new(KvParts { mirror: Mirror::new(store.clone()), audit, store })
        });
        let key = secret.key(COORDINATOR, DEFAULT_TENANT);
        let coordinator = token::id_of(&key).and_then(|id| secret.identify(id, &key)).map(Principal::from);
        Self {
            coordinator: (key, coordinator),
            proxy_proof: base16ct::lower::encode_string(&secret.derive("proxy")[..16]),
            secret,
            stored,
            issuer,
            streams: Mutex::default(),
        }
    }

    /// Starts the background loops. The server's readiness depends on the key mirror only if `needs_keys` is set.
    pub(crate) fn start(&self, tasks: &Tasks, needs_keys: bool) {
        if let Some(stored) = self.stored.clone() {
            let (audited, silence) = (Arc::clone(&stored), if needs_keys { STALE_AFTER } else { Duration::MAX });
            tasks.spawn("keys", silence, async move |beat, shutdown| {
                if !needs_keys {
                    beat.ok();
                }
                stored.mirror.follow(beat, shutdown).await;
            });
            tasks.spawn("audit", Duration::MAX, async move |beat, shutdown| {
                audited.audit.keep_writing(beat, shutdown).await
            });
        }
        if let Some(issuer) = self.issuer.clone() {
            tasks.spawn("jwt", Duration::MAX, async move |beat, shutdown| issuer.follow(beat, shutdown).await);
        }
    }

    pub(crate) fn stored(&self) -> Result<&Arc<KvParts>, ApiError> {
        self.stored.as_ref().ok_or_else(|| {
            unauthorized(
                "this server has no KV_URL, so it knows only derived keys, such as that of `dronedispatch key metrics`",
            )
        })
    }

    /// Checks a credential. The token of a log-in link is valid only if `is_login` is set.
    ///
    /// # Errors
    /// 401, or 503 if this server's copy of the keys is missing or stale.
    pub(crate) async fn check(&self, credential: Option<&str>, is_login: bool) -> Result<Authentication, ApiError> {
        let credential = credential.ok_or_else(|| {
            unauthorized("a key is needed: send `Authorization: Bearer KEY`, or set API_KEY for our programs")
        })?;
        if let (key, Some(principal)) = &self.coordinator
            && token::is_same(credential, key)
        {
            return Ok(Authentication { principal: principal.clone(), expires_at: None });
        }
        if let Some(issuer) = self.issuer.as_ref().filter(|_| !credential.starts_with(KEY_PREFIX)) {
            return match Box::pin(issuer.verify(credential)).await {
                Ok(claims) => Ok(Authentication { principal: claims.principal, expires_at: Some(claims.expires_at) }),
                Err(JwtError::Invalid(reason)) => Err(unauthorized(&format!("the JWT is not valid: {reason}"))),
                Err(JwtError::NoKeys) => {
                    Err(cannot_check("the keys of JWT_ISSUER are not known; the server's log says why"))
                }
            };
        }
        if credential.starts_with(JWT_PREFIX) {
            return Err(unauthorized("this server accepts no JWT, because JWT_ISSUER is not set; expected an API key"));
        }
        let id = token::id_of(credential)
            .ok_or_else(|| unauthorized("the key is incomplete or mistyped; expected dd_ID_SECRET"))?;
        if id.starts_with(DERIVED) {
            let identity = self.secret.identify(id, credential);
            let identity =
                identity.ok_or_else(|| unauthorized("the key was derived from another SECRET than this server has"))?;
            return Ok(Authentication { principal: identity.into(), expires_at: None });
        }
        if id.starts_with(LINK) && !is_login {
            return Err(unauthorized("the token of a log-in link is valid only for POST /session"));
        }
        self.stored()?.check(id, &token::sha256(credential)).await
    }
}

impl KvParts {
    async fn check(&self, id: &str, sha256: &str) -> Result<Authentication, ApiError> {
        let look_up = || {
            let now = self.store.now();
            if !self.mirror.is_fresh(now) {
                return Err(cannot_check("the KV does not answer"));
            }
            self.mirror.find(id, sha256, now).ok_or_else(|| {
                unauthorized(if self.mirror.is_foreign(id) {
                    "the key was made with another SECRET than this server has; after a restore, start with the SECRET of the saved installation"
                } else {
                    UNKNOWN_KEY
                })
            })
        };
        let mut found = look_up();
        if self.mirror.cannot_scan()
            && let Ok(stored) = Box::pin(self.mirror.find_directly(id, sha256)).await
        {
            found = stored.ok_or_else(|| unauthorized(UNKNOWN_KEY));
        } else if found.is_err() {
            // Another server may have made the key a moment ago.
            drop(Box::pin(self.mirror.catch_up()).await);
            found = look_up();
        }
        let entry = found?;
        if self.mirror.lags() && Box::pin(self.mirror.is_revoked(id, sha256, &entry)).await {
            return Err(unauthorized(UNKNOWN_KEY));
        }
        Ok(Authentication { principal: entry.principal.clone(), expires_at: entry.record.expires_at })
    }
}

impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authenticator")
    }
}

pub(crate) fn unauthorized(detail: &str) -> ApiError {
    ApiError::new(StatusCode::UNAUTHORIZED, detail).with_header(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))
}

fn cannot_check(reason: &str) -> ApiError {
    ApiError::unavailable(format!("the key cannot be checked: {reason}")).retry_after_sec(1)
}
