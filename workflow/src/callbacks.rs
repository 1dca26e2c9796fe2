//! Callback URLs, at which services report results later. A URL cannot be guessed, so it needs no other authentication.

use http::HeaderValue;
use jobs::{Database, DbError};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use text::hex;

use crate::core::attempt::AttemptResult;
use crate::sending::{Services, away};

/// The service name under which this service's own URL is registered.
const OWN_NAME: &str = "workflow";

/// Makes URLs for callbacks and recognises them.
#[derive(Debug)]
pub(crate) struct Callbacks {
    key: hmac::Key,
}

impl Callbacks {
    /// Reads the secret that all services of one database share.
    ///
    /// # Errors
    /// Those of the database.
    pub(crate) async fn open(db: &Database) -> Result<Self, DbError> {
        let mut random = [0; 32];
        SystemRandom::new()
            .fill(&mut random)
            .map_err(|_| DbError::Unexpected("the system has no random numbers".to_owned()))?;
        let new = hex(&random);
        let secret: String = db
            .write(move |tx| {
                tx.execute(
                    "INSERT INTO secrets (name, value) VALUES ('callbacks', $1) ON CONFLICT (name) DO NOTHING",
                    &[(&new).into()],
                )?;
                let rows = tx.query("SELECT value FROM secrets WHERE name = 'callbacks'", &[])?;
                let row = rows
                    .first()
                    .ok_or_else(|| DbError::Unexpected("no secret".to_owned()))?;
                row.get(0)
            })
            .await?;
        Ok(Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()),
        })
    }

    /// The URL at which a service reports the result of `call`.
    pub(crate) async fn url(&self, services: &Services, owner: &str, call: &str) -> Result<HeaderValue, AttemptResult> {
        let own = services.find(owner, OWN_NAME).await.map_err(away)?;
        let own = own.ok_or_else(|| away(format!("callbacks need this service's own URL as service {OWN_NAME:?}")))?;
        let token = hex(hmac::sign(&self.key, call.as_bytes()).as_ref());
        let url = format!("{}/workflows/callbacks/{call}/{token}", own.url.trim_end_matches('/'));
        HeaderValue::try_from(url).map_err(away)
    }

    /// Whether a token belongs to a call.
    pub(crate) fn is_valid(&self, call: &str, token: &str) -> bool {
        // This compares in constant time.
        let digits = (0..token.len()).step_by(2);
        let token: Option<Vec<u8>> = digits
            .map(|at| u8::from_str_radix(token.get(at..at + 2)?, 16).ok())
            .collect();
        token.is_some_and(|token| hmac::verify(&self.key, call.as_bytes(), &token).is_ok())
    }
}
