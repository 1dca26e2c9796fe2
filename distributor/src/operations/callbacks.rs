//! The secret that signs a tenant's callbacks.

use api_common::TenantId;
use distributor_api::DeliveryId;
use distributor_api::audit::{AuditAction, AuditDetails};
use error::Result;

use super::context::Context;
use crate::model::secrets::keyring::{Keyring, NextSecret};
use crate::store::audit::Resource;
use crate::store::callback_secrets;

/// The type of a submission's callback.
pub(super) const DISTRIBUTION_COMPLETED: &str = "distribution.completed";
/// The type of a batch's callback.
pub(super) const BATCH_COMPLETED: &str = "batch.completed";

/// The secrets that sign a delivery to an address that is not registered. Other types than those of callbacks cost no query.
pub(crate) fn secrets_of(cx: &mut Context<'_>, id: &DeliveryId, data_type: &str) -> Result<Vec<String>> {
    if ![DISTRIBUTION_COMPLETED, BATCH_COMPLETED].contains(&data_type) {
        return Ok(Vec::new());
    }
    match callback_secrets::of_delivery(cx.tx, id)? {
        Some(keyring) => keyring.secrets(cx.vault, cx.now),
        None => Ok(Vec::new()),
    }
}

pub(crate) fn rotate(cx: &mut Context<'_>, owner: &TenantId, next: &NextSecret) -> Result<Keyring> {
    let keyring = callback_secrets::lock_or_create(cx.tx, cx.vault, owner)?.rotated(next, cx.vault, cx.now)?;
    callback_secrets::update(cx.tx, owner, &keyring)?;
    cx.audit(owner, AuditAction::RotateSecret, Resource::CallbackSecret, AuditDetails::Empty {})?;
    Ok(keyring)
}
