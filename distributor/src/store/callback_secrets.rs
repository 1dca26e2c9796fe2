//! The table `callback_secrets`. A tenant gets its row when it first needs one.

use api_common::TenantId;
use db::{Transaction, params, select};
use distributor_api::DeliveryId;
use error::Error;

use super::Result;
use crate::model::secrets::keyring::Keyring;
use crate::model::secrets::vault::Vault;

fn query() -> &'static str {
    select!(Keyring, "FROM callback_secrets WHERE owner = $1")
}

pub(crate) fn find(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Option<Keyring>> {
    tx.query_opt(query(), params![owner])
}

/// Gives the tenant a secret, unless it has one.
pub(crate) fn ensure(tx: &mut dyn Transaction, vault: &Vault, owner: &TenantId) -> error::Result<()> {
    let keyring = Keyring::random(vault)?;
    let insert = "INSERT INTO callback_secrets (owner, secret, old_secret_until) VALUES ($1, $2, $3) ON CONFLICT (owner) DO NOTHING";
    Ok(tx.send(insert, params![owner, keyring.secret, keyring.old_secret_until])?)
}

/// Locks the tenant's secrets until the commit.
pub(crate) fn lock_or_create(tx: &mut dyn Transaction, vault: &Vault, owner: &TenantId) -> error::Result<Keyring> {
    ensure(tx, vault, owner)?;
    let found = tx.lock(query(), params![owner])?;
    found.ok_or_else(|| Error::internal("the callback secret that was just stored is missing"))
}

pub(crate) fn update(tx: &mut dyn Transaction, owner: &TenantId, keyring: &Keyring) -> Result<()> {
    tx.send(
        "UPDATE callback_secrets SET secret = $2, old_secret = $3, old_secret_until = $4 WHERE owner = $1",
        params![owner, keyring.secret, keyring.old_secret, keyring.old_secret_until],
    )
}

/// The secrets that sign a delivery. None unless it is a callback: a submission can imitate one, and must not be signed like it.
pub(crate) fn of_delivery(tx: &mut dyn Transaction, id: &DeliveryId) -> Result<Option<Keyring>> {
    let query = select!(
        Keyring,
        "FROM callback_secrets WHERE owner = (
             SELECT j.owner FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = d.distribution_id
             WHERE d.id = $1 AND j.callback_of IS NOT NULL)"
    );
    tx.query_opt(query, params![id])
}
