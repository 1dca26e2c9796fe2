//! Seals what a stolen database must not reveal: secrets, configurations whose headers may hold passwords, and with
//! `ENCRYPT_PAYLOADS` the payloads.

pub(crate) use db_service::vault::{Sealed, SealedText, StoredJson, StoredPayload, Vault, new_key};
use error::Result;
use outbound::signature::SECRET_PREFIX;

/// A random secret for signatures, as Standard Webhooks write it.
pub(crate) fn new_webhook_secret() -> Result<String> {
    Ok(format!("{SECRET_PREFIX}{}", new_key()?))
}
