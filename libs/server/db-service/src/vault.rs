//! Seals what a stolen database must not reveal: always secrets, and with `ENCRYPT_PAYLOADS` users' data.
//!
//! The cipher is AES-256-GCM with a random nonce for each text.

use std::marker::PhantomData;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use db::DbError;
use error::{Error, Result};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Bytes of a key.
const KEY_BYTES: usize = 32;
/// The start of an encrypted payload. No JSON starts with it, so plain rows need no mark.
const SEALED: &str = "sealed:v1:";
/// The start of a plain text that would otherwise be taken for an encrypted one.
const ESCAPED: &str = "plain:v1:";
const WRONG_KEY: &str =
    "a stored secret cannot be read: SECRETS_KEY_FILE has another key than the one it was stored with";
const WRONG_PAYLOAD_KEY: &str =
    "a stored payload cannot be read: it is damaged, or SECRETS_KEY_FILE does not have the key it was stored with";

/// An encrypted text, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SealedText(String);

/// The encrypted JSON of a `T`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct Sealed<T>(SealedText, #[serde(skip)] PhantomData<T>);

/// Users' data as it is stored: encrypted or plain, depending on `ENCRYPT_PAYLOADS` at the time. [`Vault::open_payload`] reads both.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StoredPayload(String);

impl StoredPayload {
    /// For a column that another crate reads as text, such as the body of a job.
    #[must_use]
    pub fn from_column(stored: String) -> Self {
        Self(stored)
    }

    /// For a column that another crate writes as text. It may be encrypted.
    #[must_use]
    pub fn into_column(self) -> String {
        self.0
    }
}

/// The JSON of a `T`, as a [`StoredPayload`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct StoredJson<T>(StoredPayload, #[serde(skip)] PhantomData<T>);

/// The key, in memory. The default has none, and can only store and read plain payloads.
#[derive(Debug, Default)]
pub struct Vault {
    key: Option<LessSafeKey>,
    encrypts_payloads: bool,
}

impl Vault {
    /// None unless `key` is 32 bytes in base64. It stores payloads plain.
    #[must_use]
    pub fn new(key: &str) -> Option<Self> {
        let key = UnboundKey::new(&AES_256_GCM, &BASE64_STANDARD.decode(key).ok()?).ok()?;
        Some(Self { key: Some(LessSafeKey::new(key)), encrypts_payloads: false })
    }

    /// Sets whether new payloads are encrypted.
    #[must_use]
    pub fn encrypting_payloads(self, encrypts_payloads: bool) -> Self {
        Self { encrypts_payloads, ..self }
    }

