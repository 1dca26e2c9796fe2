//! The secrets that sign the webhooks of a destination or the callbacks of a tenant, and their rotation.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clock::Timestamp;
use distributor_api::secret::{KEY_BYTES, OLD_SECRET_VALID_SEC_DEFAULT, OLD_SECRET_VALID_SEC_MAX, Rotation};
use error::{Error, Result};
use outbound::signature::SECRET_PREFIX;
use serde::Deserialize;

use super::vault::{SealedText, Vault, new_webhook_secret};

/// Most secrets that sign at the same time.
const SECRETS_MAX: usize = 5;

/// The columns that hold the secrets.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Keyring {
    pub(crate) secret: SealedText,
    /// Separated by spaces. `SECRET@UNIX_MS` has an end that a user chose, which no later rotation extends.
    pub(crate) old_secret: Option<SealedText>,
    /// No old secret signs from this time on.
    pub(crate) old_secret_until: Timestamp,
}

/// A validated [`Rotation`].
#[derive(Debug, Clone)]
pub(crate) struct NextSecret {
    secret: String,
    /// None if the request does not say.
    overlap: Option<Duration>,
}

impl NextSecret {
    pub(crate) fn new(rotation: Rotation) -> Result<Self> {
        if let Some(sec) = rotation.old_secret_valid_sec
            && sec > OLD_SECRET_VALID_SEC_MAX
        {
            let issue = format!("{sec}; expected 0 to {OLD_SECRET_VALID_SEC_MAX}");
            return Err(Error::invalid("old_secret_valid_sec", issue));
        }
        Ok(Self {
            secret: own_or_random(rotation.secret)?,
            overlap: rotation.old_secret_valid_sec.map(|sec| Duration::from_secs(sec.into())),
        })
    }
}

/// Validates the field `secret` of a request, or makes a secret if there is none. An error never quotes it.
pub(crate) fn own_or_random(own: Option<String>) -> Result<String> {
    let Some(secret) = own else { return new_webhook_secret() };
    let issue = match secret.strip_prefix(SECRET_PREFIX).map(|key| BASE64_STANDARD.decode(key)) {
        None => format!("it does not begin with {SECRET_PREFIX}"),
        Some(Err(_)) => "its key is not standard base64 with padding".to_owned(),
        Some(Ok(key)) if !KEY_BYTES.contains(&key.len()) => format!("its key has {} bytes", key.len()),
        Some(Ok(_)) => return Ok(secret),
    };
    let (min, max) = KEY_BYTES.into_inner();
    let expected =
        format!("{SECRET_PREFIX} and {min} to {max} random bytes in base64, as from `openssl rand -base64 32`");
    Err(Error::invalid("secret", format!("{issue}; expected {expected}")))
}

/// A secret that signs, and the end that a user chose for it.
struct Signer {
    secret: String,
    until: Option<Timestamp>,
}

impl Signer {
    fn parse(stored: &str) -> Self {
        let (secret, until) = stored.split_once('@').unwrap_or((stored, ""));
        Self { secret: secret.to_owned(), until: until.parse().ok().map(Timestamp::from_millis) }
    }

    fn into_stored(self) -> String {
        match self.until {
            Some(until) => format!("{}@{}", self.secret, until.as_millis()),
            None => self.secret,
        }
    }
}

impl Keyring {
    pub(crate) fn random(vault: &Vault) -> Result<Self> {
        Ok(Self {
            secret: vault.seal_text(&new_webhook_secret()?)?,
            old_secret: None,
            old_secret_until: Timestamp::EPOCH,
        })
    }

    fn signers(&self, vault: &Vault, now: Timestamp) -> Result<Vec<Signer>> {
        let secret = vault.open_text(&self.secret)?;
        let mut signers = vec![Signer { secret, until: None }];
        if let Some(old) = self.old_secret.as_ref().filter(|_| now < self.old_secret_until) {
            signers.extend(vault.open_text(old)?.split_whitespace().map(Signer::parse));
            signers.retain(|signer| signer.until.is_none_or(|until| now < until));
        }
        Ok(signers)
    }

    /// The secrets that sign at this time, the newest first.
    pub(crate) fn secrets(&self, vault: &Vault, now: Timestamp) -> Result<Vec<String>> {
        let signers = self.signers(vault, now)?;
        Ok(signers.into_iter().map(|signer| signer.secret).collect())
    }

    /// Replaces the secret. The old ones still sign for the overlap.
    pub(crate) fn rotated(&self, next: &NextSecret, vault: &Vault, now: Timestamp) -> Result<Self> {
        let default = Duration::from_secs(OLD_SECRET_VALID_SEC_DEFAULT.into());
        let end = now + next.overlap.unwrap_or(default);
        // Keep several old secrets: a caller who got no response rotates again while the receiver still has the first one.
        let mut old = self.signers(vault, now)?;
        old.retain(|signer| signer.secret != next.secret && now < end);
        old.truncate(SECRETS_MAX - 1);
        if next.overlap.is_some() {
            for signer in &mut old {
                signer.until = Some(signer.until.map_or(end, |until| until.min(end)));
            }
        }
        let old = old.into_iter().map(Signer::into_stored).collect::<Vec<_>>().join(" ");
        Ok(Self {
            secret: vault.seal_text(&next.secret)?,
            old_secret: (!old.is_empty()).then(|| vault.seal_text(&old)).transpose()?,
            old_secret_until: end,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::secrets::vault::new_key;

    fn secret_of(bytes: usize) -> String {
        format!("whsec_{}", BASE64_STANDARD.encode(vec![0xfb; bytes]))
    }

    #[test]
    fn an_own_secret_is_padded_base64_of_a_bounded_length() {
        for good in [24, 32, 64].map(secret_of) {
            assert_eq!(own_or_random(Some(good.clone())).unwrap(), good);
        }
        let good = secret_of(32);
        let misspelt = [good.replace("whsec_", ""), good.replace('=', ""), good.replace('+', "-"), good + "\n"];
        for bad in [0, 23, 65].map(secret_of).into_iter().chain(misspelt) {
            assert_eq!(own_or_random(Some(bad)).unwrap_err().field(), Some("secret"));
        }
    }

    #[test]
    fn a_later_rotation_does_not_extend_an_end_that_a_user_chose() {
        let vault = Vault::new(&new_key().unwrap()).unwrap();
        let at = |sec: i64| Timestamp::from_millis(sec * 1_000);
        let rotate = |keyring: &Keyring, old_secret_valid_sec, sec| {
            let rotation = Rotation { secret: None, old_secret_valid_sec };
            keyring.rotated(&NextSecret::new(rotation).unwrap(), &vault, at(sec)).unwrap()
        };
        let twice = rotate(&rotate(&Keyring::random(&vault).unwrap(), Some(60), 0), None, 10);
        let signing = [59, 60, 86_409, 86_410].map(|sec| twice.secrets(&vault, at(sec)).unwrap().len());
        assert_eq!(signing, [3, 2, 2, 1]);
        assert!(rotate(&twice, Some(0), 20).old_secret.is_none());
    }
}
