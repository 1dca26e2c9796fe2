//! Seals what a stolen database must not reveal: secrets, and configurations whose headers may hold passwords.

use std::marker::PhantomData;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use error::{Error, Result};
use outbound::signature::SECRET_PREFIX;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Bytes of a key, and of a webhook's secret.
const SECRET_BYTES: usize = 32;
const WRONG_KEY: &str =
    "a stored secret cannot be read: SECRETS_KEY_FILE has another key than the one it was stored with";

/// An encrypted text, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct SealedText(String);

/// The encrypted JSON of a `T`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub(crate) struct Sealed<T>(SealedText, #[serde(skip)] PhantomData<T>);

/// The key, in memory.
#[derive(Debug)]
pub(crate) struct Vault(LessSafeKey);

impl Vault {
    /// None unless `key` is 32 bytes in base64.
    pub(crate) fn new(key: &str) -> Option<Self> {
        let key = UnboundKey::new(&AES_256_GCM, &BASE64_STANDARD.decode(key).ok()?).ok()?;
        Some(Self(LessSafeKey::new(key)))
    }

    pub(crate) fn seal_text(&self, text: &str) -> Result<SealedText> {
        let nonce = random_bytes::<NONCE_LEN>()?;
        let mut sealed = text.as_bytes().to_vec();
        self.0
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut sealed)
            .map_err(|_| Error::internal("it is too long to be sealed"))?;
        Ok(SealedText(BASE64_STANDARD.encode([&nonce[..], &sealed].concat())))
    }

    /// Fails if the text was sealed with another key, or is damaged.
    pub(crate) fn open_text(&self, sealed: &SealedText) -> Result<String> {
        let open = || {
            let mut bytes = BASE64_STANDARD.decode(&sealed.0).ok()?;
            let (nonce, sealed) = bytes.split_at_mut_checked(NONCE_LEN)?;
            let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
            String::from_utf8(self.0.open_in_place(nonce, Aad::empty(), sealed).ok()?.to_vec()).ok()
        };
        open().ok_or_else(|| Error::internal(WRONG_KEY))
    }

    pub(crate) fn seal<T: Serialize>(&self, value: &T) -> Result<Sealed<T>> {
        let json = serde_json::to_string(value).map_err(Error::internal)?;
        Ok(Sealed(self.seal_text(&json)?, PhantomData))
    }

    pub(crate) fn open<T: DeserializeOwned>(&self, sealed: &Sealed<T>) -> Result<T> {
        serde_json::from_str(&self.open_text(&sealed.0)?).map_err(Error::internal)
    }
}

/// A random key for [`Vault::new`].
pub(crate) fn new_key() -> Result<String> {
    Ok(BASE64_STANDARD.encode(random_bytes::<SECRET_BYTES>()?))
}

/// A random secret for signatures, as Standard Webhooks write it.
pub(crate) fn new_webhook_secret() -> Result<String> {
    Ok(format!("{SECRET_PREFIX}{}", new_key()?))
}

fn random_bytes<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| Error::internal("the system has no random numbers"))?;
    Ok(bytes)
}
