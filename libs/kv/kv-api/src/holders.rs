//! The holder of a lock in the API's terms. The register's [`LockHolder`] has no token, so none can get out here.

use register::Ballot;
use register::command::{Answer, LockHolder};

use crate::answers::{AnswerError, seconds};
use crate::lock::{LockChange, LockStatus};

impl LockStatus {
    /// The response to an inspection of the lock of this name.
    ///
    /// # Errors
    /// See [`AnswerError`].
    pub fn of_inspection(name: String, answer: Answer) -> Result<Self, AnswerError> {
        let Answer::Inspected { holder, expires_in_ms } = answer else {
            return Err(AnswerError::unexpected(&answer));
        };
        let holder = holder.as_ref();
        Ok(Self {
            name,
            held: holder.is_some(),
            owner: holder.and_then(owner),
            fence: holder.map(|holder| holder.fence),
            expires_at: holder.map(|holder| seconds(holder.expires_at_ms)),
            expires_in_sec: holder.map(|_| seconds(expires_in_ms)),
        })
    }
}

impl LockChange {
    /// The change at `version`, after which the lock has this holder.
    #[must_use]
    pub fn new(name: &str, holder: Option<&LockHolder>, version: Ballot, conflated: bool) -> Self {
        Self {
            name: name.to_owned(),
            held: holder.is_some(),
            owner: holder.and_then(owner),
            fence: holder.map(|holder| holder.fence),
            expires_at: holder.map(|holder| seconds(holder.expires_at_ms)),
            version: version.into(),
            conflated,
        }
    }
}

fn owner(holder: &LockHolder) -> Option<String> {
    holder.owner.as_deref().map(str::to_owned)
}
