//! Tokens of an identity provider. Its public keys come from its discovery document (OpenID Connect).
//!
//! The KV has a copy of them, for a server that starts while the provider is down.

mod claims;
mod verify;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http_client::{Client, Credentials, Options};
use lru::LruCache;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::clock::WallClock;
use service::{Heartbeat, Shutdown};

pub(crate) use self::claims::ClaimNames;
use self::verify::{Claims, Jwt, PublicKey};
use crate::store::Store;
use crate::token;

/// The keys are read again after this long.
const REFRESH_SEC: u64 = 3_600;
/// A token with an unknown key causes an earlier refresh, at most this often. A failed refresh is retried at the same interval.
const RETRY_SEC: u64 = 30;
/// How long keys stay valid while the issuer is down.
const KEEP_SEC: u64 = 86_400;
/// How often a server without any keys tries to get them.
const FIRST_KEYS_EVERY: Duration = Duration::from_secs(2);
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
const DOCUMENT_MAX_BYTES: usize = 256 * 1024;
/// The capacity of the cache of verified tokens.
const VERIFIED_MAX: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();
/// The KV's key for the copy.
const COPY: &str = "auth:jwks";

#[derive(Debug)]
pub(crate) enum JwtError {
    /// With the reason.
    Invalid(String),
    /// The issuer has never answered, or its keys are too old.
    NoKeys,
}

pub(crate) struct Issuer {
    url: String,
    audience: String,
    claim_names: ClaimNames,
    client: Client,
    store: Option<Store>,
    clock: WallClock,
    keys: Mutex<Option<Arc<KeySet>>>,
    /// When a token last caused a refresh, Unix seconds. The lock is held during the refresh, so other tokens with the new key wait.
    asked_at: Arc<tokio::sync::Mutex<u64>>,
}

/// The issuer's keys as it has sent them.
#[derive(Serialize, Deserialize)]
struct Document {
    issuer: String,
    fetched_at: u64,
    keys: Vec<Value>,
}

struct KeySet {
    keys: Vec<PublicKey>,
    fetched_at: u64,
    /// Verified claims by token hash. The cache is replaced with the keys, so a withdrawn key leaves no valid token behind.
    verified: Mutex<LruCache<String, Claims>>,
}

impl Issuer {
    pub(crate) fn new(
        url: &str,
        audience: &str,
        claim_names: ClaimNames,
        credentials: &Credentials,
        store: Option<Store>,
        clock: WallClock,
    ) -> Self {
        let options =
            Options { is_foreign: true, max_idle_connections: 0, ..Options::new(FETCH_TIMEOUT, FETCH_TIMEOUT) };
        Self {
            url: url.to_owned(),
            audience: audience.to_owned(),
            claim_names,
            client: Client::new(credentials, options),
            store,
            clock,
            keys: Mutex::default(),
            asked_at: Arc::default(),
        }
    }

    fn now(&self) -> u64 {
        (self.clock)() / 1_000
    }

    fn keys(&self) -> Option<Arc<KeySet>> {
        self.keys.lock().clone().filter(|set| self.now() < set.fetched_at + KEEP_SEC)
    }

    pub(crate) async fn verify(self: &Arc<Self>, text: &str) -> Result<Claims, JwtError> {
        let hash = token::sha256(text);
        let known = self.keys().and_then(|set| set.verified.lock().get(&hash).cloned());
        match known.filter(|claims| self.now() < claims.expires_at) {
            Some(claims) => Ok(claims),
            None => Box::pin(self.verify_new(text, hash)).await,
        }
    }

    async fn verify_new(self: &Arc<Self>, text: &str, hash: String) -> Result<Claims, JwtError> {
        let jwt = Jwt::parse(text)
            .ok_or_else(|| JwtError::Invalid("expected HEADER.PAYLOAD.SIGNATURE, or an API key".to_owned()))?;
        if !self.keys().is_some_and(|set| set.keys.iter().any(|key| jwt.names(key))) {
            let mut asked_at = Arc::clone(&self.asked_at).lock_owned().await;
            if self.now().abs_diff(*asked_at) >= RETRY_SEC {
                *asked_at = self.now();
                // A separate task continues if the client disconnects. If the refresh fails, the known keys are used.
                let issuer = Arc::clone(self);
                drop(tokio::spawn(async move { drop((issuer.refresh().await, asked_at)) }).await);
            }
        }
        let set = self.keys().ok_or(JwtError::NoKeys)?;
        let claims = jwt
            .verify(&set.keys, &self.url, &self.audience, &self.claim_names, self.now())
            .map_err(JwtError::Invalid)?;
        set.verified.lock().put(hash, claims.clone());
        Ok(claims)
    }

    /// Keeps the keys current until `shutdown`.
    pub(crate) async fn follow(&self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        let refreshing = async {
            loop {
                let pause = match self.refresh().await {
                    Ok(()) => {
                        beat.ok();
                        Duration::from_secs(REFRESH_SEC)
                    }
                    Err(error) => {
                        beat.failed(format!("{error:#}"));
                        self.keys().map_or(FIRST_KEYS_EVERY, |_| Duration::from_secs(RETRY_SEC))
                    }
                };
                tokio::time::sleep(pause).await;
            }
        };
        shutdown.token().run_until_cancelled(refreshing).await;
    }

    async fn refresh(&self) -> anyhow::Result<()> {
        let fetched = self.fetch().await.inspect(|document| self.adopt(document));
        match (&fetched, &self.store) {
            (Ok(document), Some(store)) => store.put(COPY, document, Some(Duration::from_secs(KEEP_SEC))).await?,
            (Err(_), Some(store)) => {
                if let Ok(Some((document, _))) = store.get(COPY).await {
                    self.adopt(&document);
                }
            }
            (_, None) => {}
        }
        fetched.map(drop)
    }

    fn adopt(&self, document: &Document) {
        let mut current = self.keys.lock();
        if document.issuer == self.url && current.as_ref().is_none_or(|set| set.fetched_at <= document.fetched_at) {
            *current = Some(Arc::new(KeySet {
                keys: document.keys.iter().filter_map(PublicKey::read).collect(),
                fetched_at: document.fetched_at,
                verified: Mutex::new(LruCache::new(VERIFIED_MAX)),
            }));
        }
    }

    async fn fetch(&self) -> anyhow::Result<Document> {
        let discovery =
            self.get(&format!("{}/.well-known/openid-configuration", self.url.trim_end_matches('/'))).await?;
        ensure!(
            discovery["issuer"] == self.url,
            "the discovery document has the issuer {}; expected the value of JWT_ISSUER",
            discovery["issuer"]
        );
        let url = discovery["jwks_uri"].as_str().context("the discovery document has no `jwks_uri`")?;
        ensure!(url.starts_with("https:") || self.url.starts_with("http:"), "`jwks_uri` is not https");
        let keys = self.get(url).await?["keys"].as_array().cloned().with_context(|| format!("{url} has no `keys`"))?;
        Ok(Document { issuer: self.url.clone(), fetched_at: self.now(), keys })
    }

    async fn get(&self, url: &str) -> anyhow::Result<Value> {
        let read = async {
            let answer = self.client.get(url).header("user-agent", "dronedispatch").send().await?.success()?;
            anyhow::Ok(serde_json::from_slice(&answer.beginning(DOCUMENT_MAX_BYTES).await?)?)
        };
        read.await.with_context(|| url.to_owned())
    }
}
