//! Registrations: keys that exist while their process lives, such as the entries of a service registry.

use std::time::{Duration, Instant};

use kv_api::{RawValue, Version, check_key};
use register::command::ExactJson;
use serde::Serialize;

use crate::client::raw;
use crate::lock::checked_ttl_sec;
use crate::{Expected, Kv, KvError, PutOptions, Swap};

/// Maximum swaps of one refresh: one that meets an unconfirmed write, one that finds it expired, and one that registers again.
const SWAPS_MAX: usize = 3;
/// Maximum refreshes in a row that take over a restored copy. A value that keeps coming back is another process's registration.
const TAKEOVERS_MAX: usize = 3;

/// A key with a time to live that is only ever changed by compare-and-swap, so that another writer's value is never overwritten. Call
/// [`Self::refresh`] three times per time to live. If it is dropped, the key expires.
///
/// A copy of the key that `dronedispatch restore` has written counts as its own.
#[derive(Debug)]
pub struct Registration {
    kv: Kv,
    key: String,
    value: Box<RawValue>,
    ttl: Duration,
    /// The version of the last write that is known to have taken effect.
    version: Option<Version>,
    /// Whether a later write may have taken effect. It is then recognised by its value.
    is_unconfirmed: bool,
    /// When the last write was confirmed; `None` while another writer has the key.
    written_at: Option<Instant>,
    /// Restored copies since the last undisturbed refresh.
    takeovers: usize,
}

/// The outcome of [`Registration::refresh`].
#[derive(Debug, Clone)]
pub enum Refreshed {
    /// The key was absent, and is registered now: for the first time, or after it expired or was deleted.
    Created,
    /// The key's time to live has begun again.
    Renewed,
    /// Another writer has the key, which was left as it is.
    Taken {
        /// Its value.
        current: Box<RawValue>,
    },
}

impl Kv {
    /// Prepares the registration of `key`. The first [`Registration::refresh`] writes it.
    ///
    /// # Errors
    /// [`KvError::Invalid`] for a bad key, value or time to live.
    pub fn registration<T: Serialize + ?Sized>(
        &self,
        key: &str,
        value: &T,
        ttl: Duration,
    ) -> Result<Registration, KvError> {
        check_key(key)?;
        checked_ttl_sec(ttl)?;
        Ok(Registration {
            kv: self.clone(),
            key: key.to_owned(),
            value: raw(key, value)?,
            ttl,
            version: None,
            is_unconfirmed: false,
            written_at: None,
            takeovers: 0,
        })
    }
}

impl Registration {
    /// The key.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Creates the key if it is absent, or renews it. It is cancel-safe.
    ///
    /// # Errors
    /// See [`KvError`]. It is safe to call again after any error.
    pub async fn refresh(&mut self) -> Result<Refreshed, KvError> {
        let options = PutOptions { ttl: Some(self.ttl), fence: None };
        for attempt in 0..SWAPS_MAX {
            let expected = self.version.as_ref().map_or(Expected::Absent, Expected::Version);
            // Set beforehand, because the caller may stop waiting.
            let was_unconfirmed = std::mem::replace(&mut self.is_unconfirmed, true);
            let swap = self.kv.cas_with(&self.key, expected, &self.value, options).await;
            self.is_unconfirmed = was_unconfirmed || swap.as_ref().is_err_and(KvError::is_outcome_unknown);
            match swap? {
                Swap::Done(version) => {
                    (self.is_unconfirmed, self.written_at) = (false, Some(Instant::now()));
                    if attempt == 0 {
                        self.takeovers = 0;
                    }
                    return Ok(match self.version.replace(version) {
                        Some(_) => Refreshed::Renewed,
                        None => Refreshed::Created,
                    });
                }
                Swap::Refused { version: None, .. } => self.version = None,
                Swap::Refused { current, version } => {
                    let current = current.unwrap_or_else(|| RawValue::NULL.to_owned());
                    if !self.is_unconfirmed_write(&current) {
                        if !self.is_restored_copy(&current).await? {
                            (self.version, self.written_at, self.is_unconfirmed) = (None, None, false);
                            return Ok(Refreshed::Taken { current });
                        }
                        self.takeovers += 1;
                    }
                    self.version = version;
                }
                Swap::FenceTooLow { .. } => {
                    let what = format!("CAS {:?}", self.key);
                    return Err(KvError::decode(&what, "rejected by a fence, but the request had no fence"));
                }
            }
        }
        Err(KvError::Unavailable { detail: format!("CAS {:?}: the key keeps changing", self.key) })
    }

    /// Deletes the key, unless another writer has it.
    ///
    /// # Errors
    /// See [`KvError`]. The key then expires by itself.
    pub async fn remove(mut self) -> Result<(), KvError> {
        if self.is_unconfirmed {
            let found = self.kv.get::<Box<RawValue>>(&self.key).await?;
            let own = found.filter(|found| self.is_unconfirmed_write(&found.value));
            self.version = own.map(|own| own.version);
        }
        if let Some(version) = &self.version
            && !self.kv.delete_version(&self.key, version).await?
            && let Some(found) = self.kv.get::<Box<RawValue>>(&self.key).await?
            && self.is_restored_copy(&found.value).await?
        {
            self.kv.delete_version(&self.key, &found.version).await?;
        }
        Ok(())
    }

    /// A restore gives the key a new version, and keeps its value and its expiry. So a copy cannot outlive the last own write.
    async fn is_restored_copy(&self, current: &RawValue) -> Result<bool, KvError> {
        let is_possible = self.takeovers < TAKEOVERS_MAX && self.written_at.is_some_and(|at| at.elapsed() < self.ttl);
        if !is_possible || !ExactJson::new(self.value.get()).equals(current.get()) {
            return Ok(false);
        }
        // Only an export shows the expiry. If the key has gone meanwhile, the next conditional write finds that out.
        match self.kv.export_prefix(&self.key, "").await {
            Ok(page) => Ok(page.items.iter().all(|item| item.key != self.key || item.expires_at_ms.is_some())),
            Err(error) if error.is_outage() => Err(error),
            Err(_) => Ok(false),
        }
    }

    fn is_unconfirmed_write(&self, current: &RawValue) -> bool {
        self.is_unconfirmed && ExactJson::new(self.value.get()).equals(current.get())
    }
}
