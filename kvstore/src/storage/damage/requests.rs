//! The [`Store`] methods that report and handle damage.

use std::path::Path;

use register::damage::{Abstain, DamageStatus, DamagedKey};
use register::{Epoch, Key};

use super::rebuild::open_or_rebuild;
use crate::storage::database::open::OpenError;
use crate::storage::error::StoreError;
use crate::storage::write::job::Job;
use crate::storage::{Store, StoreOptions};

impl Store {
    /// Like [`Self::open`], but [rebuilds](super::rebuild) a damaged database instead of rejecting it.
    pub(crate) fn open_or_rebuild(path: &Path, options: &StoreOptions) -> Result<Self, OpenError> {
        let (store, was_damaged) = open_or_rebuild(path, || Self::open(path, options.clone()))?;
        store.metrics.damage_found.inc_by(was_damaged.into());
        Ok(store)
    }

    /// The damage that the node knows of. It does not wait for the disk.
    #[must_use]
    pub(crate) fn damage(&self) -> DamageStatus {
        DamageStatus {
            keys: self.view.damaged_count(),
            found: self.metrics.damage_found.get(),
            salvaged: self.is_salvaged(),
            kept_folders: self.kept_folders.borrow().clone(),
        }
    }

    /// See [`DamageStatus::salvaged`].
    pub(crate) fn is_salvaged(&self) -> bool {
        self.view.unapplied().node.is_salvaged
    }

    /// The next damaged keys in order, and whether they are the last.
    pub(crate) fn damaged_keys(&self, after: Option<&Key>, limit: usize) -> (Vec<DamagedKey>, bool) {
        self.view.damaged(after, limit)
    }

    /// Marks keys as damaged, durably. Repeating it is harmless.
    pub(crate) async fn abstain(&self, epoch: Epoch, request: Abstain) -> Result<(), StoreError> {
        self.submit(|responder| Job::Abstain { request, epoch, responder }).await
    }
}
