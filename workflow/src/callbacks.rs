//! The tokens in callback URLs, at which services report results later. A token cannot be guessed, so it authenticates its sender.

use db::{Database, DbError};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use text::hex;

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
        let secret = db.write(move |tx| secrets::get_or_insert(tx, "callbacks", &hex(&random))).await?;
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
        hex(hmac::sign(&self.key, call.as_bytes()).as_ref())
    }

    /// Whether a token belongs to a call. It compares in constant time.
    pub(crate) fn is_valid(&self, call: &str, token: &str) -> bool {
        let digits = (0..token.len()).step_by(2);
        let token: Option<Vec<u8>> = digits.map(|at| u8::from_str_radix(token.get(at..at + 2)?, 16).ok()).collect();
        token.is_some_and(|token| hmac::verify(&self.key, call.as_bytes(), &token).is_ok())
    }
}
