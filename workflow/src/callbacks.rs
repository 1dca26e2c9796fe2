//! The tokens in callback URLs, at which services report results later. A token cannot be guessed, so it authenticates its sender.

use db::{Database, DbError};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

use crate::store::secrets;

#[derive(Debug, Clone)]
pub(crate) struct CallbackTokens {
    key: hmac::Key,
}

impl CallbackTokens {
    /// Reads the secret that all instances on one database share.
    pub(crate) async fn open(db: &Database) -> Result<Self, DbError> {
        let mut random = [0; 32];
        SystemRandom::new()
            .fill(&mut random)
            .map_err(|_| DbError::Unexpected("the system's random number generator failed".to_owned()))?;
        let secret = db
            .write(move |tx| secrets::get_or_insert(tx, "callbacks", &base16ct::lower::encode_string(&random)))
            .await?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        Ok(Self { key })
    }

    /// A value that differs between installations, and that a restore brings back.
    pub(crate) fn installation(&self) -> String {
        // No call has this id.
        self.sign("installation")
    }

    /// The token for the public id of a call.
    pub(crate) fn sign(&self, call: &str) -> String {
        base16ct::lower::encode_string(hmac::sign(&self.key, call.as_bytes()).as_ref())
    }

    /// Whether a token belongs to a call. It compares in constant time.
    pub(crate) fn is_valid(&self, call: &str, token: &str) -> bool {
        base16ct::mixed::decode_vec(token).is_ok_and(|token| hmac::verify(&self.key, call.as_bytes(), &token).is_ok())
    }
}