    /// Encrypts a secret.
    ///
    /// # Errors
    /// There is no key, or the system has no random numbers.
    pub fn seal_text(&self, text: &str) -> Result<SealedText> {
        let key = self.key.as_ref();
        let key = key.ok_or_else(|| Error::internal("nothing can be encrypted without SECRETS_KEY_FILE"))?;
        let nonce = random_bytes::<NONCE_LEN>()?;
        let mut sealed = text.as_bytes().to_vec();
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut sealed)
            .map_err(|_| Error::internal("the value is too long to be encrypted"))?;
        Ok(SealedText(BASE64_STANDARD.encode([&nonce[..], &sealed].concat())))
    }

    /// Decrypts a secret.
    ///
    /// # Errors
    /// The text was sealed with another key, or is damaged.
    pub fn open_text(&self, sealed: &SealedText) -> Result<String> {
        self.decrypt(&sealed.0).ok_or_else(|| Error::internal(WRONG_KEY))
    }

    fn decrypt(&self, sealed: &str) -> Option<String> {
        let mut bytes = BASE64_STANDARD.decode(sealed).ok()?;
        let (nonce, sealed) = bytes.split_at_mut_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        let plain = self.key.as_ref()?.open_in_place(nonce, Aad::empty(), sealed).ok()?;
        String::from_utf8(plain.to_vec()).ok()
    }

    /// Encrypts the JSON of a value that holds secrets.
    ///
    /// # Errors
    /// As for [`Self::seal_text`].
    pub fn seal<T: Serialize>(&self, value: &T) -> Result<Sealed<T>> {
        let json = serde_json::to_string(value).map_err(Error::internal)?;
        Ok(Sealed(self.seal_text(&json)?, PhantomData))
    }

    /// The inverse of [`Self::seal`].
    ///
    /// # Errors
    /// As for [`Self::open_text`], or the JSON is no `T`.
    pub fn open<T: DeserializeOwned>(&self, sealed: &Sealed<T>) -> Result<T> {
        serde_json::from_str(&self.open_text(&sealed.0)?).map_err(Error::internal)
    }

    /// Prepares users' data for a column. It is encrypted only with `ENCRYPT_PAYLOADS`.
    ///
    /// # Errors
    /// As for [`Self::seal_text`].
    pub fn seal_payload(&self, text: impl Into<String>) -> Result<StoredPayload, DbError> {
        let text = text.into();
        Ok(StoredPayload(if self.encrypts_payloads {
            [SEALED, &self.seal_text(&text)?.0].concat()
        } else if text.starts_with(SEALED) || text.starts_with(ESCAPED) {
            [ESCAPED, &text].concat()
        } else {
            text
        }))
    }

    /// The text of a stored payload, whether or not it was encrypted.
    ///
    /// # Errors
    /// It was encrypted with another key, or is damaged.
    pub fn open_payload(&self, StoredPayload(stored): StoredPayload) -> Result<String, DbError> {
        if let Some(sealed) = stored.strip_prefix(SEALED) {
            let plain = self.decrypt(sealed);
            return plain.ok_or_else(|| DbError::Unexpected(WRONG_PAYLOAD_KEY.to_owned()));
        }
        match stored.strip_prefix(ESCAPED) {
            Some(plain) => Ok(plain.to_owned()),
            None => Ok(stored),
        }
    }

    /// [`Self::seal_payload`] for the JSON of a value.
    ///
    /// # Errors
    /// As for [`Self::seal_text`].
    pub fn seal_json<T: Serialize>(&self, value: &T) -> Result<StoredJson<T>, DbError> {
        let json = serde_json::to_string(value).map_err(Error::internal)?;
        Ok(StoredJson(self.seal_payload(json)?, PhantomData))
    }

    /// The inverse of [`Self::seal_json`].
    ///
    /// # Errors
    /// As for [`Self::open_payload`], or the JSON is no `T`.
    pub fn open_json<T: DeserializeOwned>(&self, stored: StoredJson<T>) -> Result<T, DbError> {
        let unreadable = |error| DbError::Unexpected(format!("cannot read {}: {error}", std::any::type_name::<T>()));
        serde_json::from_str(&self.open_payload(stored.0)?).map_err(unreadable)
    }
}

/// A random key for [`Vault::new`].
///
/// # Errors
/// The system has no random numbers.
pub fn new_key() -> Result<String> {
    Ok(BASE64_STANDARD.encode(random_bytes::<KEY_BYTES>()?))
}

pub(crate) fn random_bytes<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| Error::internal("the system's random number generator failed"))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_payload_opens_whatever_the_setting_was() {
        let key = new_key().unwrap();
        let [off, on] = [false, true].map(|encrypts| Vault::new(&key).unwrap().encrypting_payloads(encrypts));
        let (other, keyless) = (Vault::new(&new_key().unwrap()).unwrap(), Vault::default());
        for text in ["{\"marker\":1}", "", "sealed:v1:marker", "plain:v1:marker", "märker"] {
            let (plain, sealed) = (keyless.seal_payload(text).unwrap(), on.seal_payload(text).unwrap());
            assert!(plain.0.ends_with(text) && !sealed.0.contains("rker"));
            for vault in [&off, &on] {
                assert_eq!(vault.open_payload(plain.clone()).unwrap(), text);
                assert_eq!(vault.open_payload(sealed.clone()).unwrap(), text);
            }
            assert!(other.open_payload(sealed.clone()).is_err() && keyless.open_payload(sealed).is_err());
        }
        assert_eq!(off.seal_payload("[1]").unwrap().0, "[1]", "as earlier releases store it");
    }
}
